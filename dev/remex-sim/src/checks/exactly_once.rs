//! Check: no proposal is applied twice, and no value is written twice. A write that was sent again
//! takes effect once, whether a node forwarded it again or the client retried it with a request key
//! or in a session (Raft paper, §8). A retry has the outcome of the first attempt.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use remex_command::{
    Applied, Failure, Index, Op, ProposalId, Receipt, RequestKey, Write, WriteResult,
};

use super::command::{LoggedCommand, failure, is_outdated, rejection, results, writes};
use crate::coverage::Coverage;
use crate::violation::CheckResult;

const NAME: &str = "exactly_once";

/// Proposals and values that were applied, from the first node that applied each entry.
#[derive(Debug, Default)]
pub(crate) struct ExactlyOnce {
    proposals: BTreeMap<ProposalId, Index>,
    values: BTreeSet<Bytes>,
    /// The first outcome of each request.
    requests: BTreeMap<RequestKey, Receipt>,
    /// For each session, the first request whose outcome the client may still need.
    first_open: BTreeMap<u64, u64>,
}

impl ExactlyOnce {
    pub(super) fn check_id(&mut self, id: ProposalId, index: Index) -> CheckResult {
        let before = self.proposals.insert(id, index);
        ensure!(before.is_none(), NAME, "{id:?} was applied with {before:?} and entry {index}");
        Ok(())
    }

    /// Checks a command that its sender may execute.
    pub(super) fn check(
        &mut self,
        command: &LoggedCommand<'_>,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let LoggedCommand { index, proposal, receipt, .. } = command;
        let is_outdated =
            matches!(proposal.op, Op::Update { .. } | Op::Guarded { .. }) && is_outdated(receipt);
        coverage.outdated_writes += u64::from(is_outdated);
        // These outcomes leave the request key unused.
        let is_unstored = is_outdated || rejection(receipt).is_some();
        if let Some(key) = &proposal.request_key
            && (!is_unstored || self.requests.contains_key(key))
        {
            self.check_request(key.clone(), receipt, coverage)?;
        }
        for write in command.executed().and_then(writes).unwrap_or_default().iter() {
            let Write::Put { value, .. } = write else { continue };
            let is_new = self.values.insert(value.bytes.clone());
            ensure!(is_new, NAME, "{value:?} was written twice, again at {index}");
        }
        Ok(())
    }

    fn check_request(
        &mut self,
        key: RequestKey,
        receipt: &Receipt,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let is_repeated = matches!(receipt.applied, Applied::Repeated(_));
        if let RequestKey::Session(request) = &key {
            // The check of the leases decides whether the session may have ended.
            if let Some(Failure::SessionEnded(_)) = failure(receipt) {
                coverage.sessions_ended += 1;
                return Ok(());
            }
            let first_open = self.first_open.entry(request.lease).or_default();
            let is_old = request.number < *first_open;
            let is_refused = matches!(failure(receipt), Some(Failure::RequestTooOld(_)));
            ensure!(is_old == is_refused, NAME, "{request:?} after {first_open}: {receipt:?}");
            if is_old {
                coverage.session_requests_too_old += 1;
                return Ok(());
            }
            *first_open = request.first_open.max(*first_open);
            coverage.session_requests_repeated += u64::from(is_repeated);
        }
        let first = self.requests.get(&key);
        let is_right = match first {
            None => !is_repeated,
            Some(first) if first.applied.has_taken_effect() => {
                is_repeated
                    && (first.revision, branch(first)) == (receipt.revision, branch(receipt))
            }
            Some(first) => first == receipt,
        };
        ensure!(is_right, NAME, "{key:?} had the outcome {first:?}, and now has {receipt:?}");
        self.requests.entry(key).or_insert_with(|| receipt.clone());
        Ok(())
    }
}

/// Returns the branch that a transaction has taken.
fn branch(receipt: &Receipt) -> Option<bool> {
    let [WriteResult::Transaction(result)] = &results(receipt)[..] else { return None };
    Some(result.succeeded)
}
