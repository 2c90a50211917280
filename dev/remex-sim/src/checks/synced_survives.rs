//! Check: synced log entries survive a crash, and only the end of the unsynced entries can be lost.

use remex_consensus::HardState;
use remex_model::{Index, NodeId};

use super::expected_log::{EntryDigest, EntryDigests, ExpectedLog};
use crate::violation::CheckResult;

const NAME: &str = "synced_survives";

/// Checks the log of a restarted node: its entries from `first` on, and its hard state. The log
/// must contain all synced writes. It may also contain later writes in their order, and a part of
/// the last one.
///
/// The synced commit index must survive the crash too. Joint consensus requires that a node with an
/// entry still knows which earlier entries are committed.
pub(crate) fn check(
    node: NodeId,
    log: &ExpectedLog,
    hard_state: HardState,
    first: Index,
    digests: &[EntryDigest],
) -> CheckResult {
    let mut recovered = log.synced.clone();
    let last = recovered.last();
    ensure!(
        first <= last.next(),
        NAME,
        "node {node} lost the entries before {first}, but had synced entries up to {last}"
    );
    recovered.replace_from(first, digests);
    let commit_max = recovered.last();
    let fits = |state: &HardState| {
        (state.term, state.vote) == (hard_state.term, hard_state.vote)
            && state.commit.min(commit_max) <= hard_state.commit
    };
    let mut entries = log.synced.clone();
    let mut state = log.synced_hard_state;
    if entries == recovered && fits(&state) {
        return Ok(());
    }
    for write in &log.pending {
        state = write.hard_state.unwrap_or(state);
        let fits = fits(&state);
        if fits && entries == recovered {
            return Ok(());
        }
        if write.digests.is_empty() {
            continue;
        }
        entries.truncate(Index(write.first.get() - 1));
        if fits && is_torn(&entries, &write.digests, &recovered) {
            return Ok(());
        }
        entries.replace_from(write.first, &write.digests);
    }
    let detail = format!(
        "node {node} recovered entries {first} to {} and {hard_state:?}, but had synced entries \
         up to {} and {:?}, with {} unsynced writes",
        recovered.last(),
        log.synced.last(),
        log.synced_hard_state,
        log.pending.len()
    );
    Err((NAME, detail))
}

/// Whether the recovered log contains all earlier entries and only the first part of the last
/// write.
fn is_torn(before: &EntryDigests, digests: &[EntryDigest], recovered: &EntryDigests) -> bool {
    let Some(kept) = recovered.last().get().checked_sub(before.last().get()) else { return false };
    let Ok(kept) = usize::try_from(kept) else { return false };
    let Some(kept) = digests.get(..kept) else { return false };
    let mut expected = before.clone();
    expected.replace_from(before.last().next(), kept);
    expected == *recovered
}
