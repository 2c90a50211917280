//! The name of a lock, and the keys that belong to it.

use remex_model::{Key, KeyRange, Record, is_lock_key, lock_key, lock_prefix};

/// The name of a lock. It may have slashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockName(String);

impl LockName {
    /// Accepts every name. The store checks the keys of a lock like all other keys.
    pub fn new(name: impl Into<String>) -> Self {
        Self(name.into())
    }

    /// Returns the name without the slash that follows it in keys.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the key with which the owner of a lease takes the lock.
    pub fn key(&self, lease: u64) -> Key {
        lock_key(&self.0, lease)
    }

    /// Returns the range that contains all keys of the lock. It can also contain other keys.
    pub fn range(&self) -> KeyRange {
        KeyRange::prefix(lock_prefix(&self.0))
    }

    /// Returns whether a key belongs to the lock.
    pub(super) fn has(&self, key: &Key, record: &Record) -> bool {
        is_lock_key(&self.0, key, record.lease)
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{Revision, Value};

    use super::*;
    use crate::fake::record;

    #[test]
    fn lock_has_only_keys_with_the_id_of_their_lease() {
        let name = LockName::new("app/jobs");
        let has = |key: &str, lease| {
            let record = record(Revision(2), Value::raw(""), lease);
            name.range().contains(key.as_bytes()) && name.has(&key.into(), &record)
        };
        assert!(has("app/jobs/1f", 0x1f));
        assert!(!has("app/jobs/1f", 0) && !has("app/jobs/1f", 0x2f) && !has("app/jobs/0", 0));
        assert!(!has("app/jobs/config", 0x1f) && !has("app/jobs/a/1f", 0x1f));
        assert!(!has("app/jobs2/1f", 0x1f));
    }
}
