//! One write of a command.
//!
//! Encoding, in the notation of the module `codec`:
//!
//! ```text
//! u8 kind
//!     0 put raw, 1 put JSON: bytes key, bytes value, u64 lease
//!     2 delete:              bytes key
//!     3 delete range:        range
//!     4 transaction:         see `transaction`
//!     5 set lease of a key:  bytes key, u64 lease
//!     6 grant a lease:       u64 lease, u64 time to live in ms
//!     7 renew a lease:       u64 lease
//!     8 revoke a lease:      u64 lease
//!     9 change a setting:    u8 setting, bytes prefix, u8 has value, [u64 value]
//!     10 set a first value:  u8 setting, u64 value
//!     11 change the rules:   see `auth`
//!     12 quotas and audit:   see `admin_write`
//! ```

use bytes::Bytes;

use crate::auth::RuleChange;
use crate::codec::tag;
use crate::{
    AdminWrite, ClusterVersion, DecodeError, Decoder, Encoder, Footprint, Key, KeyRange, Setting,
    SettingChange, Touch, Transaction, Value,
};

/// One write of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Sets the value of a key.
    Put {
        /// The key.
        key: Key,
        /// The new value.
        value: Value,
        /// Lease of the key; 0 for no lease.
        lease: u64,
    },
    /// Deletes a key. Does nothing if the key does not exist.
    Delete {
        /// The key.
        key: Key,
    },
    /// Deletes the keys in a range. Outside of a transaction it must be the only write; the node executes it
    /// in steps, see [`crate::DeleteStep`]. A transaction refuses a range with more than
    /// [`Write::range_keys_max`] keys. Old releases wrote this outside of transactions to the log,
    /// where it deletes that number of keys.
    DeleteRange {
        /// The range.
        range: KeyRange,
    },
    /// Applies one branch of a transaction. In a request it must be the only write.
    Transaction(Box<Transaction>),
    /// Attaches an existing key to a lease, or detaches it, and keeps its value.
    SetLease {
        /// The key.
        key: Key,
        /// The lease; 0 detaches the key.
        lease: u64,
    },
    /// Creates a lease. If this is the first of several writes in a command, the other writes can attach keys
    /// to the lease. Such a lease also ends as soon as no key is attached to it.
    GrantLease {
        /// The id of the lease, which no other lease may have.
        lease: u64,
        /// Time from a renewal to the end of the lease, in milliseconds.
        ttl_ms: u64,
    },
    /// Starts the time to live of a lease again.
    RenewLease {
        /// The lease.
        lease: u64,
    },
    /// Ends a lease, and deletes all keys that are attached to it.
    RevokeLease {
        /// The lease.
        lease: u64,
    },
    /// Changes a setting of the cluster.
    Set {
        /// The setting.
        setting: Setting,
        /// The setting applies to the keys with this prefix. Empty for all keys.
        prefix: Bytes,
        /// The new value. `None` removes the stored value.
        value: Option<u64>,
    },
    /// Stores the first value of a setting for all keys. Keeps an existing value.
    SetFirst {
        /// The setting.
        setting: Setting,
        /// The value.
        value: u64,
    },
    /// Changes users, roles or tokens. It must be the only write, and ignores an idempotency key.
    Auth(Box<RuleChange>),
    /// Changes a quota, or adds an audit record. It must be the only write.
    Admin(Box<AdminWrite>),
}

impl Write {
    /// The value of [`Write::range_keys_max`] below cluster version 4.
    pub const DELETE_RANGE_KEYS_MAX: u64 = 10_000;

    /// The value of [`Write::range_keys_max`] from cluster version 4 on.
    pub const LARGE_RANGE_KEYS_MAX: u64 = 125_000;

    /// Returns the maximum number of keys in all ranges that a command deletes or compares. All nodes must apply the same
    /// number, so it is part of the log format.
    pub fn range_keys_max(version: ClusterVersion) -> u64 {
        match version >= ClusterVersion::LARGE_LEASES {
            true => Self::LARGE_RANGE_KEYS_MAX,
            false => Self::DELETE_RANGE_KEYS_MAX,
        }
    }

    /// Returns whether the audit log always records the write.
    pub fn is_administrative(&self) -> bool {
        Touch::of_write(self).is_administrative()
    }

    /// Returns whether the write permanently needs disk space. Deletes free it.
    pub fn needs_disk_space(&self) -> bool {
        Footprint::of_writes(std::slice::from_ref(self)).any(Touch::needs_disk_space)
    }

    pub(crate) fn since(&self) -> ClusterVersion {
        match self {
            Self::Put { lease: 0, .. } | Self::Delete { .. } | Self::DeleteRange { .. } => {
                ClusterVersion::FIRST
            }
            _ => ClusterVersion::LEASES,
        }
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        match self {
            Self::Put { key, value, lease } => {
                encoder.u8(u8::from(value.json));
                encoder.bytes(key.as_bytes());
                encoder.bytes(&value.bytes);
                encoder.u64(*lease);
            }
            Self::Delete { key } => {
                encoder.u8(2);
                encoder.bytes(key.as_bytes());
            }
            Self::DeleteRange { range } => {
                encoder.u8(3);
                range.encode(encoder);
            }
            Self::Transaction(transaction) => {
                encoder.u8(tag::TRANSACTION);
                transaction.encode(encoder);
            }
            Self::SetLease { key, lease } => {
                encoder.u8(5);
                encoder.bytes(key.as_bytes());
                encoder.u64(*lease);
            }
            Self::GrantLease { lease, ttl_ms } => {
                encoder.u8(6);
                encoder.u64(*lease);
                encoder.u64(*ttl_ms);
            }
            Self::RenewLease { lease } => {
                encoder.u8(7);
                encoder.u64(*lease);
            }
            Self::RevokeLease { lease } => {
                encoder.u8(8);
                encoder.u64(*lease);
            }
            Self::Auth(change) => {
                encoder.u8(tag::AUTH);
                encoder.raw(&change.to_bytes());
            }
            Self::Admin(write) => {
                encoder.u8(tag::ADMIN);
                write.encode(encoder);
            }
            Self::SetFirst { setting, value } => {
                encoder.u8(10);
                encoder.u8(setting.number());
                encoder.u64(*value);
            }
            Self::Set { setting, prefix, value } => {
                SettingChange::new(setting.id(), prefix.clone(), *value).encode(encoder);
            }
        }
    }

    /// Decodes a write that is inside `depth` transactions.
    pub(crate) fn decode(decoder: &mut Decoder, depth: u32) -> Result<Self, DecodeError> {
        match decoder.u8("kind of write")? {
            kind @ (0 | 1) => {
                let key = Key::new(decoder.bytes("put key")?);
                let value = Value { bytes: decoder.bytes("put value")?, json: kind == 1 };
                Ok(Self::Put { key, value, lease: decoder.u64("put lease")? })
            }
            2 => Ok(Self::Delete { key: Key::new(decoder.bytes("delete key")?) }),
            3 => Ok(Self::DeleteRange { range: KeyRange::decode(decoder)? }),
            tag::TRANSACTION => {
                Ok(Self::Transaction(Box::new(Transaction::decode(decoder, depth)?)))
            }
            5 => {
                let key = Key::new(decoder.bytes("key of the lease")?);
                Ok(Self::SetLease { key, lease: decoder.u64("lease")? })
            }
            6 => Ok(Self::GrantLease {
                lease: decoder.u64("lease")?,
                ttl_ms: decoder.u64("time to live")?,
            }),
            7 => Ok(Self::RenewLease { lease: decoder.u64("lease")? }),
            8 => Ok(Self::RevokeLease { lease: decoder.u64("lease")? }),
            tag::SETTING => SettingChange::decode(decoder)?.into_write(),
            10 => Ok(Self::SetFirst {
                setting: Setting::from_number(decoder.u8("setting")?)?,
                value: decoder.u64("value of the setting")?,
            }),
            tag::AUTH => Ok(Self::Auth(Box::new(RuleChange::decode(decoder)?))),
            tag::ADMIN => Ok(Self::Admin(Box::new(AdminWrite::decode(decoder)?))),
            other => Err(DecodeError::unknown("kind of write", other)),
        }
    }
}
