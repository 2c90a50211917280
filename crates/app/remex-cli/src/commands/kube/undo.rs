//! `remex kube undo`: gives one object, one kind or one namespace its earlier state.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use remex_client::{Call, Error, KubeObjects, Moment, ObjectDifference, Outcome, Response};
use remex_kube::undo::{self, Extract};
use remex_kube::{Registry, Resource, Selector};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Scope;
use crate::commands::cluster::backup::opened::{OpenedBackup, unreadable};
use crate::commands::cluster::backup::report::spinner;
use crate::commands::transfer::counted;
use crate::options::Globals;
use crate::session::Session;
use crate::terminal::diff::Printer;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Time limits without `--timeout`. The node pauses between its writes, so that the controllers can follow.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(120);
const WRITE_TIMEOUT: Duration = Duration::from_secs(600);
/// The preview names all changed and deleted objects. Except in a dry run, it only counts further restored ones.
const RESTORED_SHOWN_MAX: usize = 40;

/// Give one object, one kind or one namespace its earlier state
#[derive(Debug, Args)]
#[command(after_help = "\
Restores deleted and changed objects, and deletes newer ones. It adds what they need, such as their
namespace, and leaves out events and leases. A kind without -n or -A is in the namespace default.

The command shows the objects, asks for confirmation, and then writes only these objects. Without a
terminal, --yes is required. Admission and RBAC of Kubernetes are bypassed.

Exit code 3 if there is no such object or the history does not go back so far, 4 if a name or an
address has been taken or an object has changed, 7 if the undo is incomplete, 9 if not confirmed.
Output formats: value (default), json (the object of the API).

Examples:
  remex kube undo -n shop --to 10m
  remex kube undo deployment/web -n shop --to 4711 --dry-run
  remex kube undo crd/widgets.example.com --to 14:05
  remex kube undo secrets -n shop --from-backup monday.snapshot")]
pub(super) struct Undo {
    /// A kind or an object, such as deployment/web [default: the whole namespace]
    #[arg(value_name = "KIND[/NAME]", num_args = 0..=2)]
    objects: Vec<String>,
    #[command(flatten)]
    scope: Scope,
    /// The last good state: a revision, an age such as 10m, or a time
    #[arg(long, value_name = "R|TIME", value_parser = crate::options::moment)]
    #[arg(required_unless_present = "from_backup")]
    to: Option<Moment>,
    /// Take the objects from a backup: a file, a directory or s3://BUCKET/PREFIX
    #[arg(long, value_name = "FILE")]
    from_backup: Option<String>,
    /// Restore a deletionTimestamp too, so that the deletion continues
    #[arg(long)]
    keep_deleting: bool,
    /// Only show the objects
    #[arg(long)]
    dry_run: bool,
}

#[derive(Deserialize)]
struct Undone {
    to: u64,
    revision: u64,
    count: u64,
    counts: Vec<Count>,
    objects: Vec<UndoneObject>,
    warnings: Vec<String>,
    undo: Option<Reversal>,
}

#[derive(Deserialize)]
struct Count {
    action: String,
    kind: String,
    count: u64,
}

#[derive(Deserialize)]
struct UndoneObject {
    action: String,
    namespace: Option<String>,
    object: String,
    reason: Option<String>,
    diff: Option<ObjectDifference>,
}

#[derive(Deserialize)]
struct Reversal {
    to: u64,
    keep_deleting: bool,
}

impl Undo {
    pub(super) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let is_json =
            output::choose(globals.output, &[Format::Value, Format::Json])? == Format::Json;
        let objects = self.scope.select(&self.objects)?;
        if objects.kind.is_none() && objects.namespace.is_none() {
            return Err(Failure::usage("an undo needs an object, a kind or a namespace")
                .hint("add KIND, KIND/NAME or -n NAMESPACE"));
        }
        let mut body = self.preview_body(&objects, globals).await?;
        let response =
            send(&body, "comparing the objects", PREVIEW_TIMEOUT, &Session::open(globals)?)
                .await
                .map_err(failure)?;
        let preview: Undone = response.json()?;
        let is_final = self.dry_run || preview.count == 0;
        if !is_json || !(is_final || globals.yes) {
            self.show(&preview, &objects, is_json, globals)?;
        }
        let warn = |text: &String| output::note_line(&format!("warning: {text}"));
        preview.warnings.iter().for_each(warn);
        let source = if self.from_backup.is_some() { " of the backup" } else { "" };
        let state = format!("revision {}{source}", preview.to);
        let what = format!("{} to {state}", counted(preview.count, "object"));
        let report = |response: &Response, text: String| match is_json {
            true => output::document(&response.body),
            false => output::line(&text),
        };
        if preview.count == 0 {
            return report(&response, format!("nothing to undo since {state}"));
        } else if self.dry_run {
            return report(&response, format!("would return {what}"));
        } else if !globals.yes {
            output::require_terminal(&format!("return {what}"), "undo the changes")?;
            output::confirm(&format!("Return {what}? [y/N] "), &["y", "yes"], "nothing was undone")
                .await?;
        }
        (body["dry_run"], body["to"]) = (false.into(), preview.to.into());
        body["if_revision"] = preview.revision.into();
        // The time that the user needs to confirm must not count for `--timeout`, so this uses a new client.
        let sent =
            send(&body, &format!("returning {what}"), WRITE_TIMEOUT, &Session::open(globals)?)
                .await;
        let backup = self.from_backup.as_deref();
        let again =
            globals.suggest(&self.command(&objects, preview.to, self.keep_deleting, backup));
        let response = sent.map_err(|error| match error.outcome {
            Outcome::Unknown => Failure { exit: Exit::Unknown, ..Failure::from(error) }
                .hint(format!("to complete the undo: {again}")),
            _ if error.is_condition_failed() => {
                failure(error).hint(format!("to see the new changes: {again}"))
            }
            _ => failure(error),
        })?;
        let Undone { revision, undo, warnings, .. } = response.json()?;
        warnings.iter().filter(|it| !preview.warnings.contains(it)).for_each(warn);
        report(&response, format!("returned {what}; the new revision is {revision}"))?;
        if let Some(Reversal { to, keep_deleting }) = undo {
            let command = globals.suggest(&self.command(&objects, to, keep_deleting, None));
            globals.note(&format!("to undo this: {command}"));
        }
        Ok(())
    }

    async fn preview_body(
        &self,
        objects: &KubeObjects,
        globals: &Globals,
    ) -> Result<Value, Failure> {
        let KubeObjects { kind, name, namespace, etcd_prefix, .. } = objects.clone();
        let is_everywhere = self.scope.all_namespaces;
        let mut body = json!({
            "kind": kind,
            "name": name,
            "namespace": namespace,
            "all_namespaces": is_everywhere,
            "etcd_prefix": etcd_prefix,
            "to": self.to.map(|to| to.to_string()),
            "keep_deleting": self.keep_deleting,
            "dry_run": true,
        });
        let Some(place) = &self.from_backup else { return Ok(body) };
        let registry = etcd_prefix.as_deref().map(Registry::new).unwrap_or_default();
        let range = registry.range_of(&Resource::new("", "namespaces"), None);
        let backup = OpenedBackup::open(place, self.to, &range, globals).await?;
        let _spinner = spinner("finding the objects in the backup".to_owned(), globals);
        let namespace = namespace.or((!is_everywhere).then(|| "default".to_owned()));
        let selector = Selector { registry, kind, name, namespace, ..Selector::default() };
        let extract = undo::extract(&backup, backup.revision, &selector, self.keep_deleting);
        let extract = Box::pin(extract).await.map_err(unreadable)?;
        let objects = extract.objects().map(|(key, value, created)| {
            json!({"key": key.as_text(), "base64": STANDARD.encode(value), "create_revision": created.get()})
        });
        (body["backup"], body["to"]) = (objects.collect(), backup.revision.get().into());
        match body.to_string().len() {
            ..=Extract::ENCODED_BYTES_MAX => Ok(body),
            bytes => Err(unreadable(Extract::too_large(bytes))),
        }
    }

    /// Prints the objects. If standard output is for JSON, they go to standard error.
    fn show(
        &self,
        preview: &Undone,
        selected: &KubeObjects,
        is_json: bool,
        globals: &Globals,
    ) -> Result<(), Failure> {
        let print = |text: &str| {
            if is_json {
                output::note_line(text);
                return Ok(());
            }
            output::line(&output::on_a_line(text, usize::MAX))
        };
        let (mut printer, mut restored, mut shown) = (Printer::new(globals.color), 0, 0);
        for UndoneObject { action, namespace, object, reason, diff } in &preview.objects {
            restored += usize::from(action == "restore");
            if restored > RESTORED_SHOWN_MAX && !self.dry_run {
                break;
            }
            let mut line = format!("{action:8}{object}");
            let namespace = namespace.iter().filter(|_| *namespace != selected.namespace);
            line.extend(namespace.map(|namespace| format!(" in {namespace}")));
            line.extend(reason.iter().map(|reason| format!(" ({reason})")));
            match diff {
                Some(diff) if action == "change" && !is_json => {
                    printer.print_object(&line, diff)?
                }
                _ => print(&line)?,
            }
            shown += 1;
        }
        if shown < preview.count {
            let list = if self.dry_run { "" } else { ", which --dry-run lists" };
            print(&format!("and {} more{list}; in total:", preview.count - shown))?;
            for Count { action, kind, count } in &preview.counts {
                print(&format!("  {action:8}{count:6} {kind}"))?;
            }
        }
        Ok(())
    }

    /// Returns the arguments of another undo of the same objects.
    fn command(
        &self,
        objects: &KubeObjects,
        to: u64,
        keeps_deleting: bool,
        backup: Option<&str>,
    ) -> String {
        let mut words = vec!["kube", "undo"];
        words.extend(self.objects.iter().map(String::as_str));
        words.extend(self.scope.all_namespaces.then_some("-A"));
        words.extend(keeps_deleting.then_some("--keep-deleting"));
        for (option, value) in [
            ("-n", objects.namespace.as_deref()),
            ("--etcd-prefix", objects.etcd_prefix.as_deref()),
            ("--from-backup", backup),
        ] {
            words.extend(value.into_iter().flat_map(|value| [option, value]));
        }
        format!("{} --to {to}", Vec::from_iter(words.into_iter().map(shell::quoted)).join(" "))
    }
}

async fn send(
    body: &Value,
    step: &str,
    timeout: Duration,
    session: &Session<'_>,
) -> Result<Response, Error> {
    let _spinner = spinner(step.to_owned(), session.globals);
    session.send_within(&Call::kube_undo(body), timeout).await
}

fn failure(error: Error) -> Failure {
    match error.code.as_str() {
        "conflict" => Failure { exit: Exit::ConditionFailed, ..Failure::from(error) },
        _ => error.into(),
    }
}
