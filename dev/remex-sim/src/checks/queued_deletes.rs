//! Check: a queued delete removes exactly the keys that its range had when it was queued, unless they were written again. Every
//! node knows its progress, also after a crash or a snapshot, so any leader can finish it.

use std::collections::VecDeque;

use remex_command::{Applied, ErrorCode, KeyRange, NodeId, Receipt, Revision};
use remex_engine::Engine;
use remex_state::State;

use super::command::{LoggedCommand, rejection};
use super::replay::Replay;
use super::timeline::Timeline;
use crate::coverage::Coverage;
use crate::violation::CheckResult;

const NAME: &str = "queued_deletes";

const UNFINISHED_MAX: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Unfinished {
    remaining: KeyRange,
    through: Revision,
    count: u64,
}

#[derive(Debug, Default)]
pub(crate) struct QueuedDeletes(Timeline<VecDeque<Unfinished>>);

impl QueuedDeletes {
    pub(crate) fn has_unfinished(&self) -> bool {
        !self.0.latest().is_empty()
    }

    pub(super) fn queued(
        &mut self,
        command: &LoggedCommand<'_>,
        range: &KeyRange,
        replay: &Replay,
    ) -> CheckResult {
        let is_full = self.0.latest().len() == UNFINISHED_MAX;
        let expected = is_full.then_some(ErrorCode::Overloaded);
        ensure!(rejection(command.receipt) == expected, NAME, "{command:?} must have {expected:?}");
        if !is_full {
            let delete =
                Unfinished { remaining: range.clone(), through: replay.revision(), count: 0 };
            self.0.change(command.index).push_back(delete);
        }
        Ok(())
    }

    /// Replays a step, and checks its receipt.
    pub(super) fn continued(
        &mut self,
        command: &LoggedCommand<'_>,
        keys_max: u32,
        replay: &mut Replay,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let (queue, mut count) = (self.0.change(command.index), 0);
        if let Some(delete) = queue.front_mut() {
            let keys =
                replay.within(&delete.remaining).map(|(key, it)| (key.clone(), it.mod_revision));
            let mut keys = Vec::from_iter(keys).into_iter();
            for (key, written) in keys.by_ref().take(keys_max as usize) {
                if written <= delete.through {
                    delete.count += 1;
                    replay.set(&key, None);
                } else {
                    coverage.keys_newer_than_queued_delete += 1;
                }
            }
            replay.end_revision();
            count = delete.count;
            match keys.next() {
                Some((key, _)) => delete.remaining.start = key.bytes().clone(),
                None => drop(queue.pop_front()),
            }
        }
        let expected = Receipt { revision: replay.revision(), applied: Applied::Deleted(count) };
        ensure!(*command.receipt == expected, NAME, "{command:?} must have {expected:?}");
        Ok(())
    }

    pub(super) fn check<E: Engine>(&self, node: NodeId, state: &State<E>) -> CheckResult {
        let found = state.queued_deletes().filter_map(|it| {
            Some(Unfinished {
                remaining: it.remaining.clone()?,
                through: it.through,
                count: it.count,
            })
        });
        let (found, expected) = (VecDeque::from_iter(found), self.0.at(state.applied()));
        ensure!(found == *expected, NAME, "node {node} has {found:?} instead of {expected:?}");
        Ok(())
    }
}
