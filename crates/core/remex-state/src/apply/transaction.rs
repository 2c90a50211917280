//! Selects the branches of transactions, checks that their operations are possible, and reads keys for their
//! results.

use remex_engine::Engine;
use remex_model::{
    Comparison, Error, ErrorCode, Failure, Item, KeyRange, List, ListResponse, Operation,
    OperationResult, Outcome, Transaction, TransactionResult, Write, WriteResult, Written,
};

use super::condition::Fetched;
use crate::comparison::Comparer;
use crate::error::{Fatal, ReadError};
use crate::state::State;

/// Maximum size of all keys and values that one transaction returns, in bytes.
const READ_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Memory that a key in a result uses in addition to its name and value, in bytes.
const ITEM_BYTES: usize = 128;

/// The selected branch of each transaction in a command, in the order of their execution. True selects
/// [`Transaction::then`].
pub(super) type Branches = Vec<bool>;

/// The state of the preparation of one command.
#[derive(Debug, Default)]
struct Preparation {
    branches: Branches,
    /// Number of further keys that the ranges which are compared or deleted may have.
    keys_left: u64,
    comparer: Comparer,
}

impl Preparation {
    fn new(keys_max: u64) -> Self {
        Self { keys_left: keys_max, ..Self::default() }
    }

    /// Counts a key. Returns a failure above the limit for all ranges of a command.
    fn count_key(&mut self) -> Result<(), Failure> {
        self.keys_left = self.keys_left.checked_sub(1).ok_or(Failure::TooManyKeys)?;
        Ok(())
    }
}

/// Returns the selected branch of a transaction.
pub(super) fn branch(transaction: Transaction, succeeded: bool) -> Vec<Operation> {
    if succeeded { transaction.then } else { transaction.otherwise }
}

/// Executes the reads of one transaction. All results together have a size limit. The first result over the limit
/// ends early, and later reads return no keys. [`ListResponse::more`] shows that keys are missing.
#[derive(Debug)]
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
            // One key shows whether keys are missing in the result.
            list.limit = 1;
        }
        let mut page = match state.list(&list) {
            Ok(page) => page,
            Err(ReadError::Fatal(fatal)) => return Err(fatal),
            Err(_) => unreachable!("the newest revision is always readable"),
        };
        let mut fits = |item: &Item| {
            let bytes = ITEM_BYTES + item.key.bytes().len() + item.record.value.bytes.len();
            *left = left.checked_sub(bytes).unwrap_or_default();
            *left > 0
        };
        if let Some(position) = page.items.iter().position(|item| !fits(item)) {
            page.items.truncate(position);
            page.more = true;
        }
        Ok(Some(page))
    }
}

impl<E: Engine> State<E> {
    /// Executes a transaction at the newest revision. The transaction must be read-only:
    /// [`Transaction::is_read_only`].
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn read_transaction(&self, transaction: Transaction) -> Result<Outcome, Fatal> {
        // Only this node executes the transaction, so the cluster version does not matter.
        let (revision, mut preparation) =
            (self.revision(), Preparation::new(Write::LARGE_RANGE_KEYS_MAX));
        let prepared =
            self.prepare_transaction(&transaction, &mut Fetched::new(), &mut preparation)?;
        if let Err(failure) = prepared {
            return Ok(Outcome::Failed { revision, failure });
        }
        let mut branches = preparation.branches.into_iter();
        let result = self.read_branch(transaction, &mut branches, &mut Reads::new())?;
        let results = vec![WriteResult::Transaction(result)];
        Ok(Outcome::Written(Written { revision, results, repeated: false }))
    }

    fn read_branch(
        &self,
        transaction: Transaction,
        branches: &mut std::vec::IntoIter<bool>,
        reads: &mut Reads,
    ) -> Result<TransactionResult, Fatal> {
        let succeeded = branches.next().unwrap_or_default();
        let operations = branch(transaction, succeeded).into_iter();
        let results = operations.map(|operation| match operation {
            Operation::Read(list) => reads.execute(self, list).map(OperationResult::Read),
            Operation::Write(Write::Transaction(inner)) => {
                let result = self.read_branch(*inner, branches, reads)?;
                Ok(OperationResult::Write(WriteResult::Transaction(result)))
            }
            Operation::Write(write) => unreachable!("{write:?} in a read-only transaction"),
        });
        Ok(TransactionResult { succeeded, results: results.collect::<Result<_, Fatal>>()? })
    }

    pub(super) fn range_keys_max(&self) -> u64 {
        Write::range_keys_max(self.meta.membership.version())
    }

    /// Selects the branches of all transactions before anything is written. Returns a failure if a write is
    /// impossible.
    pub(super) fn select_branches(
        &self,
        writes: &[Write],
        fetched: &mut Fetched,
    ) -> Result<Result<Branches, Failure>, Fatal> {
        let granted = match writes.first() {
            Some(Write::GrantLease { lease, .. }) => Some(*lease),
            _ => None,
        };
        let mut preparation = Preparation::new(self.range_keys_max());
        for write in writes {
            match self.prepare(write, fetched, &mut preparation)? {
                Ok(()) => {}
                Err(Failure::LeaseNotFound(lease)) if granted == Some(lease) => {}
                Err(failure) => return Ok(Err(failure)),
            }
        }
        Ok(Ok(preparation.branches))
    }

    fn prepare(
        &self,
        write: &Write,
        fetched: &mut Fetched,
        preparation: &mut Preparation,
    ) -> Result<Result<(), Failure>, Fatal> {
        let lease_exists = |lease: u64| {
            let exists = lease == 0 || self.leases.live(lease).is_some();
            if exists { Ok(()) } else { Err(Failure::LeaseNotFound(lease)) }
        };
        Ok(match write {
            Write::Put { lease, .. } => lease_exists(*lease),
            Write::Auth(_) | Write::Admin(_) => {
                let detail = "a change of users or quotas must be the only write of its request";
                Err(Failure::Rejected(Box::new(Error::new(ErrorCode::BadRequest, detail))))
            }
            Write::Delete { .. }
            | Write::DeleteRange { .. }
            | Write::Set { .. }
            | Write::SetFirst { .. } => Ok(()),
            Write::SetLease { key, lease } => match self.current(key.bytes(), fetched)? {
                Some(_) => lease_exists(*lease),
                None => Err(Failure::KeyNotFound(key.clone())),
            },
            Write::GrantLease { lease, .. } if self.leases.exists(*lease) => {
                Err(Failure::LeaseExists(*lease))
            }
            Write::GrantLease { lease, .. } => self.leases.check_capacity(*lease),
            Write::RenewLease { lease } if self.leases.live(*lease).is_none() => {
                Err(Failure::LeaseNotFound(*lease))
            }
            Write::RevokeLease { lease } if !self.leases.exists(*lease) => {
                Err(Failure::LeaseNotFound(*lease))
            }
            Write::RenewLease { .. } | Write::RevokeLease { .. } => Ok(()),
            Write::Transaction(transaction) => {
                return self.prepare_transaction(transaction, fetched, preparation);
            }
        })
    }

    fn prepare_transaction(
        &self,
        transaction: &Transaction,
        fetched: &mut Fetched,
        preparation: &mut Preparation,
    ) -> Result<Result<(), Failure>, Fatal> {
        let mut succeeded = true;
        for comparison in &transaction.comparisons {
            match self.compare(comparison, fetched, preparation)? {
                Ok(is_true) => succeeded &= is_true,
                Err(failure) => return Ok(Err(failure)),
            }
            if !succeeded {
                break;
            }
        }
        preparation.branches.push(succeeded);
        let selected = if succeeded { &transaction.then } else { &transaction.otherwise };
        for operation in selected {
            let Operation::Write(write) = operation else { continue };
            if let Write::DeleteRange { range } = write
                && let Err(failure) = self.count_keys(range, preparation)?
            {
                return Ok(Err(failure));
            }
            if let Err(failure) = self.prepare(write, fetched, preparation)? {
                return Ok(Err(failure));
            }
        }
        Ok(Ok(()))
    }

    /// Counts the existing keys of a range.
    fn count_keys(
        &self,
        range: &KeyRange,
        preparation: &mut Preparation,
    ) -> Result<Result<(), Failure>, Fatal> {
        for found in self.records(range) {
            found?;
            if let Err(failure) = preparation.count_key() {
                return Ok(Err(failure));
            }
        }
        Ok(Ok(()))
    }

    fn compare(
        &self,
        comparison: &Comparison,
        fetched: &mut Fetched,
        preparation: &mut Preparation,
    ) -> Result<Result<bool, Failure>, Fatal> {
        if let Some(key) = comparison.range.as_key() {
            return Ok(preparation.comparer.holds(comparison, self.current(key.bytes(), fetched)?));
        }
        let mut is_empty = true;
        for found in self.records(&comparison.range) {
            let result = preparation.comparer.holds(comparison, Some(&found?.1));
            if result != Ok(true) {
                return Ok(result);
            }
            is_empty = false;
            if let Err(failure) = preparation.count_key() {
                return Ok(Err(failure));
            }
        }
        Ok(if is_empty { preparation.comparer.holds(comparison, None) } else { Ok(true) })
    }
}
