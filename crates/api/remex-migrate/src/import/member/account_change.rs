//! [`AccountChange`]: a log entry that asks etcd to change its users or roles.
//!
//! A replay cannot make such a change, whose details differ between releases. But it must recognize the requests that
//! change nothing: etcd does not commit its database for them, so they stay only in the log until the next write.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost::{Message, Oneof};
use remex_etcd::proto::Permission;

use super::access::{Sender, find_end};
use crate::import::accounts::{Accounts, ROOT};

/// The tags are those of etcd's message `InternalRaftRequest`.
#[derive(Clone, Oneof)]
pub(super) enum AccountChange {
    #[prost(message, tag = 1000)]
    Enable(()),
    #[prost(message, tag = 1011)]
    Disable(()),
    #[prost(message, tag = 1100)]
    AddUser(Named),
    #[prost(message, tag = 1101)]
    DeleteUser(Named),
    #[prost(message, tag = 1103)]
    ChangePassword(NewPassword),
    #[prost(message, tag = 1104)]
    GrantRole(UserRole),
    #[prost(message, tag = 1105)]
    RevokeRole(UserRole),
    #[prost(message, tag = 1200)]
    AddRole(Named),
    #[prost(message, tag = 1201)]
    DeleteRole(Named),
    #[prost(message, tag = 1203)]
    GrantPermission(Grant),
    #[prost(message, tag = 1204)]
    RevokePermission(Revocation),
}

// Unlike in the messages of the API, names are bytes here, because etcd does not demand UTF-8.
#[derive(Clone, Message)]
pub(super) struct Named {
    #[prost(bytes = "vec", tag = 1)]
    name: Vec<u8>,
}

#[derive(Clone, Message)]
pub(super) struct NewPassword {
    #[prost(bytes = "vec", tag = 1)]
    user: Vec<u8>,
    /// In base64.
    #[prost(bytes = "vec", tag = 3)]
    hash: Vec<u8>,
}

#[derive(Clone, Message)]
pub(super) struct UserRole {
    #[prost(bytes = "vec", tag = 1)]
    user: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    role: Vec<u8>,
}

#[derive(Clone, Message)]
pub(super) struct Grant {
    #[prost(bytes = "vec", tag = 1)]
    role: Vec<u8>,
    #[prost(message, optional, tag = 2)]
    permission: Option<Permission>,
}

#[derive(Clone, Message)]
pub(super) struct Revocation {
    #[prost(bytes = "vec", tag = 1)]
    role: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = 3)]
    range_end: Vec<u8>,
}

impl AccountChange {
    /// Returns false if etcd refuses the request, or finds nothing to do.
    pub(super) fn has_effect(&self, sender: &Sender, accounts: &Accounts) -> bool {
        let root = ROOT.as_bytes();
        // Unlike for keys, etcd does not check the age of the token here.
        if accounts.is_enabled && !accounts.has_role(&sender.user, root) {
            return false;
        }
        let is_protected = |name: &[u8]| accounts.is_enabled && name == root;
        let is_user = |name: &[u8]| accounts.user(name).is_some();
        let is_role = |name: &[u8]| accounts.role(name).is_some();
        match self {
            Self::Enable(()) => !accounts.is_enabled && accounts.has_role(root, root),
            Self::Disable(()) => accounts.is_enabled,
            Self::AddUser(Named { name }) => !name.is_empty() && !is_user(name),
            Self::DeleteUser(Named { name }) => is_user(name) && !is_protected(name),
            Self::ChangePassword(NewPassword { user, hash }) => is_user(user) && is_base64(hash),
            Self::GrantRole(UserRole { user, role }) => {
                is_user(user) && (role == root || is_role(role)) && !accounts.has_role(user, role)
            }
            Self::RevokeRole(UserRole { user, role }) => {
                accounts.has_role(user, role) && !(is_protected(user) && role == root)
            }
            Self::AddRole(Named { name }) => !name.is_empty() && !is_role(name),
            Self::DeleteRole(Named { name }) => is_role(name) && !is_protected(name),
            Self::GrantPermission(Grant { role, permission }) => {
                is_role(role) && permission.as_ref().is_some_and(covers_a_key)
            }
            Self::RevokePermission(Revocation { role, key, range_end }) => {
                let Some(role) = accounts.role(role) else { return false };
                role.permissions.iter().any(|it| it.key == *key && it.range_end == *range_end)
            }
        }
    }
}

/// Like etcd, this ignores line breaks.
fn is_base64(text: &[u8]) -> bool {
    let mut text = text.to_vec();
    text.retain(|byte| !b"\r\n".contains(byte));
    BASE64_STANDARD.decode(text).is_ok()
}

/// Later releases of etcd refuse a permission with an empty range, and in earlier ones it allows nothing.
fn covers_a_key(permission: &Permission) -> bool {
    find_end(&permission.key, &permission.range_end).is_none_or(|end| permission.key < end)
}
