//! The users that send the requests of a program, and the [`Owners`] of its leases.

use std::collections::BTreeMap;

use remex_etcd::proto::Permission;
use remex_etcd::proto::permission_type::{READ, READWRITE, WRITE};

use crate::auth::permission;

/// Each user has a role of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum User {
    /// Also sends all requests while users are not enabled.
    Root,
    /// Ada and Bob each have one range, and share the keys that begin with `b`.
    Ada,
    Bob,
    /// Has several permissions, and may write keys that it cannot read.
    Mixed,
    Reader,
}

impl User {
    pub(super) const ALL: [Self; 5] = [Self::Root, Self::Ada, Self::Bob, Self::Mixed, Self::Reader];

    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    pub(super) fn permissions(self) -> Vec<Permission> {
        match self {
            Self::Root => Vec::new(),
            Self::Ada => vec![permission(READWRITE, "a", "c")],
            Self::Bob => vec![permission(READWRITE, "b", "\0")],
            Self::Mixed => vec![
                permission(READ, "a", ""),
                permission(WRITE, "b", "b/"),
                permission(READWRITE, "b/", "b0"),
                permission(READWRITE, "b0", "\0"),
            ],
            Self::Reader => vec![permission(READ, "a", "\0")],
        }
    }
}

/// The user that has last granted each lease. `None` if that user was deleted since.
pub(super) type Owners = BTreeMap<i64, Option<User>>;
