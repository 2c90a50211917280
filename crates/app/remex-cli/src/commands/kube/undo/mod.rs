//! `remex kube undo`: gives objects their earlier state, or takes back one *entry*, which is a revision in `remex kube log`.
//!
//! The node does the work. The command asks it for a preview, shows that, sends the same request again to write exactly these
//! objects, watches the workloads, and sends the request a last time to compare the objects with the store.

mod arguments;
mod report;
mod watch;

use std::io::{self, IsTerminal};
use std::time::Duration;

use remex_client::{Call, Error, Outcome, Response};
use serde_json::Value;
use tokio::time::Instant;

use self::arguments::Arguments;
pub(super) use self::arguments::Undo;
use self::report::{Manifests, Undone};
use crate::commands::cluster::backup::report::spinner;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format, counted};

/// Time limits without `--timeout`. The node pauses between its writes, so that the controllers can follow.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(120);
const WRITE_TIMEOUT: Duration = Duration::from_secs(600);
const BUSY_PAUSE: Duration = Duration::from_secs(1);

/// The garbage collector and GitOps tools get this time to work against the undo, even if no workload needs it.
const REACTION_TIME: Duration = Duration::from_secs(5);
/// `--wait` raises that time up to this limit. A script that allows ten minutes for its Pods should not always need them.
const REACTION_TIME_MAX: Duration = Duration::from_secs(20);
/// Without `--wait`, a deletion gets this time for its finalizers. The default grace period of a Pod is 30 seconds.
const DELETION_TIME: Duration = Duration::from_secs(45);

impl Undo {
    pub(super) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let is_json =
            output::choose(globals.output, &[Format::Value, Format::Json])? == Format::Json;
        let arguments = Arguments::check(self)?;
        let body = arguments.preview_body(globals).await?;
        let run = Run { arguments, body, is_json, globals };
        if run.arguments.options.manifests { run.print_manifests().await } else { run.undo().await }
    }
}

/// One run of the command.
struct Run<'a> {
    arguments: Arguments,
    /// The request for the preview.
    body: Value,
    is_json: bool,
    globals: &'a Globals,
}

impl Run<'_> {
    async fn print_manifests(mut self) -> Result<(), Failure> {
        // A file or `kubectl` needs the real values, but a screen can have other readers.
        self.body["show_secrets"] =
            (self.arguments.options.show_secrets || !output::is_terminal()).into();
        let response = self.preview(Call::kube_manifests).await?;
        let manifests: Manifests = response.json()?;
        report::warn(&manifests.warnings);
        if self.is_json {
            output::document(&response.body)?;
        } else if manifests.count == 0 {
            self.globals.note(&format!("nothing to apply for revision {}", manifests.to));
        } else {
            output::write(manifests.yaml.as_bytes())?;
        }
        if manifests.complete == Some(false) {
            return Err(Failure::new(
                Exit::CheckFailed,
                "the manifests do not undo all objects; the warnings name the others",
            )
            .hint("see docs/how-to/undo-in-kubernetes.md#undo-through-kubectl"));
        }
        Ok(())
    }

    async fn undo(mut self) -> Result<(), Failure> {
        let response = self.preview(Call::kube_undo).await?;
        let preview: Undone = response.json()?;
        let is_dry_run = self.arguments.options.dry_run;
        // With JSON, the list is only for the person who must answer the question.
        let will_ask = preview.count > 0 && !is_dry_run && !self.globals.yes;
        if !self.is_json || will_ask {
            let namespace = self.arguments.objects.namespace.as_deref();
            preview.show_objects(namespace, self.is_json, self.globals)?;
        }
        report::warn(&preview.warnings);
        let state = self.arguments.describe_state(preview.to);
        if preview.count == 0 {
            return self.report_no_change(&response, &preview, &state);
        }
        let what = format!(
            "{} to {state}{}",
            counted(preview.count, "object"),
            preview.describe_left_out()
        );
        if is_dry_run {
            return self.report(&response, &format!("would return {what}"));
        }
        if preview.digest.is_none() {
            return Err(Failure::new(Exit::Protected, "this node runs a release before 0.6, whose undo can write objects that are not in its list")
                .hint("upgrade the node, or let kubectl write with --manifests"));
        }
        if will_ask {
            output::require_terminal(&format!("return {what}"), "undo the changes")?;
            let question = format!("Return {what}{}? [y/N] ", preview.describe_deletions());
            output::confirm(&question, &["y", "yes"], "nothing was undone").await?;
        }
        let response = self.write(&preview, &what).await?;
        self.report_result(&response, &preview, &state).await
    }

    /// If objects are in the way and the user will be asked anyway, the preview goes on without them. The question says so.
    async fn preview(&mut self, call: fn(&Value) -> Call) -> Result<Response, Failure> {
        let step = "comparing the objects";
        let refusal = match self.send(call, step, PREVIEW_TIMEOUT).await? {
            Ok(response) => return Ok(response),
            Err(error) if is_conflict(&error) => error,
            Err(error) => return Err(error.into()),
        };
        self.body["skip_conflicts"] = true.into();
        let Ok(others) = self.send(call, step, PREVIEW_TIMEOUT).await? else {
            // The node refuses the undo as a whole, and its hint has the remedy.
            return Err(Failure { exit: Exit::ConditionFailed, ..Failure::from(refusal) });
        };
        let fields: Value = others.json()?;
        if fields["count"] == 0 {
            let failure = Failure { exit: Exit::ConditionFailed, ..Failure::from(refusal) };
            return Err(failure.hint("the newer state stays; see docs/how-to/undo-in-kubernetes.md#something-newer-is-in-the-way"));
        }
        let writes = !self.arguments.options.dry_run && !self.arguments.options.manifests;
        let will_ask = io::stdin().is_terminal() && !self.globals.yes && writes;
        if will_ask {
            Ok(others)
        } else {
            Err(self.explain_refusal(refusal, fields["to"].as_u64()))
        }
    }

    /// Sends the request of the preview again, now to write its changes. `what` describes them for the progress message.
    async fn write(&mut self, preview: &Undone, what: &str) -> Result<Response, Failure> {
        // An age such as `--to 10m` would name a later revision by now, so the request gets the revision of the preview.
        if self.arguments.entry.is_none() {
            self.body["to"] = preview.to.into();
        }
        self.body["if_revision"] = preview.revision.into();
        self.body["if_digest"] = preview.digest.into();
        self.body["dry_run"] = false.into();
        let sent = self.send(Call::kube_undo, &format!("returning {what}"), WRITE_TIMEOUT).await?;
        let skips_conflicts = self.body["skip_conflicts"] == true;
        let again = |skips_conflicts, option: &str| {
            self.globals.suggest(&format!(
                "{} {option}",
                self.arguments.repeat(Some(preview.to), skips_conflicts)
            ))
        };
        sent.map_err(|error| {
            if error.outcome == Outcome::Unknown {
                // If an object has changed, the same list would stop at it again.
                let must_skip =
                    skips_conflicts || error.is_condition_failed() || is_conflict(&error);
                let command = again(must_skip, &format!("--resume {}", preview.revision));
                Failure { exit: Exit::Unknown, ..Failure::from(error) }
                    .hint(format!("to complete the undo: {command}"))
            } else if error.is_condition_failed() {
                Failure::from(error).hint(format!(
                    "to see the new changes: {}",
                    again(skips_conflicts, "--dry-run")
                ))
            } else {
                self.explain_refusal(error, Some(preview.to))
            }
        })
    }

    /// Reports a preview without changes. It fails if objects are left out, unless the user has accepted that.
    fn report_no_change(
        &self,
        response: &Response,
        preview: &Undone,
        state: &str,
    ) -> Result<(), Failure> {
        if preview.left_out.is_empty() {
            return self.report(response, &format!("nothing to undo since {state}"));
        }
        let left_out = counted(preview.left_out.len() as u64, "object");
        self.report(response, &format!("nothing was undone: {left_out} cannot return to {state}"))?;
        if preview.complete { Ok(()) } else { Err(Failure::silent(Exit::ConditionFailed)) }
    }

    async fn report_result(
        &mut self,
        response: &Response,
        preview: &Undone,
        state: &str,
    ) -> Result<(), Failure> {
        let done: Undone = response.json()?;
        let mut new_warnings = done.warnings.clone();
        new_warnings.retain(|warning| !preview.warnings.contains(warning));
        report::warn(&new_warnings);
        if !self.is_json {
            let skipped = done.left_out.len().saturating_sub(preview.left_out.len()) as u64;
            let objects = counted(done.count.saturating_sub(skipped), "object");
            let left_out = done.describe_left_out();
            output::line(&format!(
                "returned {objects} to {state}{left_out}; the new revision is {}",
                done.revision
            ))?;
        }
        // This comes before the watch, which the user may end with Ctrl-C.
        if let Some(entry) = done.entry {
            let command = self.globals.suggest(&self.arguments.reverse(entry));
            self.globals.note(&format!("to undo this: {command}"));
        }
        let written_at = Instant::now();
        let mut watched = watch::watch(&done.workloads, &self.arguments, self.globals).await;
        let last = self.check_again(written_at).await.map_err(|cause| {
            let message = format!(
                "the undo is written, but its objects cannot be read again: {}",
                cause.message
            );
            Failure::new(Exit::CheckFailed, message)
        })?;
        let last = last.as_ref().unwrap_or(response);
        let checked: Undone = last.json()?;
        watched.correct(&checked);
        if self.is_json {
            let mut document: Value = response.json()?;
            document["readiness"] = watched.to_json();
            document["complete"] = checked.complete.into();
            document["missing"] = last.json::<Value>()?["missing"].clone();
            output::json(&document)?;
        } else {
            watched.print(self.arguments.objects.namespace.as_deref())?;
        }
        done.remind_of_restarts();
        checked.require_complete()?;
        watched.conclude(self.globals)
    }

    /// Compares the list with the store at the end of the wait. With `--wait 0`, the response to the write already has that.
    async fn check_again(&mut self, written_at: Instant) -> Result<Option<Response>, Failure> {
        let wait = self.arguments.options.wait;
        if wait == Some(Duration::ZERO) {
            return Ok(None);
        }
        self.body["check"] = true.into();
        let step = "checking that the objects stay";
        let mut due = written_at + wait.unwrap_or(REACTION_TIME).min(REACTION_TIME_MAX);
        loop {
            let progress = spinner(step.to_owned(), self.globals);
            tokio::time::sleep_until(due).await;
            drop(progress);
            let response = self.send(Call::kube_undo, step, PREVIEW_TIMEOUT).await??;
            let is_pending = response.json::<Undone>()?.missing.iter().any(|object| object.pending);
            if !is_pending || written_at.elapsed() >= wait.unwrap_or(DELETION_TIME) {
                return Ok(Some(response));
            }
            due = Instant::now() + REACTION_TIME;
        }
    }

    /// Prints the response for `--output json`, and otherwise the text.
    fn report(&self, response: &Response, text: &str) -> Result<(), Failure> {
        if self.is_json { output::document(&response.body) } else { output::line(text) }
    }

    /// Each request has a new client, so that the time in which the user confirms does not count for `--timeout`.
    ///
    /// The outer error means that no client could be opened, and the inner error that the request has failed.
    async fn send(
        &self,
        call: fn(&Value) -> Call,
        step: &str,
        timeout: Duration,
    ) -> Result<Result<Response, Error>, Failure> {
        let requester = Requester::open(self.globals)?;
        let _spinner = spinner(step.to_owned(), self.globals);
        let started = Instant::now();
        loop {
            let sent = requester.send_within(&call(&self.body), timeout).await;
            // A node runs only a few undos at a time, and each can take longer than the retries of the client.
            let is_busy = sent.as_ref().is_err_and(|error| {
                error.code == "overloaded" && error.outcome != Outcome::Unknown
            });
            if !is_busy || started.elapsed() >= self.globals.timeout.unwrap_or(timeout) {
                return Ok(sent);
            }
            tokio::time::sleep(BUSY_PAUSE).await;
        }
    }

    /// Gives a conflict its exit code, and a hint with the command that skips the conflicting objects.
    fn explain_refusal(&self, error: Error, to: Option<u64>) -> Failure {
        if !is_conflict(&error) {
            return error.into();
        }
        let without = self.globals.suggest(&self.arguments.repeat(to, true));
        Failure { exit: Exit::ConditionFailed, ..Failure::from(error) }
            .hint(format!("to undo all other objects: {without}"))
    }
}

/// Returns whether a newer object or change is in the way.
fn is_conflict(error: &Error) -> bool {
    error.code.as_str() == "conflict"
}
