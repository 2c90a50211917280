//! What `remex kube log` and `remex kube diff` share.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::Args;
use remex_client::{
    Call, Code, Error, HistoryEnd, KubeChange, KubeChanges, KubeObjects, List, Page, Response,
};

use super::Scope;
use super::scope::{Content, qualify};
use crate::commands::history::report;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Maximum number of changes in one request.
pub(super) const PAGE_CHANGES: usize = 1000;

/// Time between two notes that a search continues.
const PROGRESS_PAUSE: Duration = Duration::from_secs(3);

/// Time limit for one page, if `--timeout` is not given. The search among a thousand Nodes takes seconds.
pub(super) const PAGE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(super) struct Shown {
    #[command(flatten)]
    scope: Scope,
    #[command(flatten)]
    content: Content,
    /// Fold nothing, and also show heartbeats, events, status and managedFields
    #[arg(long)]
    all: bool,
    /// Show the values of Secrets
    #[arg(long)]
    show_secrets: bool,
}

impl Shown {
    pub(super) fn select(
        &self,
        words: &[String],
        format: Format,
        globals: &Globals,
    ) -> Result<KubeChanges, Failure> {
        let mut changes = KubeChanges::default();
        changes.objects = self.content.restrict(self.scope.select(words)?);
        changes.consistency = globals.consistency;
        changes.all = self.all;
        changes.fold = !self.all && is_for_a_person(format);
        changes.show_secrets = self.show_secrets;
        changes.limit = Some(PAGE_CHANGES);
        Ok(changes)
    }
}

/// Returns whether the output is text on a terminal. Programs get every change.
pub(super) fn is_for_a_person(format: Format) -> bool {
    matches!(format, Format::Table | Format::Value) && output::is_terminal()
}

/// A request that the node refuses has the names and options of the user.
pub(super) fn explain(error: Error) -> Failure {
    let is_usage = error.code == Code::BAD_REQUEST;
    if is_usage { Failure { exit: Exit::Usage, ..error.into() } } else { error.into() }
}

/// Reads the pages of a command, and prints what they say besides their changes.
pub(super) struct Pages<'a> {
    requester: Requester<'a>,
    /// Number of changes so far.
    pub(super) count: usize,
    notes: BTreeSet<String>,
    progressed_at: Instant,
}

impl<'a> Pages<'a> {
    pub(super) fn open(globals: &'a Globals) -> Result<Self, Failure> {
        Ok(Self {
            requester: Requester::open(globals)?,
            count: 0,
            notes: BTreeSet::new(),
            progressed_at: Instant::now(),
        })
    }

    /// `to_call` is [`KubeChanges::log_call`] or [`KubeChanges::diff_call`].
    pub(super) async fn read(
        &mut self,
        changes: &mut KubeChanges,
        to_call: fn(&KubeChanges) -> Call,
    ) -> Result<Response, Failure> {
        if self.progressed_at.elapsed() >= PROGRESS_PAUSE {
            self.requester
                .globals
                .note(&format!("still searching; changes so far: {}", self.count));
            self.progressed_at = Instant::now();
        }
        let mut result = self.requester.send_within(&to_call(changes), PAGE_TIMEOUT).await;
        let is_refused = result.as_ref().is_err_and(|error| error.code == Code::BAD_REQUEST);
        // A node of release 0.4 cannot fold, and the user has not asked for it.
        if is_refused && changes.fold && changes.cursor.is_none() {
            changes.fold = false;
            result = self.requester.send_within(&to_call(changes), PAGE_TIMEOUT).await;
        }
        result.map_err(explain)
    }

    pub(super) fn add(&mut self, count: usize, notes: Vec<String>) {
        self.count += count;
        self.notes.extend(notes);
    }

    /// `empty` is the note for a result without changes.
    pub(super) async fn finish(self, changes: &KubeChanges, empty: &str, end: Option<HistoryEnd>) {
        let globals = self.requester.globals;
        if self.count == 0 {
            globals.note(&match self.find_unused_prefix(&changes.objects).await {
                Some(prefix) => {
                    format!("no key starts with {prefix}; use the --etcd-prefix of the API server")
                }
                None if is_filtered(changes) => format!("{empty} in the selection"),
                None if changes.all => empty.to_owned(),
                None => format!("{empty}; --all also shows heartbeats, events and status"),
            });
        }
        self.notes.iter().for_each(|note| globals.note(note));
        end.iter().for_each(|end| report::note_end(end, globals));
    }

    async fn find_unused_prefix(&self, objects: &KubeObjects) -> Option<String> {
        let registry =
            objects.etcd_prefix.as_deref().map(remex_kube::Registry::new).unwrap_or_default();
        let list = List { limit: Some(1), keys_only: true, ..List::default() };
        let page: Page =
            self.requester.send(&list.call(registry.prefix())).await.ok()?.json().ok()?;
        page.items.is_empty().then(|| registry.prefix().to_owned())
    }
}

fn is_filtered(changes: &KubeChanges) -> bool {
    let objects = &changes.objects;
    changes.only_deleted
        || changes.manager.is_some()
        || objects.labels.is_some()
        || objects.release.is_some()
}

/// Returns the line of `-o name`.
pub(super) fn format_name(change: &KubeChange) -> String {
    qualify(&change.object, change.diff.kind.as_deref())
}

/// Returns a heading such as `deployment/web -n shop (changed)`.
pub(super) fn format_heading(KubeChange { object, namespace, change, .. }: &KubeChange) -> String {
    let namespace = namespace.as_ref().map(|it| format!(" -n {it}")).unwrap_or_default();
    format!("{object}{namespace} ({change})")
}
