//! The new UID of a restored owner, and its [`Identity`], which stays the same.
//!
//! The new UID is a UUID of version 8, which Kubernetes never assigns. It consists of a hash of the first UID and the revision of
//! the plan. So all nodes compute the same UID, and a later undo recognizes the object without a stored table.

use remex_model::Revision;

/// The part of a new UID that precedes the revision.
const VARIANT: &str = "-8000-";

/// Is equal for all UIDs that an object has had.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::undo) struct Identity(pub(in crate::undo) String);

impl Identity {
    pub(in crate::undo) fn of(uid: &str) -> Self {
        if let Some((start, end)) = uid.split_at_checked("12345678-1234-8123".len())
            && start.get(13..15) == Some("-8")
            && end.starts_with(VARIANT)
        {
            return Self(start.to_owned());
        }
        let digits = format!("{:016x}", stable_hash(uid.bytes()));
        Self(format!("{}-{}-8{}", &digits[1..9], &digits[9..13], &digits[13..]))
    }

    pub(in crate::undo) fn new_uid(&self, planned: Revision) -> String {
        format!("{}{VARIANT}{:012x}", self.0, planned.get() % (1 << 48))
    }
}

/// FNV-1a. Stored UIDs contain it, so it must never change, which the hasher of the standard library does not promise.
pub(in crate::undo) fn stable_hash(bytes: impl Iterator<Item = u8>) -> u64 {
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    })
}
