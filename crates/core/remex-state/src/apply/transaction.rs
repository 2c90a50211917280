//! Executes the selected branches of transactions.
//!
//! The module `plan` has already made all comparisons and checks, so nothing here can decline a transaction. The operations
//! run in order, and a read sees the writes before it.
//!
//! A slow read would delay all later log entries, so [`Reads`] limits the size of the results. The node that received the
//! request reads the missing keys afterwards, from the history.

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

/// Passes each read and write of the selected branches to `run`, and collects the results.
///
/// `branches` is the plan, from which each transaction takes one item: `true` if all its comparisons hold. This function
/// descends into inner transactions itself, so `run` never gets one.
pub(super) fn execute(
    transaction: Transaction,
    branches: &mut impl Iterator<Item = bool>,
    run: &mut impl FnMut(Operation) -> Result<OperationResult, Fatal>,
) -> Result<TransactionResult, Fatal> {
    let succeeded = branches.next().unwrap_or_default();
    let operations = if succeeded { transaction.then } else { transaction.otherwise };
    let execute_one = |operation| match operation {
        Operation::Write(Write::Transaction(inner)) => {
            let result = execute(*inner, branches, run)?;
            Ok(OperationResult::Write(WriteResult::Transaction(result)))
        }
        operation => run(operation),
    };
    let results = operations.into_iter().map(execute_one).collect::<Result<_, Fatal>>()?;
    Ok(TransactionResult { succeeded, results })
}

/// Plans and executes a transaction without writes, which needs no log entry. `Stop` is a refusal or a fatal error.
pub(super) fn read(
    state: &State<impl Engine>,
    transaction: Transaction,
) -> Result<TransactionResult, Stop> {
    // This limits the keys that comparisons visit in ranges. For a log entry, old cluster versions have a lower limit, but only
    // this node executes a read, so it can always use the higher one.
    let keys_max = Write::LARGE_RANGE_KEYS_MAX;
    let branches = Planner::new(state, &mut Fetched::new(), keys_max)
        .without_writes()
        .plan_transaction(&transaction)?;
    let mut reads = Reads::new();
    let mut run = |operation| match operation {
        Operation::Read(list) => reads.execute(state, list).map(OperationResult::Read),
        Operation::Write(write) => unreachable!("{write:?} in a read-only transaction"),
    };
    Ok(execute(transaction, &mut branches.into_iter(), &mut run)?)
}

fn memory_bytes(item: &Item) -> usize {
    ITEM_BYTES + item.key.bytes().len() + item.record.value.bytes.len()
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

    /// Returns the keys of a range as far as they fit into the limit, or `None` if reads are skipped.
    pub(super) fn execute<E: Engine>(
        &mut self,
        state: &State<E>,
        mut list: List,
    ) -> Result<Option<ListResponse>, Fatal> {
        let Some(bytes_left) = &mut self.bytes_left else { return Ok(None) };
        if *bytes_left == 0 {
            // No key fits any more, but `more` must still be exact. One key without its value is enough for that.
            list.limit = 1;
            list.keys_only = true;
        }
        let mut page = match state.list(&list) {
            Ok(page) => page,
            Err(ReadError::Fatal(fatal)) => return Err(fatal),
            Err(_) => unreachable!("the newest revision is always readable"),
        };
        for (position, item) in page.items.iter().enumerate() {
            // The first key of a transaction always fits, so that a value above the limit is still readable.
            let is_first = *bytes_left == READ_BYTES_MAX;
            *bytes_left = bytes_left.saturating_sub(memory_bytes(item));
            if *bytes_left == 0 && !is_first {
                page.items.truncate(position);
                page.more = true;
                break;
            }
        }
        Ok(Some(page))
    }
}
