//! Check: a compaction succeeds exactly if its revision exists and is after the mark, so the mark never falls. Every node
//! has the mark that the log gives for its last applied entry, also after a crash or the installation of a snapshot.

use remex_command::{MaintenanceWrite, NodeId, Op, Revision};
use remex_engine::Engine;
use remex_state::State;

use super::command::LoggedCommand;
use super::timeline::Timeline;
use crate::coverage::Coverage;
use crate::violation::CheckResult;

const NAME: &str = "compaction_mark";

#[derive(Debug, Default)]
pub(crate) struct CompactionMarks(Timeline<Option<Revision>>);

impl CompactionMarks {
    pub(super) fn applied(
        &mut self,
        command: &LoggedCommand<'_>,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let Op::Maintenance(MaintenanceWrite::Compact(revision)) = command.proposal.op else {
            return Ok(());
        };
        let mark = *self.0.latest();
        let is_valid = mark < Some(revision) && revision <= command.receipt.revision;
        ensure!(is_valid == command.executed().is_some(), NAME, "{command:?} after {mark:?}");
        match is_valid {
            true => *self.0.change(command.index) = Some(revision),
            false => coverage.compactions_refused += 1,
        }
        Ok(())
    }

    pub(crate) fn check<E: Engine>(&self, node: NodeId, state: &State<E>) -> CheckResult {
        let (mark, expected) =
            (state.maintenance().get().compaction_mark, *self.0.at(state.applied()));
        ensure!(
            mark == expected,
            NAME,
            "node {node} has the mark {mark:?} instead of {expected:?}"
        );
        Ok(())
    }
}
