//! Stamps: the time and the user of each revision. A delete leaves no record that could store them.
//!
//! One stamp covers the consecutive revisions of one user in one log entry, so a busy store needs few of them. Releases
//! that know no stamps must read the same engines and snapshots. So a stamp is a row of `history` for the empty key, which
//! no client can write. Its record ends with the revision at which it begins, so it is valid at no revision. It expires
//! with the rest of the history.
//!
//! The revisions that such a release has applied have no stamps. The time 0 means "unknown": it marks revisions that were
//! adopted from another store. Stamps are not part of the state hash.

use std::ops::Bound;

use remex_engine::{Direction, Engine, EngineError, RowSink};
use remex_model::{Index, Revision, Value};

use super::change_log::ChangeLog;
use super::meta::Meta;
use crate::error::Fatal;
use crate::layers::buffer::{Buffer, ChangeKind, Stamp};
use crate::layers::record::StoredRecord;
use crate::layers::{Layers, rows};

/// A put in a folder with a short history can share a stamp that is younger than this.
const SHARED_AGE_MS: u64 = 1000;

/// Size of the row of a stamp, as counted for retention.
pub(super) const STAMP_ROW_BYTES: usize = 64;

#[derive(Debug)]
pub(crate) struct Stamps {
    pub(crate) last: Option<Stamp>,
    /// The last entry that has created a revision since the state was opened, or 0.
    entry: Index,
}

impl Stamps {
    /// Reads the newest stamp when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        Ok(Self { last: read(engine, Revision(0), Direction::Backward)?, entry: Index(0) })
    }

    /// Adds the revision that was just created to the previous stamp, if that is recent. The revision must have only puts,
    /// because their records have the exact time and the user.
    pub(super) fn share(&mut self, buffer: &mut Buffer, meta: &Meta) -> bool {
        let Some(open) = buffer.stamps.last_mut() else { return false };
        let is_recent =
            meta.time_ms.checked_sub(open.time_ms).is_some_and(|age| age < SHARED_AGE_MS);
        let is_shared = is_recent && open.last.next() == meta.revision;
        if is_shared {
            open.last = meta.revision;
            self.last = Some(*open);
        }
        is_shared
    }

    /// Stores the time and the user of the revision that was just created.
    pub(crate) fn add(&mut self, buffer: &mut Buffer, meta: &Meta, user_id: u64) {
        let (revision, time_ms) = (meta.revision, meta.time_ms);
        let entry = meta.applied.next();
        if self.entry == entry
            && let Some(open) = buffer.stamps.last_mut()
            && (open.user_id, open.last.next()) == (user_id, revision)
        {
            open.last = revision;
            self.last = Some(*open);
            return;
        }
        // After a restart, an expired stamp may be missing.
        let rises_since = match self.last.filter(|it| it.last >= meta.history.oldest()) {
            Some(previous) if previous.time_ms <= time_ms => previous.rises_since,
            Some(_) => revision,
            None => Revision(0),
        };
        let stamp = Stamp { first: revision, last: revision, time_ms, user_id, rises_since };
        buffer.stamps.push(stamp);
        buffer.bytes += size_of::<Stamp>();
        (self.last, self.entry) = (Some(stamp), entry);
    }

    /// Stamps the history of an adopted store. Only its last revision is known to be valid at some time, which is now.
    pub(crate) fn add_adopted(&mut self, buffer: &mut Buffer, meta: &Meta) {
        let newest = meta.revision;
        if newest == Revision(1) {
            return;
        }
        let untimed = Stamp {
            first: Revision(1),
            last: Revision(newest.get() - 1),
            time_ms: 0,
            user_id: 0,
            rises_since: Revision(0),
        };
        // Like a correction of the clock, this keeps a search by time from mixing both parts.
        let timed = Stamp {
            first: newest,
            last: newest,
            time_ms: meta.time_ms,
            user_id: 0,
            rises_since: newest,
        };
        buffer.stamps.extend([untimed, timed]);
        self.last = Some(timed);
    }
}

/// Returns the stamp of a revision.
pub(crate) fn stamp_of(
    layers: &Layers<impl Engine>,
    revision: Revision,
) -> Result<Option<Stamp>, Fatal> {
    let mut stamps = layers.buffers().map(|buffer| &buffer.stamps);
    let found = match stamps.find(|it| it.first().is_some_and(|it| it.first <= revision)) {
        Some(stamps) => stamps.get(stamps.partition_point(|it| it.last < revision)).copied(),
        None => read(layers.engine(), revision, Direction::Forward)?,
    };
    Ok(found.filter(|stamp| stamp.first <= revision))
}

/// Returns the time of a revision. Without a stamp, only the record of a put has it.
pub(crate) fn time_of(
    layers: &Layers<impl Engine>,
    revision: Revision,
) -> Result<Option<u64>, Fatal> {
    let Some(stamp) = stamp_of(layers, revision)? else { return time_of_put(layers, revision) };
    if stamp.first == revision || stamp.time_ms == 0 {
        return Ok(known(stamp.time_ms));
    }
    // The revision may share the stamp of an earlier log entry.
    let shared = stamp.time_ms..stamp.time_ms.saturating_add(SHARED_AGE_MS);
    let exact_ms = time_of_put(layers, revision)?.filter(|it| shared.contains(it));
    Ok(exact_ms.or(Some(stamp.time_ms)))
}

/// Returns the time in a record that a revision has written, if that is still stored.
fn time_of_put(layers: &Layers<impl Engine>, revision: Revision) -> Result<Option<u64>, Fatal> {
    let lines = ChangeLog(layers).lines_at(revision)?;
    let Some(put) = lines.iter().find(|line| line.kind == ChangeKind::Put) else {
        return Ok(None);
    };
    let record = layers.get_without_value(&put.key, Some(revision))?;
    Ok(record.filter(|it| it.mod_revision == revision).and_then(|it| known(it.time_ms)))
}

/// Returns the time of a stamp or a record, unless it is unknown.
pub(crate) fn known(time_ms: u64) -> Option<u64> {
    (time_ms > 0).then_some(time_ms)
}

/// Reads the first or the last of the stamps that end with `from` or later.
fn read(
    engine: &impl Engine,
    from: Revision,
    direction: Direction,
) -> Result<Option<Stamp>, Fatal> {
    let (start, end) = (row_key(from), row_key(Revision(u64::MAX)));
    let mut rows = engine.scan(Bound::Included(&start), Bound::Included(&end), direction);
    let Some(row) = rows.next() else { return Ok(None) };
    let record = StoredRecord::decode("history", row?.1)?;
    Ok(Some(Stamp {
        first: record.create_revision,
        last: record.mod_revision,
        time_ms: record.time_ms,
        user_id: record.owner,
        rises_since: Revision(record.version),
    }))
}

/// Writes the row of a stamp. `row` is memory for its value.
pub(super) fn fill(
    stamp: &Stamp,
    row: &mut Vec<u8>,
    sink: &mut dyn RowSink,
) -> Result<(), EngineError> {
    let record = StoredRecord {
        create_revision: stamp.first,
        mod_revision: stamp.last,
        version: stamp.rises_since.get(),
        lease: 0,
        owner: stamp.user_id,
        time_ms: stamp.time_ms,
        value: Value::default(),
    };
    record.encode(row);
    sink.put(&row_key(stamp.last), row)
}

fn row_key(last: Revision) -> Vec<u8> {
    [&rows::STAMPS[..], &last.get().to_be_bytes()].concat()
}
