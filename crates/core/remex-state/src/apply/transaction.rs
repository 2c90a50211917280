//! Executes the selected branches of transactions.

use remex_engine::Engine;
use remex_model::{
    Item, List, ListResponse, Operation, OperationResult, Transaction, TransactionResult, Write,
    WriteResult,
};

use super::plan::Planner;
use super::stop::Stop;
use crate::error::{Fatal, ReadError};
use crate::layers::Fetched;
use crate::state::State;

/// Maximum size of all keys and values that one transaction returns, in bytes. Only its first key may exceed it.
const READ_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Memory that a key in a result uses in addition to its name and value, in bytes.
const ITEM_BYTES: usize = 128;

/// Passes the reads and writes of the selected branches to `run`. It gets no inner transaction, only its operations.
pub(super) fn execute(
    transaction: Transaction,
    branches: &mut impl Iterator<Item = bool>,
    run: &mut impl FnMut(Operation) -> Result<OperationResult, Fatal>,
) -> Result<TransactionResult, Fatal> {
    let succeeded = branches.next().unwrap_or_default();
    let operations = if succeeded { transaction.then } else { transaction.otherwise };
    let results = operations.into_iter().map(|operation| match operation {
        Operation::Write(Write::Transaction(inner)) => {
            Ok(OperationResult::Write(WriteResult::Transaction(execute(*inner, branches, run)?)))
        }
        operation => run(operation),
    });
    Ok(TransactionResult { succeeded, results: results.collect::<Result<_, Fatal>>()? })
}

/// Executes a transaction without writes.
pub(super) fn read(
    state: &State<impl Engine>,
    transaction: Transaction,
) -> Result<TransactionResult, Stop> {
    // Only this node executes the transaction, so the cluster version does not matter.
    let keys_max = Write::LARGE_RANGE_KEYS_MAX;
    let branches = Planner::new(state, &mut Fetched::new(), keys_max)
        .without_writes()
        .plan_transaction(&transaction)?;
    let mut reads = Reads::new();
    Ok(execute(transaction, &mut branches.into_iter(), &mut |operation| match operation {
        Operation::Read(list) => reads.execute(state, list).map(OperationResult::Read),
        Operation::Write(write) => unreachable!("{write:?} in a read-only transaction"),
    })?)
}

/// Executes the reads of one transaction. All results together have a size limit. The first result over the limit
/// ends early, and later reads return no keys. [`ListResponse::more`] shows that keys are missing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reads {
    /// Remaining size in bytes. `None` skips all reads, because this node does not respond to the request.
    bytes_left: Option<usize>,
}

impl Reads {
    pub(super) fn new() -> Self {
        Self { bytes_left: Some(READ_BYTES_MAX) }
    }

    pub(super) fn skipped() -> Self {
        Self { bytes_left: None }
    }

    pub(super) fn execute<E: Engine>(
        &mut self,
        state: &State<E>,
        mut list: List,
    ) -> Result<Option<ListResponse>, Fatal> {
        let Some(left) = &mut self.bytes_left else { return Ok(None) };
        if *left == 0 {
            // One key shows whether keys are missing in the result, and its value may be large.
            list.limit = 1;
            list.keys_only = true;
        }
        let mut page = match state.list(&list) {
            Ok(page) => page,
            Err(ReadError::Fatal(fatal)) => return Err(fatal),
            Err(_) => unreachable!("the newest revision is always readable"),
        };
        let mut fits = |item: &Item| {
            let bytes = ITEM_BYTES + item.key.bytes().len() + item.record.value.bytes.len();
            let is_first = *left == READ_BYTES_MAX;
            *left = left.saturating_sub(bytes);
            is_first || *left > 0
        };
        if let Some(position) = page.items.iter().position(|item| !fits(item)) {
            page.items.truncate(position);
            page.more = true;
        }
        Ok(Some(page))
    }
}
