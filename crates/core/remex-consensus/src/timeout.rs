//! Election timeouts that a simulation can replay.
//!
//! The Raft library uses random timeouts, which cannot be replayed. The timeouts of this module
//! depend only on the term and the seed of the process. The core sets them in the Raft library
//! before each tick.

use remex_model::Term;

/// Position of a voter in the list of all voters, ordered by id.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rank {
    /// Number of voters with smaller ids.
    pub(crate) before: usize,
    /// Number of all voters.
    pub(crate) voters: usize,
}

impl Rank {
    /// Returns the slot of this voter in a term, and the number of slots. Each voter has its own
    /// slot in the range of timeouts, so two voters never get the same timeout and split the vote.
    /// The first slot changes with each term.
    fn slot(self, term: Term) -> (u64, u64) {
        let slots = self.voters.max(1) as u64;
        ((self.before as u64 + mix(term.get()) % slots) % slots, slots)
    }
}

/// Difference in ticks between the election timeouts of two voters after the leader has exited.
const SHORT_TIMEOUT_SLOT_TICKS: u64 = 2;

/// Calculates election timeouts.
#[derive(Debug)]
pub(crate) struct ElectionTimeout {
    seed: u64,
    ticks_min: usize,
    ticks_range: u64,
}

impl ElectionTimeout {
    pub(crate) fn new(seed: u64, election_ticks: usize) -> Self {
        Self { seed, ticks_min: election_ticks, ticks_range: (election_ticks as u64 / 2).max(1) }
    }

    /// Returns the timeout in ticks: between `election_ticks` and one and a half times this value.
    /// Each voter has its own part of this range.
    pub(crate) fn ticks(&self, term: Term, rank: Rank) -> usize {
        let (slot, slots) = rank.slot(term);
        let low = self.ticks_range * slot / slots;
        let high = self.ticks_range * (slot + 1) / slots;
        let draw = mix(self.seed ^ mix(term.get()));
        let extra = low + draw % (high - low).max(1);
        self.ticks_min + usize::try_from(extra).expect("extra is below election_ticks, a usize")
    }

    /// Returns the timeout in ticks after the leader has exited. At most `election_ticks`.
    pub(crate) fn short_ticks(&self, term: Term, rank: Rank) -> usize {
        let (slot, _) = rank.slot(term);
        let ticks = usize::try_from(SHORT_TIMEOUT_SLOT_TICKS * (slot + 1)).unwrap_or(usize::MAX);
        ticks.min(self.ticks_min)
    }
}

/// Finalizer of `SplitMix64` (Steele, Lea, Flood 2014). Each input bit affects all output bits.
pub(crate) fn mix(value: u64) -> u64 {
    let mut z = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn ranks(voters: usize) -> impl Iterator<Item = Rank> {
        (0..voters).map(move |before| Rank { before, voters })
    }

    #[test]
    fn timeouts_are_in_range_and_differ_between_voters() {
        for voters in 1..=7 {
            for term in (0..1000).map(Term) {
                let draw =
                    |rank: Rank| ElectionTimeout::new(rank.before as u64, 15).ticks(term, rank);
                let drawn: BTreeSet<usize> = ranks(voters).map(draw).collect();
                assert_eq!(drawn.len(), voters);
                assert!(drawn.iter().all(|ticks| (15..23).contains(ticks)), "{drawn:?}");
            }
        }
    }

    #[test]
    fn short_timeouts_differ_by_two_ticks() {
        let timeout = ElectionTimeout::new(1, 15);
        let drawn: BTreeSet<usize> =
            ranks(3).map(|rank| timeout.short_ticks(Term(7), rank)).collect();
        assert_eq!(drawn, BTreeSet::from([2, 4, 6]));
    }

    #[test]
    fn learner_has_an_election_timeout() {
        let outside = Rank { before: 0, voters: 0 };
        assert!((20..30).contains(&ElectionTimeout::new(1, 20).ticks(Term(1), outside)));
    }
}
