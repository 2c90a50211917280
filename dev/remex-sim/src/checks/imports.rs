//! Check: an imported key has the revision that it had in the other store, and the store reaches the revision of the import.
//! No node serves a revision that an import has skipped or overwritten.

use std::ops::Range;

use remex_command::{Import, ImportedChange, Index, Key, NodeId, Revision};
use remex_engine::Engine;
use remex_state::{Change, State};

use super::command::LoggedCommand;
use super::replay::Replay;
use super::timeline::Timeline;
use crate::coverage::Coverage;
use crate::violation::CheckResult;

const NAME: &str = "imports";

#[derive(Debug, Default)]
pub(crate) struct Imports {
    /// The skipped revisions, with the entry that has skipped them.
    gaps: Vec<(Index, Range<Revision>)>,
    /// The last entry that has ended the history, and its revision.
    overwritten: Timeline<(Index, Revision)>,
}

impl Imports {
    /// Replays a step, and looks for its keys among the changes that a node reports.
    pub(super) fn applied(
        &mut self,
        command: &LoggedCommand<'_>,
        import: &Import,
        reported: &[Change],
        replay: &mut Replay,
        coverage: &mut Coverage,
    ) -> CheckResult {
        if import.is_copy {
            coverage.imported_copies += 1;
            self.overwrite(
                command.index,
                import.revision.max(replay.revision()),
                &import.changes,
                replay,
            );
        } else {
            self.repeat(command, import, replay, coverage);
        }
        let is_reported = |imported: &ImportedChange| {
            let records =
                reported.iter().filter(|it| it.key == imported.key).flat_map(|it| &it.record);
            let mut found = records.map(|it| (it.mod_revision, &it.value));
            imported
                .record
                .as_ref()
                .is_none_or(|record| found.any(|it| it == (imported.revision, &record.value)))
        };
        ensure!(
            import.changes.iter().all(is_reported),
            NAME,
            "{command:?} has changed {reported:?}"
        );
        let revision = replay.revision();
        ensure!(
            command.receipt.revision == revision,
            NAME,
            "{command:?} must reach revision {revision}"
        );
        Ok(())
    }

    fn repeat(
        &mut self,
        command: &LoggedCommand<'_>,
        import: &Import,
        replay: &mut Replay,
        coverage: &mut Coverage,
    ) {
        for group in import.changes.chunk_by(|a, b| a.revision == b.revision) {
            if group[0].revision <= replay.revision() {
                coverage.imports_overtaken += 1;
                self.overwrite(command.index, replay.revision().next(), group, replay);
                continue;
            }
            self.skip_until(command.index, group[0].revision, replay);
            for ImportedChange { key, record, .. } in group {
                match record {
                    Some(record) => replay.put(key, &record.value, 0, 0),
                    None => replay.set(key, None),
                }
            }
            replay.end_revision();
        }
        if import.revision > replay.revision() {
            self.skip_until(command.index, import.revision, replay);
            replay.end_at(import.revision);
        }
    }

    /// The revision before `next` stays readable, so that a watch can start with `next`.
    fn skip_until(&mut self, index: Index, next: Revision, replay: &mut Replay) {
        let gap = replay.revision().next()..Revision(next.get() - 1);
        replay.end_at(gap.end);
        self.gaps.extend((!gap.is_empty()).then_some((index, gap)));
    }

    fn overwrite(
        &mut self,
        index: Index,
        revision: Revision,
        changes: &[ImportedChange],
        replay: &mut Replay,
    ) {
        changes.iter().for_each(|change| replay.set(&change.key, change.record.clone()));
        replay.end_at(revision);
        *self.overwritten.change(index) = (index, revision);
    }

    /// Returns the last entry up to `index` that has ended the history, and the oldest revision after it.
    pub(super) fn overwritten(&self, index: Index) -> (Index, Revision) {
        *self.overwritten.at(index)
    }

    /// Returns the first revision after the gap that contains a revision.
    pub(super) fn end_of_gap(&self, revision: Revision) -> Option<Revision> {
        self.gaps.iter().find(|(_, gap)| gap.contains(&revision)).map(|(_, gap)| gap.end)
    }

    pub(super) fn check<E: Engine>(&self, node: NodeId, state: &State<E>) -> CheckResult {
        let (oldest, (_, overwritten)) =
            (state.oldest_revision(), self.overwritten(state.applied()));
        ensure!(
            oldest >= overwritten,
            NAME,
            "node {node} serves {oldest} after an import at {overwritten}"
        );
        if let Some((_, gap)) = self.gaps.iter().rfind(|(since, _)| *since <= state.applied()) {
            let found = state.get(&Key::from("any"), Some(gap.start));
            ensure!(found.is_err(), NAME, "node {node} serves a skipped revision: {found:?}");
        }
        Ok(())
    }
}
