//! [`KeySum`]: a checksum of all current keys that does not depend on their order.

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

    fn hash(self) -> u64 {
        let numbers = [
            u64::from(crc32c::crc32c(self.key)),
            self.create_revision.get(),
            self.mod_revision.get(),
            self.version,
            self.lease,
            u64::from(self.value_checksum),
        ];
        // The mixing must not be linear. Otherwise, two keys could swap their values without an effect on the sum.
        let mix = |hash: u64, number: u64| {
            let product = (hash ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            product ^ (product >> 29)
        };
        numbers.into_iter().fold(1, mix)
    }
}

/// A change updates this sum without reading other keys. So a conversion can prove at any time that it has exactly the keys of
/// its source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeySum(pub(super) u64);

impl KeySum {
    pub(super) fn replace(&mut self, key: &Key, old: Option<&Record>, new: Option<&Record>) {
        if let Some(old) = old {
            self.0 = self.0.wrapping_sub(Summand::of(key, old).hash());
        }
        if let Some(new) = new {
            self.0 = self.0.wrapping_add(Summand::of(key, new).hash());
        }
    }
}

impl<'a> FromIterator<Summand<'a>> for KeySum {
    fn from_iter<T: IntoIterator<Item = Summand<'a>>>(keys: T) -> Self {
        Self(keys.into_iter().map(Summand::hash).fold(0, u64::wrapping_add))
    }
}
