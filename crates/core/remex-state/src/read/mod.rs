//! Reads keys, ranges of keys, and changes, at the newest or an older revision.
//!
//! A read searches the layers from the newest to the oldest. It sees either all writes of a command
//! or none: the caller holds a reference to the state while the read copies data from the buffers,
//! and the read of the engine uses a consistent view.

mod changes;
mod count;
mod cursor;
mod filtered;
mod history;
mod indexing;
mod list;
mod scan;
mod time;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::audit::AuditPage;
use remex_model::auth::{Identity, Verb};
use remex_model::{
    GetResponse, Item, Key, KeyRange, LeasePage, List, ListResponse, LogTime, ReadLeases, Revision,
};

use crate::error::{Fatal, ReadError};
use crate::state::State;
use crate::tables::change_log::ChangeLog;

pub use changes::{Change, ChangePage, ChangedKeys};
pub use history::history;
pub use indexing::extend_count_index;
pub use list::{list, list_short};
pub use scan::RangeScan;
pub use time::revision_at;

impl<E: Engine> State<E> {
    /// Reads a key at the newest or the requested revision.
    ///
    /// # Errors
    /// Returns an error if the revision is no longer available or does not exist yet, or if the
    /// engine fails.
    pub fn get(&self, key: &Key, at: Option<Revision>) -> Result<GetResponse, ReadError> {
        let (revision, at) = match at {
            Some(_) => self.tables.timeline().readable(at, &KeyRange::single(key))?,
            None => (self.revision(), None),
        };
        Ok(GetResponse { revision, record: self.layers.get(key.bytes(), at)?.map(Into::into) })
    }

    /// Lists a page of a range at one revision. See [`list()`].
    ///
    /// # Errors
    /// Returns an error if the revision is no longer available or does not exist yet, or if the
    /// engine fails.
    pub fn list(&self, request: &List) -> Result<ListResponse, ReadError> {
        let Some(key) = request.range.as_key().filter(|_| request.after.is_none()) else {
            return list(|| self, request, || true);
        };
        // Each failed compare-and-swap reads one key. A lookup uses the caches and filters, which a scan cannot.
        let (revision, at) = self.tables.timeline().listed_revision(request)?;
        let record = match request.keys_only {
            true => self.layers.get_without_value(key.bytes(), at)?.map(Into::into),
            false => self.get(&key, at)?.record,
        };
        let items: Vec<Item> = record.map(|record| Item { key, record }).into_iter().collect();
        let count = (request.count_max > 0).then_some(items.len() as u64);
        Ok(ListResponse { revision, items, more: false, count })
    }

    /// Returns the changes after a revision for the keys in some ranges. The page ends after the
    /// revision in which it has compared `changes_max` (at least 1) changes of any keys, or found
    /// about 64 KiB of values. Only returned records are read, and [`Change::previous`] only with
    /// `has_previous`.
    ///
    /// # Errors
    /// Returns an error if the changes after the revision are no longer available, or if the engine
    /// fails.
    pub fn changes_within(
        &self,
        ranges: &[KeyRange],
        after: Revision,
        changes_max: usize,
        has_previous: bool,
    ) -> Result<ChangePage, ReadError> {
        self.changed_keys(ranges, after, changes_max)?.read(|| self, has_previous)
    }

    /// The first half of [`State::changes_within`].
    ///
    /// # Errors
    /// See [`State::changes_within`].
    pub fn changed_keys(
        &self,
        ranges: &[KeyRange],
        after: Revision,
        changes_max: usize,
    ) -> Result<ChangedKeys, ReadError> {
        self.check_changes_in(ranges, after)?;
        let last = self.tables.timeline().end_of_changes(after)?;
        Ok(ChangedKeys::find(&ChangeLog(&self.layers), ranges, after, last, changes_max)?)
    }

    /// Returns the changed keys of a revision if it is the oldest readable one of these ranges, or ends the gap of a mirror.
    /// Their previous records are gone. Returns `None` for other revisions, and if the keys are not stored either.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn changed_keys_of_oldest(
        &self,
        ranges: &[KeyRange],
        revision: Revision,
    ) -> Result<Option<ChangedKeys>, Fatal> {
        let oldest = ranges.iter().map(|range| self.oldest_in(range)).max();
        let gap = self.tables.mirror.gap_at(Revision(revision.get().saturating_sub(1)));
        if gap.is_some_and(|gap| gap.next == revision)
            && (oldest..=Some(self.revision())).contains(&Some(revision))
        {
            let found = ChangedKeys::find_at(&ChangeLog(&self.layers), ranges, revision)?;
            return Ok(Some(found.unwrap_or(ChangedKeys::none(revision))));
        }
        if oldest != Some(revision) {
            return Ok(None);
        }
        ChangedKeys::find_at(&ChangeLog(&self.layers), ranges, revision)
    }

    /// Checks that the changes of some ranges after a revision are stored.
    ///
    /// # Errors
    /// Returns why they are not available.
    pub fn check_changes_in(&self, ranges: &[KeyRange], after: Revision) -> Result<(), ReadError> {
        self.tables.timeline().check_changes_in(ranges, after)
    }

    /// Checks that a client which has seen all changes up to `position` can continue with the changes of this store.
    /// The state must not lag far behind the cluster.
    ///
    /// # Errors
    /// Returns [`ReadError::RolledBack`] if the position comes from a former cluster.
    pub fn check_position(&self, position: Revision) -> Result<(), ReadError> {
        self.tables.timeline().check_position(position)
    }

    /// Reads leases with their remaining time. `now` is the clock of [`State::set_applied_at`]. With `owner`, a page of
    /// all leases has only the leases of this user.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn read_leases(
        &self,
        read: &ReadLeases,
        owner: Option<u64>,
        now: Duration,
        log_time: LogTime,
    ) -> Result<LeasePage, Fatal> {
        let batch_age = log_time.since(LogTime::from_stored_ms(self.time_ms()));
        let passed_ms = self.tables.leases.passed_ms(self.applied_term(), now, batch_age);
        let (leases, more) = self.tables.leases.page(&self.layers, read, owner, passed_ms)?;
        Ok(LeasePage { revision: self.tables.timeline().written_revision(), leases, more })
    }

    /// Returns the first `limit` keys of a lease.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn first_lease_keys(&self, lease: u64, limit: usize) -> Result<BTreeSet<Bytes>, Fatal> {
        self.tables.leases.keys(&self.layers, lease, Bound::Unbounded, limit)
    }

    /// Returns whether a permission of a user allows reading any key of a lease.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn has_readable_key(&self, lease: u64, identity: &Identity) -> Result<bool, Fatal> {
        let rules = self.rules();
        let Some(user) = identity.user.and_then(|name| rules.users.get(&name)) else {
            return Ok(false);
        };
        for (_, it) in rules.permissions(user).filter(|(_, it)| it.verb.includes(Verb::Read)) {
            let next = self.tables.leases.keys(
                &self.layers,
                lease,
                Bound::Included(&it.range.start),
                1,
            )?;
            if next.first().is_some_and(|key| it.range.contains(key)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the next audit records, starting at a sequence number.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn read_audit(&self, from: u64) -> Result<AuditPage, Fatal> {
        let mut page = self.tables.audit.page(&self.layers, from)?;
        for (_, record) in &mut page.records {
            self.tables.forgotten.current.take_erased(record);
        }
        Ok(page)
    }
}
