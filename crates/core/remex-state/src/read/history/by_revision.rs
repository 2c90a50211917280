//! Searches the change log backwards for the keys of a range.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Deref;

use bytes::Bytes;
use remex_engine::{Direction, Engine, Rows, SEEK_COST};
use remex_model::Revision;

use super::STEP_COST;
use super::selection::Selection;
use crate::error::Fatal;
use crate::layers::rows;
use crate::state::State;
use crate::tables::change_log;
use crate::tables::change_log::ChangeLog;

pub(super) struct RevisionSearch {
    /// The newest revision that was not searched yet.
    pub(super) unread: Revision,
    /// The search ends before this revision.
    end: Revision,
    /// The table `changes`, once the buffers are searched.
    rows: Option<Rows>,
    /// Changes at or before the oldest readable revision of their key.
    doubtful: Vec<(Revision, Bytes)>,
    /// For the keys of such changes: the revision of the only change that is still stored.
    first_writes: BTreeMap<Bytes, Option<Revision>>,
}

impl RevisionSearch {
    pub(super) fn new(selection: &Selection) -> Self {
        Self {
            unread: selection.start.revision,
            end: Revision(selection.from.get().saturating_sub(1)).max(selection.oldest),
            rows: None,
            doubtful: Vec::new(),
            first_writes: BTreeMap::new(),
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.unread <= self.end
    }

    /// Searches at least one revision, and returns the cost.
    pub(super) fn step<E: Engine, S: Deref<Target = State<E>>>(
        &mut self,
        state: &impl Fn() -> S,
        selection: &mut Selection,
    ) -> Result<u64, Fatal> {
        let mut cost = 1;
        if self.rows.is_none() {
            cost += self.search_buffers(&state(), selection);
        }
        while cost < STEP_COST
            && let Some(rows) = &mut self.rows
        {
            let Some((row_key, value)) = rows.next().transpose()? else {
                self.unread = self.end;
                break;
            };
            let revision = rows::number(&row_key).ok_or_else(|| rows::bad_key("changes"))?;
            let keys = change_log::decode(value)?;
            cost += self.search(Revision(revision), keys.iter().map(|(key, _)| key), selection);
        }
        for (revision, key) in std::mem::take(&mut self.doubtful) {
            if !selection.wants(revision, &key) {
                continue;
            }
            let first = match self.first_writes.entry(Bytes::copy_from_slice(&key)) {
                Entry::Occupied(entry) => *entry.get(),
                Entry::Vacant(entry) => {
                    cost += SEEK_COST + key.len() as u64;
                    let record = state().layers.get_lazy(&key, Some(selection.oldest_of(&key)))?;
                    *entry.insert(record.map(|record| record.mod_revision()))
                }
            };
            if first == Some(revision) {
                selection.offer(revision, &key);
            }
        }
        Ok(cost)
    }

    /// Searches some revisions in a buffer. Opens the table of the engine if no buffer has the next one.
    fn search_buffers<E: Engine>(&mut self, state: &State<E>, selection: &mut Selection) -> u64 {
        let unread = self.unread;
        let mut logs = state.layers.buffers().map(|buffer| &buffer.log);
        let Some(log) = logs.find(|log| log.first().is_some_and(|line| line.revision <= unread))
        else {
            self.rows =
                Some(ChangeLog(&state.layers).stored_rows(self.end, unread, Direction::Backward));
            return 0;
        };
        let log = &log[..log.partition_point(|line| line.revision <= unread)];
        let mut cost = 0;
        for lines in log.chunk_by(|a, b| a.revision == b.revision).rev() {
            cost += self.search(lines[0].revision, lines.iter().map(|line| &line.key), selection);
            if cost >= STEP_COST || self.is_done() {
                break;
            }
        }
        cost
    }

    /// Searches the keys of one revision, and returns their number.
    fn search<'a>(
        &mut self,
        revision: Revision,
        keys: impl ExactSizeIterator<Item = &'a Bytes>,
        selection: &mut Selection,
    ) -> u64 {
        let count = keys.len() as u64;
        for key in keys {
            if !selection.range.contains(key) || !selection.wants(revision, key) {
                continue;
            }
            match revision > selection.oldest_of(key) {
                true => selection.offer(revision, key),
                false => self.doubtful.push((revision, key.clone())),
            }
        }
        self.unread = Revision(revision.get().saturating_sub(1));
        count
    }
}
