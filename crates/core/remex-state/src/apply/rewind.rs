//! Changes a restored store without a log entry: skips revisions, and gives all keys their values of an earlier one.
//!
//! The keys are written again, at new revisions. So no revision gets a second meaning, and the history still has the
//! changes that were undone.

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
        let mut end = self.history_end(&KeyRange::all());
        let first = end.revision.max(Revision(2));
        let first = self.tables.meta.history.end_of_gap(first).unwrap_or(first);
        end.time_ms =
            time_of(&self.layers, first)?.or(self.tables.meta.history.marked_time(end.revision));
        Ok(end)
    }

    /// Returns the times from the end of a former cluster's data until its restore, in milliseconds since 1970. That cluster may
    /// have continued, so the history does not contain the keys of these times.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn time_gaps(&self) -> Result<Vec<Range<u64>>, Fatal> {
        let mut gaps = Vec::new();
        for (next, marked_ms) in self.tables.meta.history.gap_ends() {
            // A long pause moves the mark to a later time. The writes of a rewind keep the time of the snapshot.
            let start_ms =
                time_of(&self.layers, next.next())?.map_or(marked_ms, |it| it.min(marked_ms));
            // The revision after a gap is the time of the restore in microseconds. It is too high if the clock was wrong, so the
            // first later write ends the gap too.
            let last = revision_at(|| self, &KeyRange::all(), start_ms)?.unwrap_or(next).max(next);
            let written_ms = time_of(&self.layers, last.next())?.unwrap_or(self.time_ms());
            gaps.push(start_ms..written_ms.min(next.get() / 1000));
        }
        gaps.retain(|gap| !gap.is_empty());
        Ok(gaps)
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
        // A running delete would remove keys of that revision after the start.
        self.tables.deletes.cancel(&mut self.tables.meta);
        self.flush()?;
        let mut rewound = Rewound { to, ..Rewound::default() };
        for row in ChangeLog(&self.layers).stored_rows(to, self.revision(), Direction::Forward) {
            for (key, _) in change_log::decode(row.map_err(Fatal::from)?.1)? {
                self.rewind_key(key, &mut rewound)?;
                if self.should_flush() {
                    self.flush()?;
                }
            }
        }
        self.flush()?;
        Ok(rewound)
    }

    fn rewind_key(&mut self, key: Bytes, rewound: &mut Rewound) -> Result<(), Fatal> {
        let (earlier, current) =
            (self.layers.record_at(&key, Some(rewound.to))?, self.layers.record_at(&key, None)?);
        let key = Key::new(key);
        if self.tables.forgotten.current.check(&KeyRange::single(&key), rewound.to).is_err() {
            if !rewound.forgotten.contains(&key) {
                rewound.forgotten.push(key);
            }
            return Ok(());
        }
        let content = |record: &StoredRecord| (record.value.clone(), record.lease);
        if earlier.as_ref().map(content) == current.as_ref().map(content) {
            return Ok(());
        }
        let is_user = |id: &u64| self.rules().users.values().any(|user| user.id == *id);
        let owner = earlier.as_ref().map(|record| record.owner).filter(is_user).unwrap_or(0);
        let write = match earlier {
            None => Write::Delete { key },
            Some(StoredRecord { value, lease, .. }) => {
                if lease != 0 && self.tables.leases.live(lease).is_none() {
                    self.tables.leases.grant(lease, REVIVED_LEASE_MS, false, owner);
                    rewound.revived_leases += 1;
                }
                Write::Put { key, value, lease }
            }
        };
        // The write buffer counts the memory of keys and values with their log entry.
        if let Write::Put { key, value, .. } = &write {
            self.layers.active.bytes += key.as_bytes().len() + value.bytes.len();
        }
        let mut changes = Vec::new();
        let mut writer = RevisionWriter::new(self, Fetched::new(), &mut changes);
        writer.user_id = owner;
        writer.run([write], Vec::new())?;
        // The key counts for the quota of its owner, but this user has not made the change.
        writer.user_id = 0;
        writer.finish();
        rewound.keys += 1;
        Ok(())
    }
}
