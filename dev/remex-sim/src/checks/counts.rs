//! Check: a count from the index equals the number of keys that a scan returns.
//!
//! The check also does the work of the thread that completes the index. It takes one step at a time, so counts meet
//! incomplete indexes too.

use remex_engine::Engine;
use remex_model::{Key, KeyRange, List, NodeId, Revision};
use remex_state::{ReadError, State, extend_count_index};

use crate::violation::{BrokenInvariant, CheckResult};

const NAME: &str = "counts";

/// Only one of this many entries is checked, which saves time. An error in the index stays, so a later check finds it.
const ENTRIES_APART: u64 = 4;

pub(super) fn check<E: Engine>(node: NodeId, state: &State<E>) -> CheckResult {
    let applied = state.applied().get();
    if !applied.is_multiple_of(ENTRIES_APART) {
        return Ok(());
    }
    state.trim_count_index(Revision(0));
    extend_count_index(|| state)
        .map_err(|error| (NAME, format!("node {node} cannot extend its index: {error}")))?;
    // The position in the log selects the revision, because a random number would change the run.
    let at = Revision(state.revision().get().saturating_sub((applied % 5).pow(2)));
    let keys = count_and_list(node, state, KeyRange::all(), at)?;
    if keys.is_empty() {
        return Ok(());
    }
    // The ends of this range fall into buckets, which the count must scan.
    let mut random = fastrand::Rng::with_seed(applied);
    let first = keys[random.usize(..keys.len())].bytes().clone();
    let second = keys[random.usize(..keys.len())].bytes().clone();
    let range = KeyRange { start: first.clone().min(second.clone()), end: Some(first.max(second)) };
    count_and_list(node, state, range, at).map(drop)
}

/// Returns the keys of a range if their number equals its count. Returns no keys for an unreadable revision.
fn count_and_list<E: Engine>(
    node: NodeId,
    state: &State<E>,
    range: KeyRange,
    at: Revision,
) -> Result<Vec<Key>, BrokenInvariant> {
    let mut request =
        List { range, limit: usize::MAX, keys_only: true, count_max: u64::MAX, ..List::default() };
    request.options.at = Some(at);
    let page = match state.list(&request) {
        Ok(page) => page,
        Err(ReadError::Fatal(error)) => {
            return Err((NAME, format!("node {node} cannot count at revision {at}: {error}")));
        }
        // Other checks decide which revisions must be readable.
        Err(_) => return Ok(Vec::new()),
    };
    let listed = page.items.len() as u64;
    let count = page.count;
    ensure!(count == Some(listed), NAME, "node {node} counts {count:?} of {listed} keys at {at}");
    Ok(page.items.into_iter().map(|item| item.key).collect())
}
