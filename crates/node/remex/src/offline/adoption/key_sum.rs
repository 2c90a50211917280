//! [`KeySum`]: a checksum of all current keys that does not depend on their order.
//!
//! It is the sum of one hash for each key, so a change updates it without reading other keys. Two stores with the same
//! keys have the same sum, whichever steps have led there. That proves that a conversion equals its source, and that
//! the members have equal conversions.
//!
//! A *conversion* is the data of another store in the format of Remex. One that `--prepare` has made in advance stores the sum,
//! and members compare it, so the hash must not change between releases.

use remex_model::{Key, Record, Revision};

/// What identifies the current state of one key.
// Exhaustive: only the program `remex` uses it, through a hidden module.
#[derive(Clone, Copy, Debug)]
pub struct Summand<'a> {
    pub key: &'a [u8],
    pub create_revision: Revision,
    pub mod_revision: Revision,
    pub version: u64,
    pub lease: u64,
    /// The CRC-32C of the value.
    pub value_checksum: u32,
}

impl<'a> Summand<'a> {
    fn of(key: &'a Key, record: &Record) -> Self {
        Self {
            key: key.as_bytes(),
            create_revision: record.create_revision,
            mod_revision: record.mod_revision,
            version: record.version,
            lease: record.lease,
            value_checksum: crc32c::crc32c(&record.value.bytes),
        }
    }

    pub fn hash(self) -> u64 {
        mix(&[
            u64::from(crc32c::crc32c(self.key)),
            self.create_revision.get(),
            self.mod_revision.get(),
            self.version,
            self.lease,
            u64::from(self.value_checksum),
        ])
    }
}

/// Hashes numbers. With a linear function, two keys could swap their values without an effect on a sum of hashes.
pub fn mix(numbers: &[u64]) -> u64 {
    let mut hash: u64 = 1;
    for number in numbers {
        hash = (hash ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        hash ^= hash >> 29;
    }
    hash
}

/// The sum of the hashes of all [`Summand`]s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeySum {
    pub(super) total: u64,
}

impl KeySum {
    /// Updates the sum for a change of one key. A record is `None` if the key does not exist before or after it.
    pub(super) fn replace(&mut self, key: &Key, old: Option<&Record>, new: Option<&Record>) {
        if let Some(old) = old {
            self.total = self.total.wrapping_sub(Summand::of(key, old).hash());
        }
        if let Some(new) = new {
            self.total = self.total.wrapping_add(Summand::of(key, new).hash());
        }
    }
}

impl<'a> FromIterator<Summand<'a>> for KeySum {
    fn from_iter<T: IntoIterator<Item = Summand<'a>>>(keys: T) -> Self {
        let mut total: u64 = 0;
        for key in keys {
            total = total.wrapping_add(key.hash());
        }
        Self { total }
    }
}
