//! Leases: keys that are attached to a lease are deleted when its time has passed.
//!
//! Leases use only the time in log entries. Each batch contains the monotonic clock of its leader, and the
//! *lease clock* adds up the time between the batches of one leader. The time between two leaders does not
//! count, so a lease never ends too early. All nodes have the same lease clock after the same entry. So the
//! remaining time of a lease survives a change of the leader and a restart, and a leader without a quorum ends
//! no lease.
//!
//! From cluster version 4 on, an ended lease stays in the table until its last key is deleted: see `apply::lease`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{
    Failure, Import, ImportedLease, Key, LEASES_MAX, ReadLeases, SESSION_ID_MIN, SESSIONS_MAX, Term,
};

use super::digest::Digest;
use super::lease::{Clock, Lease, LeaseRows, Stage};
use super::lease_keys;
use super::lease_pace::{INTERVAL_MS_MIN, LeasePace};
use crate::error::Fatal;
use crate::layers::{Layers, rows};

/// A follower knows the clock of the log with this accuracy.
const LOG_CLOCK_ERROR: Duration = Duration::from_millis(500);

/// All leases of the store.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    clock: Clock,
    /// The lease clock at the first batch of the last term. It is not stored, because only the leader of that term needs it.
    term_began_ms: u64,
    pace: LeasePace,
    by_id: BTreeMap<u64, Lease>,
    /// Number of client sessions in `by_id`.
    pub(crate) sessions: usize,
    /// The end of each live lease with its id.
    by_end: BTreeSet<(u64, u64)>,
    /// For each ended lease that still has keys: the time of its next step, and its id.
    unfinished: BTreeSet<(u64, u64)>,
    /// The last deleted key of unfinished leases. It only saves reading the tombstones of earlier steps.
    pub(crate) deleted_through: BTreeMap<u64, Bytes>,
    /// The owner and the id of each lease that has an owner.
    by_owner: BTreeSet<(u64, u64)>,
    /// Number of leases (`false`) and of client sessions (`true`) of each owner.
    counts: BTreeMap<(u64, bool), u64>,
    /// Leases that have changed since the last call of [`Leases::take_unwritten`].
    unwritten: BTreeSet<u64>,
    /// The clock of this node when it applied the last entry. It is only used to show the remaining time.
    pub(crate) applied_at: Duration,
}

impl Leases {
    /// Reads all leases when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        let mut leases = Self::default();
        for row in rows::scan(engine, rows::LEASES..=rows::LEASES) {
            let (key, value) = row?;
            match rows::number(&key) {
                Some(lease) => leases.insert(lease, Lease::decode(value)?),
                None => leases.clock = Clock::decode(value)?,
            }
        }
        leases.unwritten.clear();
        Ok(leases)
    }

    pub(crate) fn get(&self, lease: u64) -> Option<Lease> {
        self.by_id.get(&lease).copied()
    }

    /// Returns a lease unless it has ended.
    pub(crate) fn live(&self, lease: u64) -> Option<Lease> {
        self.get(lease).filter(|lease| lease.stage == Stage::Live)
    }

    /// Returns whether the id is in use, by a live or an unfinished lease.
    pub(crate) fn exists(&self, lease: u64) -> bool {
        self.by_id.contains_key(&lease)
    }

    /// Returns a failure if a new lease or session with this id would exceed its limit.
    pub(crate) fn check_capacity(&self, id: u64) -> Result<(), Failure> {
        match id >= SESSION_ID_MIN {
            true if self.sessions >= SESSIONS_MAX => Err(Failure::TooManySessions),
            false if self.by_id.len() - self.sessions >= LEASES_MAX => Err(Failure::TooManyLeases),
            _ => Ok(()),
        }
    }

    /// Advances the lease clock to the time of a batch.
    pub(crate) fn advance(&mut self, term: Term, steady_ms: u64) {
        if steady_ms > 0 {
            let now_ms = self.clock.at(term, steady_ms);
            if term != self.clock.last.0 {
                self.term_began_ms = now_ms;
            }
            self.clock = Clock { now_ms, last: (term, steady_ms) };
        }
    }

    /// Creates a lease, or replaces it.
    pub(crate) fn grant(
        &mut self,
        id: u64,
        ttl_ms: u64,
        ends_without_keys: bool,
        owner: u64,
    ) -> Lease {
        self.remove(id);
        let end_ms = self.clock.now_ms.saturating_add(ttl_ms);
        let lease = Lease { ttl_ms, end_ms, ends_without_keys, owner, stage: Stage::Live };
        self.insert(id, lease);
        lease
    }

    /// Creates or replaces the leases of an import. Changes nothing if a key would have a lease that does not exist.
    pub(crate) fn import(&mut self, import: &Import, digest: &mut Digest) -> Result<(), Failure> {
        let ids: BTreeSet<u64> = import.leases.iter().map(|it| it.id).collect();
        // The lease has ended, but still has keys.
        if let Some(id) = ids.iter().find(|id| self.has_remaining_keys(**id)) {
            return Err(Failure::LeaseExists(*id));
        }
        let added = ids.iter().filter(|id| !self.exists(**id)).count();
        if self.count() + added > LEASES_MAX {
            return Err(Failure::TooManyLeases);
        }
        let mut used = import.changes.iter().filter_map(|it| Some(it.record.as_ref()?.lease));
        let is_missing = |id: &u64| *id != 0 && !ids.contains(id) && self.live(*id).is_none();
        if let Some(id) = used.find(is_missing) {
            return Err(Failure::LeaseNotFound(id));
        }
        for &ImportedLease { id, ttl_ms, remaining_ms, .. } in &import.leases {
            let (end_ms, stage) = (self.clock.now_ms.saturating_add(remaining_ms), Stage::Live);
            self.remove(id);
            self.insert(id, Lease { ttl_ms, end_ms, ends_without_keys: false, owner: 0, stage });
            digest.lease(id, end_ms);
        }
        Ok(())
    }

    /// Starts the time to live of a lease again. Returns `None` if the lease has ended.
    pub(crate) fn renew(&mut self, id: u64, digest: &mut Digest) -> Option<Lease> {
        let lease = self.live(id)?;
        let renewed = self.grant(id, lease.ttl_ms, lease.ends_without_keys, lease.owner);
        digest.lease(id, renewed.end_ms);
        Some(renewed)
    }

    /// Starts the time to live of all leases again, except for client sessions.
    pub(crate) fn renew_all(&mut self, digest: &mut Digest) {
        let ids: Vec<u64> = self.after(0).map(|it| it.lease).collect();
        for id in ids {
            self.renew(id, digest);
        }
    }

    /// Ends a lease that still has keys. Its next step is due after `pause_ms`.
    pub(crate) fn leave_unfinished(
        &mut self,
        id: u64,
        stage: Stage,
        pause_ms: u64,
        digest: &mut Digest,
    ) {
        let end_ms = self.clock.now_ms + pause_ms;
        let deleted_through = self.deleted_through.remove(&id);
        if let Some(lease) = self.remove(id) {
            self.insert(id, Lease { end_ms, ends_without_keys: false, stage, ..lease });
            self.deleted_through.extend(deleted_through.map(|key| (id, key)));
        }
        digest.lease(id, end_ms);
    }

    fn by_time(&mut self, stage: Stage) -> &mut BTreeSet<(u64, u64)> {
        if stage == Stage::Live { &mut self.by_end } else { &mut self.unfinished }
    }

    fn insert(&mut self, id: u64, lease: Lease) {
        let replaced = self.by_id.insert(id, lease);
        assert!(replaced.is_none(), "a lease is removed before its id is used again");
        let is_session = id >= SESSION_ID_MIN;
        self.sessions += usize::from(is_session);
        self.pace.add(&lease);
        self.by_time(lease.stage).insert((lease.end_ms, id));
        if lease.owner != 0 {
            self.by_owner.insert((lease.owner, id));
            *self.counts.entry((lease.owner, is_session)).or_default() += 1;
        }
        self.unwritten.insert(id);
    }

    pub(crate) fn remove(&mut self, id: u64) -> Option<Lease> {
        let lease = self.by_id.remove(&id)?;
        let is_session = id >= SESSION_ID_MIN;
        self.sessions -= usize::from(is_session);
        self.pace.remove(&lease);
        let had_end = self.by_time(lease.stage).remove(&(lease.end_ms, id));
        let had_owner = self.by_owner.remove(&(lease.owner, id));
        assert!(had_end, "every lease is listed by its end");
        assert_eq!(had_owner, lease.owner != 0, "every lease of a user is listed by its owner");
        if let Some(count @ 2..) = self.counts.remove(&(lease.owner, is_session)) {
            self.counts.insert((lease.owner, is_session), count - 1);
        }
        self.deleted_through.remove(&id);
        self.unwritten.insert(id);
        Some(lease)
    }

    /// Returns the time since the last batch. If the next batch is late, the cluster may have no leader, so the
    /// time stops.
    /// `term` is that of the last entry, and `batch_age` the age of the last batch on the clock of the log.
    pub(crate) fn passed_ms(&self, term: Term, now: Duration, batch_age: Duration) -> u64 {
        // The time between two leaders does not count.
        if term != self.clock.last.0 {
            return 0;
        }
        // The monotonic clock is more exact, but a node that restarts or catches up applies a batch long after it was made.
        let certain_age = batch_age.saturating_sub(LOG_CLOCK_ERROR);
        let passed = now.saturating_sub(self.applied_at).max(certain_age);
        let passed_ms = u64::try_from(passed.as_millis()).unwrap_or(u64::MAX);
        passed_ms.min(self.pace.interval_ms_max())
    }

    /// Returns the lease with the earliest end. `None` if the time of no lease has passed.
    pub(crate) fn ended(&self) -> Option<u64> {
        let (end_ms, lease) = *self.by_end.first()?;
        (end_ms <= self.clock.now_ms).then_some(lease)
    }

    /// Returns the leases that have changed since the last call.
    pub(super) fn take_unwritten(&mut self) -> LeaseRows {
        debug_assert_eq!(
            self.sessions,
            self.by_id.range(SESSION_ID_MIN..).count(),
            "the number of sessions matches the leases"
        );
        debug_assert_eq!(
            self.counts.values().sum::<u64>(),
            self.by_owner.len() as u64,
            "the counts of the users match their leases"
        );
        let changed = std::mem::take(&mut self.unwritten);
        let leases = changed.into_iter().map(|lease| (lease, self.get(lease))).collect();
        LeaseRows { clock: self.clock, leases }
    }

    /// Returns the number of leases, without client sessions.
    pub(crate) fn count(&self) -> usize {
        self.by_id.len() - self.sessions
    }

    pub(crate) fn after(&self, after: u64) -> impl Iterator<Item = LeaseTime> {
        let leases = self.by_id.range((Bound::Excluded(after), Bound::Unbounded));
        let leases = leases.take_while(|(lease, _)| **lease < SESSION_ID_MIN);
        leases.filter_map(|(&lease, _)| self.time(lease))
    }

    pub(crate) fn time(&self, lease: u64) -> Option<LeaseTime> {
        let Lease { ttl_ms, end_ms, .. } = self.live(lease)?;
        let remaining_ms = end_ms.saturating_sub(self.clock.now_ms);
        Some(LeaseTime { lease, ttl_ms, remaining_ms })
    }

    /// Returns a page of leases, and whether more leases or keys follow.
    pub(crate) fn page(
        &self,
        layers: &Layers<impl Engine>,
        read: &ReadLeases,
        owner: Option<u64>,
        passed_ms: u64,
    ) -> Result<(Vec<remex_model::Lease>, bool), Fatal> {
        let lease = |LeaseTime { lease, ttl_ms, remaining_ms }, keys| remex_model::Lease {
            id: lease,
            ttl_ms,
            remaining_ms: remaining_ms.saturating_sub(passed_ms),
            keys,
        };
        Ok(match read {
            ReadLeases::All { after, limit } => {
                let mut found: Box<dyn Iterator<Item = LeaseTime>> = match owner {
                    Some(owner) => Box::new(
                        self.owned_by(owner, *after)
                            .take_while(|id| *id < SESSION_ID_MIN)
                            .filter_map(|id| self.time(id)),
                    ),
                    None => Box::new(self.after(*after)),
                };
                let page = found.by_ref().take(*limit).map(|found| lease(found, Vec::new()));
                (page.collect(), found.next().is_some())
            }
            ReadLeases::One { lease: id, after, limit } => match self.time(*id) {
                Some(found) => {
                    let start =
                        after.as_ref().map_or(Bound::Unbounded, |key| Bound::Excluded(key.bytes()));
                    let mut keys = self.keys(layers, *id, start, limit.saturating_add(1))?;
                    let more = keys.len() > *limit;
                    if more {
                        keys.pop_last();
                    }
                    (vec![lease(found, keys.into_iter().map(Key::new).collect())], more)
                }
                None => (Vec::new(), false),
            },
        })
    }

    pub(crate) fn needs_batch(&self, term: Term, steady_ms: u64) -> bool {
        if self.by_id.is_empty() {
            return false;
        }
        let end_ms = self.by_end.first().map_or(u64::MAX, |(end_ms, _)| *end_ms);
        let clock = &self.clock;
        let (last_term, last_ms) = clock.last;
        let interval_ms = self.pace.next_interval_ms(clock.now_ms - self.term_began_ms);
        term != last_term
            || steady_ms >= last_ms.saturating_add(interval_ms)
            || end_ms <= clock.at(term, steady_ms)
    }

    pub(crate) fn expiring(&self, after_ms: u64, ahead_ms: u64) -> (u64, Vec<u64>) {
        let through_ms = self.clock.now_ms + ahead_ms;
        // An earlier call has counted time that an election has lost, so newer leases can end before `after_ms`.
        let after_ms =
            if after_ms > through_ms + INTERVAL_MS_MIN { self.clock.now_ms } else { after_ms };
        let later = self.by_end.range((after_ms, u64::MAX)..);
        let ids = later.take_while(|(end_ms, _)| *end_ms <= through_ms).map(|(_, id)| *id);
        (through_ms.max(after_ms), ids.filter(|id| *id < SESSION_ID_MIN).collect())
    }

    pub(crate) fn has_remaining_keys(&self, lease: u64) -> bool {
        self.get(lease).is_some_and(|lease| lease.stage != Stage::Live)
    }

    pub(crate) fn has_unfinished(&self) -> bool {
        !self.unfinished.is_empty()
    }

    pub(crate) fn next_unfinished(&self) -> Option<u64> {
        let (due_ms, lease) = *self.unfinished.first()?;
        (due_ms <= self.clock.now_ms).then_some(lease)
    }

    pub(crate) fn count_owned(&self, owner: u64, is_session: bool) -> u64 {
        self.counts.get(&(owner, is_session)).copied().unwrap_or_default()
    }

    pub(crate) fn owners(&self) -> BTreeSet<u64> {
        self.counts.keys().map(|(owner, _)| *owner).collect()
    }

    pub(crate) fn owned_by(&self, owner: u64, after: u64) -> impl Iterator<Item = u64> {
        let later = (Bound::Excluded((owner, after)), Bound::Included((owner, u64::MAX)));
        self.by_owner.range(later).map(|(_, id)| *id)
    }

    /// Returns the first `limit` keys of a lease from `start` on.
    pub(crate) fn keys(
        &self,
        layers: &Layers<impl Engine>,
        lease: u64,
        start: Bound<&Bytes>,
        limit: usize,
    ) -> Result<BTreeSet<Bytes>, Fatal> {
        let start = match (start, self.deleted_through.get(&lease)) {
            (Bound::Unbounded, Some(deleted)) => Bound::Excluded(deleted.clone()),
            (Bound::Unbounded, None) => Bound::Excluded(Bytes::new()),
            (start, _) => start.cloned(),
        };
        lease_keys::read(layers, lease, start, limit)
    }
}

/// A lease with its remaining time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTime {
    /// The id of the lease.
    pub lease: u64,
    /// Time from a renewal to the end of the lease, in milliseconds.
    pub ttl_ms: u64,
    /// Time from the last applied batch to the end of the lease, in milliseconds.
    pub remaining_ms: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::lease::STEP_MS_MAX;

    const HOUR_MS: u64 = 3_600_000;

    /// Lets idle leaders follow each other until a lease ends. Returns the real time of its end and the number of batches.
    fn run_until_end(ttl_ms: u64, term_ms: u64) -> (u64, u64) {
        let mut leases = Leases::default();
        leases.advance(Term(1), 1);
        leases.grant(1, ttl_ms, false, 0);
        let (mut now_ms, mut batches) = (0, 0);
        while leases.ended().is_none() {
            now_ms += 100;
            assert!(now_ms <= 2 * ttl_ms, "at least half of each term counts");
            let term = Term(1 + now_ms / term_ms);
            if leases.needs_batch(term, 1 + now_ms) {
                leases.advance(term, 1 + now_ms);
                batches += 1;
            }
        }
        (now_ms, batches)
    }

    #[test]
    fn long_lease_needs_few_batches_and_ends_in_time() {
        for (ttl_ms, batches) in [(60_000, 60), (600_000, 17), (HOUR_MS, 72)] {
            assert_eq!(run_until_end(ttl_ms, u64::MAX), (ttl_ms, batches));
        }
    }

    #[test]
    fn long_lease_ends_under_repeated_elections_but_never_early() {
        for term_ms in [1_500, 3_900, 10_000, 50_000, 200_000] {
            assert!(run_until_end(HOUR_MS, term_ms).0 >= HOUR_MS);
        }
    }

    #[test]
    fn short_lease_sets_the_pace_while_it_exists() {
        let mut leases = Leases::default();
        leases.advance(Term(1), 1);
        leases.advance(Term(1), 60_000);
        leases.grant(1, HOUR_MS, false, 0);
        leases.grant(2, 10_000, false, 0);
        leases.grant(3, 20_000, false, 0);
        leases.remove(2);
        assert!(leases.needs_batch(Term(1), 61_000));
        leases.remove(3);
        assert!(!leases.needs_batch(Term(1), 100_000));
    }

    #[test]
    fn remaining_time_falls_between_rare_batches() {
        let mut leases = Leases::default();
        leases.advance(Term(1), 1);
        leases.grant(1, HOUR_MS, false, 0);
        let passed_ms = |term, now, age| {
            leases.passed_ms(Term(term), Duration::from_secs(now), Duration::from_secs(age))
        };
        assert_eq!(passed_ms(1, 40, 40), 40_000);
        assert_eq!(passed_ms(1, 2, 40), 39_500, "the node has restarted");
        assert_eq!(passed_ms(1, 900, 900), 55_000, "the cluster has no leader");
        assert_eq!(passed_ms(2, 0, 40), 0, "a new leader has made no batch yet");
    }

    #[test]
    fn lease_clock_counts_only_time_of_one_leader() {
        let mut leases = Leases::default();
        let mut advance = |term, steady_ms| {
            leases.advance(Term(term), steady_ms);
            leases.clock.now_ms
        };
        assert_eq!(advance(1, 5_000_000), 0, "the first batch starts the clock");
        assert_eq!(advance(1, 5_000_700), 700);
        assert_eq!(advance(2, 9_000_000), 700, "the time between two leaders does not count");
        assert_eq!(advance(2, 9_000_300), 1000);
        assert_eq!(advance(2, 9_000_100), 1000, "the clock never decreases");
        assert_eq!(advance(2, u64::MAX), 1000 + STEP_MS_MAX);
    }
}
