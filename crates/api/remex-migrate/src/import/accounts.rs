//! [`Accounts`]: the users and roles in a database of etcd. Their names are bytes, because etcd does not demand UTF-8.

use std::io;

use prost::Message;
use remex_etcd::proto::{Permission, UserAddOptions};

use super::bolt::{Database, decode};

/// The role that allows everything. It is built into Remex.
pub(super) const ROOT: &str = "root";

#[derive(Clone, Message)]
pub(crate) struct User {
    #[prost(bytes = "vec", tag = 1)]
    pub(crate) name: Vec<u8>,
    /// A hash of bcrypt. Empty for a user without a password.
    #[prost(bytes = "vec", tag = 2)]
    pub(crate) password: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = 3)]
    pub(crate) roles: Vec<Vec<u8>>,
    #[prost(message, optional, tag = 4)]
    pub(crate) options: Option<UserAddOptions>,
}

#[derive(Clone, Message)]
pub(crate) struct Role {
    #[prost(bytes = "vec", tag = 1)]
    pub(crate) name: Vec<u8>,
    #[prost(message, repeated, tag = 2)]
    pub(crate) permissions: Vec<Permission>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Accounts {
    pub(super) is_enabled: bool,
    /// etcd increases it with each change of a user or a role.
    pub(super) revision: Option<u64>,
    pub(super) users: Vec<User>,
    pub(super) roles: Vec<Role>,
}

impl Accounts {
    pub(super) fn user(&self, name: &[u8]) -> Option<&User> {
        self.users.iter().find(|user| user.name == name)
    }

    pub(super) fn role(&self, name: &[u8]) -> Option<&Role> {
        self.roles.iter().find(|role| role.name == name)
    }

    pub(super) fn has_role(&self, user: &[u8], role: &[u8]) -> bool {
        self.user(user).is_some_and(|user| user.roles.iter().any(|name| name == role))
    }

    pub(super) fn read(database: &Database<'_>) -> io::Result<Self> {
        let mut accounts = Self::default();
        database.visit("auth", &mut |entry| {
            accounts.is_enabled |= entry.key == b"authEnabled" && entry.value != [0];
            if entry.key == b"authRevision" {
                accounts.revision = entry.value.try_into().ok().map(u64::from_be_bytes);
            }
            Ok(())
        })?;
        database.visit("authUsers", &mut |entry| {
            accounts.users.push(decode(entry.value)?);
            Ok(())
        })?;
        database.visit("authRoles", &mut |entry| {
            accounts.roles.push(decode(entry.value)?);
            Ok(())
        })?;
        Ok(accounts)
    }
}
