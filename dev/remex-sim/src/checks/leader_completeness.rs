//! Check: a leader has all entries that were committed in earlier terms (Raft paper, figure 3 and
//! §5.4).

use remex_model::{Index, NodeId, Term};

use super::committed_log::CommittedLog;
use super::expected_log::ExpectedLog;
use crate::violation::CheckResult;

pub(crate) fn check(
    node: NodeId,
    log: &ExpectedLog,
    term: Term,
    committed_log: &CommittedLog,
) -> CheckResult {
    let last = committed_log.last_before(term);
    // Because of log matching, a log that has the last committed entry has all of them.
    ensure!(
        last == Index(0) || log.all.get(last) == committed_log.get(last),
        "leader_completeness",
        "node {node} leads term {term} without committed entry {last}; its log ends at {}",
        log.all.last()
    );
    Ok(())
}
