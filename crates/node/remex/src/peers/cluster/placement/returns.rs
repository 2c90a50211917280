//! Decides when the leadership returns to a preferred leader.
//!
//! 1. A preferred leader keeps the leadership.
//! 2. Any other leader hands over once a preferred voter has been healthy for its *wait*, and the last election and the last
//!    attempt are as long ago.
//! 3. Each attempt doubles the wait of that voter in advance, so it does not matter how the attempt or the leadership ends.
//!    Only the first move to a newly named voter is free.
//! 4. The waits are reset when a preferred leader has stayed in office for [`STABLE`], or the setting drops the voter.
//!
//! Only the leader changes a wait, and all members pass it on, so it outlasts elections and restarts of single nodes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use remex_model::{NodeId, Term};

const WAIT_MIN: Duration = Duration::from_secs(10);

/// The longest wait is about 11 minutes.
const DOUBLINGS_MAX: u8 = 6;

const STABLE: Duration = Duration::from_secs(300);

/// The wait of one voter. A newer value compares as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Backoff {
    pub(super) serial: u64,
    pub(super) doublings: u8,
}

impl Backoff {
    fn wait(self) -> Duration {
        WAIT_MIN * (1 << self.doublings.min(DOUBLINGS_MAX))
    }

    fn set(&mut self, doublings: u8) {
        if doublings != self.doublings {
            *self = Self { serial: self.serial.saturating_add(1), doublings };
        }
    }
}

/// What this node sees of a voter at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Observed {
    /// Whether the setting names it.
    pub(super) is_named: bool,
    pub(super) leads: bool,
    /// The run id of its process while it is healthy. A quick restart shows only in this number.
    pub(super) healthy_run: Option<u64>,
}

#[derive(Debug, Default)]
struct Voter {
    observed: Observed,
    healthy_since: Option<Instant>,
    backoff: Backoff,
    /// Whether it has had no chance to lead since the setting has named it.
    is_untried: bool,
}

impl Voter {
    fn observe(&mut self, observed: Observed, now: Instant) {
        if observed.healthy_run != self.observed.healthy_run {
            self.healthy_since = observed.healthy_run.map(|_| now);
        }
        if !observed.is_named {
            self.is_untried = true;
        } else if observed.leads || self.backoff.doublings > 0 {
            self.is_untried = false;
        }
        self.observed = observed;
    }

    fn has_waited(&self, since: Option<Instant>, now: Instant) -> bool {
        since.is_some_and(|since| now - since >= self.backoff.wait())
    }
}

#[derive(Debug, Default)]
pub(crate) struct Returns {
    voters: BTreeMap<NodeId, Voter>,
    term: Option<Term>,
    /// When the term began, or the last attempt of this node in it.
    calm_since: Option<Instant>,
}

impl Returns {
    /// Takes the current state of all voters. `local` is this node.
    pub(super) fn observe(
        &mut self,
        local: NodeId,
        term: Term,
        voters: &BTreeMap<NodeId, Observed>,
        now: Instant,
    ) {
        if self.term.replace(term) != Some(term) {
            self.calm_since = Some(now);
        }
        self.voters.retain(|id, _| voters.contains_key(id));
        let own = voters.get(&local).copied().unwrap_or_default();
        let is_stable = own.is_named && self.calm_since.is_some_and(|since| now - since >= STABLE);
        for (id, observed) in voters {
            let voter = self.voters.entry(*id).or_default();
            voter.observe(*observed, now);
            if own.leads && (is_stable || !observed.is_named) {
                voter.backoff.set(0);
            }
        }
    }

    /// Returns whether a voter has priority in a handover that happens anyway. Such a handover adds no election, so only a
    /// voter with a recent return must wait.
    pub(super) fn is_preferred(&self, id: NodeId, now: Instant) -> bool {
        let Some(voter) = self.voters.get(&id) else { return false };
        let is_trusted = voter.backoff.doublings == 0 || voter.has_waited(voter.healthy_since, now);
        voter.observed.is_named && is_trusted
    }

    /// Returns whether the leadership should return to a voter now.
    pub(super) fn is_due(&self, id: NodeId, now: Instant) -> bool {
        if self.voters.values().any(|voter| voter.observed.leads && voter.observed.is_named) {
            return false;
        }
        let Some(voter) = self.voters.get(&id) else { return false };
        voter.observed.is_named
            && voter.has_waited(voter.healthy_since, now)
            && voter.has_waited(self.calm_since, now)
    }

    /// Records an attempt, and returns the wait before the next one.
    pub(super) fn record_attempt(&mut self, id: NodeId, now: Instant) -> Duration {
        self.calm_since = Some(now);
        let voter = self.voters.entry(id).or_default();
        // The first move only follows the new setting, so it is no sign of flapping.
        if !std::mem::take(&mut voter.is_untried) {
            voter.backoff.set(voter.backoff.doublings.saturating_add(1));
        }
        voter.backoff.wait()
    }

    pub(super) fn backoffs(&self) -> BTreeMap<NodeId, Backoff> {
        self.voters.iter().map(|(id, voter)| (*id, voter.backoff)).collect()
    }

    /// Adopts the newer ones among the backoffs of a peer.
    pub(super) fn learn(&mut self, backoffs: &BTreeMap<NodeId, Backoff>) {
        for (id, voter) in &mut self.voters {
            if let Some(theirs) = backoffs.get(id) {
                voter.backoff = voter.backoff.max(*theirs);
            }
        }
    }
}
