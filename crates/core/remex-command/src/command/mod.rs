//! The command: every write to the store, in the form that the replicated log contains.
//!
//! Encoding (little-endian; `bytes` is a length of 32 bits and that many bytes). A condition on a value
//! requires version 2. Leases, transactions, sessions and settings require version 3. Older releases do
//! not know them:
//!
//! ```text
//! [origin: see `origin`]
//! u8  version = 1, 2 or 3
//! u8  flags: bit 0 = an idempotency key follows, bit 1 = a delete step follows, bit 2 = a session follows
//! [bytes idempotency key]
//! [session: u64 lease, u64 number of the request, u64 first request without a response]
//! [delete step: range, u64 revision before the delete, u8 is last]
//! u32 number of conditions, each: u8 predicate (0 revision, 1 exists, 2 absent, 3 value), bytes key,
//!                                 [u64 revision | bytes value]
//! u32 number of writes, each:     see `write`
//! range: bytes start, u8 has end, [bytes end]
//! ```
//!
//! A node rejects a version or a tag that it does not know, because it could not apply the command as the
//! other nodes do.

pub(crate) mod admin_write;
pub mod audit;
pub(crate) mod batch;
pub(crate) mod condition;
pub(crate) mod extended;
pub(crate) mod guard;
pub(crate) mod import;
pub(crate) mod maintenance;
pub(crate) mod origin;
pub(crate) mod outcome;
pub(crate) mod setting_change;
pub(crate) mod transaction;
mod transaction_check;
pub(crate) mod update;
pub(crate) mod write;

use bytes::Bytes;

use crate::{
    ClusterVersion, Condition, DecodeError, Decoder, Encoder, Key, KeyRange, Origin, Predicate,
    Revision, Value, Write,
};

/// The newest version of the encoding.
const VERSION_MAX: u8 = 3;
const FLAG_REQUEST_KEY: u8 = 1;
const FLAG_DELETE_STEP: u8 = 2;
const FLAG_SESSION: u8 = 4;

/// An idempotency key: the cluster applies a write with this key once, even if the client sends it
/// several times. The replicated state stores the key with the outcome of the write for some time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RequestKey {
    /// A text that the client has chosen. The store forgets it after some tens of thousands of other writes.
    Text(Bytes),
    /// A request of a session. The store keeps its outcome until the client has received it.
    Session(SessionRequest),
}

/// A numbered request of a client session. A retry has the same values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionRequest {
    /// The lease of the session. The session ends with its lease, and each request renews it.
    pub lease: u64,
    /// Number of the request. Each request of a session has a higher number than those before it.
    pub number: u64,
    /// The lowest number of a request that has no response yet. The store forgets the requests before it.
    pub first_open: u64,
}

/// One write transaction. If all conditions hold, the writes are applied in order at one revision.
/// Otherwise nothing is written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Command {
    /// Idempotency key, if the client sent one.
    pub request_key: Option<RequestKey>,
    /// Conditions for the writes.
    pub conditions: Vec<Condition>,
    /// The writes. The last write to a key determines its value.
    pub writes: Vec<Write>,
    /// Set if the command is one step of a range delete.
    pub delete_step: Option<DeleteStep>,
    /// The sender. The node sets it. A command without an origin is anonymous.
    pub origin: Option<Box<Origin>>,
}

/// One step of a range delete. The node that received the delete lists the keys of the range. It deletes
/// them in several commands with the same idempotency key, so that other writes are applied in between.
///
/// All steps count as one request:
/// - The first step sets the newest revision that the delete can remove.
/// - Each step adds to the number of deleted keys.
/// - The last step completes the request.
///
/// A retry of the request continues the same delete. It keeps keys that were written after the delete began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteStep {
    /// The key range of the whole delete request, which consists of several steps.
    pub range: KeyRange,
    /// The store's revision when the delete began. [`Write::Delete`] keeps keys that were written later.
    pub through: Revision,
    /// Whether the step is the last one of the range delete.
    pub is_last: bool,
}

impl Command {
    /// Creates a command that sets one key.
    pub fn put(key: Key, value: Value) -> Self {
        Self { writes: vec![Write::Put { key, value, lease: 0 }], ..Self::default() }
    }

    /// Creates a command that deletes one key.
    pub fn delete(key: Key) -> Self {
        Self { writes: vec![Write::Delete { key }], ..Self::default() }
    }

    /// Adds a condition.
    #[must_use]
    pub fn only_if(mut self, key: Key, test: Predicate) -> Self {
        self.conditions.push(Condition { key, test });
        self
    }

    /// Returns the cluster version that the command requires.
    pub fn cluster_version(&self) -> ClusterVersion {
        if let [Write::Auth(change)] = &self.writes[..] {
            change.cluster_version()
        } else if self.origin.is_some() {
            ClusterVersion::LEASES
        } else {
            ClusterVersion(self.version().into())
        }
    }

    /// Returns the version of the encoding, which is also the required cluster version.
    fn version(&self) -> u8 {
        let is_simple = |write: &Write| match write {
            Write::Put { lease, .. } => *lease == 0,
            Write::Delete { .. } | Write::DeleteRange { .. } => true,
            _ => false,
        };
        let has_session = matches!(self.request_key, Some(RequestKey::Session(_)));
        if has_session || !self.writes.iter().all(is_simple) {
            return 3;
        }
        let has_value = |condition: &Condition| matches!(condition.test, Predicate::Value(_));
        if self.conditions.iter().any(has_value) { 2 } else { 1 }
    }

    /// Returns the encoded command.
    pub fn to_bytes(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.encoded_bytes_max());
        let mut encoder = Encoder::new(&mut out);
        self.encode_head(self.version(), &mut encoder);
        encoder.count(self.writes.len());
        for write in &self.writes {
            write.encode(&mut encoder);
        }
        Bytes::from(out)
    }

    /// Encodes all fields before the writes.
    fn encode_head(&self, version: u8, encoder: &mut Encoder<'_>) {
        self.origin.iter().for_each(|origin| origin.encode(encoder));
        encoder.u8(version);
        let request_key = match self.request_key {
            None => 0,
            Some(RequestKey::Text(_)) => FLAG_REQUEST_KEY,
            Some(RequestKey::Session(_)) => FLAG_SESSION,
        };
        let delete_step = if self.delete_step.is_some() { FLAG_DELETE_STEP } else { 0 };
        encoder.u8(request_key | delete_step);
        match &self.request_key {
            None => {}
            Some(RequestKey::Text(bytes)) => encoder.bytes(bytes),
            Some(RequestKey::Session(request)) => {
                encoder.u64(request.lease);
                encoder.u64(request.number);
                encoder.u64(request.first_open);
            }
        }
        if let Some(step) = &self.delete_step {
            step.range.encode(encoder);
            encoder.u64(step.through.get());
            encoder.bool(step.is_last);
        }
        encoder.count(self.conditions.len());
        for condition in &self.conditions {
            condition.encode(encoder);
        }
    }

    /// Returns an upper bound for the encoded size of a command without transactions and administrative writes.
    fn encoded_bytes_max(&self) -> usize {
        let request_key = match &self.request_key {
            Some(RequestKey::Text(key)) => 4 + key.len(),
            _ => 24,
        };
        let delete_step = self.delete_step.as_ref().map_or(0, |step| 18 + step.range.data_bytes());
        let items = self.conditions.len() + self.writes.len();
        let origin = self.origin.as_ref().map_or(0, |origin| 96 + origin.request_id.len());
        10 + origin + request_key + delete_step + 17 * items + self.data_bytes()
    }

    /// Returns the number of bytes of all keys and values.
    pub(crate) fn data_bytes(&self) -> usize {
        let conditions = self.conditions.iter().map(|condition| {
            let value = if let Predicate::Value(value) = &condition.test { value.len() } else { 0 };
            condition.key.bytes().len() + value
        });
        conditions.chain(self.writes.iter().map(Write::data_bytes)).sum()
    }

    /// Decodes a command. Keys and values share the memory of `input`.
    ///
    /// # Errors
    /// Returns an error if the input is not exactly one command of a known version.
    pub fn decode(input: Bytes) -> Result<Self, DecodeError> {
        let (mut command, mut decoder) = Self::decode_head(input)?;
        command.writes =
            decoder.list(3, "number of writes", |decoder| Write::decode(decoder, 0))?;
        decoder.finish()?;
        Ok(command)
    }

    /// Decodes all fields before the writes. Returns the command without writes, and the rest of the input.
    #[inline]
    fn decode_head(input: Bytes) -> Result<(Self, Decoder), DecodeError> {
        let (origin, input) = Origin::split(input)?;
        let mut decoder = Decoder::new(input);
        let version = decoder.u8("command version")?;
        if !(1..=VERSION_MAX).contains(&version) {
            return Err(DecodeError::unknown("command version", version));
        }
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
        let delete_step = match flags & FLAG_DELETE_STEP {
            0 => None,
            _ => Some(DeleteStep {
                range: KeyRange::decode(&mut decoder)?,
                through: Revision(decoder.u64("revision before the delete")?),
                is_last: decoder.bool("is last step")?,
            }),
        };
        let conditions = decoder.list(5, "number of conditions", Condition::decode)?;
        Ok((Self { request_key, conditions, writes: Vec::new(), delete_step, origin }, decoder))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Setting;

    fn sample() -> Command {
        Command {
            request_key: Some(RequestKey::Text(Bytes::from_static(b"retry-1"))),
            conditions: vec![
                Condition { key: "a".into(), test: Predicate::Revision(Revision(7)) },
                Condition { key: "b".into(), test: Predicate::Exists },
                Condition { key: "c".into(), test: Predicate::Absent },
                Condition { key: "d".into(), test: Predicate::Value(Bytes::from_static(b"on")) },
            ],
            writes: vec![
                Write::Put { key: "a".into(), value: Value::json("{}"), lease: 3 },
                Write::Put { key: "b".into(), value: Value::raw("x"), lease: 0 },
                Write::Delete { key: "c".into() },
                Write::DeleteRange { range: KeyRange::prefix("d/") },
                Write::DeleteRange { range: KeyRange::all() },
                Write::SetLease { key: "f".into(), lease: 4 },
                Write::GrantLease { lease: 5, ttl_ms: 6000 },
                Write::RenewLease { lease: 5 },
                Write::RevokeLease { lease: 5 },
                Write::SetFirst { setting: Setting::KeyChars, value: 8 },
                Write::Set { setting: Setting::HistoryAge, prefix: "a/".into(), value: Some(7) },
                Write::Set { setting: Setting::KeyChars, prefix: Bytes::new(), value: None },
            ],
            delete_step: Some(DeleteStep {
                range: KeyRange::prefix("e/"),
                through: Revision(9),
                is_last: true,
            }),
            origin: Some(Box::new(Origin {
                caller: crate::Caller::Certificate(crate::auth::Name::ROOT),
                address: Some(([10, 0, 0, 1], 4000).into()),
                request_id: "id".to_owned(),
                wants_previous: true,
            })),
        }
    }

    #[test]
    fn decode_returns_encoded_command() {
        assert_eq!(Command::decode(sample().to_bytes()), Ok(sample()));
        assert!(sample().to_bytes().len() <= sample().encoded_bytes_max());
        assert_eq!(Command::decode(Command::default().to_bytes()), Ok(Command::default()));
        let request = SessionRequest { lease: 7, number: 2, first_open: 1 };
        let command = Command { request_key: Some(RequestKey::Session(request)), ..sample() };
        assert_eq!(Command::decode(command.to_bytes()), Ok(command));
    }

    #[test]
    fn decode_rejects_truncated_and_longer_input() {
        let bytes = sample().to_bytes();
        for end in 0..bytes.len() {
            assert!(Command::decode(bytes.slice(..end)).is_err(), "decoded only {end} bytes");
        }
        let mut longer = bytes.to_vec();
        longer.push(0);
        assert_eq!(Command::decode(longer.into()), Err(DecodeError::Trailing(1)));
    }

    #[test]
    fn encoding_of_version_1_never_changes() {
        let bytes = Command::put("k".into(), Value::json("1")).to_bytes();
        let expected = [
            1, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1, 1, 0, 0, 0, b'k', 1, 0, 0, 0, b'1', 0, 0, 0, 0, 0, 0,
            0, 0,
        ];
        assert_eq!(&bytes[..], expected);
    }
}
