//! `remex run`: runs a command that has values as environment variables.

mod arguments;
mod cache;
mod supervisor;
mod variables;

use std::io::ErrorKind;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

pub(crate) use self::arguments::Run;
use self::cache::Cache;
use self::supervisor::{Restart, Supervisor};
use self::variables::{Reader, Variables};
use super::follow::{self, Follower, RETRY_PAUSE, Receiver, layers};
use super::lock::exit_with;
use super::lock::signals::Signals;
use crate::commands::warnings;
use crate::options::Globals;
use crate::requester::Requester;
use crate::runtime::{block_on, interruptible};
use crate::terminal::exit::{Exit, Failure};

impl Run {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        if self.is_strict() {
            layers::refuse_blank(&self.prefix)?;
        }
        match self.follow {
            true => block_on(self.supervise(globals)),
            false => interruptible(self.replace_process(globals)),
        }
    }

    async fn replace_process(&self, globals: &Globals) -> Result<(), Failure> {
        let variables =
            self.read_first(&mut Reader::new(self), &mut Cache::new(self), globals).await?;
        let (program, arguments) = self.command.split_first().expect("clap requires a command");
        let error = Command::new(program).args(arguments).envs(variables.pairs()).exec();
        Err(match error.kind() {
            ErrorKind::ArgumentListTooLong => variables.too_large(),
            _ => Failure::cannot_run(program, &error),
        })
    }

    /// Returns the variables for the first start. With `--follow`, waits for an unavailable cluster.
    async fn read_first(
        &self,
        reader: &mut Reader<'_>,
        cache: &mut Cache<'_>,
        globals: &Globals,
    ) -> Result<Variables, Failure> {
        let requester = Requester::open(globals)?;
        let mut is_waiting = false;
        let variables = loop {
            let failure = match reader.read(&requester).await {
                Ok(variables) => break variables,
                Err(failure) => failure,
            };
            let may_wait = self.follow && requester.time_left(Duration::MAX) > RETRY_PAUSE;
            match cache::replace_read(self, failure) {
                Err(failure) if may_wait && failure.exit == Exit::Unavailable => {
                    if !std::mem::replace(&mut is_waiting, true) {
                        follow::show(&failure, globals);
                    }
                    sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        };
        variables.note_line_break(globals);
        // Variables with which nothing can start must not replace the cache.
        if self.follow || self.cache.is_some() {
            supervisor::check_start(self, &variables)?;
        }
        // A full disk must not keep the application from starting.
        if let Err(failure) = cache.save(&variables, Instant::now()) {
            warnings::print(&[failure.message]);
        }
        Ok(variables)
    }

    async fn supervise(&self, globals: &Globals) -> Result<(), Failure> {
        let mut signals = Signals::listen_also(&[Signal::ALARM, Signal::WINCH])?;
        // The arguments can have secrets, so the report names only the program.
        let program = self.command.first().expect("clap requires a command").display().to_string();
        let mut follower = Follower::new(&self.prefix, self.report.as_deref(), program, globals)?;
        let mut reader = Reader::new(self);
        let mut cache = Cache::new(self);
        let variables = tokio::select! {
            variables = Box::pin(self.read_first(&mut reader, &mut cache, globals)) => variables?,
            signal = wait_for_end(&mut signals) => return Err(Failure::silent(Exit::of_signal(signal))),
        };
        let mut supervisor = Supervisor::start(self, &variables, signals)?;
        let revision = variables.revision;
        let (restarts, requests) = mpsc::channel(1);
        let mut application =
            Application { options: self, reader, cache, variables, is_saved: true, restarts };
        let code = tokio::select! {
            code = supervisor.run(requests) => code,
            never = Box::pin(follower.run(&mut application, Some(revision))) => match never {},
        };
        if matches!(code, Ok(1..)) && !supervisor.is_ending {
            application.cache.roll_back(Instant::now());
        }
        follower.stop().await;
        exit_with(code?)
    }
}

/// Waits for a signal that would end a process without handlers.
async fn wait_for_end(signals: &mut Signals) -> Signal {
    loop {
        let signal = signals.next().await;
        if signal != Signal::WINCH {
            return signal;
        }
    }
}

/// The running command, as the loop of `--follow` sees it.
struct Application<'a> {
    options: &'a Run,
    reader: Reader<'a>,
    cache: Cache<'a>,
    /// The variables with which the command runs.
    variables: Variables,
    is_saved: bool,
    restarts: mpsc::Sender<Restart>,
}

impl Receiver for Application<'_> {
    async fn deliver(&mut self, requester: &Requester<'_>) -> Result<u64, Failure> {
        let variables = self.reader.read(requester).await?;
        if variables.pairs().ne(self.variables.pairs()) {
            supervisor::check_start(self.options, &variables)?;
            requester.globals.note(&format!(
                "restarting the command with the variables of revision {}",
                variables.revision
            ));
            let (done, restarted) = oneshot::channel();
            self.restarts.send(Restart { variables: variables.clone(), done }).await.ok();
            if restarted.await.is_err() {
                return Err(Failure::new(
                    Exit::Failure,
                    "the command is not restarted, because a signal has asked it to end",
                ));
            }
        }
        self.variables = variables;
        self.is_saved = false;
        Ok(self.variables.revision)
    }

    async fn complete(&mut self) -> Result<(), Failure> {
        if !self.is_saved {
            self.cache.save(&self.variables, Instant::now())?;
            self.is_saved = true;
        }
        Ok(())
    }
}
