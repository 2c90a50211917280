//! [`Import`]: keys and leases from another store, with their revisions.
//!
//! Encoding, in the notation of the module `codec`:
//!
//! ```text
//! u64 revision, u8 is copy
//! u32 number of leases, each:  u64 lease, u64 time to live in ms, u64 remaining time in ms
//! u32 number of changes, each: bytes key, u64 revision, u8 has value,
//!                              [u64 create revision, u64 version, u64 lease, u8 is JSON, bytes value]
//! ```

use crate::{
    DecodeError, Decoder, Encoder, Error, ErrorCode, Key, Limits, Record, Revision, SESSION_ID_MIN,
    Value, Write,
};

/// One step of an import. It needs the role root, and quotas do not limit it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Import {
    /// After the step, the store has at least this revision. Skipped revisions are not readable.
    pub revision: Revision,
    /// If true, the changes are part of a copy at `revision`, which ends the history of the store. Otherwise the store
    /// repeats them at their own revisions, as long as these are later than its revision.
    pub is_copy: bool,
    /// Leases that the step creates or replaces before the changes.
    pub leases: Vec<ImportedLease>,
    /// The changes. Except in a copy, they are ordered by revision.
    pub changes: Vec<ImportedChange>,
}

/// A lease of another store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportedLease {
    /// The id.
    pub id: u64,
    /// Time from a renewal to the end of the lease, in milliseconds.
    pub ttl_ms: u64,
    /// Time from now to the end of the lease, in milliseconds. It may exceed `ttl_ms`.
    pub remaining_ms: u64,
}

impl ImportedLease {
    /// Creates a lease.
    pub fn new(id: u64, ttl_ms: u64, remaining_ms: u64) -> Self {
        Self { id, ttl_ms, remaining_ms }
    }
}

/// A put or a delete in another store.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportedChange {
    /// The key.
    pub key: Key,
    /// The revision of the change in the other store.
    pub revision: Revision,
    /// The new record, or `None` for a delete. The store sets its `mod_revision`, `owner` and `time_ms`.
    pub record: Option<Record>,
}

impl ImportedChange {
    /// Creates a change.
    pub fn new(key: Key, revision: Revision, record: Option<Record>) -> Self {
        Self { key, revision, record }
    }

    fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.bytes(self.key.as_bytes());
        encoder.u64(self.revision.get());
        encoder.option(self.record.as_ref(), |encoder, record| {
            encoder.u64(record.create_revision.get());
            encoder.u64(record.version);
            encoder.u64(record.lease);
            encoder.bool(record.value.json);
            encoder.bytes(&record.value.bytes);
        });
    }

    fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let key = Key::new(decoder.bytes("key")?);
        let revision = Revision(decoder.u64("revision")?);
        let record = decoder.option("has value", |decoder, _| {
            Ok(Record {
                create_revision: Revision(decoder.u64("create revision")?),
                mod_revision: revision,
                version: decoder.u64("version")?,
                lease: decoder.u64("lease")?,
                owner: 0,
                time_ms: 0,
                value: Value { json: decoder.bool("is JSON")?, bytes: decoder.bytes("value")? },
            })
        })?;
        Ok(Self { key, revision, record })
    }

    fn is_possible(&self, newest: Revision) -> bool {
        let is_possible = |record: &Record| {
            (Revision(1)..=self.revision).contains(&record.create_revision)
                && (1..=Import::REVISION_MAX.get()).contains(&record.version)
                && record.lease < SESSION_ID_MIN
        };
        (Revision(1)..=newest).contains(&self.revision) && self.record.iter().all(is_possible)
    }
}

impl Import {
    /// Maximum number of changes in a step, and of leases.
    pub const ITEMS_MAX: usize = 10_000;

    /// The highest revision. Later revisions of the store stay below 2^53, so they are exact in JSON.
    pub const REVISION_MAX: Revision = Revision(1 << 52);

    /// Number of revisions that a store skips at the end of an import, because the other store may have used them.
    #[doc(hidden)]
    pub const REVISION_MARGIN: u64 = 1_000_000_000;

    /// Returns the size of all keys and values.
    #[doc(hidden)]
    pub fn data_bytes(&self) -> usize {
        let bytes = |ImportedChange { key, record, .. }: &ImportedChange| {
            key.bytes().len() + record.as_ref().map_or(0, |it| it.value.bytes.len())
        };
        self.changes.iter().map(bytes).sum()
    }

    /// Checks that the step respects the limits, and that a store can have its revisions.
    ///
    /// # Errors
    /// See [`Limits::admit_command`].
    pub fn check(&self, limits: &Limits) -> Result<(), Error> {
        let invalid = |detail: String| Err(Error::new(ErrorCode::BadRequest, detail));
        if self.changes.len().max(self.leases.len()) > Self::ITEMS_MAX {
            return invalid(format!("an import step has more than {} items", Self::ITEMS_MAX));
        }
        if self.revision > Self::REVISION_MAX {
            return invalid(format!("the revision {} is above 2^52", self.revision));
        }
        if !self.is_copy && !self.changes.is_sorted_by_key(|change| change.revision) {
            return invalid("the imported changes are not ordered by revision".to_owned());
        }
        for lease in &self.leases {
            if !(1..SESSION_ID_MIN).contains(&lease.id) {
                return invalid(format!("the id of the lease {:x} is not positive", lease.id));
            }
            Write::grant_lease(lease.id, std::time::Duration::from_millis(lease.ttl_ms))?;
        }
        for change in &self.changes {
            limits.admit_key(&change.key)?;
            change.record.iter().try_for_each(|it| limits.admit_value_bytes(&it.value.bytes))?;
            if !change.is_possible(self.revision) {
                let key = change.key.as_bytes().escape_ascii();
                return invalid(format!("the key `{key}` has an impossible revision or lease"));
            }
        }
        Ok(())
    }

    #[doc(hidden)]
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.revision.get());
        encoder.bool(self.is_copy);
        encoder.count(self.leases.len());
        for lease in &self.leases {
            encoder.u64(lease.id);
            encoder.u64(lease.ttl_ms);
            encoder.u64(lease.remaining_ms);
        }
        encoder.count(self.changes.len());
        self.changes.iter().for_each(|change| change.encode(encoder));
    }

    #[doc(hidden)]
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let lease = |decoder: &mut Decoder| {
            Ok(ImportedLease {
                id: decoder.u64("lease")?,
                ttl_ms: decoder.u64("time to live")?,
                remaining_ms: decoder.u64("remaining time")?,
            })
        };
        Ok(Self {
            revision: Revision(decoder.u64("revision")?),
            is_copy: decoder.bool("is copy")?,
            leases: decoder.list(24, "number of leases", lease)?,
            changes: decoder.list(13, "number of changes", ImportedChange::decode)?,
        })
    }
}
