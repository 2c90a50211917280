//! Check: all steps of a range delete are one request. They keep the keys that were written after the first step was
//! prepared, count each deleted key once, and have no effect after the last step.

use std::collections::BTreeMap;

use remex_command::{Applied, DeleteStep, Receipt, RequestKey, Revision, Write, WriteResult};

use super::command::LoggedCommand;
use super::replay::Replay;
use crate::coverage::Coverage;
use crate::violation::CheckResult;

const NAME: &str = "delete_steps";

#[derive(Debug)]
struct Progress {
    through: Revision,
    count: u64,
    /// The revision of the store after the last step.
    ended: Option<Revision>,
}

#[derive(Debug, Default)]
pub(crate) struct DeleteSteps(BTreeMap<RequestKey, Progress>);

impl DeleteSteps {
    /// Replays a step, and checks its receipt.
    pub(super) fn applied(
        &mut self,
        command: &LoggedCommand<'_>,
        step: &DeleteStep,
        writes: &[Write],
        replay: &mut Replay,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let mut first = Progress { through: step.through, count: 0, ended: None };
        let progress = match command.proposal.request_key.clone() {
            Some(key) => self.0.entry(key).or_insert(first),
            None => &mut first,
        };
        let expected = if let Some(revision) = progress.ended {
            coverage.delete_steps_after_end += 1;
            let deleted = WriteResult::Deleted { count: progress.count, previous: None };
            Receipt { revision, applied: Applied::Repeated(vec![deleted]) }
        } else {
            coverage.deletes_resumed += u64::from(step.through != progress.through);
            for write in writes {
                let Write::Delete { key } = write else { unreachable!("a step only deletes keys") };
                match replay.records().get(key) {
                    Some(record) if record.mod_revision <= progress.through => {
                        progress.count += 1;
                        replay.set(key, None);
                    }
                    kept => coverage.keys_newer_than_delete += u64::from(kept.is_some()),
                }
            }
            replay.end_revision();
            progress.ended = step.is_last.then(|| replay.revision());
            Receipt { revision: replay.revision(), applied: Applied::Deleted(progress.count) }
        };
        ensure!(*command.receipt == expected, NAME, "{command:?} must have {expected:?}");
        Ok(())
    }
}
