//! The arguments of `remex kube undo`: how they become a request, and how they become the commands that it suggests.
//!
//! An *entry* is a revision in the output of `remex kube log`. An undo takes back either one entry, or all changes since a moment.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use remex_client::{KubeObjects, Moment};
use remex_kube::undo::{self, Extract};
use remex_kube::{Registry, Resource, Selector};
use remex_model::units;
use serde_json::{Value, json};

use crate::commands::cluster::backup::opened::{OpenedBackup, unreadable};
use crate::commands::cluster::backup::report::spinner;
use crate::commands::kube::scope::{Content, Scope};
use crate::options::Globals;
use crate::terminal::exit::Failure;
use crate::terminal::shell;

/// Give objects their earlier state, or take back one entry of the log
#[derive(Debug, Args)]
#[command(after_help = "\
With a REVISION from `remex kube log`, it takes back this change and its consequences, and keeps
later changes. Kinds, names, -n, -l and --release restrict that. With --to, it restores deleted and
changed objects, and deletes newer ones; without -n or -A, it then selects in the namespace default.
It deletes a claim, a volume, a namespace or a CRD only if you name it or its kind.

The command shows a list, asks for confirmation, writes only these objects, watches the workloads,
and reads the objects again. Without a terminal, --yes is required. Admission and RBAC are bypassed.

Exit code 3 if there is no such object or the history does not go back so far, 4 if the undo is
refused or all objects are left out, 7 if it was interrupted, 8 if an object is left out or not in
place at the end, or if a workload is not ready, 9 if not confirmed.
Output formats: value (default), json (the object of the API).

Examples:
  remex kube undo 4712
  remex kube undo -n shop --to 4711 --only-deleted
  remex kube undo -n shop --release web --to 14:05 --except secrets
  remex kube undo deploy,cm -l app=web -n shop --to 4711 --manifests | kubectl apply -f -
  remex kube undo secrets -n shop --from-backup monday.snapshot --only-deleted")]
pub(in crate::commands::kube) struct Undo {
    /// A revision of the log, or kinds or objects such as cm,secrets or deployment/web [default: the whole namespace]
    #[arg(value_name = "REVISION|KIND[/NAME]")]
    objects: Vec<String>,
    #[command(flatten)]
    scope: Scope,
    #[command(flatten)]
    content: Content,
    /// Leave this kind or object as it is; can be repeated
    #[arg(long, value_name = "KIND[/NAME]")]
    except: Vec<String>,
    /// The last good state: a revision, an age such as 10m, or a time
    #[arg(long, value_name = "R|TIME", value_parser = crate::options::moment)]
    to: Option<Moment>,
    /// Take the objects from a backup of Remex or a snapshot of etcd: a file, a directory or s3://BUCKET/PREFIX
    #[arg(long, value_name = "FILE")]
    from_backup: Option<String>,
    /// Bring back deleted objects, and change or delete no other
    #[arg(long)]
    only_deleted: bool,
    /// Go on without an object whose name or address has been taken
    #[arg(long)]
    skip_conflicts: bool,
    /// Also write objects with a key of encryption or an API version that no current object of their kind has
    #[arg(long)]
    assume_readable: bool,
    /// Restore a deletionTimestamp too, so that the deletion continues
    #[arg(long)]
    keep_deleting: bool,
    /// Write nothing, and print YAML for `kubectl apply -f -`
    #[arg(long, conflicts_with_all = ["keep_deleting", "wait"])]
    pub(super) manifests: bool,
    /// With --manifests, print Secrets even on a terminal
    #[arg(long, requires = "manifests")]
    pub(super) show_secrets: bool,
    /// How long to wait for the workloads afterward; 0 checks the objects at once [default: 90s, if the cluster has Nodes]
    #[arg(long, value_name = "TIME", value_parser = units::duration)]
    pub(super) wait: Option<Duration>,
    /// Complete an interrupted undo, whose list was made at this revision
    #[arg(long, value_name = "R", conflicts_with = "manifests")]
    resume: Option<u64>,
    /// Only show the objects
    #[arg(long)]
    pub(super) dry_run: bool,
}

/// Arguments that fit together.
pub(super) struct Arguments {
    pub(super) options: Undo,
    pub(super) objects: KubeObjects,
    /// The revision, if the undo takes back one entry of the log.
    pub(super) entry: Option<u64>,
}

impl Arguments {
    pub(super) fn check(options: Undo) -> Result<Self, Failure> {
        // No kind has a number as its name, so a number is a revision.
        let entry = options.objects.first().and_then(|word| word.parse::<u64>().ok());
        let words = if entry.is_some() { &options.objects[1..] } else { &options.objects[..] };
        let objects = options.content.restrict(options.scope.select(words)?);
        let selects_objects =
            objects.kind.is_some() || objects.labels.is_some() || objects.release.is_some();
        let has_moment = options.to.is_some() || options.from_backup.is_some();
        if let Some(entry) = entry {
            if has_moment || words.iter().any(|word| word.parse::<u64>().is_ok()) {
                return Err(Failure::usage(format!(
                    "revision {entry} already determines the moment"
                ))
                .hint("name only one revision, or replace it with objects and a moment"));
            }
        } else if !selects_objects && objects.namespace.is_none() {
            return Err(Failure::usage(
                "an undo needs a revision, an object, a kind or a namespace",
            )
            .hint("to find the revision of the mistake: remex kube log"));
        } else if !has_moment {
            return Err(Failure::usage("the undo needs the last good moment")
                .hint("add --to with a revision, an age such as 10m, or a time"));
        }
        Ok(Self { options, objects, entry })
    }

    fn except(&self) -> Option<String> {
        let list = self.options.except.join(",");
        (!self.options.except.is_empty()).then_some(list)
    }

    /// Returns the request for a dry run. With `--from-backup`, it reads the backup and includes the objects that the undo can need.
    pub(super) async fn preview_body(&self, globals: &Globals) -> Result<Value, Failure> {
        let Self { options, objects, entry } = self;
        let mut body = json!({
            "kind": objects.kind,
            "name": objects.name,
            "namespace": objects.namespace,
            "all_namespaces": options.scope.all_namespaces,
            "labels": objects.labels,
            "release": objects.release,
            "except": self.except(),
            "etcd_prefix": objects.etcd_prefix,
            "to": options.to.map(|to| to.to_string()),
            "entry": entry,
            "if_revision": options.resume,
            "keep_deleting": options.keep_deleting,
            "only_deleted": options.only_deleted,
            "skip_conflicts": options.skip_conflicts,
            "assume_readable": options.assume_readable,
            "dry_run": true,
        });
        // An older node refuses fields that it does not know, even if they are not set.
        if let Value::Object(fields) = &mut body {
            fields.retain(|_, value| !matches!(value, Value::Null | Value::Bool(false)));
        }
        let Some(place) = &options.from_backup else { return Ok(body) };
        let (extract, revision) = self.read_backup(place, globals).await?;
        let objects = extract.objects().map(|(key, value, created)| {
            json!({"key": key.as_text(), "base64": STANDARD.encode(value), "create_revision": created.get()})
        });
        body["backup"] = objects.collect();
        body["to"] = revision.into();
        match body.to_string().len() {
            ..=Extract::ENCODED_BYTES_MAX => Ok(body),
            bytes => Err(unreadable(Extract::too_large(bytes))),
        }
    }

    /// Returns the objects of a backup that the undo can need, and the revision at which they were read.
    async fn read_backup(&self, place: &str, globals: &Globals) -> Result<(Extract, u64), Failure> {
        let KubeObjects { kind, name, mut namespace, labels, release, etcd_prefix, .. } =
            self.objects.clone();
        if !self.options.scope.all_namespaces {
            namespace.get_or_insert_with(|| "default".to_owned());
        }
        let registry = etcd_prefix.as_deref().map(Registry::new).unwrap_or_default();
        // A time is looked up in the history of namespaces, which is longer than that of events.
        let range = registry.range_of(&Resource::new("", "namespaces"), None);
        let backup = OpenedBackup::open(place, self.options.to, &range, globals).await?;
        let _spinner = spinner("finding the objects in the backup".to_owned(), globals);
        let selector =
            Selector { registry, kind, name, namespace, labels, release, except: self.except() };
        let extract =
            undo::extract(&backup, backup.revision, &selector, self.options.keep_deleting);
        let extract = Box::pin(extract).await.map_err(unreadable)?;
        Ok((extract, backup.revision.get()))
    }

    /// Names the state that the objects get.
    pub(super) fn describe_state(&self, to: u64) -> String {
        match (self.entry, &self.options.from_backup) {
            (Some(entry), _) => format!("the state before revision {entry}"),
            (None, Some(_)) => format!("revision {to} of the backup"),
            (None, None) => format!("revision {to}"),
        }
    }

    /// Returns the arguments of the same undo. `to` replaces the user's moment.
    pub(super) fn repeat(&self, to: Option<u64>, skips_conflicts: bool) -> String {
        let options = &self.options;
        let mut command = self.select_again();
        command.option("--from-backup", options.from_backup.as_deref());
        command.switch("--keep-deleting", options.keep_deleting);
        command.switch("--only-deleted", options.only_deleted);
        command.switch("--assume-readable", options.assume_readable);
        command.switch("--manifests", options.manifests);
        command.switch("--dry-run", options.dry_run);
        if self.entry.is_none() {
            let moment = to.map(|to| to.to_string()).or(options.to.map(|to| to.to_string()));
            command.option("--to", moment.as_deref());
        }
        command.switch("--skip-conflicts", skips_conflicts);
        command.finish()
    }

    /// Returns the arguments that take back the undo with this row in the log.
    pub(super) fn reverse(&self, entry: u64) -> String {
        let mut command = CommandLine { words: vec![entry.to_string()] };
        command.option("--etcd-prefix", self.objects.etcd_prefix.as_deref());
        command.finish()
    }

    /// Returns the arguments with which the user has selected the objects.
    fn select_again(&self) -> CommandLine {
        let mut command = CommandLine { words: self.options.objects.clone() };
        command.switch("-A", self.options.scope.all_namespaces);
        command.option("-n", self.objects.namespace.as_deref());
        command.option("-l", self.objects.labels.as_deref());
        command.option("--release", self.objects.release.as_deref());
        command.option("--except", self.except().as_deref());
        command.option("--etcd-prefix", self.objects.etcd_prefix.as_deref());
        command
    }
}

/// The words after `remex kube undo`.
struct CommandLine {
    words: Vec<String>,
}

impl CommandLine {
    fn switch(&mut self, name: &str, is_set: bool) {
        if is_set {
            self.words.push(name.to_owned());
        }
    }

    fn option(&mut self, name: &str, value: Option<&str>) {
        if let Some(value) = value {
            self.words.extend([name.to_owned(), value.to_owned()]);
        }
    }

    fn finish(self) -> String {
        let quoted = Vec::from_iter(self.words.iter().map(|word| shell::quoted(word)));
        format!("kube undo {}", quoted.join(" "))
    }
}
