//! `remex revert`: gives keys or prefixes their state in the history or in a backup.

use std::ffi::OsString;
use std::time::{Duration, Instant};

use clap::Args;
use remex_client::{Error, Moment, Outcome, Response, Revert as Request, Reverted};
use remex_model::Key;
use remex_ops::side_effects;

use super::saved;
use super::subject::Subject;
use crate::commands::cluster::backup::opened::OpenedBackup;
use crate::commands::transfer::counted;
use crate::commands::{selection, warnings};
use crate::options::Globals;
use crate::requester::{Requester, request_timeout};
use crate::terminal::diff::{Printer, summarize};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Time between two notes about the progress of steps.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// After this number of keys, the changes of further steps are only counted.
const SHOWN_KEYS_ENOUGH: usize = 100;
/// Time limit of a request with the keys of a backup.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Undo the changes of a key or a prefix, or take it from a backup
#[derive(Debug, Args)]
#[command(after_help = "\
Restores changed and deleted keys, and deletes newer ones, as one new revision. The history stays,
so a revert can be undone too. The command shows the changes and asks for confirmation. Without a
terminal, --yes is required. If a key changes in the meantime, nothing is written. Of several keys
or prefixes, each has its own revision, and the command stops at the first one that has changed.

A key gets its earlier lease if that still exists, and loses its lease if it had none. Under a
prefix, a deleted key whose lease has ended is not restored. Locks never change. A warning names
each key that cannot get its earlier state.

Exit code 1 if only the lease of the key differs and must stay, 3 if the key is unknown, the
history does not go back so far or the backup has none of the keys, 4 if a key has changed, 9 if
not confirmed.
Output formats: value (default), json (the object of the API).

Examples:
  remex revert app/config --to 41
  remex revert --prefix app/ --to 10m --dry-run
  remex revert --prefix app/ --to 14:05 --yes
  remex revert --prefix app/ --from-backup monday.snapshot")]
pub(crate) struct Revert {
    /// The key, or several
    #[arg(required_unless_present = "prefix")]
    key: Vec<OsString>,
    /// Revert all keys that start with P; '' reverts all keys
    #[arg(long, value_name = "P", num_args = 0..=1, default_missing_value = selection::NO_VALUE)]
    prefix: Vec<OsString>,
    /// The state to restore: a revision of `remex history`, an age such as 10m, or a time
    #[arg(long, value_name = "R|TIME", value_parser = crate::options::moment,
        required_unless_present = "from_backup")]
    to: Option<Moment>,
    /// Take the state from a backup, a place with backups, or a snapshot of etcd; without --to, its last state
    #[arg(long, value_name = "PLACE")]
    from_backup: Option<String>,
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
struct Run<'a> {
    globals: &'a Globals,
    subjects: &'a [Subject],
    format: Format,
    options: &'a Revert,
    /// The moment of `--to`, or the revision of the backup.
    to: Moment,
    backup: Option<OpenedBackup>,
}

/// The dry run for one subject.
struct Preview<'a> {
    subject: &'a Subject,
    /// The first step.
    first: Reverted,
    response: Response,
    /// Number of keys in all steps.
    count: usize,
}

/// What the command has written so far.
#[derive(Default)]
struct Written {
    count: usize,
    first_revision: Option<u64>,
    last_revision: u64,
}

impl Revert {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let subjects = Subject::several(self.key.clone(), self.prefix.clone())?;
        let mut backup = None;
        let mut to = self.to;
        if let Some(place) = &self.from_backup {
            let opened = OpenedBackup::open(place, self.to, &subjects[0].range(), globals).await?;
            to = Some(Moment::Revision(opened.revision.get()));
            backup = Some(opened);
        }
        let to = to.expect("clap requires --to or --from-backup");
        Run { globals, subjects: &subjects, format, options: &self, to, backup }.execute().await
    }
}

impl Run<'_> {
    async fn execute(&self) -> Result<(), Failure> {
        let mut printer = Printer::new(self.globals.color);
        let mut previews = Vec::new();
        let mut moment = self.to;
        for subject in self.subjects {
            let preview = self.preview(subject, moment, &mut printer).await?;
            if preview.count == 0 {
                self.check_name(subject).await?;
            }
            // An age would be another revision for the next subject.
            moment = preview.first.to.into();
            previews.push(preview);
        }
        let to = previews[0].first.to;
        let count = previews.iter().map(|preview| preview.count).sum();
        if count == 0 {
            for preview in &previews {
                self.report_no_change(preview).await?;
            }
            return Ok(());
        }
        if to == 1 && !matches!(self.to, Moment::Revision(_)) {
            output::note_line("warning: the store was still empty at this time");
        }
        let what = format!("{} to {}", keys(count), self.describe_state(to));
        if self.options.dry_run {
            return self.report(&format!("would revert {what}"));
        }
        if !self.globals.yes {
            output::require_terminal(&format!("revert {what}"), "revert the keys")?;
            let question = format!("Revert {what}? [y/N] ");
            output::confirm(&question, &["y", "yes"], "nothing was reverted").await?;
        }
        let mut written = Written::default();
        let result = self.apply(&previews, count, &mut written).await;
        self.report_written(&written, count, to, result)
    }

    fn request(&self, subject: &Subject, to: Moment) -> Request {
        let mut request = subject.revert(to);
        request.steps = self.options.steps;
        request.show_secrets = self.options.show_secrets;
        request
    }

    async fn send(
        &self,
        requester: &Requester<'_>,
        subject: &Subject,
        request: &Request,
    ) -> Result<Response, Failure> {
        let Some(backup) = &self.backup else {
            return requester.send(&request.call()).await.map_err(|it| self.failure(subject, it));
        };
        let Some(call) = saved::call(backup, subject.range(), request)? else {
            let message = format!(
                "the backup has too much data under '{}' for one atomic write",
                subject.text
            );
            return Err(Failure::new(Exit::Failure, message).hint(self.advise_steps()));
        };
        let response = requester.send_within(&call, UPLOAD_TIMEOUT.max(request_timeout())).await;
        response.map_err(|error| self.failure_with_backup(subject, error))
    }

    /// Shows the changes of all steps for one subject.
    async fn preview<'a>(
        &self,
        subject: &'a Subject,
        to: Moment,
        printer: &mut Printer,
    ) -> Result<Preview<'a>, Failure> {
        let requester = Requester::open(self.globals)?;
        let mut progress = Instant::now();
        let request = self.request(subject, to).dry_run();
        let (first, response) = self.preview_step(&requester, subject, &request).await?;
        let mut request = request.as_previewed(&first).dry_run();
        let mut count = first.count;
        let mut shown = self.show(&first, printer)?;
        // No other command shows the differences from a backup.
        let shows_all = self.backup.is_some() && self.options.dry_run;
        request.start = first.next.clone();
        while request.start.is_some() {
            let (step, _) = self.preview_step(&requester, subject, &request).await?;
            if shown < SHOWN_KEYS_ENOUGH || shows_all {
                shown += self.show(&step, printer)?;
            }
            count += step.count;
            request.start = step.next;
            self.note_progress(&mut progress, &format!("found {} so far", keys(count)));
        }
        if shown < count && self.format != Format::Json {
            let advice = if self.backup.is_none() {
                let options = format!(" --from {} --to {}", first.revision, first.to);
                format!("to see all: {}", subject.command_with("diff", &options, self.globals))
            } else if shows_all {
                "to see them, use longer prefixes".to_owned()
            } else {
                "to see more of them, add --dry-run".to_owned()
            };
            self.globals.note(&format!("and {} more; {advice}", count - shown));
        }
        Ok(Preview { subject, first, response, count })
    }

    async fn preview_step(
        &self,
        requester: &Requester<'_>,
        subject: &Subject,
        request: &Request,
    ) -> Result<(Reverted, Response), Failure> {
        let response = self.send(requester, subject, request).await?;
        let step: Reverted = response.json()?;
        if self.format == Format::Json && self.options.dry_run {
            output::document(&response.body)?;
        }
        warnings::print(&step.warnings);
        Ok((step, response))
    }

    /// Reports a subject without changes that is probably misspelled.
    async fn check_name(&self, subject: &Subject) -> Result<(), Failure> {
        // The node refuses a backup without the keys.
        if self.backup.is_some() {
            return Ok(());
        }
        let command = format!("revert --to {}", self.to);
        subject.check_known(&command, &Requester::open(self.globals)?).await?;
        if subject.is_prefix {
            selection::note_wildcard(&subject.text, &format!("{command} --prefix"), self.globals);
        }
        Ok(())
    }

    /// Fails if a single key keeps another lease than it had, because the user may not expect it to expire.
    async fn report_no_change(&self, preview: &Preview<'_>) -> Result<(), Failure> {
        let Preview { subject, first, response, .. } = preview;
        if self.format == Format::Json && !self.options.dry_run {
            output::document(&response.body)?;
        }
        let nothing = format!("nothing to revert to {}", self.describe_state(first.to));
        if first.warnings.is_empty() {
            return self.report(&nothing);
        }
        let requester = Requester::open(self.globals)?;
        let entry =
            if subject.is_prefix { None } else { requester.client.get(&subject.text).await? };
        let is_lock = |id| side_effects::is_lock(&Key::from(&*subject.text), id);
        let lease = entry.and_then(|entry| entry.lease);
        let Some(lease) = lease.filter(|id| !u64::from_str_radix(id, 16).is_ok_and(is_lock)) else {
            return self.report(&format!("{nothing}, except what the warnings name"));
        };
        let message = format!("nothing was reverted, so the key expires with the lease {lease}");
        let touch = subject.command_with("touch", " --no-ttl", self.globals);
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

    /// Writes what the previews have shown. After a failure, `written` has the steps before it.
    async fn apply(
        &self,
        previews: &[Preview<'_>],
        total: usize,
        written: &mut Written,
    ) -> Result<(), Failure> {
        // The time that the user needs to confirm must not count for `--timeout`, so this uses a new client.
        let requester = Requester::open(self.globals)?;
        let mut progress = Instant::now();
        for Preview { subject, first, .. } in previews {
            let mut request = self.request(subject, self.to).as_previewed(first);
            loop {
                let response = self.send(&requester, subject, &request).await?;
                let step: Reverted = response.json()?;
                written.count += step.count;
                if step.applied {
                    written.first_revision.get_or_insert(step.revision);
                    written.last_revision = step.revision;
                }
                if self.format == Format::Json {
                    output::document(&response.body)?;
                }
                request.start = step.next;
                if request.start.is_none() {
                    break;
                }
                let text = format!("reverted {} of {total} keys", written.count);
                self.note_progress(&mut progress, &text);
            }
        }
        Ok(())
    }

    /// Reports the written keys with the way back, also if a later step has failed.
    fn report_written(
        &self,
        written: &Written,
        total: usize,
        to: u64,
        result: Result<(), Failure>,
    ) -> Result<(), Failure> {
        let state = self.describe_state(to);
        let Some(first) = written.first_revision else {
            result?;
            return self.report(&format!("nothing to revert to {state}"));
        };
        let Written { count, last_revision, .. } = *written;
        let part = if result.is_err() { format!("{count} of {total} keys") } else { keys(count) };
        let reported = self
            .report(&format!("reverted {part} to {state}; the new revision is {last_revision}"));
        let undo = self.command(&format!(" --to {}", first.saturating_sub(1)), "");
        self.globals.note(&format!("to undo this: {undo}"));
        result.and(reported)
    }

    fn failure(&self, subject: &Subject, error: Error) -> Failure {
        let hint = if error.code == "request_too_large" && !self.options.steps {
            self.advise_steps()
        } else if error.is_condition_failed() {
            format!("to see the new changes, and revert them too: {}", self.same_command(""))
        } else if error.outcome == Outcome::Unknown {
            let history = subject.command("history", self.globals);
            format!("to see whether the revert was applied: {history}")
        } else {
            return error.into();
        };
        Failure::from(error).hint(hint)
    }

    fn failure_with_backup(&self, subject: &Subject, error: Error) -> Failure {
        match error.code.as_str() {
            "key_not_found" => {
                let missing = if subject.is_prefix { "no key that starts with" } else { "no key" };
                let message = format!(
                    "the backup has {missing} '{}' at revision {}, so nothing was reverted",
                    subject.text, self.to
                );
                let hint = match subject.is_prefix {
                    true => "check the prefix, or use another backup or an earlier --to",
                    false => {
                        "check the key, or add --prefix for all keys that start with this text"
                    }
                };
                Failure::new(Exit::NotFound, message).hint(hint)
            }
            "not_found" => {
                let node = &error.problem.endpoint;
                Failure::new(Exit::Failure, format!("the node at {node} cannot revert to a backup"))
                    .hint("use a node of release 0.5 or later")
            }
            _ => self.failure(subject, error),
        }
    }

    fn advise_steps(&self) -> String {
        let dry_run = if self.options.dry_run { " --dry-run" } else { "" };
        let yes = if self.globals.yes { " --yes" } else { "" };
        let command = self.same_command(&format!(" --steps{dry_run}{yes}"));
        format!("revert in several revisions: {command}")
    }

    /// Returns the command for the same keys and the same earlier state.
    fn same_command(&self, more: &str) -> String {
        let mut state = String::new();
        if let Some(place) = &self.options.from_backup {
            state.push_str(&format!(" --from-backup {}", shell::quoted(place)));
        }
        if let Some(to) = self.options.to {
            state.push_str(&format!(" --to {to}"));
        }
        self.command(&state, more)
    }

    fn command(&self, state: &str, more: &str) -> String {
        let steps = if self.options.steps { " --steps" } else { "" };
        let options = format!("{state}{steps}{more}");
        Subject::command_for_all(self.subjects, "revert", &options, self.globals)
    }

    fn describe_state(&self, revision: u64) -> String {
        match self.backup {
            Some(_) => format!("revision {revision} of the backup"),
            None => format!("revision {revision}"),
        }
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
