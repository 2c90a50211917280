//! Finds the members that do not keep up with the leader, whatever the reason is.
//!
//! The number of missing entries says little, because it depends on the load. So time decides:
//!
//! - A member begins to lag once it needs a snapshot, or has acknowledged none of its missing entries for [`STUCK`] (3 s).
//!   A member with a slow disk still acknowledges entries, and one with a narrow link reports their parts, so neither lags.
//! - It also begins to lag if it is too slow for the load: it has lacked an entry of the majority for [`DELAY_MAX`] (10 s).
//! - A member that lags catches up in *rounds* (Raft thesis §4.2.1). In each round, it must receive the entries that the leader
//!   had when the round began. It has caught up once a round takes less than [`STUCK`], or it has all entries.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use remex_consensus::Progress;
use remex_model::{Index, NodeId};

use crate::config::timeouts::STUCK;

/// The time between two updates counts at most this long. After a longer pause of the leader, acknowledgements may
/// wait in its sockets, and the members are not to blame.
const STEP_MAX: Duration = Duration::from_millis(250);

/// A member with this delay cannot respond to its clients in time, or replace a failed voter without a long pause.
const DELAY_MAX: Duration = Duration::from_secs(10);

/// What the leader has observed since its election.
#[derive(Debug, Default)]
pub(super) struct Lags {
    members: BTreeMap<NodeId, Lag>,
    updated_at: Option<Instant>,
}

/// What the leader has observed about one member.
#[derive(Debug, Default)]
struct Lag {
    /// The last entry that the member has acknowledged.
    matched: Index,
    /// How much of its next message has arrived.
    received_bytes: u64,
    /// Time for which the member has lacked entries without acknowledging one.
    stalled: Duration,
    /// An entry that the majority has, and the time for which the member has lacked it since.
    awaited: Index,
    delay: Duration,
    /// Set while the member lags.
    round: Option<Round>,
}

/// One round of catching up.
#[derive(Clone, Copy, Debug)]
struct Round {
    /// The last entry of the leader when the round began.
    goal: Index,
    elapsed: Duration,
}

impl Lags {
    pub(super) fn is_lagging(&self, id: NodeId) -> bool {
        self.members.get(&id).is_some_and(|lag| lag.round.is_some())
    }

    /// Takes the progress of all members, which is empty on a follower, and the last entry of the leader. Returns whether a
    /// member has begun or ceased to lag.
    pub(super) fn update(&mut self, progress: &[Progress], last: Index, now: Instant) -> bool {
        let step = match self.updated_at {
            Some(previous) => (now - previous).min(STEP_MAX),
            None => Duration::ZERO,
        };
        self.updated_at = Some(now);
        // This forgets removed members, and all members once this node no longer leads.
        self.members.retain(|id, _| progress.iter().any(|member| member.id == *id));
        let of_majority = last_of_majority(progress);
        let mut has_changed = false;
        for member in progress {
            let lag = self.members.entry(member.id).or_default();
            let was_lagging = lag.round.is_some();
            lag.measure_delay(member.matched, of_majority, step);
            lag.update(member, last, step);
            let is_lagging = lag.round.is_some();
            has_changed |= is_lagging != was_lagging;
        }
        has_changed
    }
}

/// Returns the last entry that a majority of the voters has.
fn last_of_majority(progress: &[Progress]) -> Index {
    let voters = progress.iter().filter(|member| member.role.is_voter());
    let mut matched: Vec<Index> = voters.map(|member| member.matched).collect();
    matched.sort_unstable();
    matched.iter().rev().nth(matched.len() / 2).copied().unwrap_or_default()
}

impl Lag {
    /// Compares with the majority, so that a load that delays all followers does not look like a lost quorum.
    fn measure_delay(&mut self, matched: Index, of_majority: Index, step: Duration) {
        if matched >= self.awaited {
            self.awaited = of_majority;
            self.delay = Duration::ZERO;
        } else {
            self.delay += step;
        }
    }

    /// `last` is the last entry of the leader, and `step` the time since the previous update.
    fn update(&mut self, member: &Progress, last: Index, step: Duration) {
        let has_advanced =
            member.matched > self.matched || member.received_bytes > self.received_bytes;
        self.received_bytes = member.received_bytes;
        self.matched = member.matched;
        // A member with all entries has nothing to acknowledge, so its silence does not count.
        if has_advanced || member.matched >= last {
            self.stalled = Duration::ZERO;
        } else {
            self.stalled += step;
        }
        self.round = self.next_round(member, last, step);
    }

    /// Returns the round in which the member is now, or `None` if it does not lag.
    fn next_round(&self, member: &Progress, last: Index, step: Duration) -> Option<Round> {
        if member.matched >= last {
            return None;
        }
        if let Some(Round { goal, elapsed }) = self.round {
            if member.matched < goal {
                return Some(Round { goal, elapsed: elapsed + step });
            }
            // The leader may have appended many entries during a long round, so another one follows.
            if elapsed >= STUCK {
                return Some(Round { goal: last, elapsed: Duration::ZERO });
            }
        }
        if member.needs_snapshot || self.stalled >= STUCK || self.delay >= DELAY_MAX {
            // The member lacked its entries before the first round, so that round starts at `STUCK` and never counts as short.
            return Some(Round { goal: last, elapsed: STUCK });
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use remex_model::VotingRole;

    use super::*;

    /// Observes a member every 100 ms. `positions` returns its last entry and that of the leader for each step.
    /// Returns the steps at which the member begins or ceases to lag.
    fn changes(steps: u32, positions: impl Fn(u64) -> (u64, u64)) -> Vec<u32> {
        let mut lags = Lags::default();
        let start = Instant::now();
        let has_changed = |step: &u32| {
            let (matched, last) = positions((*step).into());
            let progress = Progress {
                id: NodeId(2),
                role: VotingRole::Voter,
                matched: Index(matched),
                active: true,
                needs_snapshot: false,
                is_up_to_date: matched == last,
                received_bytes: 0,
                has_stalled_link: false,
                announced: Index(0),
            };
            lags.update(&[progress], Index(last), start + Duration::from_millis(100) * *step)
        };
        (0..steps).filter(has_changed).collect()
    }

    #[test]
    fn idle_member_and_member_with_slow_disk_do_not_lag() {
        assert_eq!(changes(200, |_| (7, 7)), [0; 0]);
        // Each sync takes 2 s, and stores the entries that had arrived before it.
        assert_eq!(changes(200, |step| (step / 20 * 20_000, (step + 20) * 1000)), [0; 0]);
    }

    #[test]
    fn member_lags_if_it_is_steadily_slower_than_the_majority() {
        for (speeds, lags_at_end) in [([3, 3, 1], true), ([3, 1, 1], false), ([3, 3, 3], false)] {
            let mut lags = Lags::default();
            let start = Instant::now();
            for step in 0..400 {
                let member = |(id, speed): (u64, u64)| Progress {
                    id: NodeId(id),
                    role: VotingRole::Voter,
                    matched: Index(speed * step),
                    active: true,
                    needs_snapshot: false,
                    is_up_to_date: false,
                    received_bytes: 0,
                    has_stalled_link: false,
                    announced: Index(0),
                };
                let progress: Vec<Progress> = (1..).zip(speeds).map(member).collect();
                lags.update(&progress, Index(3 * step), start + Duration::from_millis(100 * step));
            }
            assert_eq!(lags.is_lagging(NodeId(3)), lags_at_end, "{speeds:?}");
        }
    }

    #[test]
    fn member_that_lacks_one_entry_lags_until_it_has_it() {
        assert_eq!(changes(200, |step| (if step < 100 { 7 } else { 8 }, 8)), [30, 100]);
    }

    #[test]
    fn member_lags_until_it_is_near_the_end_of_a_growing_log() {
        // The member is down for 10 s. Then it takes entries twice as fast as the leader appends them.
        let positions = |step: u64| ((2 * step.saturating_sub(100)).min(step), step + 1);
        let [begin, end] = changes(400, positions)[..] else { panic!("the result alternates") };
        assert!(begin == 30 && (170..=200).contains(&end), "{begin} {end}");
    }
}
