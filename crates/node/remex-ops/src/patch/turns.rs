//! [`Turns`]: when a node lets the other nodes write a key.
//!
//! The leader learns of a commit first, so it would win every race for a key, and a follower could retry until its deadline.
//! The winner does not see the refused writes. It pauses from time to time, and after every round once it has noticed other writers.

use std::time::{Duration, Instant};

use remex_model::Revision;

/// A turn ends after this time and this number of rounds, so pauses cost a single writer little.
const TURN: (Duration, u32) = (Duration::from_millis(100), 8);

/// Number of rounds after a write of another node that end with a pause.
const SHARED_ROUNDS: u32 = 8;

/// An election makes a round long, but the pause after it need not be.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The recent rounds of one key on this node.
#[derive(Debug, Default)]
pub(super) struct Turns {
    last_written: Option<Revision>,
    /// The start of this turn, and its number of rounds.
    turn: Option<(Instant, u32)>,
    shared_rounds: u32,
}

impl Turns {
    /// Records a round that has found the key at `read`, and whose last write has the revision `written`. Returns the pause
    /// after it.
    pub(super) fn pause_after(
        &mut self,
        read: Option<Revision>,
        written: Revision,
        (start, end): (Instant, Instant),
    ) -> Duration {
        if self.last_written.replace(written).is_some_and(|last| read != Some(last)) {
            self.note_conflict();
        }
        let (since, rounds) = self.turn.get_or_insert((start, 0));
        *rounds = rounds.saturating_add(1);
        if self.shared_rounds == 0 && (end - *since < TURN.0 || *rounds < TURN.1) {
            return Duration::ZERO;
        }
        (self.turn, self.shared_rounds) = (None, self.shared_rounds.saturating_sub(1));
        // A loser needs one round to learn of its refusal, and one to retry. The random part varies the order of the nodes.
        (end - start).mul_f64(2.0 + 2.0 * fastrand::f64()).min(PAUSE_MAX)
    }

    /// Records that another node writes the key too.
    pub(super) fn note_conflict(&mut self) {
        self.shared_rounds = SHARED_ROUNDS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_writer_pauses_rarely_and_one_of_several_always() {
        let (mut turns, start, round) = (Turns::default(), Instant::now(), TURN.0 / 50);
        let mut count_pauses = |revisions: std::ops::Range<u32>, step| {
            let pauses = revisions.step_by(step).map(|it| {
                let times = (start + round * it, start + round * (it + 1));
                turns.pause_after(Some(Revision(it.into())), Revision((it + 1).into()), times)
            });
            pauses.filter(|pause| *pause >= 2 * round).count()
        };
        assert_eq!(count_pauses(0..100, 1), 2);
        assert_eq!(count_pauses(101..121, 2), 10);
    }
}
