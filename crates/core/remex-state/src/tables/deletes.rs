//! The queue of large deletes, in one row that exists only from cluster version 7 on.
//!
//! A finished delete stays until a new one needs its place, so that the node of its client can read the result.
//!
//! ```text
//! u32 number of deletes, each: u64 number, optional remaining range, u64 revision before the delete, u64 deleted keys,
//!                              u64 revision after the last step, u64 user id, bytes origin
//! ```

use std::collections::VecDeque;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{DecodeError, Decoder, Encoder, Error, ErrorCode, KeyRange, Origin, Revision};

use super::meta::Meta;
use crate::error::Fatal;
use crate::layers::rows;

/// Maximum number of unfinished deletes. It is part of the log format.
const UNFINISHED_MAX: usize = 16;

/// Maximum number of deletes in the row. It is part of the log format.
const STORED_MAX: usize = 64;

/// A delete that the cluster carries out in steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueuedDelete {
    /// The deletes of a cluster are numbered from 1.
    pub number: u64,
    /// The part of the range that no step has reached. `None` after the last step.
    pub remaining: Option<KeyRange>,
    /// Keys that were written after this revision stay.
    pub through: Revision,
    /// Number of keys deleted so far.
    pub count: u64,
    /// The revision of the store after the latest step.
    pub revision: Revision,
    /// The history and the audit log name this sender for all steps.
    pub(crate) user_id: u64,
    pub(crate) origin: Option<Box<Origin>>,
}

#[derive(Debug)]
pub(crate) struct Deletes {
    /// Ordered by number. The finished ones come first.
    pub(crate) queue: VecDeque<QueuedDelete>,
    /// The row for the next flush, if it has changed since the last one.
    pub(super) unwritten: Option<Vec<u8>>,
}

impl Deletes {
    /// Reads the row when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        let stored = engine.get(&[rows::DELETES])?.map(decode).transpose()?;
        Ok(Self { queue: stored.unwrap_or_default(), unwritten: None })
    }

    pub(crate) fn unfinished(&self) -> impl Iterator<Item = &QueuedDelete> {
        self.queue.iter().filter(|delete| delete.remaining.is_some())
    }

    /// Adds a delete at the revision of the store, and returns its number.
    pub(crate) fn add(
        &mut self,
        range: &KeyRange,
        user_id: u64,
        origin: Option<&Origin>,
        meta: &mut Meta,
    ) -> Result<u64, Error> {
        if self.unfinished().count() >= UNFINISHED_MAX {
            let detail = format!(
                "the cluster already carries out {UNFINISHED_MAX} large deletes, which is the limit"
            );
            return Err(Error::new(ErrorCode::Overloaded, detail).retry_after(1000));
        }
        let number = self.queue.back().map_or(1, |last| last.number.wrapping_add(1));
        if self.queue.len() >= STORED_MAX {
            self.queue.pop_front();
        }
        self.queue.push_back(QueuedDelete {
            number,
            remaining: Some(range.clone()),
            through: meta.revision,
            count: 0,
            revision: meta.revision,
            user_id,
            origin: origin.cloned().map(Box::new),
        });
        self.store(meta);
        Ok(number)
    }

    /// Records a step of the oldest unfinished delete.
    pub(crate) fn advance(&mut self, remaining: Option<KeyRange>, count: u64, meta: &mut Meta) {
        if let Some(delete) = self.queue.iter_mut().find(|delete| delete.remaining.is_some()) {
            (delete.remaining, delete.count, delete.revision) = (remaining, count, meta.revision);
            self.store(meta);
        }
    }

    /// Ends all deletes, so that their remaining keys stay.
    pub(crate) fn cancel(&mut self, meta: &mut Meta) {
        if self.unfinished().next().is_some() {
            self.queue.iter_mut().for_each(|delete| delete.remaining = None);
            self.store(meta);
        }
    }

    fn store(&mut self, meta: &mut Meta) {
        let row = self.unwritten.get_or_insert_default();
        let encoder = &mut rows::value_encoder(row);
        encoder.count(self.queue.len());
        self.queue.iter().for_each(|delete| delete.encode(encoder));
        meta.digest.deletes(row);
    }
}

impl QueuedDelete {
    fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.number);
        encoder.option(self.remaining.as_ref(), |encoder, range| range.encode(encoder));
        for number in [self.through.get(), self.count, self.revision.get(), self.user_id] {
            encoder.u64(number);
        }
        let mut origin = Vec::new();
        self.origin.iter().for_each(|it| it.encode(&mut Encoder::new(&mut origin)));
        encoder.bytes(&origin);
    }

    fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self {
            number: decoder.u64("number of the delete")?,
            remaining: decoder.option("remaining range", |decoder, _| KeyRange::decode(decoder))?,
            through: Revision(decoder.u64("revision before the delete")?),
            count: decoder.u64("number of deleted keys")?,
            revision: Revision(decoder.u64("revision after the step")?),
            user_id: decoder.u64("user id")?,
            origin: Origin::split(decoder.bytes("origin")?)?.0,
        })
    }
}

pub(crate) fn decode(row: Bytes) -> Result<VecDeque<QueuedDelete>, Fatal> {
    rows::decode_value("deletes", row, |decoder| {
        decoder.list(45, "number of deletes", QueuedDelete::decode)
    })
}
