//! [`Access`]: what the sender of a log entry may do. etcd decides this when it applies the entry, so its log also has
//! refused requests.

use prost::Message;

use crate::import::accounts::{Accounts, ROOT};
use crate::proto::{Permission, permission_type};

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
    All,
    /// Ordered by their first keys.
    Only(Vec<&'a Permission>),
}

impl<'a> Access<'a> {
    pub(super) fn of(sender: &Sender, accounts: &'a Accounts) -> Self {
        let is_current = sender.revision >= accounts.revision.unwrap_or(1);
        let user = accounts.users.iter().find(|user| is_current && user.name == sender.user);
        let has = |role: &[u8]| user.is_some_and(|user| user.roles.iter().any(|it| it == role));
        if !accounts.is_enabled || has(ROOT.as_bytes()) {
            return Self::All;
        }
        let roles = accounts.roles.iter().filter(|role| has(&role.name));
        let mut permissions: Vec<_> = roles.flat_map(|role| &role.permissions).collect();
        permissions.sort_by(|a, b| a.key.cmp(&b.key));
        Self::Only(permissions)
    }

    pub(super) fn may_read(&self, key: &[u8], range_end: &[u8]) -> bool {
        self.covers(permission_type::READ, key, range_end)
    }

    pub(super) fn may_write(&self, key: &[u8], range_end: &[u8]) -> bool {
        self.covers(permission_type::WRITE, key, range_end)
    }

    /// Several permissions can cover a range together.
    fn covers(&self, kind: i32, key: &[u8], range_end: &[u8]) -> bool {
        let Self::Only(permissions) = self else { return true };
        let (mut next, end) = (key.to_vec(), find_end(key, range_end));
        for it in permissions {
            if ![kind, permission_type::READWRITE].contains(&it.perm_type) || it.key > next {
                continue;
            }
            let Some(covered) = find_end(&it.key, &it.range_end) else { return true };
            next = next.max(covered);
            if end.as_ref().is_some_and(|end| next >= *end) {
                return true;
            }
        }
        false
    }
}

/// Returns the first key after a range, or `None` if the range has no end.
pub(super) fn find_end(key: &[u8], range_end: &[u8]) -> Option<Vec<u8>> {
    match range_end {
        [] => Some([key, &[0]].concat()),
        [0] => None,
        end => Some(end.to_vec()),
    }
}
