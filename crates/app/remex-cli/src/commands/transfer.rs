//! What `remex export` and `remex import` share, and [`counted`] for the messages of all commands.

use std::io::{self, IsTerminal};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use remex_model::{Error, ErrorCode, Key};

use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;
pub(super) use crate::terminal::output::counted;

/// The progress of one step after another, shown only on a terminal. It disappears with its last clone.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    pub(super) bar: ProgressBar,
    is_shown: bool,
}

impl Progress {
    pub(super) fn new(globals: &Globals) -> Self {
        Self { bar: ProgressBar::hidden(), is_shown: !globals.quiet && io::stderr().is_terminal() }
    }

    pub(super) fn hidden() -> Self {
        Self { bar: ProgressBar::hidden(), is_shown: false }
    }

    /// Begins a step over `total` keys, or over an unknown number.
    pub(super) fn begin(&self, step: &'static str, total: Option<u64>) {
        let template = match total {
            Some(_) => "{msg} {bar:30} {human_pos} of {human_len} keys, {eta} left",
            None => "{msg} {human_pos} keys",
        };
        // Each change would draw the bar, with a mix of both steps.
        self.clear();
        self.bar.reset();
        self.bar.set_style(ProgressStyle::with_template(template).expect("the template is valid"));
        self.bar.set_length(total.unwrap_or_default());
        self.bar.set_message(step);
        if self.is_shown {
            self.bar.set_draw_target(ProgressDrawTarget::stderr());
        }
    }

    /// Removes the bar until the next step, so that other output has the line.
    pub(super) fn clear(&self) {
        self.bar.finish_and_clear();
        self.bar.set_draw_target(ProgressDrawTarget::hidden());
    }
}

/// Converts an error about a file or a directory.
pub(super) fn local_failure(error: Error) -> Failure {
    let exit = match error.code {
        ErrorCode::Conflict => Exit::Protected,
        ErrorCode::Internal => Exit::Failure,
        _ => Exit::Usage,
    };
    let failure = Failure::new(exit, error.detail);
    match error.hint {
        Some(hint) => failure.hint(hint),
        None => failure,
    }
}

/// Works on files in another thread, so that Ctrl-C ends the command.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Failure> {
    tokio::task::spawn_blocking(work).await.expect("the work does not panic").map_err(local_failure)
}

/// Asks before `--prune` deletes `count` keys or files, which `what` describes. `first` are the first of their names.
pub(super) async fn confirm_prune(
    what: &str,
    count: u64,
    first: &[Key],
    globals: &Globals,
) -> Result<(), Failure> {
    if count == 0 || globals.yes {
        return Ok(());
    }
    if !io::stdin().is_terminal() {
        let place = crate::terminal::target::place();
        let message = format!("--prune would delete {what}{place}, which needs a confirmation");
        return Err(Failure::new(Exit::Protected, message).hint(
            "add --dry-run to see the changes, or --yes to continue without a confirmation",
        ));
    }
    for name in first {
        output::note_line(&format!("- {}", String::from_utf8_lossy(name.as_bytes())));
    }
    if let others @ 1.. = count.saturating_sub(first.len() as u64) {
        output::note_line(&format!("and {others} more; --dry-run shows all"));
    }
    let question = format!("Delete {}? [y/N] ", output::on_a_line(what, usize::MAX));
    output::confirm(&question, &["y", "yes"], "nothing was changed").await
}
