//! Checks the responses that a client receives, and records them.

use remex_model::{
    Failure, GetResponse, OperationResult, Outcome as Applied, WriteResult, Written,
};
use remex_testkit::linearizability::{Op, Outcome};

use super::{Client, ClientKind, ClientRequest, Operation};
use crate::checks::{compaction, is_outdated};
use crate::environment::Environment;
use crate::violation::CheckResult;

const NAME: &str = "responses";

impl Client {
    /// Handles the response to a write.
    pub(super) fn complete_write(
        &mut self,
        response: &Applied,
        env: &mut Environment,
    ) -> CheckResult {
        if let Applied::Failed { failure: Failure::SessionEnded(_), .. } = response {
            self.session = None;
            self.give_up(env);
            return Ok(());
        }
        let operation = self.current.take().expect("the client has an operation");
        // The check of the compaction mark decides whether a compaction may fail.
        if matches!(&operation.request, ClientRequest::Write(command) if compaction(command).is_some())
        {
            self.schedule_next(env);
            return Ok(());
        }
        self.update_session(&operation, response, env)?;
        let written = match response {
            Applied::Written(written) => flatten(written, env),
            Applied::Refused(_) => None,
            _ if is_outdated(response) => None,
            Applied::KeyReused { .. } | Applied::Failed { .. } => {
                return Err((
                    NAME,
                    format!("a possible write failed ({response:?}): {operation:?}"),
                ));
            }
        };
        match (written, &operation.ops[..]) {
            // The replay of the log checks the writes that are not part of the history.
            (_, []) => {}
            (Some(written), _) => self.record_written(operation, &written, env)?,
            (None, [(key, Op::CompareAndSet { .. })]) => {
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
        written: &Written,
        env: &mut Environment,
    ) -> CheckResult {
        env.coverage.completed += 1;
        env.coverage.responses_deduplicated += u64::from(written.repeated);
        let misfit = || (NAME, format!("the response {written:?} does not fit {operation:?}"));
        if written.results.len() != operation.ops.len() {
            return Err(misfit());
        }
        let revision = written.revision;
        let mut existed = Vec::new();
        for ((key, op), result) in operation.ops.iter().zip(&written.results) {
            let value = match op {
                Op::Put { value } => Some(value),
                Op::CompareAndSet { value, .. } => value.as_ref(),
                Op::Get | Op::Delete => None,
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

/// Replaces the result of a transaction by the results of its writes. Returns `None` if a comparison
/// was false.
fn flatten(written: &Written, env: &mut Environment) -> Option<Written> {
    let [WriteResult::Transaction(transaction)] = &written.results[..] else {
        return Some(written.clone());
    };
    env.coverage.transactions_succeeded += u64::from(transaction.succeeded);
    env.coverage.transactions_failed += u64::from(!transaction.succeeded);
    let results = transaction.results.iter().filter_map(|result| match result {
        OperationResult::Write(result) => Some(result.clone()),
        OperationResult::Read(_) => None,
    });
    transaction.succeeded.then(|| Written { results: results.collect(), ..*written })
}
