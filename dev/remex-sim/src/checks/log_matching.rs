//! Check: if two logs have an entry with the same index and term, all earlier entries are the same
//! too (Raft paper, figure 3 and §5.3).

use std::collections::BTreeMap;

use remex_consensus::Entry;
use remex_model::{Index, NodeId, Term};

use super::expected_log::{EntryDigest, ExpectedLog};
use crate::violation::CheckResult;

const NAME: &str = "log_matching";

/// The digest of every entry that was ever written, and the term of its predecessor. By induction,
/// logs are equal if their entries have equal predecessors.
#[derive(Debug, Default)]
pub(crate) struct LogMatching(BTreeMap<(Index, Term), (EntryDigest, Term)>);

impl LogMatching {
    /// Checks entries that a node has appended to its log.
    pub(crate) fn check(
        &mut self,
        node: NodeId,
        log: &ExpectedLog,
        entries: &[Entry],
    ) -> CheckResult {
        let Some(first) = entries.first() else { return Ok(()) };
        let before = Index(first.index.get() - 1);
        let mut previous = log.all.get(before).map_or(Term(0), |digest| digest.term);
        for (position, entry) in entries.iter().enumerate() {
            let (index, term) = (entry.index, entry.term);
            let follows = index.get() == first.index.get() + position as u64 && term >= previous;
            ensure!(follows, NAME, "node {node}: entry {index} of term {term} does not follow");
            let this = (EntryDigest::of(entry), previous);
            let known = *self.0.entry((index, term)).or_insert(this);
            ensure!(known == this, NAME, "node {node} has another entry {index} of term {term}");
            previous = term;
        }
        Ok(())
    }

    /// Removes all entries after `last` from the expected Raft log. The only member of the cluster
    /// has lost these entries, and no other node has seen them.
    pub(crate) fn forget_after(&mut self, last: Index) {
        self.0.retain(|&(index, _), _| index <= last);
    }
}
