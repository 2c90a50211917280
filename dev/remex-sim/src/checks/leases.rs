//! Check: a lease ends together with all its keys, and never before its time to live has passed since the last
//! confirmed renewal. While there is a leader, the lease ends soon after that time.

use std::collections::{BTreeMap, BTreeSet};

use remex_command::{Applied, Failure, Key, WriteResult};
use remex_state::AppliedEntry;

use super::command::failure;
use crate::violation::CheckResult;

const NAME: &str = "leases";

/// A lease may end this much later than its time to live after an election, a renewal or the last fault, in
/// microseconds.
const LATE_US: u64 = 2_000_000;

/// A leader reads its clock in whole milliseconds, so a lease can end this much earlier, in microseconds.
const EARLY_US: u64 = 2_000;

#[derive(Debug, Default)]
struct Lease {
    /// The cluster has promised to keep the lease until this time.
    kept_until_us: u64,
    /// The time to live, and the time at which the first node has applied the last renewal.
    ttl_us: u64,
    renewed_us: u64,
    keys: BTreeSet<Key>,
    ended_us: Option<u64>,
}

/// The leases that clients have requested.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    leases: BTreeMap<u64, Lease>,
    /// The lease of each key.
    by_key: BTreeMap<Key, u64>,
    elected_us: u64,
    /// The time since which there are no faults.
    calm_since_us: Option<u64>,
}

impl Leases {
    /// Records that a node has become the leader.
    pub(crate) fn elected(&mut self, now_us: u64) {
        self.elected_us = now_us;
    }

    /// Records that all faults have ended.
    pub(crate) fn faults_ended(&mut self, now_us: u64) {
        self.calm_since_us = Some(now_us);
    }

    /// Records that a client has received the confirmation of a renewal. The client sent the request at
    /// `sent_us`. The clock of a leader can run at up to `rate_max` thousandths of the right rate.
    pub(crate) fn confirmed(&mut self, id: u64, sent_us: u64, rate_max: u64) -> CheckResult {
        let lease = self.leases.entry(id).or_default();
        let until_us = sent_us + (lease.ttl_us * 1_000 / rate_max).saturating_sub(EARLY_US);
        lease.kept_until_us = lease.kept_until_us.max(until_us);
        lease.check_early(id)
    }

    /// Returns whether the time of a lease has passed.
    pub(crate) fn has_ended(&self, lease: u64) -> bool {
        self.leases.get(&lease).is_some_and(|lease| lease.ended_us.is_some())
    }

    /// Returns whether no key is attached to a lease.
    pub(crate) fn are_unused(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Records the effects of a log entry when the first node has applied it.
    pub(crate) fn applied(&mut self, applied: &AppliedEntry, now_us: u64) -> CheckResult {
        let mut ended = BTreeSet::new();
        for change in &applied.changes {
            if let Some(lease) = self.by_key.remove(&change.key) {
                self.leases.entry(lease).or_default().keys.remove(&change.key);
                if change.is_expired {
                    ended.insert(lease);
                }
            }
            let lease = change.record.as_ref().map_or(0, |record| record.lease);
            if lease != 0 {
                let has_ended = self.has_ended(lease);
                ensure!(!has_ended, NAME, "{:?} gets the ended lease {lease}", change.key);
                self.by_key.insert(change.key.clone(), lease);
                self.leases.entry(lease).or_default().keys.insert(change.key.clone());
            }
        }
        for id in ended {
            self.end(id, now_us)?;
        }
        for (_, receipt) in &applied.receipts {
            // A session has no keys, so only a refused request shows that the session has ended.
            if let Some(&Failure::SessionEnded(id)) = failure(receipt) {
                let session = self.leases.entry(id).or_default();
                session.ended_us.get_or_insert(now_us);
                session.check_early(id)?;
            }
            let Applied::Written(results) = &receipt.applied else { continue };
            if let Some(&WriteResult::Lease { lease, ttl_ms }) = results.first() {
                let lease = self.leases.entry(lease).or_default();
                (lease.ttl_us, lease.renewed_us) = (ttl_ms * 1_000, now_us);
            }
        }
        Ok(())
    }

    fn end(&mut self, id: u64, now_us: u64) -> CheckResult {
        let lease = self.leases.entry(id).or_default();
        ensure!(lease.keys.is_empty(), NAME, "{:?} remain after the end of {id}", lease.keys);
        lease.ended_us = Some(now_us);
        lease.check_early(id)?;
        let Some(calm_since_us) = self.calm_since_us else { return Ok(()) };
        let started_us = lease.renewed_us.max(self.elected_us).max(calm_since_us);
        let latest_us = started_us + lease.ttl_us + LATE_US;
        let is_timely = now_us <= latest_us;
        ensure!(is_timely, NAME, "lease {id} ends at {now_us} us, but {latest_us} us is the limit");
        Ok(())
    }
}

impl Lease {
    fn check_early(&self, id: u64) -> CheckResult {
        let (ended_us, kept_until_us) = (self.ended_us, self.kept_until_us);
        ensure!(
            ended_us.is_none_or(|ended_us| ended_us >= kept_until_us),
            NAME,
            "lease {id} ends at {ended_us:?} us, but was promised until {kept_until_us} us"
        );
        Ok(())
    }
}
