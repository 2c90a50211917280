//! `remex kube log`: lists the changes of objects.

mod follow;
mod view;

use std::collections::BTreeSet;

use clap::Args;
use remex_client::{KubeChanges, KubeLogPage, Moment};

use self::view::{Table, View};
use super::changes::{PAGE_CHANGES, Pages, Shown, is_for_a_person};
use crate::commands::history::report::JsonPages;
use crate::options::{self, Globals};
use crate::terminal::diff::Printer;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Number of changes on a terminal without `--limit`.
const TERMINAL_CHANGES: usize = 100;

/// Show which objects changed, when, and by which manager
#[derive(Debug, Args)]
#[command(after_help = "\
Lists the changes newest first, in local time. Without -n or a NAME, it covers the whole cluster.

A terminal shows the last 100 rows, unless --limit is given. It folds the changes of controllers
into the change that caused them, so a rollout or a deleted namespace is one row, which `remex kube
undo REVISION` takes back. With --all, as JSON, and in a pipe, each change has a row.

With --follow, the oldest change comes first. The command begins with the last 10, unless --since
or --limit is given, and runs until Ctrl-C or the end of --timeout.

MANAGER is the field manager, such as helm or kubectl-edit, or undo. Kubernetes records none for a
deletion.

WHEN is a revision such as 41, an age such as 10m, or a time such as 14:05, yesterday or
2026-12-24T18:00.

Exit code 3 if the object or the namespace does not exist and has no history.
Output formats: table (default on a terminal, and with -p), ndjson (default otherwise), json, name.

Examples:
  remex kube log -n shop --since 1h
  remex kube log deployment/web -n shop -p
  remex kube log cm,secrets -A --deleted
  remex kube log -n shop --release web -f
  remex kube log node/worker-1 --all")]
pub(super) struct Log {
    /// Kinds such as deployments, cm,secrets or all, or objects such as deploy/web
    #[arg(value_name = "KIND[/NAME]")]
    objects: Vec<String>,
    #[command(flatten)]
    shown: Shown,
    /// Omit the changes before this revision or time
    #[arg(long, alias = "from", value_name = "WHEN", value_parser = options::moment)]
    since: Option<Moment>,
    /// Omit the changes after this revision, time or day
    #[arg(long, alias = "to", value_name = "WHEN", value_parser = options::end_moment)]
    until: Option<Moment>,
    /// Show only deletions, and requests for them
    #[arg(long)]
    deleted: bool,
    /// Show only the changes of this manager, such as helm or undo
    #[arg(long, value_name = "MANAGER", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    manager: Option<String>,
    /// Stop after N rows
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Also print new changes as they happen
    #[arg(short, long, conflicts_with = "until")]
    follow: bool,
    /// Show all changed fields of each change
    #[arg(short, long, alias = "diff")]
    patch: bool,
}

impl Log {
    pub(super) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let offered: &[Format] = match self.patch {
            true => &[Format::Value, Format::Table, Format::Ndjson, Format::Json],
            false => &[Format::Table, Format::Ndjson, Format::Json, Format::Name],
        };
        let format = output::choose(globals.output, offered)?;
        let mut changes = self.shown.select(&self.objects, format, globals)?;
        changes.from = self.since;
        changes.to = self.until;
        changes.only_deleted = self.deleted;
        changes.manager.clone_from(&self.manager);
        let view = self.choose_view(format, &changes, globals);
        let limit = self.limit.map(|limit| usize::try_from(limit).unwrap_or(usize::MAX));
        if self.follow {
            return Box::pin(follow::run(changes, view, limit, globals)).await;
        }
        let default_limit = if is_for_a_person(format) { TERMINAL_CHANGES } else { usize::MAX };
        self.list(changes, format, view, limit.unwrap_or(default_limit), globals).await
    }

    /// Returns `None` for JSON.
    fn choose_view(
        &self,
        format: Format,
        changes: &KubeChanges,
        globals: &Globals,
    ) -> Option<View> {
        let objects = &changes.objects;
        let is_mixed =
            (objects.namespace.is_none() || objects.release.is_some()) && objects.name.is_none();
        match format {
            Format::Json | Format::Ndjson => None,
            Format::Name => Some(View::Names(BTreeSet::new())),
            _ if self.patch => Some(View::Patches(Printer::new(globals.color))),
            _ => Some(View::Table(Table::new(is_mixed, self.follow))),
        }
    }

    async fn list(
        &self,
        mut changes: KubeChanges,
        format: Format,
        mut view: Option<View>,
        limit: usize,
        globals: &Globals,
    ) -> Result<(), Failure> {
        let mut json = JsonPages::new(format);
        let mut pages = Pages::open(globals)?;
        let mut has_folded = false;
        let end = loop {
            changes.limit = Some((limit - pages.count).min(PAGE_CHANGES));
            let response = pages.read(&mut changes, KubeChanges::log_call).await?;
            let page: KubeLogPage = response.json()?;
            pages.add(page.items.len(), page.notes);
            has_folded |= page.items.iter().any(|entry| entry.folded.is_some());
            let is_last = page.next.is_none() || pages.count >= limit;
            if let Some(json) = &mut json {
                json.print(&format!("\"revision\":{}", page.revision), &response, is_last)?;
            }
            if let Some(view) = &mut view {
                view.add(page.items)?;
            }
            changes.cursor = page.next;
            if is_last {
                break page.end;
            }
        };
        if let Some(view) = &mut view {
            view.flush()?;
        }
        if has_folded {
            globals
                .note("the changes of controllers are folded into their causes; --all shows them");
        }
        if changes.cursor.is_some() && self.limit.is_none() {
            globals
                .note(&format!("these are the last {limit} changes; for more, add --limit 1000"));
        }
        pages.finish(&changes, "no changes", end).await;
        Ok(())
    }
}
