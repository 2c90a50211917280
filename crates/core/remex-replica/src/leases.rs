//! Proposes empty writes, so that leases end in time.
//!
//! The state ends leases only while it applies a batch, by the clock of the leader in this batch. So the leader
//! proposes an empty write when a lease ends, and at intervals while there are leases. Without a quorum,
//! the write is not committed, and no lease ends. The same writes let the history and the audit log of an idle cluster expire.

use std::sync::PoisonError;
use std::time::Duration;

use remex_command::{Op, Proposal};
use remex_consensus::{Event, Role};
use remex_model::{BatchTime, Index, LogTime};

use crate::{Bug, Host, Replica, Storage};

/// After this time without a result, the leader proposes a new empty write.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A longer time between two turns is a stall. An idle replica has a turn every 50 ms.
const STALL: Duration = Duration::from_millis(250);

/// Stalls with less time between them belong to a node that is permanently slow.
const STALL_INTERVAL: Duration = Duration::from_secs(1);

/// If entries wait longer than this and none is committed, the log stalls, although the replica still has turns.
const COMMIT_STALL: Duration = Duration::from_secs(1);

/// The monotonic clock without the stalls of the replica. Renewals wait during a stall, and the next batch ends leases
/// before it applies them. So a stall must not count.
#[derive(Debug)]
pub(crate) struct LeaseClock {
    time: Duration,
    /// The monotonic clock at the last turn in which the replica was not blocked.
    last_turn: Duration,
    /// Until this value of `time`, a stall counts as [`STALL`]. Otherwise a slow leader would never end a lease.
    is_slow_until: Duration,
    /// While entries wait for their commit: the commit index, and the time since which they have waited at this index.
    waiting: Option<(Index, Duration)>,
}

impl LeaseClock {
    pub(crate) fn new(now: Duration) -> Self {
        Self { time: now, last_turn: now, is_slow_until: Duration::ZERO, waiting: None }
    }

    /// Notes the commit index and the last index, and returns whether the log stalls.
    fn observe_log(&mut self, commit: Index, last: Index, now: Duration) -> bool {
        if commit >= last {
            self.waiting = None;
            return false;
        }
        self.waiting.take_if(|(index, _)| *index != commit);
        let (_, since) = *self.waiting.get_or_insert((commit, now));
        now.saturating_sub(since) > COMMIT_STALL
    }

    fn skip_to(&mut self, now: Duration) {
        self.last_turn = now;
    }

    fn advance(&mut self, now: Duration) {
        let passed = now.saturating_sub(std::mem::replace(&mut self.last_turn, now));
        if passed > STALL && self.time >= self.is_slow_until {
            self.is_slow_until = self.time + STALL_INTERVAL;
        } else {
            self.time += passed.min(STALL);
        }
    }
}

impl<S: Storage, R> Replica<S, R> {
    /// Lets the time of leases pass once an entry of the current term is applied. Until then, a new leader cannot commit a
    /// renewal, for example because its followers must first install a snapshot. The same holds while the log stalls.
    pub(crate) fn advance_lease_clock(&mut self) {
        let is_new_term = self.core.applied_mark().term < self.core.leadership().term;
        let log_stalls =
            self.lease_clock.observe_log(self.core.commit(), self.core.last_index(), self.now);
        match is_new_term || log_stalls {
            true => self.lease_clock.skip_to(self.now),
            false => self.lease_clock.advance(self.now),
        }
    }

    /// Returns the time for the batches of this turn.
    pub(crate) fn batch_time(&mut self, host: &mut impl Host<S, R>) -> BatchTime {
        let time = self.clock.read(self.wall_ms, self.millis(self.now, host));
        let wall_ms = host.limit_time(LogTime::from_stored_ms(time.wall_ms)).to_stored_ms();
        BatchTime { wall_ms, steady_ms: self.millis(self.lease_clock.time, host) }
    }

    /// Converts the time of a monotonic clock.
    fn millis(&self, time: Duration, host: &impl Host<S, R>) -> u64 {
        if host.has_bug(Bug::LeasesUseWallClock) {
            return self.wall_ms;
        }
        u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
    }

    /// Proposes the next empty write without waiting for a tick, unless expired keys fill the memory faster than
    /// flushes free it.
    pub(crate) fn continue_leases(&mut self, host: &impl Host<S, R>) {
        if !self.is_crowded() {
            self.advance_leases(host);
        }
    }

    /// Proposes an empty write if this node is the leader and the state needs the time of a batch.
    pub(crate) fn advance_leases(&mut self, host: &impl Host<S, R>) {
        let leadership = self.core.leadership();
        if leadership.role != Role::Leader
            || self.lease_write.is_some()
            || host.has_bug(Bug::LeaseTimeStops)
        {
            return;
        }
        let is_due = {
            let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
            state.needs_lease_batch(leadership.term, self.millis(self.lease_clock.time, host))
                || state.needs_expiry_batch(self.now)
        };
        if is_due {
            let (sequence, ttl_ticks) = (self.next_sequence(), self.ticks(TIMEOUT));
            self.lease_write = Some(sequence);
            let command = Proposal::from(Op::NOTHING).to_bytes();
            self.events.push(Event::Propose { sequence, command, ttl_ticks });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the time that the clock has counted after turns with these distances, in milliseconds.
    fn counted_ms(distances_ms: &[u64]) -> u128 {
        let (mut now, mut clock) = (Duration::ZERO, LeaseClock::new(Duration::ZERO));
        for &ms in distances_ms {
            now += Duration::from_millis(ms);
            clock.advance(now);
        }
        clock.time.as_millis()
    }

    #[test]
    fn log_stalls_only_while_entries_wait_without_progress() {
        let mut clock = LeaseClock::new(Duration::ZERO);
        let mut stalls = |commit, last, second| {
            clock.observe_log(Index(commit), Index(last), Duration::from_secs(second))
        };
        assert!(!stalls(5, 5, 0) && !stalls(5, 5, 10), "the log is idle");
        assert!(!stalls(5, 6, 20));
        assert!(stalls(5, 8, 22));
        assert!(!stalls(6, 8, 30));
    }

    #[test]
    fn stall_does_not_count_for_leases() {
        assert_eq!(counted_ms(&[50, 200, 15_000, 50]), 300);
        assert_eq!(counted_ms(&[15_000, 250, 250, 250, 250, 15_000]), 1000);
    }

    #[test]
    fn skipped_time_does_not_count_for_leases() {
        let mut clock = LeaseClock::new(Duration::ZERO);
        clock.skip_to(Duration::from_secs(9));
        clock.advance(Duration::from_millis(9_050));
        assert_eq!(clock.time.as_millis(), 50);
    }

    #[test]
    fn leases_of_a_permanently_slow_leader_still_end() {
        assert_eq!(counted_ms(&[300; 10]), 2000);
    }
}
