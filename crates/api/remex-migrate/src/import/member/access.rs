//! [`Access`]: what the sender of a log entry may do.
//!
//! etcd checks permissions when it applies an entry, so its log also has the requests that it has refused. A replay must
//! refuse the same ones, or it would make writes for which the clients got an error.
//!
//! A range is a `key` and a `range_end`, as in etcd's API: see [`find_end`].

use prost::Message;
use remex_etcd::proto::{Permission, permission_type};

use crate::import::accounts::{Accounts, ROOT};

/// The header of a request in the log, which names the authenticated user.
#[derive(Clone, Message)]
pub(super) struct Sender {
    #[prost(bytes = "vec", tag = 2)]
    pub(super) user: Vec<u8>,
    /// The revision of the accounts for which the token was issued.
    #[prost(uint64, tag = 3)]
    pub(super) revision: u64,
}

#[derive(Debug)]
pub(super) enum Access<'a> {
    /// The sender has the role root, or etcd does not check users.
    All,
    /// The permissions of all roles of the sender, ordered by their first keys.
    Only(Vec<&'a Permission>),
}

impl<'a> Access<'a> {
    pub(super) fn of(sender: &Sender, accounts: &'a Accounts) -> Self {
        if !accounts.is_enabled {
            return Self::All;
        }
        // etcd refuses a token from before the last change of its users and roles. Their revision begins at 1.
        if sender.revision < accounts.revision.unwrap_or(1) {
            return Self::Only(Vec::new());
        }
        let Some(user) = accounts.user(&sender.user) else {
            return Self::Only(Vec::new());
        };
        let has_role = |name: &[u8]| user.roles.iter().any(|role| role == name);
        if has_role(ROOT.as_bytes()) {
            return Self::All;
        }
        let mut permissions: Vec<&Permission> = Vec::new();
        for role in &accounts.roles {
            if has_role(&role.name) {
                permissions.extend(&role.permissions);
            }
        }
        permissions.sort_by(|a, b| a.key.cmp(&b.key));
        Self::Only(permissions)
    }

    pub(super) fn may_read(&self, key: &[u8], range_end: &[u8]) -> bool {
        self.covers(permission_type::READ, key, range_end)
    }

    pub(super) fn may_write(&self, key: &[u8], range_end: &[u8]) -> bool {
        self.covers(permission_type::WRITE, key, range_end)
    }

    /// Returns whether the permissions of one kind certainly cover a whole range. Several of them can do so together.
    fn covers(&self, kind: i32, key: &[u8], range_end: &[u8]) -> bool {
        let Self::Only(permissions) = self else { return true };
        let has_kind =
            |it: &&&Permission| [kind, permission_type::READWRITE].contains(&it.perm_type);
        let mut permissions = permissions.iter().filter(has_kind);
        if is_inverted(key, range_end) {
            // etcd searches a tree for a permission with the start of the range. If another permission lies between the end and
            // the start, the shape of that tree decides whether it finds the first one.
            let ends_before =
                |it: &Permission| find_end(&it.key, &it.range_end).is_some_and(|end| *end <= *key);
            let is_between = |it: &&Permission| *it.key >= *range_end && ends_before(it);
            return self.covers(kind, key, &[]) && !permissions.any(is_between);
        }
        let end = find_end(key, range_end);
        // The permissions are ordered, so one pass moves this key through the range, until it reaches a hole.
        let mut first_uncovered = key.to_vec();
        for permission in permissions {
            if permission.key > first_uncovered {
                continue;
            }
            // A permission without an end covers all the rest.
            let Some(permission_end) = find_end(&permission.key, &permission.range_end) else {
                return true;
            };
            first_uncovered = first_uncovered.max(permission_end);
            if end.as_ref().is_some_and(|end| first_uncovered >= *end) {
                return true;
            }
        }
        false
    }
}

/// Returns whether a range has no keys, because its end is not after its start.
pub(super) fn is_inverted(key: &[u8], range_end: &[u8]) -> bool {
    find_end(key, range_end).is_some_and(|end| *end <= *key)
}

/// Returns the first key after a range, or `None` if the range has no end.
pub(super) fn find_end(key: &[u8], range_end: &[u8]) -> Option<Vec<u8>> {
    match range_end {
        // The range is the single key, and appending a zero byte gives the smallest key after it.
        [] => Some([key, &[0]].concat()),
        // In etcd's API, this means all keys from `key` on.
        [0] => None,
        end => Some(end.to_vec()),
    }
}
