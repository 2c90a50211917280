//! Check: a node syncs its term, its vote and its entries before it sends a message that promises
//! them (Raft paper, figure 2: "updated on stable storage before responding to RPCs").
//!
//! If a node sends a vote before it syncs the vote, only a crash at the right moment leads to two
//! leaders. This check finds the mistake without a crash.

use remex_consensus::Promise;
use remex_model::{Index, NodeId, Term};

use super::expected_log::{ExpectedLog, PendingWrite};
use crate::violation::CheckResult;

pub(crate) fn check(node: NodeId, log: &ExpectedLog, promise: Promise) -> CheckResult {
    let synced = log.synced_hard_state;
    let kept = match promise {
        Promise::Nothing => true,
        Promise::Term { term } => synced.term >= term,
        Promise::Vote { term, candidate } => {
            synced.term > term || (synced.term == term && synced.vote == Some(candidate))
        }
        Promise::Entries { term, last } => {
            // If the node has synced a later term, entries of a new leader may have replaced the
            // entries that the node had acknowledged.
            synced.term > term || (synced.term == term && holds(log, term, last))
        }
    };
    ensure!(
        kept,
        "promises_are_synced",
        "node {node} sends {promise:?}, but has synced only {synced:?} and the entries up to {}",
        log.synced_last()
    );
    Ok(())
}

/// Whether the entries up to `last` are synced as the leader of `term` has them. No unsynced write
/// of this term may change them. Unsynced writes of later terms do not matter, because a delayed
/// acknowledgement is still correct.
fn holds(log: &ExpectedLog, term: Term, last: Index) -> bool {
    let of_later_term =
        |write: &PendingWrite| write.hard_state.is_some_and(|state| state.term > term);
    let mut of_this_term = log.pending.iter().take_while(|write| !of_later_term(write));
    last <= log.synced_last()
        && !of_this_term.any(|write| !write.digests.is_empty() && write.first <= last)
}
