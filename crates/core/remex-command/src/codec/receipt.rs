//! The encoding of a [`Receipt`] that the state stores for an idempotency key. It has no previous records and no results of reads.
//!
//! ```text
//! u8 0 (refused), u64 revision, u32 condition, u8 exists, u64 mod revision or 0
//! u8 1 (written), u64 revision, u32 number of results, each:
//!     u8 0 (put), u64 create revision, u64 version
//!     u8 1 (deleted), u64 count
//!     u8 2 (lease), u64 lease, u64 time to live in ms
//!     u8 3 (transaction), u8 succeeded, u32 number of results, each: u8 0 (read), or u8 1 and a result
//!     u8 4 (any other change)
//! u8 3 (failed), u64 revision, u8 failure, bytes: the lease as u64, the key, or nothing
//!     0 no such lease, 1 lease exists, 2 no such key, 3 too many keys, 4 too much JSON, 5 too many leases, 6 too many sessions
//! ```
//!
//! The state uses the tag 2 for a request with steps left. The format has the shape of the released
//! [`Outcome`](crate::Outcome), so it does not record which kind of operation was applied.

use crate::{
    Applied, Declined, DecodeError, Decoder, Encoder, Failure, Key, OperationResult, Receipt,
    Revision, TransactionResult, WriteResult,
};

const REFUSED: u8 = 0;
const WRITTEN: u8 = 1;
const FAILED: u8 = 3;

const NOT_STORED: &str = "only the results of executed requests are stored";

impl Receipt {
    /// Appends the encoded receipt.
    ///
    /// # Panics
    /// Panics if the request was not executed, because of the rules, its session or a reused key.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u8(match self.applied {
            Applied::Declined(Declined::Condition { .. }) => REFUSED,
            Applied::Declined(_) => FAILED,
            _ => WRITTEN,
        });
        encoder.u64(self.revision.get());
        match &self.applied {
            // These results contain records, which must not be copied.
            Applied::Written(results) => encode_results(results, encoder),
            Applied::Transaction(result) => {
                encoder.count(1);
                encode_transaction(result, encoder);
            }
            other => match other.clone().into_results() {
                Ok(results) => encode_results(&results, encoder),
                Err(declined) => encode_declined(&declined, encoder),
            },
        }
    }

    /// Decodes the receipt for a retry, so every success is [`Applied::Repeated`].
    ///
    /// # Errors
    /// Fails if the input does not begin with a receipt.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let kind = decoder.u8("kind of outcome")?;
        let revision = Revision(decoder.u64("outcome revision")?);
        let applied = match kind {
            REFUSED => {
                let position = decoder.u32("condition")? as usize;
                let exists = decoder.bool("exists")?;
                let current = exists.then_some(Revision(decoder.u64("current revision")?));
                Applied::Declined(Declined::Condition { position, current })
            }
            WRITTEN => Applied::Repeated(decoder.list(1, "number of results", decode_result)?),
            FAILED => Applied::Declined(match decode_failure(decoder)? {
                // The format has no tag for an abort, and stores it as the released type reports it.
                Failure::ABORTED => Declined::Aborted,
                failure => Declined::Failed(failure),
            }),
            other => return Err(DecodeError::unknown("kind of outcome", other)),
        };
        Ok(Self { revision, applied })
    }
}

fn encode_declined(declined: &Declined, encoder: &mut Encoder<'_>) {
    match declined {
        Declined::Condition { position, current } => {
            encoder.count(*position);
            encoder.bool(current.is_some());
            encoder.u64(current.map_or(0, Revision::get));
        }
        Declined::Aborted => encode_failure(&Failure::ABORTED, encoder),
        Declined::Failed(failure) => encode_failure(failure, encoder),
        Declined::KeyReused => unreachable!("{NOT_STORED}"),
    }
}

fn encode_failure(failure: &Failure, encoder: &mut Encoder<'_>) {
    let (kind, detail) = match failure {
        Failure::LeaseNotFound(lease) => (0, &lease.to_le_bytes()[..]),
        Failure::LeaseExists(lease) => (1, &lease.to_le_bytes()[..]),
        Failure::KeyNotFound(key) => (2, key.as_bytes()),
        Failure::TooManyKeys => (3, &[][..]),
        Failure::TooMuchJson => (4, &[][..]),
        Failure::TooManyLeases => (5, &[][..]),
        Failure::TooManySessions => (6, &[][..]),
        Failure::SessionEnded(_) | Failure::RequestTooOld(_) | Failure::Rejected(_) => {
            unreachable!("{NOT_STORED}")
        }
    };
    encoder.u8(kind);
    encoder.bytes(detail);
}

fn encode_results(results: &[WriteResult], encoder: &mut Encoder<'_>) {
    encoder.count(results.len());
    results.iter().for_each(|result| encode_result(result, encoder));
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
        WriteResult::Transaction(result) => encode_transaction(result, encoder),
    }
}

fn encode_transaction(transaction: &TransactionResult, encoder: &mut Encoder<'_>) {
    encoder.u8(3);
    encoder.bool(transaction.succeeded);
    encoder.count(transaction.results.len());
    for result in &transaction.results {
        let write = if let OperationResult::Write(write) = result { Some(write) } else { None };
        encoder.option(write, |encoder, write| encode_result(write, encoder));
    }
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
