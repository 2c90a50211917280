//! [`LogOutline`]: what a comparison of members needs from the whole log, including the entries that the database has.
//!
//! Leases and accounts have no history. Members at different entries can compare them only as far as no entry between
//! the two has touched them.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use remex::offline::adoption::mix;
use remex_etcd::proto::{LeaseGrantRequest, LeaseId};

use super::account_change::AccountChange;

/// Leases are compared in groups, so that a message has a bounded size, and a new lease excludes only few others.
const LEASE_GROUPS: u64 = 1024;

/// A request without its keys and values, whose decoding would prolong the swap.
#[derive(Clone, Message)]
struct TableRequest {
    #[prost(message, optional, tag = 8)]
    grant: Option<LeaseGrantRequest>,
    #[prost(message, optional, tag = 9)]
    revoke: Option<LeaseId>,
    #[prost(
        oneof = "AccountChange",
        tags = "1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204"
    )]
    account_change: Option<AccountChange>,
}

/// The first known entry of a term.
#[derive(Debug)]
struct TermStart {
    term: u64,
    index: u64,
}

/// Gets all entries in the order of the files. Refused and replaced entries count too, which only makes a comparison smaller.
#[derive(Debug, Default)]
pub(super) struct LogOutline {
    term_starts: Vec<TermStart>,
    /// The highest index of an entry about each group of leases.
    pub(super) leases_touched: BTreeMap<u64, u64>,
    /// The highest index of an entry about users or roles.
    pub(super) accounts_touched: u64,
}

impl LogOutline {
    pub(super) fn add(&mut self, term: u64, index: u64, data: &Bytes) {
        // An index that comes again replaces the entries from there on.
        let unreplaced = self.term_starts.partition_point(|start| start.index < index);
        self.term_starts.truncate(unreplaced);
        if self.term_starts.last().is_none_or(|start| start.term != term) {
            self.term_starts.push(TermStart { term, index });
        }
        // A change of members has none of these tags, and a request of the API v2 has other types under them.
        let Ok(request) = TableRequest::decode(data.clone()) else { return };
        let granted = request.grant.map(|lease| lease.id);
        let revoked = request.revoke.map(|lease| lease.id);
        if let Some(id) = granted.or(revoked) {
            let touched = self.leases_touched.entry(lease_group(id)).or_default();
            *touched = index.max(*touched);
        }
        if request.account_change.is_some() {
            self.accounts_touched = self.accounts_touched.max(index);
        }
    }

    /// Returns the index of the last entry of each term, for a log that has all entries between these two.
    pub(super) fn list_term_ends(&self, complete_after: u64, last: u64) -> BTreeMap<u64, u64> {
        let mut ends = BTreeMap::new();
        let mut end = last;
        for start in self.term_starts.iter().rev() {
            if end <= complete_after {
                break;
            }
            ends.insert(start.term, end);
            end = start.index.saturating_sub(1);
        }
        ends
    }
}

pub(super) fn lease_group(id: i64) -> u64 {
    mix(&[id.cast_unsigned()]) % LEASE_GROUPS
}
