//! [`Accounts`]: the users and roles in a database of etcd.

use std::io;

use prost::Message;

use super::bolt::{Database, decode};
use super::link::Link;
use crate::proto::method::{AUTH_STATUS, ROLE_LIST, USER_LIST};
use crate::proto::{Empty, Permission, UserAddOptions};
use crate::status::{Code, Status};

#[derive(Clone, Message)]
pub(super) struct User {
    #[prost(string, tag = 1)]
    pub(super) name: String,
    /// A hash of bcrypt. Empty for a user without a password.
    #[prost(bytes = "vec", tag = 2)]
    pub(super) password: Vec<u8>,
    #[prost(string, repeated, tag = 3)]
    pub(super) roles: Vec<String>,
    #[prost(message, optional, tag = 4)]
    pub(super) options: Option<UserAddOptions>,
}

#[derive(Clone, Message)]
pub(super) struct Role {
    #[prost(string, tag = 1)]
    pub(super) name: String,
    #[prost(message, repeated, tag = 2)]
    pub(super) permissions: Vec<Permission>,
}

#[derive(Debug, Default)]
pub(super) struct Accounts {
    pub(super) is_enabled: bool,
    /// etcd increases it with each change of a user or a role.
    revision: Option<u64>,
    pub(super) users: Vec<User>,
    pub(super) roles: Vec<Role>,
}

impl Accounts {
    pub(super) fn read(database: &Database<'_>) -> io::Result<Self> {
        let mut accounts = Self::default();
        database.visit("auth", &mut |entry| {
            accounts.is_enabled |= entry.key == b"authEnabled" && entry.value != [0];
            if entry.key == b"authRevision" {
                accounts.revision = entry.value.try_into().ok().map(u64::from_be_bytes);
            }
            Ok(())
        })?;
        database
            .visit("authUsers", &mut |it| decode(it.value).map(|it| accounts.users.push(it)))?;
        database
            .visit("authRoles", &mut |it| decode(it.value).map(|it| accounts.roles.push(it)))?;
        Ok(accounts)
    }

    /// Returns whether it is certain that etcd still has these accounts.
    pub(super) async fn is_current(&self, source: &mut Link) -> Result<bool, Status> {
        match source.call_once(AUTH_STATUS, &Empty {}).await {
            Ok(now) => {
                Ok(now.enabled == self.is_enabled && Some(now.auth_revision) == self.revision)
            }
            // etcd 3.4 does not report the revision.
            Err(status) if status.code() == Code::Unimplemented => Ok(self.users.is_empty()
                && self.roles.is_empty()
                && source.call_once(USER_LIST, &Empty {}).await?.users.is_empty()
                && source.call_once(ROLE_LIST, &Empty {}).await?.roles.is_empty()),
            Err(status) => Err(status),
        }
    }
}
