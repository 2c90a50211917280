//! Checks the responses that a client receives, and records them.

use remex_command::{
    Applied, ErrorCode, Failure, GetResponse, Op, OperationResult, Receipt, WriteResult,
};
use remex_testkit::linearizability::{Op as KeyOp, Outcome};

use super::{Client, ClientKind, ClientRequest, Operation};
use crate::checks::{failure, is_outdated, rejection, results};
use crate::environment::Environment;
use crate::violation::CheckResult;

const NAME: &str = "responses";

impl Client {
    /// Handles the response to a write.
    pub(super) fn complete_write(
        &mut self,
        receipt: &Receipt,
        env: &mut Environment,
    ) -> CheckResult {
        if let Some(Failure::SessionEnded(_)) = failure(receipt) {
            self.session = None;
            self.give_up(env);
            return Ok(());
        }
        let operation = self.current.take().expect("the client has an operation");
        if is_checked_in_log(&operation, receipt) {
            self.schedule_next(env);
            return Ok(());
        }
        self.update_session(&operation, receipt, env)?;
        let is_declined = matches!(receipt.applied, Applied::Declined(_));
        ensure!(
            !is_declined || is_outdated(receipt),
            NAME,
            "a possible write failed ({receipt:?}): {operation:?}"
        );
        let written = if is_declined { None } else { flatten(receipt, env) };
        match (written, &operation.ops[..]) {
            // The replay of the log checks the writes that are not part of the history.
            (_, []) => {}
            (Some(written), _) => self.record_written(operation, receipt, &written, env)?,
            (None, [(key, KeyOp::CompareAndSet { .. })]) => {
                env.coverage.refused += 1;
                self.known_values.remove(key);
                self.record(operation, Some(env.now_us), |_| Outcome::Refused);
            }
            (None, _) => {
                let detail = format!("a write without a condition was refused: {operation:?}");
                return Err((NAME, detail));
            }
        }
        self.schedule_next(env);
        Ok(())
    }

    fn record_written(
        &mut self,
        operation: Operation,
        receipt: &Receipt,
        results: &[WriteResult],
        env: &mut Environment,
    ) -> CheckResult {
        env.coverage.completed += 1;
        env.coverage.responses_deduplicated +=
            u64::from(matches!(receipt.applied, Applied::Repeated(_)));
        let misfit = || (NAME, format!("the response {receipt:?} does not fit {operation:?}"));
        if results.len() != operation.ops.len() {
            return Err(misfit());
        }
        let revision = receipt.revision;
        let mut existed = Vec::new();
        for ((key, op), result) in operation.ops.iter().zip(results) {
            let value = match op {
                KeyOp::Put { value } => Some(value),
                KeyOp::CompareAndSet { value, .. } => value.as_ref(),
                KeyOp::Get | KeyOp::Delete => None,
            };
            existed.push(match (value, result) {
                (Some(_), WriteResult::Put { version, .. }) => Some(*version > 1),
                (None, WriteResult::Deleted { count, .. }) => Some(*count > 0),
                _ => return Err(misfit()),
            });
            let known_value = value.map(|value| (value.clone(), revision));
            self.known_values.insert(key.clone(), known_value);
        }
        if let ClientKind::Probe { writes_left, .. } = &mut self.kind {
            *writes_left -= 1;
        }
        self.record(operation, Some(env.now_us), |position| Outcome::Written {
            revision: Some(revision.get()),
            existed: existed[position],
        });
        Ok(())
    }

    /// Handles the response to a read.
    pub(super) fn complete_read(
        &mut self,
        found: GetResponse,
        env: &mut Environment,
    ) -> CheckResult {
        let operation = self.current.take().expect("the client has an operation");
        env.coverage.completed += 1;
        let known_value = found.record.map(|record| {
            let value = String::from_utf8_lossy(&record.value.bytes).into_owned();
            (value, record.mod_revision)
        });
        for (key, _) in &operation.ops {
            self.known_values.insert(key.clone(), known_value.clone());
        }
        if let ClientKind::Probe { keys_left, .. } = &mut self.kind {
            *keys_left -= 1;
        }
        let outcome = match known_value {
            Some((value, revision)) => Outcome::found(value, Some(revision.get())),
            None => Outcome::Read(None),
        };
        self.record(operation, Some(env.now_us), |_| outcome.clone());
        self.schedule_next(env);
        Ok(())
    }
}

/// Returns whether only the log shows if a response is right. Such a response does not renew a session.
fn is_checked_in_log(operation: &Operation, receipt: &Receipt) -> bool {
    let ClientRequest::Write(proposal) = &operation.request else { return false };
    match (&proposal.op, rejection(receipt)) {
        (
            Op::Maintenance(_)
            | Op::Mirror(_)
            | Op::Backup(_)
            | Op::QueueDelete(_)
            | Op::ContinueDelete { .. },
            _,
        ) => true,
        // Another client has changed the same name first.
        (Op::Auth(_) | Op::Admin(_), Some(ErrorCode::Conflict | ErrorCode::NotFound)) => true,
        (_, Some(ErrorCode::Denied | ErrorCode::Unauthenticated | ErrorCode::QuotaExceeded)) => {
            operation.ops.is_empty()
        }
        _ => false,
    }
}

/// Replaces the result of a transaction by the results of its writes. Returns `None` if a comparison
/// was false.
fn flatten(receipt: &Receipt, env: &mut Environment) -> Option<Vec<WriteResult>> {
    let results = results(receipt);
    let [WriteResult::Transaction(transaction)] = &results[..] else {
        return Some(results.into_owned());
    };
    env.coverage.transactions_succeeded += u64::from(transaction.succeeded);
    env.coverage.transactions_failed += u64::from(!transaction.succeeded);
    let results = transaction.results.iter().filter_map(|result| match result {
        OperationResult::Write(result) => Some(result.clone()),
        OperationResult::Read(_) => None,
    });
    transaction.succeeded.then(|| results.collect())
}
