//! Changes a store that was restored from a backup, before a cluster runs on it:
//!
//! - [`State::skip_revisions`] continues far after the revisions of the former cluster, which its clients may still
//!   remember. The skipped revisions are called a *gap* (decision 011).
//! - [`State::rewind`] gives all keys their values of an earlier revision, for a restore to a moment before the backup.
//!   The keys are written again, at new revisions. So no revision gets a second meaning, and the history still has the
//!   changes that were undone.
//! - The other methods tell the caller to which moments it can rewind.
//!
//! No log entry describes these changes, so the state must not have other replicas.

use std::ops::Range;

use bytes::Bytes;
use remex_engine::{Direction, Engine};
use remex_model::{ClusterVersion, HistoryEnd, Key, KeyRange, Revision, Write};

use super::write::RevisionWriter;
use crate::error::{Fatal, ReadError};
use crate::layers::Fetched;
use crate::layers::record::StoredRecord;
use crate::read::revision_at;
use crate::state::State;
use crate::tables::change_log;
use crate::tables::change_log::ChangeLog;
use crate::tables::stamps::time_of;

/// The time to live of a lease that has ended since the revision. The history does not contain its original time.
pub const REVIVED_LEASE_MS: u64 = 60_000;

/// The user id of a key without an owner, and of a change without an author.
const NO_USER: u64 = 0;

/// The result of [`State::rewind`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rewound {
    /// The revision whose values the keys have.
    pub to: Revision,
    /// Number of keys that were written or deleted.
    pub keys: u64,
    /// Number of leases that had ended, and exist again for [`REVIVED_LEASE_MS`].
    pub revived_leases: u64,
    /// The keys that keep their later state, because an admin has erased their value of the revision.
    pub forgotten: Vec<Key>,
}

impl<E: Engine> State<E> {
    /// Makes `next` the revision of the store, and writes the state to the engine. The numbers of audit records
    /// continue after `next` too. No log entry describes this change, so the state must not have other replicas.
    ///
    /// # Errors
    /// Returns an error if the engine cannot be written.
    ///
    /// # Panics
    /// Panics if `next` is not after the revision of the store, or if a flush is running.
    pub fn skip_revisions(&mut self, next: Revision) -> Result<(), Fatal> {
        // The revisions of etcd are now in the past, so a mirror could not continue.
        super::mirror::end(&mut self.tables);
        self.tables.add_revision_gap(next);
        // Releases with a lower cluster version cannot read the table of the audit log.
        if self.tables.meta.membership.version() >= ClusterVersion::LEASES {
            self.tables.audit.skip_to(next.get());
        }
        self.flush()
    }

    /// Returns the oldest revision to which all keys can be rewound, with its time. The empty store has no time, so the
    /// result for a complete history is the first write.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn rewind_limit(&self) -> Result<HistoryEnd, Fatal> {
        let history = &self.tables.meta.history;
        let mut end = self.history_end(&KeyRange::all());
        // Neither the empty store, which has the revision 1, nor a revision in a gap was ever written.
        let mut first_written = end.revision.max(Revision(2));
        if let Some(after_gap) = history.end_of_gap(first_written) {
            first_written = after_gap;
        }
        let written_ms = time_of(&self.layers, first_written)?;
        // The history marks some revisions with a time, which is less exact.
        end.time_ms = written_ms.or(history.marked_time(end.revision));
        Ok(end)
    }

    /// Returns the times from the end of a former cluster's data until its restore, in milliseconds since 1970. That cluster may
    /// have continued, so the history does not contain the keys of these times.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn time_gaps(&self) -> Result<Vec<Range<u64>>, Fatal> {
        let mut gaps = Vec::new();
        for (after_gap, marked_ms) in self.tables.meta.history.gap_ends() {
            let start_ms = self.find_start_of_time_gap(after_gap, marked_ms)?;
            let end_ms = self.find_end_of_time_gap(after_gap, start_ms)?;
            if start_ms < end_ms {
                gaps.push(start_ms..end_ms);
            }
        }
        Ok(gaps)
    }

    /// Returns the time of the backup whose restore has skipped to the revision `after_gap`. The history has marked
    /// this revision with the time `marked_ms`.
    fn find_start_of_time_gap(&self, after_gap: Revision, marked_ms: u64) -> Result<u64, Fatal> {
        // A long pause moves the mark to a later time. If a rewind has followed the restore, its writes still have
        // the time of the backup.
        match time_of(&self.layers, after_gap.next())? {
            Some(written_ms) => Ok(written_ms.min(marked_ms)),
            None => Ok(marked_ms),
        }
    }

    /// Returns the time of the restore that has skipped to the revision `after_gap`.
    fn find_end_of_time_gap(&self, after_gap: Revision, start_ms: u64) -> Result<u64, Fatal> {
        // A restore skips to the current time in microseconds.
        let restored_ms = after_gap.get() / 1000;
        // That is too high if the clock was wrong, so the first write of the new cluster ends the gap too. It follows
        // the writes of a rewind, which have the time `start_ms`.
        let last_restored = match revision_at(|| self, &KeyRange::all(), start_ms)? {
            Ok(revision) => revision.max(after_gap),
            Err(_) => after_gap,
        };
        let first_write_ms = time_of(&self.layers, last_restored.next())?.unwrap_or(self.time_ms());
        Ok(restored_ms.min(first_write_ms))
    }

    /// Returns whether the history has all keys at a past revision.
    pub fn can_rewind(&self, to: Revision) -> bool {
        to >= self.oldest_in(&KeyRange::all())
            && self.tables.timeline().check_not_skipped(to).is_ok()
    }

    /// Gives each key its value and its lease of the revision `to`, and writes the state to the engine. No log entry describes
    /// this change, so the state must not have other replicas.
    ///
    /// # Errors
    /// Returns an error if the history does not contain the revision, or if the engine fails.
    ///
    /// # Panics
    /// Panics if a flush is running.
    pub fn rewind(&mut self, to: Revision) -> Result<Rewound, ReadError> {
        self.check_changes_in(&[KeyRange::all()], to)?;
        self.tables.timeline().check_not_skipped(to)?;
        // The backup may contain an unfinished large delete. It would continue when the node starts, and remove keys
        // that this rewind has restored.
        self.tables.deletes.cancel(&mut self.tables.meta);
        // The loop reads the change log from the engine, so no part of it may be only in memory.
        self.flush()?;
        let mut rewound = Rewound { to, ..Rewound::default() };
        // Only keys that have changed since `to` can differ. The end is fixed, so the loop never sees its own writes.
        let rows = ChangeLog(&self.layers).stored_rows(to, self.revision(), Direction::Forward);
        for row in rows {
            let (_, encoded_keys) = row.map_err(Fatal::from)?;
            for (key, _) in change_log::decode(encoded_keys)? {
                self.rewind_key(key, &mut rewound)?;
                if self.should_flush() {
                    self.flush()?;
                }
            }
        }
        self.flush()?;
        Ok(rewound)
    }

    /// Gives one key its state of the revision [`Rewound::to`]. A key that has changed several times gets here as often,
    /// but is written only once.
    fn rewind_key(&mut self, key: Bytes, rewound: &mut Rewound) -> Result<(), Fatal> {
        let earlier = self.layers.record_at(&key, Some(rewound.to))?;
        let current = self.layers.record_at(&key, None)?;
        let key = Key::new(key);
        // An admin has erased the earlier value, for example a leaked password, so it must not return.
        let is_forgotten =
            self.tables.forgotten.current.check(&KeyRange::single(&key), rewound.to).is_err();
        if is_forgotten {
            if !rewound.forgotten.contains(&key) {
                rewound.forgotten.push(key);
            }
            return Ok(());
        }
        // Revisions and versions do not count, because they never return.
        let content = |record: &StoredRecord| (record.value.clone(), record.lease);
        if earlier.as_ref().map(content) == current.as_ref().map(content) {
            return Ok(());
        }
        match earlier {
            None => self.write_without_entry(Write::Delete { key }, NO_USER)?,
            Some(StoredRecord { value, lease, owner, .. }) => {
                let owner_exists = self.rules().users.values().any(|user| user.id == owner);
                let owner = if owner_exists { owner } else { NO_USER };
                // Without its lease, a temporary key would become permanent.
                if lease != 0 && self.tables.leases.live(lease).is_none() {
                    self.tables.leases.grant(lease, REVIVED_LEASE_MS, false, owner);
                    rewound.revived_leases += 1;
                }
                // The write buffer normally counts keys and values with their log entry, but this write has no entry.
                self.layers.active.bytes += key.as_bytes().len() + value.bytes.len();
                self.write_without_entry(Write::Put { key, value, lease }, owner)?;
            }
        }
        rewound.keys += 1;
        Ok(())
    }

    /// Applies one write as a new revision.
    fn write_without_entry(&mut self, write: Write, owner: u64) -> Result<(), Fatal> {
        // No watcher exists yet that would need these changes.
        let mut changes = Vec::new();
        let mut writer = RevisionWriter::new(self, Fetched::new(), &mut changes);
        // The key counts for the quota of its owner.
        writer.user_id = owner;
        writer.run([write], Vec::new())?;
        // But the history must not name this user as the author of the change.
        writer.user_id = NO_USER;
        writer.finish();
        Ok(())
    }
}
