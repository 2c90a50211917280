//! The committed log entries, as recorded by the checks.

use remex_model::{Index, NodeId, Term};

use super::expected_log::{EntryDigest, EntryDigests, ExpectedLog};
use crate::violation::CheckResult;

/// Digests of all entries that any node has considered committed.
#[derive(Debug, Default)]
pub(crate) struct CommittedLog {
    pub(crate) committed: EntryDigests,
    /// Terms in which the entries were committed, starting with entry 2. The entry itself may have
    /// an earlier term.
    terms: Vec<Term>,
}

impl CommittedLog {
    pub(crate) fn last(&self) -> Index {
        self.committed.last()
    }

    pub(crate) fn get(&self, index: Index) -> Option<EntryDigest> {
        self.committed.get(index)
    }

    /// Returns the last entry that was committed before this term.
    pub(crate) fn last_before(&self, term: Term) -> Index {
        let position = self.terms.iter().rposition(|&committed| committed < term);
        Index(position.map_or(1, |position| position as u64 + 2))
    }

    /// Records that a node considers its log committed up to `commit`. The node must have all
    /// entries that are already committed. `newly` checks each newly committed entry.
    pub(crate) fn extend(
        &mut self,
        (node, term): (NodeId, Term),
        log: &ExpectedLog,
        commit: Index,
        newly: impl Fn(Index, EntryDigest) -> CheckResult,
    ) -> CheckResult {
        if commit <= self.last() {
            return Ok(());
        }
        // Because of log matching, logs with the same last entry have the same earlier entries.
        let last = self.last();
        ensure!(
            last == Index(0) || log.all.get(last) == self.get(last),
            "leader_completeness",
            "node {node} commits entries up to {commit}, but has a different entry {last}"
        );
        while self.last() < commit {
            let index = self.last().next();
            let Some(digest) = log.all.get(index) else {
                let detail = format!("node {node} commits entry {index}, which it does not have");
                return Err(("quorum_durability", detail));
            };
            newly(index, digest)?;
            self.committed.replace_from(index, &[digest]);
            self.terms.push(term);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node won term 4 but was paused. Meanwhile the leader of term 5 committed entries of term
    /// 3. The node then led term 4 without these entries, which is harmless (seed 115238).
    #[test]
    fn a_leader_may_lack_what_was_committed_in_a_later_term() {
        let mut log = ExpectedLog::default();
        let old = EntryDigest { term: Term(3), hash: 7, changes_membership: false };
        log.all.replace_from(Index(2), &[old, old]);
        let mut committed_log = CommittedLog::default();
        let mut commit = |term, last| {
            committed_log
                .extend((NodeId(1), Term(term)), &log, Index(last), |_, _| Ok(()))
                .unwrap();
        };
        commit(3, 2);
        commit(5, 3);
        let needed = [3, 4, 5, 6].map(|term| committed_log.last_before(Term(term)));
        assert_eq!(needed, [Index(1), Index(2), Index(2), Index(3)]);
    }
}
