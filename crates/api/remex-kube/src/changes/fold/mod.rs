//! Finds the change that has caused a change of a controller.
//!
//! - `clue` decides from one change whether a controller can have made it, and to which objects it reacts.
//! - `past` looks up the earlier changes of these objects, and `parent` chooses the direct cause among them.
//! - `surplus` recognizes the deletions of controllers, for which Kubernetes records no manager.
//! - [`Causes`] follows the direct causes back to the oldest cause that the log shows.
//!
//! Invariants:
//! - The cause of a change depends only on the history and the request, and not on the pages.
//! - A change is folded only into a row of the same log. In doubt, it keeps its own row.

mod clue;
mod parent;
mod past;
mod surplus;

use std::collections::BTreeMap;
use std::sync::Arc;

use remex_model::{Error, Key, Revision};

pub(super) use self::clue::Clue;
use self::past::Past;
use super::reader::Reader;
use super::{LogEntry, RowOptions};
use crate::changes::Verb;
use crate::journal::{Journal, UndoId};

/// Maximum number of direct causes between a change and its row. A rollout has about six.
const CHAIN_LINKS_MAX: usize = 256;

/// What becomes of a change in a folded log.
pub(super) enum Verdict {
    Row,
    FoldedInto(Arc<LogEntry>),
    Omitted,
}

/// Remembers what it has looked up, so it belongs to one page.
pub(super) struct Causes<'a> {
    reader: &'a Reader,
    options: &'a RowOptions,
    past: Past<'a>,
    parents: BTreeMap<(Revision, Key), Option<Arc<LogEntry>>>,
    undo_rows: BTreeMap<UndoId, Option<Arc<LogEntry>>>,
}

impl<'a> Causes<'a> {
    /// `from` is the oldest revision of the log.
    pub(super) fn new(reader: &'a Reader, options: &'a RowOptions, from: Revision) -> Self {
        Self {
            reader,
            options,
            past: Past::new(reader, from),
            parents: BTreeMap::new(),
            undo_rows: BTreeMap::new(),
        }
    }

    pub(super) async fn judge(&mut self, entry: &LogEntry) -> Result<Verdict, Error> {
        let mut chain = self.list_causes(entry).await?;
        chain.retain(|cause| cause.is_selected);
        if let Some(row) = chain.iter().rfind(|cause| self.options.wants(cause)) {
            return Ok(Verdict::FoldedInto(Arc::clone(row)));
        }
        // The Pods that a rollout has replaced would bury the deletions for which a user searches.
        let is_routine = !chain.is_empty() && clue::is_replaceable(&entry.change.id.resource);
        if !self.options.wants(entry) || (self.options.only_deleted && is_routine) {
            return Ok(Verdict::Omitted);
        }
        Ok(Verdict::Row)
    }

    /// Returns the earlier changes that are folded into a row: the API server stores the addresses of a Service first.
    pub(super) async fn list_preparations(
        &mut self,
        row: &LogEntry,
    ) -> Result<Vec<Revision>, Error> {
        let mut revisions = Vec::new();
        if row.change.verb != Verb::Created {
            return Ok(revisions);
        }
        for address in &row.facts.addresses {
            if let Some(change) = self.past.last_change(address, row.previous_revision()).await?
                && change.is_selected
                && let Verdict::FoldedInto(cause) = self.judge(&change).await?
                && cause.revision == row.revision
            {
                revisions.push(change.revision);
            }
        }
        Ok(revisions)
    }

    /// Returns the direct cause of a change, then the cause of that one, and so on.
    async fn list_causes(&mut self, entry: &LogEntry) -> Result<Vec<Arc<LogEntry>>, Error> {
        // A user who asks for Pods wants to see each of them, so only the steps of one object or of one undo are folded.
        let parts = &self.reader.filter.selection.parts;
        let is_named = parts.iter().any(|part| !part.is_implied && part.contains(&entry.change.id));
        let mut chain: Vec<Arc<LogEntry>> = Vec::new();
        while chain.len() < CHAIN_LINKS_MAX {
            let link = chain.last().map_or(entry, Arc::as_ref);
            let keeps_row = is_named && !matches!(*link.clue, Clue::Undo(_));
            if keeps_row && (link.change.verb == Verb::Created || link.facts.begins_deletion) {
                break;
            }
            let Some(parent) = self.find_parent(link).await? else { break };
            if keeps_row && parent.change.key != entry.change.key {
                break;
            }
            chain.push(parent);
        }
        Ok(chain)
    }

    /// Returns the first write of an undo that this log shows. It stands for all of them.
    async fn find_row_of(&mut self, undo: UndoId) -> Result<Option<Arc<LogEntry>>, Error> {
        if let Some(known) = self.undo_rows.get(&undo) {
            return Ok(known.clone());
        }
        let selection = &self.reader.filter.selection;
        let registry = &selection.registry;
        let mut writes =
            Journal::read(&self.reader.call, registry, undo, self.reader.newest).await?.writes;
        writes.retain(|write| write.revision >= self.past.from && selection.contains(&write.id));
        let mut row = None;
        for write in writes {
            let change = self.past.change_at(&registry.key(&write.id), write.revision).await?;
            row = change.filter(|change| change.is_selected && self.options.wants(change));
            if row.is_some() {
                break;
            }
        }
        self.undo_rows.insert(undo, row.clone());
        Ok(row)
    }

    async fn find_parent(&mut self, entry: &LogEntry) -> Result<Option<Arc<LogEntry>>, Error> {
        let place = (entry.revision, entry.change.key.clone());
        if let Some(known) = self.parents.get(&place) {
            return Ok(known.clone());
        }
        let parent = match *entry.clue {
            Clue::Undo(undo) => {
                self.find_row_of(undo).await?.filter(|row| row.revision < entry.revision)
            }
            _ => Box::pin(parent::find(&mut self.past, entry)).await?,
        };
        self.parents.insert(place, parent.clone());
        Ok(parent)
    }
}
