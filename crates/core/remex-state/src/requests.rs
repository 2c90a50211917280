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
//! `u8 version = 1, bytes idempotency key, u64 fingerprint of the command, outcome`. An outcome has
//! one of these encodings:
//!
//! ```text
//! u8 0 (refused), u64 revision, u32 condition, u8 exists, u64 mod revision or 0
//! u8 1 (written), u64 revision, u32 number of results, each:
//!     u8 0 (put), u64 create revision, u64 version
//!     u8 1 (deleted), u64 count
//!     u8 2 (lease), u64 lease, u64 time to live in ms
//!     u8 3 (transaction), u8 succeeded, u32 number of results, each: u8 0 (read), or u8 1 and a result
//!     u8 4 (setting changed)
//! u8 2 (range delete or revoke with steps left), u64 revision before the delete, u64 keys deleted so far
//! u8 3 (failed), u64 revision, u8 0 (no such lease), 1 (lease exists), 2 (no such key), 3 (too many
//!     keys), bytes: the lease as u64, or the key
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use remex_model::{
    DecodeError, Decoder, Encoder, Failure, Key, OperationResult, Outcome, Refusal, Revision,
    TransactionResult, WriteResult, Written,
};

use crate::error::Fatal;
use crate::rows;

/// Memory that a stored command needs in addition to its key and outcome, in bytes.
const ENTRY_BYTES: usize = 160;

/// The stored result for an idempotency key.
#[derive(Debug)]
pub(crate) enum StoredResult {
    /// The command was applied, with this outcome.
    Done(Outcome),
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
        outcome: &Outcome,
        progress: Option<Progress>,
    ) -> Self {
        let mut encoded = Vec::with_capacity(32);
        let mut encoder = Encoder::new(&mut encoded);
        match progress {
            None => encode_outcome(outcome, &mut encoder),
            Some(Progress { through, count }) => {
                encoder.u8(2);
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
        decode_result_of_request(self.outcome.clone())
            .expect("outcomes are validated when they are read from the engine")
    }

    pub(crate) fn bytes(&self) -> usize {
        ENTRY_BYTES + self.key.len() + self.outcome.len()
    }

    /// Encodes the stored outcome as the value of a row in the engine.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = rows::value_encoder(out);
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
            decode_result_of_request(outcome.clone())?;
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
    /// Creates an empty table of idempotency keys. The first key that is added gets the number `first`.
    pub(crate) fn new(keys_max: usize, bytes_max: usize, first: u64) -> Self {
        Self { keys_max, bytes_max, first, unwritten: first, ..Self::default() }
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
    pub(crate) fn take_unwritten(&mut self) -> Vec<(u64, Arc<StoredRequest>)> {
        debug_assert_eq!(
            self.bytes,
            self.entries.iter().map(|entry| entry.bytes()).sum::<usize>(),
            "the size matches the stored entries"
        );
        let start = self.unwritten.max(self.first);
        self.unwritten = self.next();
        let skip = usize::try_from(start - self.first).expect("the table fits into memory");
        (start..).zip(self.entries.iter().skip(skip).cloned()).collect()
    }

    /// Loads a stored idempotency key from its row in the engine, when the store is opened. The rows must be loaded in
    /// ascending order.
    pub(crate) fn restore(&mut self, row: Bytes) -> Result<(), Fatal> {
        self.insert(StoredRequest::decode(row)?);
        self.unwritten = self.next();
        Ok(())
    }
}

fn encode_outcome(outcome: &Outcome, encoder: &mut Encoder<'_>) {
    match outcome {
        Outcome::Refused(refusal) => {
            encoder.u8(0);
            encoder.u64(refusal.revision.get());
            encoder.count(refusal.condition);
            encoder.bool(refusal.current.is_some());
            encoder.u64(refusal.current.map_or(0, Revision::get));
        }
        Outcome::KeyReused { .. } => unreachable!("only outcomes of applied commands are stored"),
        Outcome::Written(written) => {
            encoder.u8(1);
            encoder.u64(written.revision.get());
            encoder.count(written.results.len());
            written.results.iter().for_each(|result| encode_result(result, encoder));
        }
        Outcome::Failed { revision, failure } => {
            encoder.u8(3);
            encoder.u64(revision.get());
            let (kind, detail) = match failure {
                Failure::LeaseNotFound(lease) => (0, &lease.to_le_bytes()[..]),
                Failure::LeaseExists(lease) => (1, &lease.to_le_bytes()[..]),
                Failure::KeyNotFound(key) => (2, key.as_bytes()),
                Failure::TooManyKeys => (3, &[][..]),
                Failure::TooMuchJson => (4, &[][..]),
                Failure::TooManyLeases => (5, &[][..]),
                Failure::TooManySessions => (6, &[][..]),
                Failure::SessionEnded(_) | Failure::RequestTooOld(_) | Failure::Rejected(_) => {
                    unreachable!("only outcomes of applied commands are stored")
                }
            };
            encoder.u8(kind);
            encoder.bytes(detail);
        }
    }
}

fn encode_result(result: &WriteResult, encoder: &mut Encoder<'_>) {
    match result {
        WriteResult::Put { create_revision, version, .. } => {
            encoder.u8(0);
            encoder.u64(create_revision.get());
            encoder.u64(*version);
        }
        WriteResult::Deleted { count, .. } => {
            encoder.u8(1);
            encoder.u64(*count);
        }
        WriteResult::Lease { lease, ttl_ms } => {
            encoder.u8(2);
            encoder.u64(*lease);
            encoder.u64(*ttl_ms);
        }
        WriteResult::Set => encoder.u8(4),
        WriteResult::Transaction(TransactionResult { succeeded, results }) => {
            encoder.u8(3);
            encoder.bool(*succeeded);
            encoder.count(results.len());
            for result in results {
                match result {
                    OperationResult::Read(_) => encoder.u8(0),
                    OperationResult::Write(result) => {
                        encoder.u8(1);
                        encode_result(result, encoder);
                    }
                }
            }
        }
    }
}

fn decode_result_of_request(input: Bytes) -> Result<StoredResult, DecodeError> {
    let mut decoder = Decoder::new(input);
    let kind = decoder.u8("kind of outcome")?;
    let revision = Revision(decoder.u64("outcome revision")?);
    let known = match kind {
        0 => {
            let condition = decoder.u32("condition")? as usize;
            let exists = decoder.bool("exists")?;
            let current = Revision(decoder.u64("current revision")?);
            let current = exists.then_some(current);
            StoredResult::Done(Outcome::Refused(Refusal { revision, condition, current }))
        }
        1 => {
            let results = decoder.list(1, "number of results", decode_result)?;
            StoredResult::Done(Outcome::Written(Written { revision, results, repeated: true }))
        }
        2 => StoredResult::Deleting(Progress {
            through: revision,
            count: decoder.u64("number of deleted keys")?,
        }),
        3 => {
            let failure = decode_failure(&mut decoder)?;
            StoredResult::Done(Outcome::Failed { revision, failure })
        }
        other => return Err(DecodeError::unknown("kind of outcome", other)),
    };
    decoder.finish()?;
    Ok(known)
}

fn decode_failure(decoder: &mut Decoder) -> Result<Failure, DecodeError> {
    let kind = decoder.u8("kind of failure")?;
    let detail = decoder.bytes("detail of failure")?;
    let lease = || Decoder::new(detail.clone()).u64("lease");
    match kind {
        0 => Ok(Failure::LeaseNotFound(lease()?)),
        1 => Ok(Failure::LeaseExists(lease()?)),
        2 => Ok(Failure::KeyNotFound(Key::new(detail))),
        3 => Ok(Failure::TooManyKeys),
        4 => Ok(Failure::TooMuchJson),
        5 => Ok(Failure::TooManyLeases),
        6 => Ok(Failure::TooManySessions),
        other => Err(DecodeError::unknown("kind of failure", other)),
    }
}

fn decode_result(decoder: &mut Decoder) -> Result<WriteResult, DecodeError> {
    match decoder.u8("kind of result")? {
        0 => Ok(WriteResult::Put {
            create_revision: Revision(decoder.u64("create revision")?),
            version: decoder.u64("version")?,
            previous: None,
        }),
        1 => Ok(WriteResult::Deleted { count: decoder.u64("count")?, previous: None }),
        2 => Ok(WriteResult::Lease {
            lease: decoder.u64("lease")?,
            ttl_ms: decoder.u64("time to live")?,
        }),
        4 => Ok(WriteResult::Set),
        3 => Ok(WriteResult::Transaction(TransactionResult {
            succeeded: decoder.bool("succeeded")?,
            results: decoder.list(1, "number of results", |decoder| {
                Ok(match decoder.bool("is write")? {
                    true => OperationResult::Write(decode_result(decoder)?),
                    false => OperationResult::Read(None),
                })
            })?,
        })),
        other => Err(DecodeError::unknown("kind of result", other)),
    }
}
