//! A command of the log as the checks see it. They do not use `Op::footprint`, because it is part of the code under test.

use std::borrow::Cow;

use remex_command::{
    Applied, Condition, Declined, ErrorCode, Failure, Index, Op, Proposal, Receipt, Write,
    WriteResult,
};

/// A proposal, and its receipt on the first node that has applied it.
#[derive(Debug)]
pub(super) struct LoggedCommand<'a> {
    pub(super) index: Index,
    pub(super) proposal: Proposal,
    pub(super) receipt: &'a Receipt,
    /// The id of the sender at this position of the log, or 0.
    pub(super) user_id: u64,
}

impl LoggedCommand<'_> {
    /// Returns the operation unless it was declined, or an earlier attempt was applied.
    pub(super) fn executed(&self) -> Option<&Op> {
        self.receipt.applied.has_taken_effect().then_some(&self.proposal.op)
    }
}

pub(super) fn conditions(op: &Op) -> &[Condition] {
    match op {
        Op::Writes { conditions, .. } => conditions,
        Op::Irregular(irregular) => &irregular.conditions,
        _ => &[],
    }
}

/// Returns the writes of keys and leases, or `None` for another kind of operation.
pub(super) fn writes(op: &Op) -> Option<Cow<'_, [Write]>> {
    Some(match op.regular() {
        Op::Writes { writes, .. } | Op::DeleteStep { writes, .. } | Op::Guarded { writes, .. } => {
            writes.into()
        }
        Op::Transaction(transaction) => vec![Write::Transaction(transaction.clone())].into(),
        Op::Update { put, .. } => put
            .iter()
            .map(|put| Write::Put { key: put.key.clone(), value: put.value.clone(), lease: 0 })
            .collect(),
        _ => return None,
    })
}

/// Returns a result for each write, in the same form for a first attempt and for a retry.
pub(crate) fn results(receipt: &Receipt) -> Cow<'_, [WriteResult]> {
    match &receipt.applied {
        Applied::Written(results) | Applied::Repeated(results) => results.into(),
        Applied::Transaction(result) => vec![WriteResult::Transaction(result.clone())].into(),
        &Applied::Deleted(count) => vec![WriteResult::Deleted { count, previous: None }].into(),
        _ => Cow::default(),
    }
}

pub(crate) fn failure(receipt: &Receipt) -> Option<&Failure> {
    let Applied::Declined(Declined::Failed(failure)) = &receipt.applied else { return None };
    Some(failure)
}

/// Returns why the rules of the cluster have forbidden a command.
pub(crate) fn rejection(receipt: &Receipt) -> Option<ErrorCode> {
    let Failure::Rejected(error) = failure(receipt)? else { return None };
    Some(error.code)
}

/// Returns whether a condition or a guard has refused a command.
pub(crate) fn is_outdated(receipt: &Receipt) -> bool {
    matches!(receipt.applied, Applied::Declined(Declined::Condition { .. }))
        || rejection(receipt) == Some(ErrorCode::RevisionMismatch)
}
