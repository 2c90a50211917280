//! Finds the members that do not keep up with the leader, whatever the reason is.
//!
//! The number of missing entries says little, because it depends on the load. A member lags once it needs a
//! snapshot, or has acknowledged none of its missing entries for [`STUCK`]. It has caught up once it receives all
//! entries that it lacked within this time (Raft thesis §4.2.1). So a member with a slow disk does not lag.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use remex_consensus::Progress;
use remex_model::{Index, NodeId};

use crate::config::timeouts::STUCK;

/// A pause of the leader counts at most this long, because acknowledgements may wait in its sockets.
const STEP_MAX: Duration = Duration::from_millis(250);

/// What the leader has observed since its election.
#[derive(Debug, Default)]
pub(super) struct Lags {
    members: BTreeMap<NodeId, Lag>,
    updated_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct Lag {
    matched: Index,
    /// Time for which the member has lacked entries without acknowledging one.
    stalled: Duration,
    /// While the member lags: the entry that it must reach, and the time since this entry was the last one.
    goal: Option<(Index, Duration)>,
}

impl Lags {
    pub(super) fn is_lagging(&self, id: NodeId) -> bool {
        self.members.get(&id).is_some_and(|lag| lag.goal.is_some())
    }

    /// Takes the progress of all members, which is empty on a follower. Returns whether a member has begun or
    /// ceased to lag.
    pub(super) fn update(&mut self, progress: &[Progress], last: Index, now: Instant) -> bool {
        let step = self.updated_at.replace(now).map_or(Duration::ZERO, |at| now - at).min(STEP_MAX);
        self.members.retain(|id, _| progress.iter().any(|member| member.id == *id));
        let mut has_changed = false;
        for member in progress {
            let lag = self.members.entry(member.id).or_default();
            let was_lagging = lag.goal.is_some();
            lag.update(member, last, step);
            has_changed |= was_lagging != lag.goal.is_some();
        }
        has_changed
    }
}

impl Lag {
    fn update(&mut self, member: &Progress, last: Index, step: Duration) {
        let has_advanced = std::mem::replace(&mut self.matched, member.matched) < member.matched;
        let is_complete = member.matched >= last;
        self.stalled =
            if has_advanced || is_complete { Duration::ZERO } else { self.stalled + step };
        self.goal = match self.goal {
            _ if is_complete => None,
            Some((goal, age)) if member.matched < goal => Some((goal, age + step)),
            Some((_, age)) if age >= STUCK => Some((last, Duration::ZERO)),
            _ if member.needs_snapshot || self.stalled >= STUCK => Some((last, STUCK)),
            _ => None,
        };
    }
}

#[cfg(test)]
mod tests {
    use remex_model::VotingRole;

    use super::*;

    /// Observes a member every 100 ms. `positions` returns its last entry and that of the leader for each step.
    /// Returns the steps at which the member begins or ceases to lag.
    fn changes(steps: u32, positions: impl Fn(u64) -> (u64, u64)) -> Vec<u32> {
        let (mut lags, start) = (Lags::default(), Instant::now());
        let has_changed = |step: &u32| {
            let (matched, last) = positions((*step).into());
            let progress = Progress {
                id: NodeId(2),
                role: VotingRole::Voter,
                matched: Index(matched),
                active: true,
                needs_snapshot: false,
                is_up_to_date: matched == last,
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
