//! [`DataSummary`]: what a member of etcd tells the others about its data, so that they can compare it with theirs.
//!
//! Healthy members differ in many ways: in the ends of their logs, in their compactions, and in the salts of passwords.
//! So two members are compared at their *common entry*, which is the last entry in both logs, and only in what
//! both still know about that moment.

use std::collections::{BTreeMap, BTreeSet};

use crc32c::crc32c;
use prost::Message;
use remex::offline::adoption::mix;

use super::log::Log;
use super::outline::lease_group;
use crate::import::EtcdSnapshot;
use crate::import::accounts::Accounts;
use crate::import::snapshot::sums::{Span, SpanSum};

/// A member raises a time to live to 1.5 times its own election timeout, so shorter ones than this may differ.
const COMPARED_TTL_MIN_S: i64 = 15;

/// Length of the version, the cost and the salt at the start of a hash of bcrypt.
const SALT_BYTES: usize = 29;

/// The data of a member after the last entry of its log.
#[derive(Clone, Message)]
pub(crate) struct DataSummary {
    /// The index of the last entry of each term.
    #[prost(btree_map = "uint64, uint64", tag = 1)]
    pub(crate) term_ends: BTreeMap<u64, u64>,
    /// The last entry that the database has.
    #[prost(uint64, tag = 2)]
    pub(crate) applied: u64,
    /// The entries after `applied` that have created a revision.
    #[prost(uint64, repeated, tag = 3)]
    pub(crate) writing_entries: Vec<u64>,
    /// The revisions that it can read.
    #[prost(message, required, tag = 4)]
    pub(crate) revisions: Span,
    /// The sums that the other member has asked for.
    #[prost(message, repeated, tag = 5)]
    pub(crate) sums: Vec<SpanSum>,
    /// The log has every entry after this index. An earlier one may have touched any lease or account.
    #[prost(uint64, tag = 6)]
    pub(crate) complete_after: u64,
    #[prost(btree_map = "uint64, message", tag = 7)]
    pub(crate) lease_groups: BTreeMap<u64, TableSum>,
    /// Without the passwords.
    #[prost(message, required, tag = 8)]
    pub(crate) accounts: TableSum,
    /// By the checksum of the name of the user.
    #[prost(btree_map = "fixed32, message", tag = 9)]
    pub(crate) passwords: BTreeMap<u32, PasswordSum>,
}

/// The checksum of data without a history.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct TableSum {
    #[prost(fixed64, tag = 1)]
    pub(crate) sum: u64,
    /// No entry after this index concerns the data.
    #[prost(uint64, tag = 2)]
    pub(crate) touched: u64,
}

/// The checksums of the two parts of a hash of bcrypt.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct PasswordSum {
    #[prost(fixed32, tag = 1)]
    salt: u32,
    #[prost(fixed32, tag = 2)]
    rest: u32,
}

impl PasswordSum {
    /// In etcd 3.4, each member chooses its own salt, and the hashes stay after an upgrade. Another salt changes both
    /// parts, so only a difference in one part shows damage.
    fn contradicts(self, other: Self) -> bool {
        (self.salt == other.salt) != (self.rest == other.rest)
    }
}

impl DataSummary {
    /// `state` is the result of the replay of `log`.
    pub(super) fn of(log: &Log, state: &EtcdSnapshot) -> Self {
        let last = log.last.index.max(log.applied);
        let mut lease_groups = BTreeMap::new();
        for (&group, &touched) in &log.outline.leases_touched {
            lease_groups.insert(group, TableSum { sum: 0, touched: touched.min(last) });
        }
        for (&id, &ttl_s) in &state.leases {
            let hash = mix(&[id.cast_unsigned(), ttl_s.max(COMPARED_TTL_MIN_S).cast_unsigned()]);
            let group = lease_groups.entry(lease_group(id)).or_default();
            group.sum = group.sum.wrapping_add(hash);
        }
        let mut passwords = BTreeMap::new();
        for user in &state.accounts.users {
            let (salt, rest) = user.password.split_at(SALT_BYTES.min(user.password.len()));
            passwords
                .insert(crc32c(&user.name), PasswordSum { salt: crc32c(salt), rest: crc32c(rest) });
        }
        Self {
            term_ends: log.outline.list_term_ends(log.complete_after, log.last.index),
            applied: log.applied,
            writing_entries: state.writing_entries.clone(),
            revisions: Span { from: state.first_summed, through: state.revision },
            sums: Vec::new(),
            // etcd can apply a committed entry before it has written that entry to its own log.
            complete_after: if last > log.last.index { last } else { log.complete_after },
            lease_groups,
            accounts: TableSum {
                sum: sum_accounts(&state.accounts),
                touched: log.outline.accounts_touched.min(last),
            },
            passwords,
        }
    }

    /// Returns the revisions that both members have. `None` if one has compacted all that the other has.
    pub(crate) fn common_span(&self, other: &Self) -> Option<Span> {
        let entry = self.common_entry(other);
        let from = self.revisions.from.max(other.revisions.from);
        let through = self.revision_max(entry).min(other.revision_max(entry));
        (from <= through).then_some(Span { from, through })
    }

    /// Names the first part in which two members differ. Both must have the sums of their common span.
    pub(crate) fn find_difference(&self, other: &Self) -> Option<&'static str> {
        let entry = self.common_entry(other);
        if self.revision_min(entry) > other.revision_max(entry)
            || other.revision_min(entry) > self.revision_max(entry)
        {
            return Some("the revision");
        }
        if let Some(span) = self.common_span(other) {
            let own_sum = self.sums.iter().find(|sum| sum.span == span);
            let other_sum = other.sums.iter().find(|sum| sum.span == span);
            if own_sum.map(|sum| sum.keys) != other_sum.map(|sum| sum.keys) {
                return Some("the keys or values");
            }
            if own_sum != other_sum {
                return Some("the history");
            }
        }
        for (user, own) in &self.passwords {
            if other.passwords.get(user).is_some_and(|password| password.contradicts(*own)) {
                return Some("a password");
            }
        }
        let mut tables = self.compare_tables(other).into_iter();
        tables.find(|table| table.is_comparable && !table.is_equal).map(|table| table.name)
    }

    /// Names the parts of this member's data that the other member cannot confirm.
    pub(crate) fn list_unchecked(&self, other: &Self) -> Vec<String> {
        let mut parts = Vec::new();
        if let Some(Span { from, through }) = self.common_span(other) {
            if from > self.revisions.from {
                parts.push(format!("the history before the revision {from}"));
            }
            if through < self.revisions.through {
                parts.push(format!("the writes after the revision {through}"));
            }
        } else {
            parts.push("the keys and their history".to_owned());
        }
        for table in self.compare_tables(other) {
            if !table.is_comparable && !table.is_equal {
                parts.push(table.name.to_owned());
            }
        }
        parts.dedup();
        for (user, own) in &self.passwords {
            if other.passwords.get(user).is_some_and(|password| password != own) {
                parts.push("passwords with another salt".to_owned());
                break;
            }
        }
        parts
    }

    fn compare_tables(&self, other: &Self) -> Vec<ComparedTable> {
        let entry = self.common_entry(other);
        let complete_after = self.complete_after.max(other.complete_after);
        let compare = |name, left: TableSum, right: TableSum| ComparedTable {
            name,
            is_equal: left.sum == right.sum,
            is_comparable: complete_after.max(left.touched).max(right.touched) <= entry,
        };
        let mut tables = vec![compare("the users or roles", self.accounts, other.accounts)];
        for group in self.lease_groups.keys().chain(other.lease_groups.keys()) {
            let sum = |summary: &Self| summary.lease_groups.get(group).copied().unwrap_or_default();
            tables.push(compare("some leases", sum(self), sum(other)));
        }
        tables
    }

    fn common_entry(&self, other: &Self) -> u64 {
        // A database has only committed entries, which are the same everywhere.
        let mut common = self.applied.min(other.applied);
        // In Raft, two logs with entries of the same term are equal up to these entries.
        for (term, own_end) in &self.term_ends {
            if let Some(other_end) = other.term_ends.get(term) {
                common = common.max(*own_end.min(other_end));
            }
        }
        common
    }

    /// Returns the highest revision that the member can have had after an entry. It is exact from `applied` on.
    fn revision_max(&self, entry: u64) -> i64 {
        let later = self.writing_entries.iter().filter(|index| **index > entry).count();
        self.revisions.through.saturating_sub_unsigned(later as u64)
    }

    /// Returns the lowest such revision. An entry creates at most one.
    fn revision_min(&self, entry: u64) -> i64 {
        self.revision_max(entry).saturating_sub_unsigned(self.applied.saturating_sub(entry))
    }
}

/// The accounts, or one group of leases, of two members.
struct ComparedTable {
    name: &'static str,
    is_equal: bool,
    /// Whether both still have the content that they had at their common entry.
    is_comparable: bool,
}

/// Ignores the revision of the accounts and repeated permissions, because etcd 3.4 can apply their entries twice.
fn sum_accounts(accounts: &Accounts) -> u64 {
    let hash = |bytes: &[u8]| u64::from(crc32c(bytes));
    // The first number tells the kinds of facts apart.
    let mut facts = BTreeSet::from([[0, accounts.is_enabled.into(), 0]]);
    for user in &accounts.users {
        let needs_certificate = user.options.as_ref().is_some_and(|options| options.no_password);
        let has_password = !needs_certificate && !user.password.is_empty();
        facts.insert([1, hash(&user.name), has_password.into()]);
        for role in &user.roles {
            facts.insert([2, hash(&user.name), hash(role)]);
        }
    }
    for role in &accounts.roles {
        facts.insert([3, hash(&role.name), 0]);
        for permission in &role.permissions {
            facts.insert([4, hash(&role.name), hash(&permission.encode_to_vec())]);
        }
    }
    mix(Vec::from_iter(facts).as_flattened())
}
