//! The batches of writes that followers have sent to this leader. The leader appends each batch to
//! its log at most once.
//!
//! A batch can arrive twice: the network duplicates it, or the follower sends it again after a
//! timeout. Each batch names the term whose leader may append it. A node is the leader of a term
//! only once, and never restarts in between, so this list stays in memory.

use std::collections::BTreeMap;

use remex_model::Term;

/// Number of batches of writes that the leader remembers for each run of a follower's process. If
/// an older batch arrives, the leader does not append it. The clients then get a timeout with an
/// unknown outcome.
const FORWARDS_MAX: usize = 4096;

/// How the leader has handled a batch of writes from a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForwardOutcome {
    /// The leader has appended the writes to its log, or no longer remembers a batch that old.
    Appended,
    /// The leader refused the writes. The follower may not have received this response.
    Refused,
}

/// The latest batches of writes from one run of a follower's process, and their outcomes.
#[derive(Debug, Default)]
struct Run {
    /// Batches up to this number are no longer in `forwards`.
    removed_up_to: u64,
    forwards: BTreeMap<u64, ForwardOutcome>,
}

/// The batches of writes that the leader of one term has received from followers.
#[derive(Debug, Default)]
pub(crate) struct ReceivedForwards {
    term: Term,
    runs: BTreeMap<u64, Run>,
}

impl ReceivedForwards {
    /// Returns how the leader of `term` has handled a batch of writes from a follower, or `None` if
    /// the batch is new.
    pub(crate) fn outcome(
        &mut self,
        term: Term,
        run_id: u64,
        batch: u64,
    ) -> Option<ForwardOutcome> {
        if self.term != term {
            *self = Self { term, runs: BTreeMap::new() };
        }
        let run = self.runs.get(&run_id)?;
        match batch <= run.removed_up_to {
            true => Some(ForwardOutcome::Appended),
            false => run.forwards.get(&batch).copied(),
        }
    }

    /// Stores how the leader has handled a new batch of writes from a follower.
    pub(crate) fn store(&mut self, run_id: u64, batch: u64, outcome: ForwardOutcome) {
        let run = self.runs.entry(run_id).or_default();
        let before = run.forwards.insert(batch, outcome);
        assert!(before.is_none(), "the leader handles a batch only once");
        if run.forwards.len() > FORWARDS_MAX
            && let Some((oldest, _)) = run.forwards.pop_first()
        {
            run.removed_up_to = oldest;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_new(received: &mut ReceivedForwards, term: u64, run_id: u64, batch: u64) -> bool {
        let is_new = received.outcome(Term(term), run_id, batch).is_none();
        if is_new {
            received.store(run_id, batch, ForwardOutcome::Appended);
        }
        is_new
    }

    #[test]
    fn forward_is_new_only_once() {
        let mut received = ReceivedForwards::default();
        let taken = [5, 3, 5, 4, 3, 6].map(|batch| is_new(&mut received, 1, 9, batch));
        assert_eq!(taken, [true, true, false, true, false, true]);
    }

    #[test]
    fn forward_numbers_are_separate_for_each_run_and_term() {
        let mut received = ReceivedForwards::default();
        let forwards = [(1, 1, 1), (1, 2, 1), (1, 1, 1), (2, 1, 1)];
        let taken =
            forwards.map(|(term, run_id, batch)| is_new(&mut received, term, run_id, batch));
        assert_eq!(taken, [true, true, false, true]);
    }

    #[test]
    fn received_forwards_have_a_limit() {
        let mut received = ReceivedForwards::default();
        for batch in (2..100_000).step_by(2) {
            assert!(is_new(&mut received, 1, 1, batch));
        }
        assert_eq!(received.runs[&1].forwards.len(), FORWARDS_MAX);
        assert!(!is_new(&mut received, 1, 1, 1), "forward 1 is older than the kept forwards");
    }

    #[test]
    fn repeated_forward_gets_the_same_refusal() {
        let mut received = ReceivedForwards::default();
        received.outcome(Term(1), 9, 5);
        received.store(9, 5, ForwardOutcome::Refused);
        assert_eq!(received.outcome(Term(1), 9, 5), Some(ForwardOutcome::Refused));
        assert_eq!(received.outcome(Term(2), 9, 5), None, "the next term has its own list");
    }
}
