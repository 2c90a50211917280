//! Stamps: the time and the user of each revision. A delete leaves no record that could store them.
//!
//! One stamp covers the consecutive revisions of one user in one log entry, so a busy store needs few of them. Releases
//! that know no stamps must read the same engines and snapshots. So a stamp is a row of `history` for the empty key, which
//! no client can write. Its record ends with the revision at which it begins, so it is valid at no revision. It expires
//! with the rest of the history.
//!
//! A lasting folder must not keep the stamps of all other keys. So while one exists, the value of a new stamp names the
//! folders that its revisions have changed, and the stamp expires with the last of them.
//!
//! The revisions that such a release has applied have no stamps. The time 0 means "unknown": it marks revisions that were
//! adopted from another store. Stamps are not part of the state hash.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use remex_engine::{Direction, Engine, EngineError, RowSink};
use remex_model::{Decoder, Encoder, Index, Revision, Value};

use super::change_log::ChangeLog;
use super::folders::PrefixLimits;
use super::meta::Meta;
use crate::error::Fatal;
use crate::layers::buffer::{Buffer, ChangeKind, Stamp};
use crate::layers::record::StoredRecord;
use crate::layers::{Layers, rows};

/// A put in a folder with a short history can share a stamp that is younger than this.
const SHARED_AGE_MS: u64 = 1000;

/// Size of the row of a stamp, as counted for retention.
pub(super) const STAMP_ROW_BYTES: usize = 64;

/// A stamp has at most this much of a key after its prefix, and this much of all its keys. With more, it has none,
/// and expires with the floor.
const SAMPLE_BYTES_MAX: usize = 48;
const SAMPLES_BYTES_MAX: usize = 2048;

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
    Ok(next_stamp(layers, revision)?.filter(|stamp| stamp.first <= revision))
}

/// Returns the stamp of a revision, or else that of the next revision that has one.
pub(crate) fn next_stamp(
    layers: &Layers<impl Engine>,
    revision: Revision,
) -> Result<Option<Stamp>, Fatal> {
    let mut stamps = layers.buffers().map(|buffer| &buffer.stamps);
    let found = match stamps.find(|it| it.first().is_some_and(|it| it.first <= revision)) {
        Some(stamps) => stamps.get(stamps.partition_point(|it| it.last < revision)).copied(),
        None => read(layers.engine(), revision, Direction::Forward)?,
    };
    let mut first_of_buffers = layers.buffers().rev().filter_map(|buffer| buffer.stamps.first());
    Ok(found.or_else(|| first_of_buffers.find(|stamp| stamp.first > revision).copied()))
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

/// Encodes the prefix and one key of each folder that the revisions of a stamp have changed. The key keeps the stamp if its
/// part of the folder later gets a longer history.
pub(super) fn sample_keys(stamp: &Stamp, buffer: &Buffer, limits: &PrefixLimits) -> Bytes {
    if !limits.has_lasting {
        return Bytes::new();
    }
    let start = buffer.log.partition_point(|line| line.revision < stamp.first);
    let lines = buffer.log[start..].iter().take_while(|line| line.revision <= stamp.last);
    let mut samples = BTreeMap::new();
    for line in lines {
        samples.entry(limits.prefix_of(&line.key)).or_insert(&line.key);
    }
    let mut encoded = Vec::new();
    let mut encoder = Encoder::new(&mut encoded);
    for (prefix, key) in samples {
        encoder.bytes(prefix);
        encoder.bytes(&key[..key.len().min(prefix.len() + SAMPLE_BYTES_MAX)]);
    }
    if encoded.len() > SAMPLES_BYTES_MAX { Bytes::new() } else { encoded.into() }
}

/// Returns whether the row of a stamp has [keys](sample_keys), and all their folders have dropped its last revision.
pub(super) fn has_only_dropped_keys(last: Revision, row: &[u8], limits: &PrefixLimits) -> bool {
    let keys = row.get(StoredRecord::head_length(row).into()..).unwrap_or_default();
    let mut keys = Decoder::new(Bytes::copy_from_slice(keys));
    while keys.bytes("key").is_ok_and(|key| last < limits.oldest_of(&key)) {
        if keys.peek().is_none() {
            return true;
        }
    }
    false
}

/// Writes the row of a stamp. `row` is memory for its value.
pub(super) fn fill(
    stamp: &Stamp,
    keys: Bytes,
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
        value: Value { bytes: keys, json: false },
    };
    record.encode(row);
    sink.put(&row_key(stamp.last), row)
}

fn row_key(last: Revision) -> Vec<u8> {
    [&rows::STAMPS[..], &last.get().to_be_bytes()].concat()
}
