//! Stores the audit log.
//!
//! All records share one sequence of numbers. Each [`Class`] has its own size limit, so that frequent records do not
//! displace important ones. Retention only raises the first number of a class, and compaction removes the rows.

use std::ops::Bound;

use bytes::Bytes;
use remex_engine::{Direction, Engine, EngineError, RowSink};
use remex_model::audit::{AuditPage, AuditRecord};
use remex_model::{ClusterSettings, SettingId};

use super::digest::Digest;
use crate::error::Fatal;
use crate::layers::buffer::{AUDIT_CLASSES, Buffer};
use crate::layers::{Layers, rows};

/// A batch removes about this size from a class at most, in addition to the size that the batch has added.
const STEP_BYTES: u64 = 128 << 10;
/// An idle leader waits this long after a record has expired, so that one entry removes a group of records.
const IDLE_DELAY_MS: u64 = 30_000;
/// A page ends after this size of encoded records.
const PAGE_BYTES: usize = 64 << 10;
/// Memory of a buffered record without its encoding, in bytes.
const BUFFERED_BYTES: usize = 96;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Class {
    /// Administration by root, by nodes, or while users are disabled.
    Root,
    /// Administration by other users, such as logins.
    User,
    Key,
}

/// The records of one class that retention keeps.
#[derive(Clone, Copy, Debug, Default)]
struct Kept {
    /// Records with lower numbers are removed.
    first: u64,
    /// The time of the first record.
    first_ms: u64,
    bytes: u64,
}

/// What each class may keep at one time.
struct Limits {
    oldest_ms: u64,
    bytes_max: u64,
}

impl Limits {
    fn at(now_ms: u64, settings: &ClusterSettings) -> Self {
        Self {
            oldest_ms: now_ms.saturating_sub(settings.value(SettingId::AUDIT_AGE)),
            bytes_max: settings.value(SettingId::AUDIT_BYTES),
        }
    }

    fn are_exceeded_by(&self, kept: Kept) -> bool {
        kept.bytes > self.bytes_max || kept.first_ms < self.oldest_ms
    }
}

/// The first row of the table: `u64 newest number`, and for each class `u64 first number, u64 its time, u64 bytes`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AuditIndex {
    newest: u64,
    classes: [Kept; AUDIT_CLASSES],
}

fn row_key(class: usize, number: u64) -> Vec<u8> {
    let class = u8::try_from(class).expect("there are few classes");
    [&[rows::AUDIT, class][..], &number.to_be_bytes()].concat()
}

pub(super) fn parse_key(key: &[u8]) -> Option<(usize, u64)> {
    let [rows::AUDIT, class, number @ ..] = key else { return None };
    let (class, number) = (usize::from(*class), u64::from_be_bytes(number.try_into().ok()?));
    (class < AUDIT_CLASSES).then_some((class, number))
}

pub(super) fn decode_record(row: Bytes) -> Result<AuditRecord, Fatal> {
    rows::decode_value("audit", row, AuditRecord::decode)
}

/// Checks a row of a snapshot.
pub(crate) fn check_row(key: &[u8], row: Bytes) -> Result<(), Fatal> {
    match parse_key(key) {
        Some(_) => decode_record(row).map(drop),
        None if key.len() == 1 => AuditIndex::decode(row).map(drop),
        None => Err(rows::bad_key("audit")),
    }
}

impl AuditIndex {
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        engine.get(&[rows::AUDIT])?.map_or(Ok(Self::default()), Self::decode)
    }

    pub(crate) fn decode(row: Bytes) -> Result<Self, Fatal> {
        rows::decode_value("audit", row, |row| {
            let mut index = Self { newest: row.u64("newest record")?, ..Self::default() };
            for kept in &mut index.classes {
                *kept = Kept {
                    first: row.u64("first record")?,
                    first_ms: row.u64("time")?,
                    bytes: row.u64("bytes")?,
                };
            }
            Ok(index)
        })
    }

    /// Makes the numbers of new records greater than `number`.
    pub(crate) fn skip_to(&mut self, number: u64) {
        self.newest = self.newest.max(number);
    }

    /// Returns the number of the newest record, or 0 if no kept record is about the change of a key.
    pub(crate) fn newest_with_keys(&self) -> u64 {
        if self.classes[Class::Key as usize].bytes > 0 { self.newest } else { 0 }
    }

    /// Returns whether a record about the change of a key may be kept with this or a lower number.
    pub(crate) fn has_keys_through(&self, number: u64) -> bool {
        let kept = self.classes[Class::Key as usize];
        kept.bytes > 0 && kept.first.max(1) <= number
    }

    /// Returns whether a row is a record that retention has removed.
    pub(crate) fn drops(&self, key: &[u8]) -> bool {
        parse_key(key).is_some_and(|(class, number)| number < self.classes[class].first)
    }

    /// Writes the index and the records of a buffer, ordered by key.
    pub(crate) fn fill(&self, buffer: &Buffer, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        if self.newest == 0 {
            return Ok(());
        }
        let mut row = Vec::new();
        let mut encoder = rows::value_encoder(&mut row);
        encoder.u64(self.newest);
        self.classes
            .iter()
            .flat_map(|it| [it.first, it.first_ms, it.bytes])
            .for_each(|it| encoder.u64(it));
        sink.put(&[rows::AUDIT], &row)?;
        for (class, records) in buffer.audit.iter().enumerate() {
            for (number, row) in records.iter().filter(|(it, _)| *it >= self.classes[class].first) {
                sink.put(&row_key(class, *number), row)?;
            }
        }
        Ok(())
    }

    /// Returns the next audit records, starting at a sequence number. They still have their erased values.
    pub(crate) fn page(&self, layers: &Layers<impl Engine>, from: u64) -> Result<AuditPage, Fatal> {
        let mut page = AuditPage { records: Vec::new(), newest: self.newest };
        if from > page.newest {
            return Ok(page);
        }
        let mut classes: [_; AUDIT_CLASSES] =
            std::array::from_fn(|class| self.rows(layers, class, from).peekable());
        let mut bytes = 0;
        while bytes < PAGE_BYTES {
            // An error has the number 0, so it is taken first.
            let heads = classes
                .iter_mut()
                .filter_map(|rows| Some((rows.peek()?.as_ref().map_or(0, |row| row.0), rows)));
            let Some(row) = heads.min_by_key(|head| head.0).and_then(|(_, rows)| rows.next())
            else {
                break;
            };
            let (number, row) = row?;
            bytes += row.len();
            page.records.push((number, decode_record(row)?));
        }
        Ok(page)
    }

    /// Returns the kept rows of a class with their numbers.
    fn rows(
        &self,
        layers: &Layers<impl Engine>,
        class: usize,
        from: u64,
    ) -> impl Iterator<Item = Result<(u64, Bytes), Fatal>> {
        let from = from.max(self.classes[class].first);
        let buffers = layers.buffers().rev();
        let buffered = buffers.flat_map(move |buffer| {
            let records = &buffer.audit[class];
            &records[records.partition_point(|(number, _)| *number < from)..]
        });
        let mut buffered = buffered.peekable();
        // The engine may already contain the frozen buffer.
        let (start, end) =
            (row_key(class, from), row_key(class, buffered.peek().map_or(u64::MAX, |it| it.0)));
        let stored = layers.engine().scan(
            Bound::Included(&start),
            Bound::Excluded(&end),
            Direction::Forward,
        );
        let stored = stored.map(|row| {
            let (key, row) = row?;
            Ok((parse_key(&key).ok_or_else(|| rows::bad_key("audit"))?.1, row))
        });
        stored.chain(buffered.cloned().map(Ok))
    }

    pub(crate) fn append(
        &mut self,
        buffer: &mut Buffer,
        digest: &mut Digest,
        class: Class,
        record: &AuditRecord,
    ) {
        let mut row = Vec::with_capacity(256);
        record.encode(&mut rows::value_encoder(&mut row));
        self.newest += 1;
        let kept = &mut self.classes[class as usize];
        if kept.bytes == 0 {
            kept.first_ms = record.time_ms;
        }
        kept.bytes += row.len() as u64;
        digest.audit(self.newest);
        buffer.bytes += BUFFERED_BYTES + row.capacity();
        buffer.audit[class as usize].push((self.newest, row.into()));
    }

    pub(crate) fn kept_bytes(&self) -> u64 {
        self.classes.iter().map(|kept| kept.bytes).fold(0, u64::saturating_add)
    }

    /// Returns whether an idle leader should cause a [`Self::trim`] for a class of at least `bytes_min`.
    pub(crate) fn needs_trim(
        &self,
        settings: &ClusterSettings,
        now_ms: u64,
        bytes_min: u64,
    ) -> bool {
        let limits = Limits::at(now_ms.saturating_sub(IDLE_DELAY_MS), settings);
        self.classes.iter().any(|kept| kept.bytes >= bytes_min && limits.are_exceeded_by(*kept))
    }

    /// Removes some records above the limits of age and size. `before` is the index before the current batch.
    pub(crate) fn trim(
        &mut self,
        before: &Self,
        layers: &Layers<impl Engine>,
        settings: &ClusterSettings,
        now_ms: u64,
    ) -> Result<(), Fatal> {
        let limits = Limits::at(now_ms, settings);
        for (class, before) in before.classes.iter().enumerate() {
            let bytes_min = before.bytes.saturating_sub(STEP_BYTES);
            let is_due = |kept: Kept| kept.bytes > bytes_min && limits.are_exceeded_by(kept);
            let mut kept = self.classes[class];
            if !is_due(kept) {
                continue;
            }
            for row in self.rows(layers, class, 0) {
                let (number, row) = row?;
                kept.first_ms = decode_record(row.clone())?.time_ms;
                if !is_due(kept) {
                    break;
                }
                kept.first = number.saturating_add(1);
                kept.bytes = kept.bytes.saturating_sub(row.len() as u64);
            }
            self.classes[class] = kept;
        }
        Ok(())
    }
}
