//! Encoding of a [`RuleChange`] in the log, and of the [`Rules`] as rows.
//!
//! A change is a tag and the fields of its variant in their order. See the module `codec` for `bytes` and `range`.
//!
//! ```text
//! name         bytes
//! password     u8 0 (none), or u8 1 (Argon2id), 16 bytes salt, 32 bytes hash
//! roles        u32 number, names
//! permissions  u32 number, each: u8 verb (0 read, 1 write, 2 admin), range
//!
//! row key      row value
//! 0            u64 revision, u8 is enabled
//! 1 name       user: u64 id, roles, u64 revision of the password, password
//! 2 name       role: permissions
//! 3 hash       token: name of the user, u64 created, u64 expires, u8 is login
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::{Name, PasswordHash, Permission, RuleChange, Rules, Token, TokenHash, User, Verb};
use crate::{DecodeError, Decoder, Encoder, KeyRange};

/// A value with one encoding in changes and rows.
trait Field: Sized {
    fn write(&self, out: &mut Encoder<'_>);
    fn read(input: &mut Decoder) -> Result<Self, DecodeError>;
}

fn read<T: Field>(input: &mut Decoder) -> Result<T, DecodeError> {
    T::read(input)
}

/// Returns the encoding of several fields.
macro_rules! encode {
    ($($field:expr),*) => {{
        let mut out = Vec::new();
        $($field.write(&mut Encoder::new(&mut out));)*
        out
    }};
}

impl RuleChange {
    /// Returns the encoded change.
    pub fn to_bytes(&self) -> Vec<u8> {
        let (tag, fields) = match self {
            Self::SetEnabled(is_enabled) => (0, encode!(is_enabled)),
            Self::AddUser { user, password, roles } => (1, encode!(user, password, roles)),
            Self::RemoveUser(user) => (2, encode!(user)),
            Self::SetPassword { user, password } => (3, encode!(user, password)),
            Self::SetRole { user, role, is_granted } => (4, encode!(user, role, is_granted)),
            Self::AddRole(role) => (5, encode!(role)),
            Self::RemoveRole(role) => (6, encode!(role)),
            Self::SetPermissions { role, permissions, is_granted } => {
                (7, encode!(role, permissions, is_granted))
            }
            Self::AddToken { user, hash, ttl_ms, is_login } => {
                (8, encode!(user, hash, ttl_ms, is_login))
            }
            Self::RevokeToken(id) => (9, encode!(id)),
            Self::AddRootToken { hash, ttl_ms } => (10, encode!(hash, ttl_ms)),
        };
        [vec![tag], fields].concat()
    }

    pub(crate) fn decode(input: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(match input.u8("kind of rule change")? {
            0 => Self::SetEnabled(read(input)?),
            1 => Self::AddUser { user: read(input)?, password: read(input)?, roles: read(input)? },
            2 => Self::RemoveUser(read(input)?),
            3 => Self::SetPassword { user: read(input)?, password: read(input)? },
            4 => Self::SetRole { user: read(input)?, role: read(input)?, is_granted: read(input)? },
            5 => Self::AddRole(read(input)?),
            6 => Self::RemoveRole(read(input)?),
            7 => Self::SetPermissions {
                role: read(input)?,
                permissions: read(input)?,
                is_granted: read(input)?,
            },
            8 => Self::AddToken {
                user: read(input)?,
                hash: read(input)?,
                ttl_ms: read(input)?,
                is_login: read(input)?,
            },
            9 => Self::RevokeToken(read(input)?),
            10 => Self::AddRootToken { hash: read(input)?, ttl_ms: read(input)? },
            other => return Err(DecodeError::unknown("kind of rule change", other)),
        })
    }
}

impl Rules {
    /// Returns the keys and values of all rows.
    pub fn to_rows(&self) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let mut rows = BTreeMap::from([(vec![0], encode!(self.revision, self.is_enabled))]);
        let mut add = |kind, key, value| rows.insert([vec![kind], key].concat(), value);
        for (name, user) in &self.users {
            let (revision, password) = user.password.unzip();
            add(1, encode!(name), encode!(user.id, user.roles, revision.unwrap_or(0), password));
        }
        for (name, permissions) in &self.roles {
            add(2, encode!(name), encode!(permissions));
        }
        for (hash, it) in &self.tokens {
            add(3, encode!(hash), encode!(it.user, it.created_ms, it.expires_ms, it.is_login));
        }
        rows
    }

    /// Adds a row of [`Rules::to_rows`].
    ///
    /// # Errors
    /// Fails if the key or the value is invalid.
    pub fn read_row(&mut self, key: Bytes, row: &mut Decoder) -> Result<(), DecodeError> {
        let mut key = Decoder::new(key);
        match key.u8("kind of rule")? {
            0 => (self.revision, self.is_enabled) = (read(row)?, read(row)?),
            1 => {
                let (id, roles, password) =
                    (read(row)?, read(row)?, Some(read(row)?).zip(read(row)?));
                self.users.insert(read(&mut key)?, Arc::new(User { id, roles, password }));
            }
            2 => drop(self.roles.insert(read(&mut key)?, Arc::new(read(row)?))),
            3 => {
                let token = Token {
                    user: read(row)?,
                    created_ms: read(row)?,
                    expires_ms: read(row)?,
                    is_login: read(row)?,
                };
                self.tokens.insert(read(&mut key)?, Arc::new(token));
            }
            other => return Err(DecodeError::unknown("kind of rule", other)),
        }
        key.finish()
    }
}

impl Name {
    pub(crate) fn decode(input: &mut Decoder) -> Result<Self, DecodeError> {
        let text = input.text("name")?;
        Self::new(&text).map_err(|_invalid| DecodeError::unknown("name", text.len() as u64))
    }
}

impl Field for bool {
    fn write(&self, out: &mut Encoder<'_>) {
        out.bool(*self);
    }

    fn read(input: &mut Decoder) -> Result<Self, DecodeError> {
        input.bool("flag of a rule")
    }
}

impl Field for u64 {
    fn write(&self, out: &mut Encoder<'_>) {
        out.u64(*self);
    }

    fn read(input: &mut Decoder) -> Result<Self, DecodeError> {
        input.u64("number in a rule")
    }
}

impl Field for Name {
    fn write(&self, out: &mut Encoder<'_>) {
        out.bytes(self.as_str().as_bytes());
    }

    fn read(input: &mut Decoder) -> Result<Self, DecodeError> {
        Self::decode(input)
    }
}

impl Field for TokenHash {
    fn write(&self, out: &mut Encoder<'_>) {
        out.raw(&self.0);
    }

    fn read(input: &mut Decoder) -> Result<Self, DecodeError> {
        input.array("token hash").map(Self)
    }
}

impl Field for Option<PasswordHash> {
    fn write(&self, out: &mut Encoder<'_>) {
        out.bool(self.is_some());
        if let Some(password) = self {
            out.raw(&password.salt);
            out.raw(&password.hash);
        }
    }

    fn read(input: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(match input.bool("kind of password")? {
            true => Some(PasswordHash { salt: input.array("salt")?, hash: input.array("hash")? }),
            false => None,
        })
    }
}

impl Field for BTreeSet<Name> {
    fn write(&self, out: &mut Encoder<'_>) {
        out.count(self.len());
        self.iter().for_each(|name| name.write(out));
    }

    fn read(input: &mut Decoder) -> Result<Self, DecodeError> {
        input.list(5, "number of roles", Name::decode)
    }
}

impl Field for Vec<Permission> {
    fn write(&self, out: &mut Encoder<'_>) {
        out.count(self.len());
        for permission in self {
            out.u8(permission.verb as u8);
            permission.range.encode(out);
        }
    }

    fn read(input: &mut Decoder) -> Result<Self, DecodeError> {
        input.list(6, "number of permissions", |input| {
            let number = input.u8("verb")?;
            let verb =
                *Verb::ALL.get(usize::from(number)).ok_or(DecodeError::unknown("verb", number))?;
            // The bounds are copied, because they stay in memory longer than their log entry.
            let KeyRange { start, end } = KeyRange::decode(input)?;
            let copy = |bound: Bytes| Bytes::copy_from_slice(&bound);
            Ok(Permission { verb, range: KeyRange { start: copy(start), end: end.map(copy) } })
        })
    }
}
