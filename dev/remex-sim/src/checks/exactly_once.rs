//! Check: no proposal is applied twice, and no value is written twice. A write that was sent again
//! takes effect once, whether a node forwarded it again or the client retried it with a request key
//! or in a session (Raft paper, §8). A retry has the outcome of the first attempt.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use remex_model::{
    Batch, ErrorCode, ExtendedCommand, Failure, Index, Outcome, ProposalId, RequestKey, Write,
    WriteResult, Written,
};

use super::compaction;
use crate::coverage::Coverage;
use crate::violation::{BrokenInvariant, CheckResult};

const NAME: &str = "exactly_once";

/// The writes of a command that took effect, and their results.
pub(super) type Executed<'a> = (Vec<Write>, &'a Written);

/// Proposals and values that were applied, from the first node that applied each entry.
#[derive(Debug, Default)]
pub(crate) struct ExactlyOnce {
    proposals: BTreeMap<ProposalId, Index>,
    values: BTreeSet<Bytes>,
    /// The first outcome of each request.
    requests: BTreeMap<RequestKey, Outcome>,
    /// For each session, the first request whose outcome the client may still need.
    first_open: BTreeMap<u64, u64>,
}

impl ExactlyOnce {
    /// Checks the commands of an entry. Returns the commands that took effect.
    pub(crate) fn check<'a>(
        &mut self,
        index: Index,
        batch: Batch,
        outcomes: &'a [(ProposalId, Outcome)],
        coverage: &mut Coverage,
    ) -> Result<Vec<Executed<'a>>, BrokenInvariant> {
        let mut executed = Vec::new();
        let (commands, count) = (batch.commands.len(), outcomes.len());
        ensure!(commands == count, NAME, "entry {index}: {commands} commands, {count} outcomes");
        for (proposed, (id, outcome)) in batch.commands.into_iter().zip(outcomes) {
            ensure!(proposed.id == *id, NAME, "entry {index}: the outcomes are out of order");
            if let Some(before) = self.proposals.insert(*id, index) {
                let detail = format!("{id:?} was applied with entry {before} and entry {index}");
                return Err((NAME, detail));
            }
            if compaction(&proposed.command).is_some() {
                continue;
            }
            let command = ExtendedCommand::decode(&proposed.command)
                .map_err(|error| (NAME, format!("entry {index}: {error}")))?;
            let (is_update, is_guarded) =
                (command.as_update().is_some(), command.guard().is_some());
            let command = command.to_released().unwrap_or_else(|| command.command().clone());
            // The refusal of these commands leaves their request key unused.
            let is_unstored = (is_update || is_guarded) && is_outdated(outcome);
            coverage.outdated_writes += u64::from(is_unstored);
            if let Some(key) = command.request_key
                && (!is_unstored || self.requests.contains_key(&key))
            {
                self.check_request(key, outcome, coverage)?;
            }
            let Outcome::Written(written @ Written { repeated: false, .. }) = outcome else {
                continue;
            };
            for write in &command.writes {
                let Write::Put { value, .. } = write else { continue };
                let is_new = self.values.insert(value.bytes.clone());
                ensure!(is_new, NAME, "{value:?} was written twice, again at {index}");
            }
            coverage.updates += u64::from(is_update);
            coverage.guarded_writes += u64::from(is_guarded);
            executed.push((command.writes, written));
        }
        Ok(executed)
    }

    fn check_request(
        &mut self,
        key: RequestKey,
        outcome: &Outcome,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let is_repeated = matches!(outcome, Outcome::Written(Written { repeated: true, .. }));
        if let RequestKey::Session(request) = &key {
            // The check of the leases decides whether the session may have ended.
            if let Outcome::Failed { failure: Failure::SessionEnded(_), .. } = outcome {
                coverage.sessions_ended += 1;
                return Ok(());
            }
            let first_open = self.first_open.entry(request.lease).or_default();
            let is_old = request.number < *first_open;
            let is_refused =
                matches!(outcome, Outcome::Failed { failure: Failure::RequestTooOld(_), .. });
            ensure!(is_old == is_refused, NAME, "{request:?} after {first_open}: {outcome:?}");
            if is_old {
                coverage.session_requests_too_old += 1;
                return Ok(());
            }
            *first_open = request.first_open.max(*first_open);
            coverage.session_requests_repeated += u64::from(is_repeated);
        }
        let first = self.requests.get(&key);
        let is_right = match (first, outcome) {
            (None, _) => !is_repeated,
            (Some(Outcome::Written(first)), Outcome::Written(again)) => {
                is_repeated && (first.revision, branch(first)) == (again.revision, branch(again))
            }
            (Some(first), again) => first == again,
        };
        ensure!(is_right, NAME, "{key:?} had the outcome {first:?}, and now has {outcome:?}");
        self.requests.entry(key).or_insert_with(|| outcome.clone());
        Ok(())
    }
}

/// Returns whether a condition or a guard has refused a command.
pub(crate) fn is_outdated(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Failed { failure: Failure::Rejected(error), .. } => {
            error.code == ErrorCode::RevisionMismatch
        }
        _ => matches!(outcome, Outcome::Refused(_)),
    }
}

/// Returns the branch that a transaction has taken.
fn branch(written: &Written) -> Option<bool> {
    let [WriteResult::Transaction(result)] = &written.results[..] else { return None };
    Some(result.succeeded)
}
