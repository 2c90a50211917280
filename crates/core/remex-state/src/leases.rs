//! Leases: keys that are attached to a lease are deleted when its time has passed.
//!
//! Leases use only the time in log entries. Each batch contains the monotonic clock of its leader, and the
//! *lease clock* adds up the time between the batches of one leader. The time between two leaders does not
//! count, so a lease never ends too early. All nodes have the same lease clock after the same entry. So the
//! remaining time of a lease survives a change of the leader and a restart, and a leader without a quorum ends
//! no lease.
//!
//! From cluster version 4 on, an ended lease stays in the table until its last key is deleted: see `apply::lease`.
//!
//! The row keys are in `rows`. Values, after the version byte:
//!
//! ```text
//! clock   u64 lease clock in ms, u64 term of the last batch, u64 monotonic clock in this batch
//! lease   u64 time to live in ms, u64 end on the lease clock in ms, u8 stage, [u64 owner]
//! stage   0 live, 1 live and ends without keys, 2 expired, 3 partly expired, 4 partly revoked
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use remex_engine::{Direction, Engine};
use remex_model::{
    Failure, Key, LEASES_MAX, LeasePage, ReadLeases, SESSION_ID_MIN, SESSIONS_MAX, Term,
};

use crate::error::Fatal;
use crate::rows;
use crate::state::State;

/// While there are leases, the leader makes a batch at least once in this time. A change of the leader loses
/// only the time since the last batch.
const BATCH_INTERVAL_MS: u64 = 1_000;

/// Two batches of one leader advance the lease clock by at most this many milliseconds.
const STEP_MS_MAX: u64 = 60_000;

/// A lease, as the table `leases` stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    /// Time from a renewal to the end of the lease.
    pub(crate) ttl_ms: u64,
    /// The end of the lease, on the lease clock. After the end: the time at which the next step is due.
    pub(crate) end_ms: u64,
    /// Whether the lease also ends as soon as no key is attached to it.
    pub(crate) ends_without_keys: bool,
    /// The id of the user that has granted the lease, or 0.
    pub(crate) owner: u64,
    pub(crate) stage: Stage,
}

/// Whether a lease has ended. Clients see only live leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Live,
    /// The time of the lease has passed, and it still has all its keys.
    Expired,
    /// The time of the lease has passed, and some of its keys are deleted.
    PartlyExpired,
    /// The lease was revoked, and some of its keys are deleted.
    PartlyRevoked,
}

/// The lease clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Clock {
    pub(crate) now_ms: u64,
    /// The term of the last batch, and its monotonic clock.
    pub(crate) last: (Term, u64),
}

impl Clock {
    /// Returns the lease clock when the monotonic clock of the leader of this term has the given value.
    fn at(&self, term: Term, steady_ms: u64) -> u64 {
        let (last_term, last_ms) = self.last;
        let passed_ms = if term == last_term { steady_ms.saturating_sub(last_ms) } else { 0 };
        self.now_ms + passed_ms.min(STEP_MS_MAX)
    }
}

/// All leases of the store.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    pub(crate) clock: Clock,
    by_id: BTreeMap<u64, Lease>,
    /// Number of client sessions in `by_id`.
    sessions: usize,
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
    applied_at: Duration,
}

impl Leases {
    /// Reads all leases when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        let mut leases = Self::default();
        let (start, end) = ([rows::LEASES], [rows::LEASES + 1]);
        let (start, end) = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
        for row in engine.scan(start, end, Direction::Forward) {
            let (key, value) = row?;
            match rows::number(&key) {
                Some(lease) => leases.insert(lease, rows::decode_lease(value)?),
                None => leases.clock = rows::decode_lease_clock(value)?,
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

    /// Creates or replaces a lease without an owner, and returns its end.
    pub(crate) fn import(&mut self, lease: &remex_model::ImportedLease) -> u64 {
        self.remove(lease.id);
        let (ttl_ms, end_ms) = (lease.ttl_ms, self.clock.now_ms.saturating_add(lease.remaining_ms));
        self.insert(
            lease.id,
            Lease { ttl_ms, end_ms, ends_without_keys: false, owner: 0, stage: Stage::Live },
        );
        end_ms
    }

    /// Starts the time to live of a lease again. Returns `None` if the lease has ended.
    pub(crate) fn renew(&mut self, id: u64) -> Option<Lease> {
        let lease = self.live(id)?;
        Some(self.grant(id, lease.ttl_ms, lease.ends_without_keys, lease.owner))
    }

    /// Ends a lease that still has keys. Its next step is due after `pause_ms`. Returns that time.
    pub(crate) fn leave_unfinished(&mut self, id: u64, stage: Stage, pause_ms: u64) -> u64 {
        let end_ms = self.clock.now_ms + pause_ms;
        let deleted_through = self.deleted_through.remove(&id);
        if let Some(lease) = self.remove(id) {
            self.insert(id, Lease { end_ms, ends_without_keys: false, stage, ..lease });
            self.deleted_through.extend(deleted_through.map(|key| (id, key)));
        }
        end_ms
    }

    fn by_time(&mut self, stage: Stage) -> &mut BTreeSet<(u64, u64)> {
        if stage == Stage::Live { &mut self.by_end } else { &mut self.unfinished }
    }

    fn insert(&mut self, id: u64, lease: Lease) {
        let replaced = self.by_id.insert(id, lease);
        assert!(replaced.is_none(), "a lease is removed before its id is used again");
        let is_session = id >= SESSION_ID_MIN;
        self.sessions += usize::from(is_session);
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
    fn passed_ms(&self, now: Duration) -> u64 {
        let passed = now.saturating_sub(self.applied_at).as_millis();
        u64::try_from(passed).map_or(BATCH_INTERVAL_MS, |ms| ms.min(BATCH_INTERVAL_MS))
    }

    /// Returns the lease with the earliest end. `None` if the time of no lease has passed.
    pub(crate) fn ended(&self) -> Option<u64> {
        let (end_ms, lease) = *self.by_end.first()?;
        (end_ms <= self.clock.now_ms).then_some(lease)
    }

    /// Returns the leases that have changed since the last call. `None` means that the lease was removed.
    pub(crate) fn take_unwritten(&mut self) -> Vec<(u64, Option<Lease>)> {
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
        changed.into_iter().map(|lease| (lease, self.get(lease))).collect()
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

impl<E: Engine> State<E> {
    /// Returns all leases except client sessions, ordered by id.
    pub fn leases(&self) -> impl Iterator<Item = LeaseTime> {
        self.leases_after(0)
    }

    /// Returns the number of leases, without client sessions.
    pub fn lease_count(&self) -> usize {
        self.leases.by_id.len() - self.session_count()
    }

    /// Returns the number of client sessions.
    pub fn session_count(&self) -> usize {
        self.leases.sessions
    }

    fn leases_after(&self, after: u64) -> impl Iterator<Item = LeaseTime> {
        let leases = self.leases.by_id.range((Bound::Excluded(after), Bound::Unbounded));
        let leases = leases.take_while(|(lease, _)| **lease < SESSION_ID_MIN);
        leases.filter_map(|(&lease, _)| self.lease(lease))
    }

    /// Returns a lease. `None` if it does not exist.
    pub fn lease(&self, lease: u64) -> Option<LeaseTime> {
        let Lease { ttl_ms, end_ms, .. } = self.leases.live(lease)?;
        let remaining_ms = end_ms.saturating_sub(self.leases.clock.now_ms);
        Some(LeaseTime { lease, ttl_ms, remaining_ms })
    }

    /// Returns the id of the user that has granted a lease, or 0. `None` if the lease does not exist.
    pub fn lease_owner(&self, lease: u64) -> Option<u64> {
        self.leases.get(lease).map(|lease| lease.owner)
    }

    /// Stores the clock of this node when it applied the last entry, for [`State::read_leases`].
    pub fn set_applied_at(&mut self, now: Duration) {
        self.leases.applied_at = now;
    }

    /// Reads leases with their remaining time. `now` is the clock of [`State::set_applied_at`]. With `owner`, a page of
    /// all leases has only the leases of this user.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn read_leases(
        &self,
        read: &ReadLeases,
        owner: Option<u64>,
        now: Duration,
    ) -> Result<LeasePage, Fatal> {
        let passed_ms = self.leases.passed_ms(now);
        let lease = |LeaseTime { lease, ttl_ms, remaining_ms }, keys| remex_model::Lease {
            id: lease,
            ttl_ms,
            remaining_ms: remaining_ms.saturating_sub(passed_ms),
            keys,
        };
        let (leases, more) = match read {
            ReadLeases::All { after, limit } => {
                let mut found: Box<dyn Iterator<Item = LeaseTime>> = match owner {
                    Some(owner) => Box::new(
                        self.leases_of(owner, *after)
                            .take_while(|id| *id < SESSION_ID_MIN)
                            .filter_map(|id| self.lease(id)),
                    ),
                    None => Box::new(self.leases_after(*after)),
                };
                let page = found.by_ref().take(*limit).map(|found| lease(found, Vec::new()));
                (page.collect(), found.next().is_some())
            }
            ReadLeases::One { lease: id, after, limit } => match self.lease(*id) {
                Some(found) => {
                    let start =
                        after.as_ref().map_or(Bound::Unbounded, |key| Bound::Excluded(key.bytes()));
                    let mut keys = self.lease_keys_from(*id, start, limit.saturating_add(1))?;
                    let more = keys.len() > *limit;
                    if more {
                        keys.pop_last();
                    }
                    (vec![lease(found, keys.into_iter().map(Key::new).collect())], more)
                }
                None => (Vec::new(), false),
            },
        };
        Ok(LeasePage { revision: self.written_revision(), leases, more })
    }

    /// Returns whether the leader must make a batch now: a lease has ended, the last batch is too old, or keys
    /// must be counted for a quota.
    /// `term` and `steady_ms` are the term and the monotonic clock of the leader.
    pub fn needs_lease_batch(&self, term: Term, steady_ms: u64) -> bool {
        if self.usage.next_step().is_some() {
            return true;
        }
        if self.leases.by_id.is_empty() {
            return false;
        }
        let end_ms = self.leases.by_end.first().map_or(u64::MAX, |(end_ms, _)| *end_ms);
        let clock = &self.leases.clock;
        let (last_term, last_ms) = clock.last;
        term != last_term
            || steady_ms >= last_ms.saturating_add(BATCH_INTERVAL_MS)
            || end_ms <= clock.at(term, steady_ms)
    }

    /// Returns the time of the lease clock after `ahead_ms`, and the leases that expire after `after_ms` and up to that
    /// time. Omits client sessions. `now` is the clock of [`State::set_applied_at`].
    pub fn leases_expiring(&self, after_ms: u64, ahead_ms: u64, now: Duration) -> (u64, Vec<u64>) {
        let through_ms = self.leases.clock.now_ms + self.leases.passed_ms(now) + ahead_ms;
        let later = self.leases.by_end.range((after_ms, u64::MAX)..);
        let ids = later.take_while(|(end_ms, _)| *end_ms <= through_ms).map(|(_, id)| *id);
        (through_ms.max(after_ms), ids.filter(|id| *id < SESSION_ID_MIN).collect())
    }

    /// Returns whether a lease has ended, but still has keys.
    pub fn has_remaining_keys(&self, lease: u64) -> bool {
        self.leases.get(lease).is_some_and(|lease| lease.stage != Stage::Live)
    }

    /// Returns the ended lease for which the leader must propose the next step, which is a revoke.
    pub fn next_unfinished_lease(&self) -> Option<u64> {
        let (due_ms, lease) = *self.leases.unfinished.first()?;
        (due_ms <= self.leases.clock.now_ms).then_some(lease)
    }

    /// Returns the number of leases or of client sessions that a user has.
    pub fn count_owned(&self, owner: u64, is_session: bool) -> u64 {
        self.leases.counts.get(&(owner, is_session)).copied().unwrap_or_default()
    }

    /// Returns the ids of all users that have a lease or a client session, including removed users.
    pub fn lease_owners(&self) -> BTreeSet<u64> {
        self.leases.counts.keys().map(|(owner, _)| *owner).collect()
    }

    /// Returns the leases and client sessions of a user with a higher id than `after`.
    pub fn leases_of(&self, owner: u64, after: u64) -> impl Iterator<Item = u64> {
        let later = (Bound::Excluded((owner, after)), Bound::Included((owner, u64::MAX)));
        self.leases.by_owner.range(later).map(|(_, id)| *id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
