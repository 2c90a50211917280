//! `remex top`: shows the nodes and the load of a cluster, and updates them each second.

mod screen;

use std::io::{self, IsTerminal};
use std::thread;
use std::time::Duration;

use clap::Args;
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use remex_client::{ClusterEvent, ClusterEvents, Error};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::sleep;

use self::screen::Screen;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;

/// Time between two attempts to reach a node.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Watch the nodes, their load and the busiest prefixes
#[derive(Debug, Args)]
#[command(after_help = "\
Shows the requests of all APIs, with one column of a chart for each second. LAG is the number of log
entries that a node has not received yet. The command needs no quorum, and continues on another
endpoint if its node fails. q or Ctrl-C ends it.

Examples:
  remex top
  remex top -e 10.0.0.1,10.0.0.2,10.0.0.3")]
pub(crate) struct Top {}

impl Top {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        if !output::is_terminal() || !io::stdin().is_terminal() {
            return Err(Failure::usage(
                "`remex top` needs a terminal; with ssh, add the option -t",
            )
            .hint(format!("for a script: {}", globals.suggest("status -o json"))));
        }
        let requester = Requester::open_long(globals)?;
        let mut events = requester.begin(|| requester.client.cluster_events()).await?;
        let mut terminate = signal(SignalKind::terminate()).map_err(terminal_failed)?;
        let mut terminal = Terminal(ratatui::try_init().map_err(terminal_failed)?);
        let mut screen = Screen::new(output::is_colored(globals.color));
        let mut input = read_input();
        loop {
            terminal.0.draw(|frame| screen.draw(frame)).map_err(terminal_failed)?;
            tokio::select! {
                event = next_event(&mut events, screen.failure.is_some()) => match event {
                    Ok(event) => screen.apply(event),
                    Err(error) if error.is_transient() => screen.failure = Some(error.problem.detail),
                    Err(error) => return Err(error.into()),
                },
                resized = input.recv() => if resized.is_none() {
                    return Ok(());
                },
                _ = terminate.recv() => return Ok(()),
                () = requester.timed_out() => return Ok(()),
            }
        }
    }
}

async fn next_event(events: &mut ClusterEvents, has_failed: bool) -> Result<ClusterEvent, Error> {
    if has_failed {
        sleep(RETRY_PAUSE).await;
    }
    events.next().await
}

/// Restores the terminal however the command ends.
struct Terminal(DefaultTerminal);

impl Drop for Terminal {
    fn drop(&mut self) {
        // A terminal that was closed needs no restoring.
        ratatui::try_restore().ok();
    }
}

/// Returns a channel that gets a message when the terminal is resized, and closes when the user quits.
fn read_input() -> mpsc::Receiver<()> {
    let (sender, receiver) = mpsc::channel(1);
    thread::spawn(move || {
        while let Ok(event) = event::read() {
            match event {
                Event::Resize(..) => drop(sender.try_send(())),
                Event::Key(key) => match (key.code, key.modifiers) {
                    (KeyCode::Char('q' | 'Q') | KeyCode::Esc, _)
                    | (KeyCode::Char('c'), KeyModifiers::CONTROL) => return,
                    _ => {}
                },
                _ => {}
            }
        }
    });
    receiver
}

fn terminal_failed(error: io::Error) -> Failure {
    Failure::new(Exit::Failure, format!("cannot use the terminal: {error}"))
}
