//! Check: a node applies only entries that its own log has synced. Otherwise the engine could
//! contain entries that the log loses in a crash. Before a node applies the removal of a member,
//! its log must also contain that this entry is committed, because the other nodes may not report
//! this again.

use remex_consensus::{Entry, EntryKind};
use remex_model::{MembershipChange, NodeId};

use super::expected_log::{EntryDigest, ExpectedLog};
use crate::violation::CheckResult;

const NAME: &str = "applied_is_synced";

pub(crate) fn check(node: NodeId, log: &ExpectedLog, entry: &Entry) -> CheckResult {
    let index = entry.index;
    let is_synced = log.synced.get(index) == Some(EntryDigest::of(entry));
    ensure!(is_synced, NAME, "node {node} applies entry {index} before it is synced");
    let leaves = entry.kind == EntryKind::Membership
        && MembershipChange::decode(entry.data.clone()).is_ok_and(|it| it.changes.is_empty());
    let known = log.synced_hard_state.commit;
    ensure!(
        !leaves || known >= index,
        NAME,
        "node {node} applies the removal of a member at entry {index}, but its log contains only commit index {known}"
    );
    Ok(())
}
