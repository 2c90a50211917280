//! Names, secrets, and hashes of secrets.

use std::fmt;

use sha2::{Digest, Sha256};

use crate::{Error, ErrorCode};

/// The common name of a certificate has the same limit (RFC 5280).
const NAME_BYTES_MAX: usize = 64;

/// The start of a sliding token, and the end of its hash. The mark is in the hash because the fields of `Token` are frozen.
const SLIDING_PREFIX: &str = "rmx_sliding_";
const SLIDING_MARK: &[u8; 8] = b"\0sliding";

/// The name of a user or a role. It is padded with zeros, so that a copy needs no allocation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name([u8; NAME_BYTES_MAX]);

impl Name {
    /// The role that allows everything, and the user that gets this role first.
    pub const ROOT: Self = Self::pad(b"root");

    /// Creates a name.
    ///
    /// # Errors
    /// The error describes valid names.
    pub fn new(text: &str) -> Result<Self, Error> {
        let is_valid = text.len() <= NAME_BYTES_MAX
            && text.starts_with(|first: char| first.is_ascii_alphanumeric())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._@-".contains(&byte));
        if is_valid {
            return Ok(Self::pad(text.as_bytes()));
        }
        // Users of etcd type NAME:PASSWORD, and the error must not repeat the password.
        let shown = text.split_inclusive(':').next().unwrap_or_default();
        Err(Error::new(
            ErrorCode::BadRequest,
            format!("`{shown}` is not a valid name of a user or role"),
        )
        .hint("use 1 to 64 letters, digits and . _ @ -, and begin with a letter or digit"))
    }

    const fn pad(text: &[u8]) -> Self {
        let mut bytes = [0; NAME_BYTES_MAX];
        bytes.split_at_mut(text.len()).0.copy_from_slice(text);
        Self(bytes)
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("names are ASCII").trim_end_matches('\0')
    }
}

impl fmt::Display for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), formatter)
    }
}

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
