//! Locks and elections, with the same keys as the locks of etcd.
//!
//! To take the lock `jobs`, a client creates the key `jobs/LEASE`, where LEASE is the hexadecimal id of its lease. The key is
//! attached to the lease, so the lock is released when the lease ends. The key with the lowest create revision holds the lock.
//! Its create revision is the *fencing revision*, which is higher than that of every earlier holder.
//!
//! An election is a lock whose keys have values. The value of the holder names the elected leader.
//!
//! - `queue`: reads the keys of a lock, and waits for the next holder.
//! - `acquire`: takes a lock on behalf of a client.
//! - `wire`: types of request and response bodies.

mod acquire;
mod queue;
mod wire;

use remex_model::{Error, ErrorCode, Key, KeyRange, Record, is_lock_key, lock_key, lock_prefix};

pub(crate) use acquire::acquire;
pub(crate) use queue::{LockKey, Queue, holder_value, wait_for_holder};
pub(crate) use wire::{HINT, HeldBody, LockBody, LockKeyBody, RequestBody, WAIT_MAX};

use crate::layers::{PlusSign, decode, key_text};

/// Path prefix of a lock.
const LOCK_PATH: &str = "/v1/locks/";

/// The name of a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LockName(String);

impl LockName {
    /// Returns the name of the lock in a path. The name may have slashes.
    pub(crate) fn from_path(path: &str) -> Result<Self, Error> {
        let encoded = path.strip_prefix(LOCK_PATH).unwrap_or_default();
        if encoded.is_empty() {
            return Err(Error::new(ErrorCode::InvalidKey, "the name of the lock is empty")
                .hint("add a name, as in /v1/locks/jobs"));
        }
        Ok(Self(key_text(&decode(encoded, PlusSign::Literal)?)?.to_owned()))
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the key with which a client takes the lock.
    pub(crate) fn key(&self, lease: u64) -> Key {
        lock_key(&self.0, lease)
    }

    /// Returns the range that contains all keys of the lock. It can also contain other keys.
    pub(crate) fn range(&self) -> KeyRange {
        KeyRange::prefix(lock_prefix(&self.0))
    }

    /// Returns whether a key in the range belongs to the lock.
    pub(crate) fn has(&self, key: &Key, record: &Record) -> bool {
        is_lock_key(&self.0, key, record.lease)
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{Revision, Value};

    use super::*;

    #[test]
    fn lock_has_only_keys_with_the_id_of_their_lease() {
        let name = LockName::from_path("/v1/locks/app%2Fjobs").unwrap();
        let has = |key: &str, lease| {
            let record = Record {
                create_revision: Revision(2),
                mod_revision: Revision(2),
                version: 1,
                lease,
                owner: 0,
                time_ms: 0,
                value: Value::raw(""),
            };
            name.range().contains(key.as_bytes()) && name.has(&key.into(), &record)
        };
        assert!(has("app/jobs/1f", 0x1f));
        assert!(!has("app/jobs/1f", 0) && !has("app/jobs/1f", 0x2f) && !has("app/jobs/0", 0));
        assert!(!has("app/jobs/config", 0x1f) && !has("app/jobs/a/1f", 0x1f));
        assert!(!has("app/jobs2/1f", 0x1f));
    }

    #[test]
    fn from_path_rejects_empty_and_unprintable_names() {
        for path in ["/v1/locks/", "/v1/locks/a%00", "/v1/locks/%FF"] {
            assert_eq!(
                LockName::from_path(path).unwrap_err().code,
                ErrorCode::InvalidKey,
                "{path}"
            );
        }
    }
}
