//! The encoding of a [`Proposal`]. After the optional [`CheckMark`], [`Origin`] and `u8 5, bytes message` comes one of two frames.
//!
//! The **long frame** holds a list of writes. Other operations take the place of the only write, with a tag of
//! their own. Changes of settings are one write each.
//!
//! ```text
//! u8  version = 1, 2 (has a condition on a value) or 3 (anything newer)
//! u8  flags: bit 0 = an idempotency key follows, bit 1 = a delete step follows, bit 2 = a session follows
//! [bytes idempotency key]
//! [session: u64 lease, u64 number of the request, u64 first request without a response]
//! [delete step: range, u64 revision before the delete, u8 is last]
//! u32 number of conditions, conditions
//! u32 number of writes, each: see `write`, or only one of these:
//!     u8 32, import
//!     u8 40, u64 fingerprint, u8 has put, [replacement]
//!     u8 41, guard, u32 number of writes, puts and deletes
//! ```
//!
//! The **short frame** has no idempotency key:
//!
//! ```text
//! u8 version = 4
//! change of the maintenance, which starts with 0, 1 or 2 | u8 3, bytes key to forget | u8 4, change of the backups
//! | u8 5, range to delete | u8 6, u32 keys in the next step of a queued delete | u8 7, change of the mirror
//! ```
//!
//! A node rejects a version or a tag that it does not know, because it could not apply the proposal as the other nodes do.

#![warn(clippy::wildcard_enum_match_arm, clippy::indexing_slicing)]

use bytes::Bytes;

use crate::auth::RuleChange;
use crate::backup::BackupWrite;
use crate::mirror::MirrorWrite;
use crate::{
    AdminWrite, CheckMark, Condition, DecodeError, Decoder, DeleteStep, Encoder, Guard, Import,
    Irregular, Key, KeyRange, MaintenanceWrite, Message, Op, Origin, Proposal, Replacement,
    RequestKey, Revision, SessionRequest, SettingChange, Transaction, Write,
};

/// The first byte after the head of a frame.
pub(crate) mod tag {
    // In the long frame. The other numbers up to 12 are kinds of writes.
    pub(crate) const TRANSACTION: u8 = 4;
    pub(crate) const SETTING: u8 = 9;
    pub(crate) const AUTH: u8 = 11;
    pub(crate) const ADMIN: u8 = 12;
    pub(crate) const IMPORT: u8 = 32;
    pub(crate) const UPDATE: u8 = 40;
    pub(crate) const GUARDED: u8 = 41;

    // In the short frame.
    pub(crate) const FORGET: u8 = 3;
    pub(crate) const BACKUP: u8 = 4;
    pub(crate) const QUEUE_DELETE: u8 = 5;
    pub(crate) const CONTINUE_DELETE: u8 = 6;
    pub(crate) const MIRROR: u8 = 7;
}

/// An abort is encoded as a renewal of the lease 0, which no API grants. So every release with transactions applies it.
pub(crate) const ABORT: Write = Write::RenewLease { lease: 0 };

const LONG_VERSION_MAX: u8 = 3;
const SHORT_VERSION: u8 = 4;
/// Takes the place of a version, so that earlier releases reject the proposal.
const MESSAGE_MARK: u8 = 5;

const FLAG_REQUEST_KEY: u8 = 1;
const FLAG_DELETE_STEP: u8 = 2;
const FLAG_SESSION: u8 = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Frame {
    Long { writes: usize },
    Short,
}

/// The fields of a long frame before its writes.
#[derive(Default)]
struct Head {
    request_key: Option<RequestKey>,
    step: Option<DeleteStep>,
    conditions: Vec<Condition>,
}

impl Proposal {
    /// Decodes a proposal. Keys and values share the memory of `input`.
    ///
    /// # Errors
    /// Returns an error if the input is not exactly one proposal of a known version.
    pub fn decode(mut input: Bytes) -> Result<Self, DecodeError> {
        CheckMark::take(&mut input)?;
        let (origin, input) = Origin::split(input)?;
        let mut decoder = Decoder::new(input);
        let message = match decoder.peek() {
            Some(MESSAGE_MARK) => Some(Message::decode(skip_tag(&mut decoder)?)?),
            _ => None,
        };
        let (head, frame) = match decoder.u8("command version")? {
            1..=LONG_VERSION_MAX => {
                let head = Head::decode(&mut decoder)?;
                (head, Frame::Long { writes: decoder.count(3, "number of writes")? })
            }
            SHORT_VERSION => (Head::default(), Frame::Short),
            other => return Err(DecodeError::unknown("command version", other)),
        };
        let op = Op::decode(frame, head.step.is_some(), &mut decoder)?;
        decoder.finish()?;
        Ok(Self {
            origin,
            request_key: head.request_key,
            message,
            op: op.with_head(head.conditions, head.step),
        })
    }

    /// Returns the encoded proposal.
    pub fn to_bytes(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.capacity());
        let mut encoder = Encoder::new(&mut out);
        self.origin.iter().for_each(|origin| origin.encode(&mut encoder));
        if let Some(message) = &self.message {
            encoder.u8(MESSAGE_MARK);
            message.encode(&mut encoder);
        }
        self.encode_op(&self.op, &mut encoder);
        Bytes::from(out)
    }

    fn encode_op(&self, op: &Op, encoder: &mut Encoder<'_>) {
        match op {
            Op::Writes { writes, .. } | Op::DeleteStep { writes, .. } => {
                self.encode_head(encoder);
                encode_list(writes, Write::encode, encoder);
            }
            Op::Settings(changes) => {
                self.encode_head(encoder);
                encode_list(changes, SettingChange::encode, encoder);
            }
            Op::Transaction(it) => it.encode(self.begin_long(tag::TRANSACTION, encoder)),
            Op::Auth(change) => self.begin_long(tag::AUTH, encoder).raw(&change.to_bytes()),
            Op::Admin(write) => write.encode(self.begin_long(tag::ADMIN, encoder)),
            Op::Import(import) => import.encode(self.begin_long(tag::IMPORT, encoder)),
            Op::Update { fingerprint, put } => {
                self.begin_long(tag::UPDATE, encoder).u64(*fingerprint);
                encoder.option(put.as_deref(), |encoder, put| put.encode(encoder));
            }
            Op::Guarded { guard, writes } => {
                guard.encode(self.begin_long(tag::GUARDED, encoder));
                encode_list(writes, Write::encode, encoder);
            }
            Op::Maintenance(write) => {
                encoder.u8(SHORT_VERSION);
                write.encode(encoder);
            }
            Op::Forget(key) => {
                encoder.raw(&[SHORT_VERSION, tag::FORGET]);
                encoder.bytes(key.as_bytes());
            }
            Op::Backup(write) => {
                encoder.raw(&[SHORT_VERSION, tag::BACKUP]);
                write.encode(encoder);
            }
            Op::QueueDelete(range) => {
                encoder.raw(&[SHORT_VERSION, tag::QUEUE_DELETE]);
                range.encode(encoder);
            }
            Op::ContinueDelete { keys_max } => {
                encoder.raw(&[SHORT_VERSION, tag::CONTINUE_DELETE]);
                encoder.u32(*keys_max);
            }
            Op::Mirror(write) => {
                encoder.raw(&[SHORT_VERSION, tag::MIRROR]);
                write.encode(encoder);
            }
            Op::Irregular(irregular) => self.encode_op(&irregular.op, encoder),
        }
    }

    /// Encodes a long frame up to the tag of its only write.
    fn begin_long<'e, 'o>(&self, tag: u8, encoder: &'e mut Encoder<'o>) -> &'e mut Encoder<'o> {
        self.encode_head(encoder);
        encoder.count(1);
        encoder.u8(tag);
        encoder
    }

    fn encode_head(&self, encoder: &mut Encoder<'_>) {
        let (conditions, step) = self.op.head();
        encoder.u8(match (self.op.since().0, self.session()) {
            (1, None) => 1,
            (2, None) => 2,
            _ => LONG_VERSION_MAX,
        });
        let flags = if step.is_some() { FLAG_DELETE_STEP } else { 0 };
        match &self.request_key {
            None => encoder.u8(flags),
            Some(RequestKey::Text(bytes)) => {
                encoder.u8(flags | FLAG_REQUEST_KEY);
                encoder.bytes(bytes);
            }
            Some(RequestKey::Session(request)) => {
                encoder.u8(flags | FLAG_SESSION);
                encoder.u64(request.lease);
                encoder.u64(request.number);
                encoder.u64(request.first_open);
            }
        }
        if let Some(step) = step {
            step.range.encode(encoder);
            encoder.u64(step.through.get());
            encoder.bool(step.is_last);
        }
        encode_list(conditions, Condition::encode, encoder);
    }

    /// Returns a size at which writes and transactions are encoded with one allocation.
    pub(crate) fn capacity(&self) -> usize {
        let origin = self.origin.as_ref().map_or(0, |origin| 96 + origin.request_id.len());
        let request_key = match &self.request_key {
            Some(RequestKey::Text(key)) => 4 + key.len(),
            Some(RequestKey::Session(_)) | None => 24,
        };
        let touches = self.op.footprint().map(|touch| 18 + touch.bytes);
        10 + origin + request_key + touches.sum::<usize>()
    }
}

impl Op {
    #[inline]
    fn decode(frame: Frame, has_step: bool, decoder: &mut Decoder) -> Result<Self, DecodeError> {
        const ONE: Frame = Frame::Long { writes: 1 };
        Ok(match (frame, decoder.peek()) {
            (ONE, Some(tag::TRANSACTION)) => {
                Self::Transaction(Transaction::decode(skip_tag(decoder)?, 0)?.into())
            }
            (ONE, Some(tag::AUTH)) => Self::Auth(RuleChange::decode(skip_tag(decoder)?)?.into()),
            (ONE, Some(tag::ADMIN)) => Self::Admin(AdminWrite::decode(skip_tag(decoder)?)?.into()),
            (ONE, Some(tag::IMPORT)) => Self::Import(Import::decode(skip_tag(decoder)?)?.into()),
            (ONE, Some(tag::UPDATE)) => decode_update(skip_tag(decoder)?)?,
            (ONE, Some(tag::GUARDED)) if !has_step => decode_guarded(skip_tag(decoder)?)?,
            // The step of a range delete has its own result, whatever its writes are.
            (Frame::Long { writes }, Some(tag::SETTING)) if !has_step => {
                decode_settings(writes, decoder)?
            }
            (Frame::Long { writes }, _) => Self::writes(decode_writes(writes, decoder)?),
            (Frame::Short, Some(tag::FORGET)) => {
                Self::Forget(Key::new(skip_tag(decoder)?.bytes("key")?))
            }
            (Frame::Short, Some(tag::BACKUP)) => {
                Self::Backup(BackupWrite::decode(skip_tag(decoder)?)?.into())
            }
            (Frame::Short, Some(tag::QUEUE_DELETE)) => {
                Self::QueueDelete(KeyRange::decode(skip_tag(decoder)?)?.into())
            }
            (Frame::Short, Some(tag::CONTINUE_DELETE)) => {
                Self::ContinueDelete { keys_max: skip_tag(decoder)?.u32("keys of the step")? }
            }
            (Frame::Short, Some(tag::MIRROR)) => {
                Self::Mirror(MirrorWrite::decode(skip_tag(decoder)?)?.into())
            }
            (Frame::Short, _) => Self::Maintenance(MaintenanceWrite::decode(decoder)?),
        })
    }

    /// Adds the conditions and the step of a long frame to an operation that has none.
    #[inline]
    pub(crate) fn with_head(self, conditions: Vec<Condition>, step: Option<DeleteStep>) -> Self {
        match (self, step) {
            (op, None) if conditions.is_empty() => op,
            (Self::Writes { writes, .. }, None) => Self::Writes { conditions, writes },
            (Self::Writes { writes, .. }, Some(step)) if conditions.is_empty() => {
                Self::DeleteStep { step: Box::new(step), writes }
            }
            (op, step) => Self::Irregular(Box::new(Irregular { conditions, step, op })),
        }
    }

    /// Returns what [`Op::with_head`] has added.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "a new operation encodes all its fields after its tag"
    )]
    pub(crate) fn head(&self) -> (&[Condition], Option<&DeleteStep>) {
        match self {
            Self::Writes { conditions, .. } => (conditions, None),
            Self::DeleteStep { step, .. } => (&[], Some(step)),
            Self::Irregular(irregular) => (&irregular.conditions, irregular.step.as_ref()),
            _ => (&[], None),
        }
    }
}

impl Head {
    #[inline]
    fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let flags = decoder.u8("command flags")?;
        if flags & !(FLAG_REQUEST_KEY | FLAG_DELETE_STEP | FLAG_SESSION) != 0 {
            return Err(DecodeError::unknown("command flags", flags));
        }
        let request_key = match flags & (FLAG_REQUEST_KEY | FLAG_SESSION) {
            0 => None,
            FLAG_REQUEST_KEY => Some(RequestKey::Text(decoder.bytes("request key")?)),
            FLAG_SESSION => Some(RequestKey::Session(SessionRequest {
                lease: decoder.u64("session")?,
                number: decoder.u64("request number")?,
                first_open: decoder.u64("first open request")?,
            })),
            _ => return Err(DecodeError::unknown("command flags", flags)),
        };
        let step = match flags & FLAG_DELETE_STEP {
            0 => None,
            _ => Some(DeleteStep {
                range: KeyRange::decode(decoder)?,
                through: Revision(decoder.u64("revision before the delete")?),
                is_last: decoder.bool("is last step")?,
            }),
        };
        let conditions = decoder.list(5, "number of conditions", Condition::decode)?;
        Ok(Self { request_key, step, conditions })
    }
}

fn encode_list<T>(items: &[T], encode: impl Fn(&T, &mut Encoder<'_>), encoder: &mut Encoder<'_>) {
    encoder.count(items.len());
    items.iter().for_each(|item| encode(item, encoder));
}

fn skip_tag(decoder: &mut Decoder) -> Result<&mut Decoder, DecodeError> {
    decoder.u8("kind of write").map(|_| decoder)
}

fn decode_writes(count: usize, decoder: &mut Decoder) -> Result<Vec<Write>, DecodeError> {
    (0..count).map(|_| Write::decode(decoder, 0)).collect()
}

fn decode_update(decoder: &mut Decoder) -> Result<Op, DecodeError> {
    let fingerprint = decoder.u64("fingerprint")?;
    let put = decoder.option("has put", |decoder, _| Replacement::decode(decoder))?;
    Ok(Op::Update { fingerprint, put: put.map(Box::new) })
}

fn decode_guarded(decoder: &mut Decoder) -> Result<Op, DecodeError> {
    let guard = Box::new(Guard::decode(decoder)?);
    let writes = decode_writes(decoder.count(3, "number of writes")?, decoder)?;
    match guard.allows(&writes) {
        true => Ok(Op::Guarded { guard, writes }),
        false => Err(DecodeError::unknown("kind of write", tag::GUARDED)),
    }
}

/// Decodes writes that begin with a change of a setting. If another kind of write follows, all of them are ordinary writes.
fn decode_settings(count: usize, decoder: &mut Decoder) -> Result<Op, DecodeError> {
    let mut changes = Vec::new();
    while changes.len() < count && decoder.peek() == Some(tag::SETTING) {
        changes.push(SettingChange::decode(skip_tag(decoder)?)?);
    }
    if changes.len() == count {
        return Ok(Op::Settings(changes));
    }
    let others = (changes.len()..count).map(|_| Write::decode(decoder, 0));
    let writes = changes.into_iter().map(SettingChange::into_write).chain(others);
    writes.collect::<Result<_, _>>().map(Op::writes)
}
