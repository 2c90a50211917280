//! Stored idempotency keys, so that a retried write is applied only once.
//!
//! The table contains the outcome of each command with an idempotency key, also of refused commands.
//! Otherwise a client could get "refused" for a write, while a delayed retry applies it. The table
//! removes its oldest entries above a limit for their number or size. It influences outcomes, so
//! both limits must be the same on all nodes.
//!
//! A range delete has several steps with the same idempotency key. Each step adds an entry with the
//! progress so far, and the newest entry of a key is valid. Entries are never changed, because
//! compaction can only remove rows that were written once.
//!
//! The key of a row in the table `requests` is the number of the entry. Its value is
//! `u8 version = 1, bytes idempotency key, u64 fingerprint of the command, outcome`. The outcome is an encoded
//! [`Receipt`], or the progress of a range delete or a revoke with steps left:
//! `u8 2, u64 revision before the delete, u64 keys deleted so far`.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use remex_command::Receipt;
use remex_engine::{Direction, Engine, EngineError, RowSink};
use remex_model::{DecodeError, Decoder, Encoder, Failure, Revision};

use crate::error::Fatal;
use crate::layers::rows;

/// Memory that a stored command needs in addition to its key and outcome, in bytes.
const ENTRY_BYTES: usize = 160;

/// The first byte of an encoded [`Progress`]. No receipt starts with it.
const PROGRESS: u8 = 2;

/// The stored result for an idempotency key.
#[derive(Debug)]
pub(crate) enum StoredResult {
    /// The command was applied, with this outcome.
    Done(Receipt),
    /// The command is a range delete or a revoke, and its last step was not applied yet.
    Deleting(Progress),
    /// The idempotency key belongs to another command.
    OtherCommand,
    /// The session of the request has ended, or has forgotten the outcome.
    Failed(Failure),
}

/// The progress of a range delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The revision of the store when the delete started. Keys that were written later are not
    /// deleted.
    pub(crate) through: Revision,
    /// Number of keys deleted so far.
    pub(crate) count: u64,
}

/// An idempotency key with the stored outcome of its command.
#[derive(Debug)]
pub(crate) struct StoredRequest {
    key: Bytes,
    /// Hash of the command. Another command with the same idempotency key has another hash.
    fingerprint: u64,
    /// The encoded outcome, without previous records.
    outcome: Bytes,
}

impl StoredRequest {
    /// Encodes the outcome of a command. For a range delete with remaining steps, `progress` is set and
    /// stored instead.
    pub(crate) fn new(
        key: &[u8],
        fingerprint: u64,
        receipt: &Receipt,
        progress: Option<Progress>,
    ) -> Self {
        let mut encoded = Vec::with_capacity(32);
        let mut encoder = Encoder::new(&mut encoded);
        match progress {
            None => receipt.encode(&mut encoder),
            Some(Progress { through, count }) => {
                encoder.u8(PROGRESS);
                encoder.u64(through.get());
                encoder.u64(count);
            }
        }
        // The key is copied, because the entry stays in memory longer than the log entry.
        let key = Bytes::copy_from_slice(key);
        Self { key, fingerprint, outcome: Bytes::from(encoded) }
    }

    /// Returns the stored result, or [`StoredResult::OtherCommand`] if the command had another fingerprint.
    pub(crate) fn result(&self, fingerprint: u64) -> StoredResult {
        if self.fingerprint != fingerprint {
            return StoredResult::OtherCommand;
        }
        decode_outcome(self.outcome.clone())
            .expect("outcomes are validated when they are read from the engine")
    }

    pub(crate) fn bytes(&self) -> usize {
        ENTRY_BYTES + self.key.len() + self.outcome.len()
    }

    /// Encodes the stored outcome as the value of a row in the engine.
    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.bytes(&self.key);
        encoder.u64(self.fingerprint);
        encoder.raw(&self.outcome);
    }

    /// Decodes a stored outcome from the value of its row in the engine.
    pub(crate) fn decode(row: Bytes) -> Result<Self, Fatal> {
        rows::decode_value("requests", row, |decoder| {
            let key = decoder.bytes("request key")?;
            let fingerprint = decoder.u64("fingerprint")?;
            let outcome = decoder.rest();
            decode_outcome(outcome.clone())?;
            Ok(Self { key, fingerprint, outcome })
        })
    }
}

/// The table of stored idempotency keys.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    keys_max: usize,
    bytes_max: usize,
    by_key: BTreeMap<Bytes, u64>,
    /// The entries in the order in which they were applied. The first one has the number `first`.
    entries: VecDeque<Arc<StoredRequest>>,
    pub(crate) first: u64,
    /// Number of the first entry that was not returned by [`Requests::take_unwritten`].
    unwritten: u64,
    bytes: usize,
}

impl Requests {
    /// Reads the entries from `first` to the one before `next` when the store is opened.
    pub(crate) fn read(
        engine: &impl Engine,
        keys_max: usize,
        bytes_max: usize,
        (first, next): (u64, u64),
    ) -> Result<Self, Fatal> {
        let mut requests = Self { keys_max, bytes_max, first, unwritten: next, ..Self::default() };
        let start = rows::numbered_key(rows::REQUESTS, first);
        let end = rows::numbered_key(rows::REQUESTS, next);
        let (start, end) = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
        for row in engine.scan(start, end, Direction::Forward) {
            let (key, value) = row?;
            if rows::number(&key) != Some(requests.next()) {
                break;
            }
            requests.insert(StoredRequest::decode(value)?);
        }
        if requests.next() != next {
            let found = requests.next() - first;
            return Err(Fatal::Missing { table: "requests", found, expected: next - first });
        }
        Ok(requests)
    }

    /// Returns the number that the next idempotency key gets.
    pub(crate) fn next(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// Returns the stored result for an idempotency key, with the number of its newest entry.
    pub(crate) fn find(&self, key: &Bytes, fingerprint: u64) -> Option<(u64, StoredResult)> {
        let number = *self.by_key.get(key)?;
        let position = usize::try_from(number - self.first).expect("the table fits into memory");
        Some((number, self.entries[position].result(fingerprint)))
    }

    /// Returns whether any command is stored with this idempotency key.
    pub(crate) fn has_key(&self, key: &Bytes) -> bool {
        self.by_key.contains_key(key)
    }

    /// Returns whether this command is stored with this idempotency key.
    pub(crate) fn has(&self, key: &Bytes, fingerprint: u64) -> bool {
        !matches!(self.find(key, fingerprint), None | Some((_, StoredResult::OtherCommand)))
    }

    /// Adds the result of a command.
    pub(crate) fn store(&mut self, stored: StoredRequest) {
        self.insert(stored);
        while self.entries.len() > self.keys_max || self.bytes > self.bytes_max {
            let Some(oldest) = self.entries.pop_front() else { break };
            if self.by_key.get(&oldest.key) == Some(&self.first) {
                self.by_key.remove(&oldest.key);
            }
            self.bytes -= oldest.bytes();
            self.first += 1;
        }
        assert!(self.by_key.len() <= self.entries.len(), "every idempotency key has an entry");
    }

    fn insert(&mut self, entry: StoredRequest) {
        self.bytes += entry.bytes();
        self.by_key.insert(entry.key.clone(), self.next());
        self.entries.push_back(Arc::new(entry));
    }

    /// Returns the idempotency keys that were stored since the last call, with their numbers.
    pub(super) fn take_unwritten(&mut self) -> RequestRows {
        debug_assert_eq!(
            self.bytes,
            self.entries.iter().map(|entry| entry.bytes()).sum::<usize>(),
            "the size matches the stored entries"
        );
        let start = self.unwritten.max(self.first);
        self.unwritten = self.next();
        let skip = usize::try_from(start - self.first).expect("the table fits into memory");
        RequestRows((start..).zip(self.entries.iter().skip(skip).cloned()).collect())
    }
}

/// The entries that a flush must write, with their numbers.
#[derive(Debug)]
pub(super) struct RequestRows(Vec<(u64, Arc<StoredRequest>)>);

impl RequestRows {
    pub(super) fn fill(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        let entries = self
            .0
            .iter()
            .map(|(number, it)| (rows::numbered_key(rows::REQUESTS, *number), Some(&**it)));
        rows::fill(entries, StoredRequest::encode, sink)
    }
}

fn decode_outcome(input: Bytes) -> Result<StoredResult, DecodeError> {
    let is_progress = input.first() == Some(&PROGRESS);
    let mut decoder = Decoder::new(input);
    let known = if is_progress {
        decoder.u8("kind of outcome")?;
        let through = Revision(decoder.u64("outcome revision")?);
        StoredResult::Deleting(Progress { through, count: decoder.u64("number of deleted keys")? })
    } else {
        StoredResult::Done(Receipt::decode(&mut decoder)?)
    };
    decoder.finish().map(|()| known)
}
