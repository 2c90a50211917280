//! Check: a compaction succeeds exactly if its revision exists and is after the mark, so the mark never falls. Every node
//! has the mark that the log gives for its last applied entry, also after a crash or the installation of a snapshot.

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{
    Batch, ExtendedCommand, Index, MaintenanceWrite, NodeId, Outcome, ProposalId, Revision,
};
use remex_state::State;

use crate::coverage::Coverage;
use crate::violation::CheckResult;

const NAME: &str = "compaction_mark";

/// Each mark with the entry that has set it, in ascending order.
#[derive(Debug, Default)]
pub(crate) struct CompactionMarks(Vec<(Index, Revision)>);

/// Returns the revision of an encoded command if it is a compaction.
pub(crate) fn compaction(command: &Bytes) -> Option<Revision> {
    match ExtendedCommand::decode(command).ok()?.maintenance()? {
        MaintenanceWrite::Compact(revision) => Some(revision),
        _ => None,
    }
}

impl CompactionMarks {
    /// Checks the compactions of an entry when the first node has applied the entry.
    pub(super) fn applied(
        &mut self,
        index: Index,
        batch: &Batch,
        outcomes: &[(ProposalId, Outcome)],
        coverage: &mut Coverage,
    ) -> CheckResult {
        for (proposed, (_, outcome)) in batch.commands.iter().zip(outcomes) {
            let Some(revision) = compaction(&proposed.command) else { continue };
            let mark = self.at(index);
            let is_valid = |current| mark < Some(revision) && revision <= current;
            match outcome {
                Outcome::Written(written) if is_valid(written.revision) => {
                    coverage.compactions += 1;
                    self.0.push((index, revision));
                }
                Outcome::Failed { revision: current, .. } if !is_valid(*current) => {
                    coverage.compactions_refused += 1
                }
                _ => {
                    return Err((
                        NAME,
                        format!("compaction to {revision} after {mark:?}: {outcome:?}"),
                    ));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn check<E: Engine>(&self, node: NodeId, state: &State<E>) -> CheckResult {
        let (mark, expected) =
            (state.maintenance().get().compaction_mark, self.at(state.applied()));
        ensure!(
            mark == expected,
            NAME,
            "node {node} has the mark {mark:?} instead of {expected:?}"
        );
        Ok(())
    }

    fn at(&self, index: Index) -> Option<Revision> {
        self.0.iter().rfind(|(since, _)| *since <= index).map(|(_, mark)| *mark)
    }
}
