//! Secrets and their hashes.

use std::fmt;

use sha2::{Digest, Sha256};

/// The start of a sliding token, and the end of its hash. The mark is in the hash because the fields of `Token` are frozen.
const SLIDING_PREFIX: &str = "rmx_sliding_";
const SLIDING_MARK: &[u8; 8] = b"\0sliding";

/// A password or a token.
#[derive(Clone)]
pub struct Secret(pub String);

impl Secret {
    /// Turns a new token into a sliding token. See [`TokenHash::is_sliding`].
    #[must_use]
    pub fn into_sliding(self) -> Self {
        Self(format!("{SLIDING_PREFIX}{}", self.0.trim_start_matches("rmx_")))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Secret(..)")
    }
}

/// The SHA-256 of a token. A token has 256 random bits, so a fast hash without salt is enough.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TokenHash(pub [u8; 32]);

impl TokenHash {
    /// Hashes a token.
    pub fn of(token: &[u8]) -> Self {
        let mut hash: [u8; 32] = Sha256::digest(token).into();
        if token.starts_with(SLIDING_PREFIX.as_bytes()) {
            hash[32 - SLIDING_MARK.len()..].copy_from_slice(SLIDING_MARK);
        }
        Self(hash)
    }

    /// Returns whether the token is a login that may renew itself, so that it expires only if it is not used.
    pub fn is_sliding(&self) -> bool {
        self.0.ends_with(SLIDING_MARK)
    }

    /// Returns the public id of the token: the first 8 bytes of its hash.
    pub fn id(&self) -> u64 {
        u64::from_be_bytes(*self.0.first_chunk().expect("a hash has 32 bytes"))
    }
}

impl fmt::Debug for TokenHash {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.id())
    }
}

/// The Argon2id hash of a password, with 19 MiB, 2 passes and 1 lane. See also [`PasswordHash::from_bcrypt`].
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct PasswordHash {
    /// Random salt.
    pub salt: [u8; 16],
    /// Output of Argon2id.
    pub hash: [u8; 32],
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PasswordHash(..)")
    }
}
