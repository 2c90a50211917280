//! `remex revert`: gives a key or a prefix its earlier state.

use std::ffi::OsString;
use std::time::{Duration, Instant};

use clap::Args;
use remex_client::{Error, Moment, Outcome, Response, Revert as Request, Reverted};
use remex_model::Key;
use remex_ops::side_effects;

use super::subject::Subject;
use crate::commands::transfer::counted;
use crate::commands::{selection, warnings};
use crate::options::Globals;
use crate::session::Session;
use crate::terminal::diff::{Printer, summarize};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Time between two notes about the progress of steps.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// After this number of keys, the changes of further steps are only counted.
const SHOWN_KEYS_ENOUGH: usize = 100;

/// Undo the changes of a key or a prefix
#[derive(Debug, Args)]
#[command(after_help = "\
Restores changed and deleted keys, and deletes newer ones, as one new revision. The history stays,
so a revert can be undone too. The command shows the changes and asks for confirmation. Without a
terminal, --yes is required. If a key changes in the meantime, nothing is written.

A key gets its earlier lease if that still exists, and loses its lease if it had none. Under a
prefix, a deleted key whose lease has ended is not restored. Locks never change. A warning names
each key that cannot get its earlier state.

Exit code 1 if only the lease of the key differs and must stay, 3 if the key is unknown or the
history does not go back so far, 4 if a key has changed, 9 if not confirmed.
Output formats: value (default), json (the object of the API).

Examples:
  remex revert app/config --to 41
  remex revert --prefix app/ --to 10m --dry-run
  remex revert --prefix app/ --to 14:05 --yes")]
pub(crate) struct Revert {
    /// The key
    #[arg(required_unless_present = "prefix")]
    key: Option<OsString>,
    /// Revert all keys that start with P; '' reverts all keys
    #[arg(long, value_name = "P", num_args = 0..=1, default_missing_value = selection::NO_VALUE)]
    prefix: Option<OsString>,
    /// The state to restore: a revision of `remex history`, an age such as 10m, or a time
    #[arg(long, value_name = "R|TIME", value_parser = crate::options::moment)]
    to: Moment,
    /// Only show the changes
    #[arg(long)]
    dry_run: bool,
    /// Use several revisions if the changes do not fit into one write
    #[arg(long)]
    steps: bool,
    /// Show the values of Secrets of Kubernetes
    #[arg(long)]
    show_secrets: bool,
}

/// The options of a running command.
#[derive(Debug)]
struct Run<'a> {
    globals: &'a Globals,
    subject: Subject,
    format: Format,
    options: &'a Revert,
}

impl Revert {
    pub(crate) async fn run(mut self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let subject = Subject::new(self.key.take(), self.prefix.take())?;
        let mut request = subject.revert(self.to);
        (request.steps, request.show_secrets) = (self.steps, self.show_secrets);
        let run = Run { globals, subject, format, options: &self };
        let (preview, response, count) = run.preview(&request).await?;
        let to = preview.to;
        if count == 0 {
            let command = format!("revert --to {}", self.to);
            run.subject.check_known(&command, &Session::open(globals)?).await?;
            if run.subject.is_prefix {
                selection::note_wildcard(
                    &run.subject.text,
                    &format!("{command} --prefix"),
                    globals,
                );
            }
            if format == Format::Json && !self.dry_run {
                output::document(&response.body)?;
            }
            return run.report_no_change(&preview).await;
        }
        if to == 1 && !matches!(self.to, Moment::Revision(_)) {
            output::note_line("warning: the store was still empty at this time");
        }
        if self.dry_run {
            return run.report(&format!("would revert {} to revision {to}", keys(count)));
        }
        if !globals.yes {
            confirm(count, to).await?;
        }
        run.apply(request.as_previewed(&preview), to, count).await
    }
}

impl Run<'_> {
    /// Shows the changes. Returns the first step with its response, and the number of keys in all steps.
    async fn preview(&self, request: &Request) -> Result<(Reverted, Response, usize), Failure> {
        let (session, mut progress) = (Session::open(self.globals)?, Instant::now());
        let (first, response) = self.preview_step(&session, &request.clone().dry_run()).await?;
        let mut request = request.clone().as_previewed(&first).dry_run();
        let mut printer = Printer::new(self.globals.color);
        let (mut count, mut shown) = (first.count, self.show(&first, &mut printer)?);
        request.start = first.next.clone();
        while request.start.is_some() {
            let (step, _) = self.preview_step(&session, &request).await?;
            if shown < SHOWN_KEYS_ENOUGH {
                shown += self.show(&step, &mut printer)?;
            }
            (count, request.start) = (count + step.count, step.next);
            self.note_progress(&mut progress, &format!("found {} so far", keys(count)));
        }
        if shown < count && self.format != Format::Json {
            let options = format!(" --from {} --to {}", first.revision, first.to);
            let command = self.subject.command_with("diff", &options, self.globals);
            self.globals.note(&format!("and {} more; to see all: {command}", count - shown));
        }
        Ok((first, response, count))
    }

    async fn preview_step(
        &self,
        session: &Session<'_>,
        request: &Request,
    ) -> Result<(Reverted, Response), Failure> {
        let response = session.send(&request.call()).await.map_err(|it| self.failure(it))?;
        let step: Reverted = response.json()?;
        if self.format == Format::Json && self.options.dry_run {
            output::document(&response.body)?;
        }
        warnings::print(&step.warnings);
        Ok((step, response))
    }

    /// Fails if a single key keeps another lease than it had, because the user may not expect it to expire.
    async fn report_no_change(&self, preview: &Reverted) -> Result<(), Failure> {
        let (Self { globals, subject, .. }, to) = (self, preview.to);
        if preview.warnings.is_empty() {
            return self.report(&format!("nothing to revert to revision {to}"));
        }
        let session = Session::open(globals)?;
        let entry =
            if subject.is_prefix { None } else { session.client.get(&subject.text).await? };
        let is_lock = |id| side_effects::is_lock(&Key::from(&*subject.text), id);
        let lease = entry.and_then(|entry| entry.lease);
        let Some(lease) = lease.filter(|id| !u64::from_str_radix(id, 16).is_ok_and(is_lock)) else {
            let text = format!("nothing to revert to revision {to}, except what the warnings name");
            return self.report(&text);
        };
        let message = format!("nothing was reverted, so the key expires with the lease {lease}");
        let touch = subject.command_with("touch", " --no-ttl", globals);
        Err(Failure::new(Exit::Failure, message).hint(format!("to keep the key forever: {touch}")))
    }

    /// Prints the changes of a step, and returns their number.
    fn show(&self, step: &Reverted, printer: &mut Printer) -> Result<usize, Failure> {
        for change in &step.changes {
            match self.format {
                Format::Json if self.globals.yes || self.options.dry_run => {}
                Format::Json => {
                    output::note_line(&format!("{}: {}", change.key, summarize(change)))
                }
                _ => printer.print(change)?,
            }
        }
        Ok(step.changes.len())
    }

    async fn apply(&self, mut request: Request, to: u64, total: usize) -> Result<(), Failure> {
        // The time that the user needs to confirm must not count for `--timeout`, so this uses a new client.
        let (session, mut progress) = (Session::open(self.globals)?, Instant::now());
        let (mut count, mut revisions) = (0, None::<(u64, u64)>);
        let result: Result<(), Failure> = async {
            loop {
                let response =
                    session.send(&request.call()).await.map_err(|it| self.failure(it))?;
                let step: Reverted = response.json()?;
                if step.applied {
                    revisions = Some((revisions.map_or(step.revision, |it| it.0), step.revision));
                }
                (count, request.start) = (count + step.count, step.next);
                if self.format == Format::Json {
                    output::document(&response.body)?;
                }
                if request.start.is_none() {
                    return Ok(());
                }
                self.note_progress(&mut progress, &format!("reverted {count} of {total} keys"));
            }
        }
        .await;
        let Some((first, last)) = revisions else {
            return result
                .and_then(|()| self.report(&format!("nothing to revert to revision {to}")));
        };
        let part = if result.is_err() { format!("{count} of {total} keys") } else { keys(count) };
        let reported =
            self.report(&format!("reverted {part} to revision {to}; the new revision is {last}"));
        let undo = self.revert_command(first.saturating_sub(1).into(), "");
        self.globals.note(&format!("to undo this: {undo}"));
        result.and(reported)
    }

    fn failure(&self, error: Error) -> Failure {
        let Self { globals, subject, options, .. } = self;
        let hint = if error.code == "request_too_large" && !options.steps {
            let dry_run = if options.dry_run { " --dry-run" } else { "" };
            let more = format!(" --steps{dry_run}{}", if globals.yes { " --yes" } else { "" });
            format!("revert in several revisions: {}", self.revert_command(options.to, &more))
        } else if error.is_condition_failed() {
            format!(
                "to see the new changes, and revert them too: {}",
                self.revert_command(options.to, "")
            )
        } else if error.outcome == Outcome::Unknown {
            format!(
                "to see whether the revert was applied: {}",
                subject.command("history", globals)
            )
        } else {
            return error.into();
        };
        Failure::from(error).hint(hint)
    }

    fn revert_command(&self, to: Moment, more: &str) -> String {
        let steps = if self.options.steps { " --steps" } else { "" };
        self.subject.command_with("revert", &format!(" --to {to}{steps}{more}"), self.globals)
    }

    fn note_progress(&self, last: &mut Instant, text: &str) {
        if last.elapsed() > PROGRESS_INTERVAL {
            self.globals.note(text);
            *last = Instant::now();
        }
    }

    /// Prints the result for people.
    fn report(&self, text: &str) -> Result<(), Failure> {
        if self.format == Format::Json { Ok(()) } else { output::line(text) }
    }
}

fn keys(count: usize) -> String {
    counted(count as u64, "key")
}

/// Asks for confirmation on the terminal. Returns an error without a terminal.
async fn confirm(count: usize, to: u64) -> Result<(), Failure> {
    let what = format!("{} to revision {to}", keys(count));
    output::require_terminal(&format!("revert {what}"), "revert the keys")?;
    output::confirm(&format!("Revert {what}? [y/N] "), &["y", "yes"], "nothing was reverted").await
}
