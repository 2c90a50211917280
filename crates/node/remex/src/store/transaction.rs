//! Transactions: conditions select which operations are applied.

use bytes::Bytes;
use remex_model::{
    Comparison, Error, ErrorCode, Field, Key, KeyRange, List, Operation, OperationResult, Relation,
    RequestKey, Revision, Transaction as Model, TransactionResult as ModelResult, Value, Write,
    WriteResult,
};

use super::{Entry, Store};

/// Operations of a [`Transaction`], in the order of their execution. A read sees the writes before it. Each key
/// can be written only once.
#[derive(Clone, Debug, Default)]
#[must_use = "nothing happens before `Store::transaction`"]
pub struct Operations {
    operations: Vec<Operation>,
}

impl Operations {
    /// Returns a list without operations.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a write that sets a key.
    pub fn put(self, key: impl Into<Key>, value: impl Into<Value>) -> Self {
        self.put_leased(key, value, 0)
    }

    /// Adds a write that sets a key, and attaches the key to a lease.
    pub fn put_leased(self, key: impl Into<Key>, value: impl Into<Value>, lease: u64) -> Self {
        self.write(Write::Put { key: key.into(), value: value.into(), lease })
    }

    /// Adds a write that deletes a key.
    pub fn delete(self, key: impl Into<Key>) -> Self {
        self.write(Write::Delete { key: key.into() })
    }

    /// Adds a write that deletes all keys with a prefix. The transaction fails above 125,000 keys or 20 MiB.
    pub fn delete_prefix(self, prefix: impl Into<Key>) -> Self {
        self.write(Write::DeleteRange { range: KeyRange::prefix(prefix.into().bytes().clone()) })
    }

    /// Adds a read of a key.
    pub fn get(self, key: impl Into<Key>) -> Self {
        self.read(KeyRange::single(&key.into()), 1)
    }

    /// Adds a read of the first `limit` keys with a prefix.
    pub fn list(self, prefix: impl Into<Key>, limit: usize) -> Self {
        self.read(KeyRange::prefix(prefix.into().bytes().clone()), limit)
    }

    /// Adds an inner transaction. Its conditions are checked before the first operation of the outer transaction.
    /// [`Transaction::named`] has no effect on it.
    pub fn transaction(self, inner: Transaction) -> Self {
        self.write(Write::Transaction(Box::new(inner.model)))
    }

    fn write(mut self, write: Write) -> Self {
        self.operations.push(Operation::Write(write));
        self
    }

    fn read(mut self, range: KeyRange, limit: usize) -> Self {
        self.operations.push(Operation::Read(List { range, limit, ..List::default() }));
        self
    }
}

/// Conditions, and the operations that depend on them. All writes have the same revision.
///
/// ```no_run
/// # async fn example(store: remex::Store) -> Result<(), remex::Error> {
/// use remex::{Operations, Transaction};
///
/// let transaction = Transaction::new()
///     .if_absent("leader")
///     .then(Operations::new().put("leader", "me"))
///     .otherwise(Operations::new().get("leader"));
/// let result = store.transaction(transaction).await?;
/// if !result.succeeded {
///     println!("the leader is {:?}", result.results[0].entries()[0].text());
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
#[must_use = "nothing happens before `Store::transaction`"]
pub struct Transaction {
    model: Model,
    name: Option<RequestKey>,
}

impl Transaction {
    /// Returns a transaction without conditions and operations.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the condition that a key does not exist.
    pub fn if_absent(self, key: impl Into<Key>) -> Self {
        self.compare(KeyRange::single(&key.into()), Relation::Equal, Field::Version(0))
    }

    /// Adds the condition that a key exists.
    pub fn if_exists(self, key: impl Into<Key>) -> Self {
        self.compare(KeyRange::single(&key.into()), Relation::NotEqual, Field::Version(0))
    }

    /// Adds the condition that the last write to a key was at this revision.
    pub fn if_revision(self, key: impl Into<Key>, revision: Revision) -> Self {
        let field = Field::ModRevision(revision.get());
        self.compare(KeyRange::single(&key.into()), Relation::Equal, field)
    }

    /// Adds the condition that a key exists and that its value has exactly these bytes.
    pub fn if_value(self, key: impl Into<Key>, value: impl Into<Value>) -> Self {
        let field = Field::Value(value.into().bytes);
        self.compare(KeyRange::single(&key.into()), Relation::Equal, field)
    }

    /// Adds any other condition. It must hold for each existing key in the range.
    pub fn compare(mut self, range: KeyRange, relation: Relation, field: Field) -> Self {
        self.model.comparisons.push(Comparison { range, relation, field });
        self
    }

    /// Sets the operations that are applied if all conditions hold.
    pub fn then(mut self, operations: Operations) -> Self {
        self.model.then = operations.operations;
        self
    }

    /// Sets the operations that are applied if a condition does not hold.
    pub fn otherwise(mut self, operations: Operations) -> Self {
        self.model.otherwise = operations.operations;
        self
    }

    /// Sets a unique name for the transaction, which makes retries safe. See [`super::Batch::named`].
    pub fn named(mut self, name: impl Into<String>) -> Self {
        self.name = Some(RequestKey::Text(Bytes::from(name.into())));
        self
    }
}

/// The result of a [`Transaction`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionResult {
    /// Whether all conditions held.
    pub succeeded: bool,
    /// The store's revision after the transaction. All writes of the transaction have this revision.
    pub revision: Revision,
    /// One result for each applied operation, in order.
    pub results: Vec<Applied>,
    /// Whether an earlier transaction of the same name had been applied. Then this is the result of the earlier
    /// one, without the entries that it read.
    pub repeated: bool,
}

/// The result of one operation of a [`Transaction`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// A key was set.
    Put {
        /// The revision at which the key was created.
        create_revision: Revision,
        /// The number of writes to the key since it was created.
        version: u64,
    },
    /// Keys were deleted.
    Delete {
        /// The number of deleted keys.
        count: u64,
    },
    /// Keys were read.
    Read {
        /// The entries in the order of their keys.
        entries: Vec<Entry>,
        /// Whether entries are missing: because of the limit of the read, because the transaction has read more
        /// than 4 MiB, or because the result is repeated.
        more: bool,
    },
    /// An inner transaction was applied.
    Transaction {
        /// Whether all conditions of the inner transaction held.
        succeeded: bool,
        /// One result for each applied operation of the inner transaction.
        results: Vec<Applied>,
    },
}

impl Applied {
    /// Returns the entries of a read. Other operations have none.
    #[must_use]
    pub fn entries(&self) -> &[Entry] {
        if let Self::Read { entries, .. } = self { entries } else { &[] }
    }

    fn new(result: OperationResult) -> Result<Self, Error> {
        Ok(match result {
            OperationResult::Read(None) => Self::Read { entries: Vec::new(), more: true },
            OperationResult::Read(Some(page)) => {
                let entry = |item: remex_model::Item| Entry::new(item.key, item.record);
                Self::Read { entries: page.items.into_iter().map(entry).collect(), more: page.more }
            }
            OperationResult::Write(WriteResult::Put { create_revision, version, .. }) => {
                Self::Put { create_revision, version }
            }
            OperationResult::Write(WriteResult::Deleted { count, .. }) => Self::Delete { count },
            OperationResult::Write(WriteResult::Transaction(inner)) => {
                Self::Transaction { succeeded: inner.succeeded, results: applied(inner)? }
            }
            OperationResult::Write(WriteResult::Lease { .. } | WriteResult::Set) => {
                return Err(wrong_result());
            }
        })
    }
}

fn applied(result: ModelResult) -> Result<Vec<Applied>, Error> {
    result.results.into_iter().map(Applied::new).collect()
}

fn wrong_result() -> Error {
    let detail = "the result of the transaction does not match its operations";
    Error::new(ErrorCode::Internal, detail).effect_unknown()
}

impl Store {
    /// Executes a transaction. A condition that does not hold is not an error: [`TransactionResult::succeeded`] is then
    /// false. A transaction without writes is as fast as a read.
    ///
    /// # Errors
    /// - [`ErrorCode::BadRequest`] if the transaction writes a key more than once.
    /// - [`ErrorCode::RequestTooLarge`] if it has more than [`crate::Limits::transaction_operations_max`] conditions
    ///   or operations, deletes a range with more than 125,000 keys, or replaces more than 20 MiB.
    /// - [`ErrorCode::Conflict`] if an earlier transaction of the same name had other content.
    /// - All errors of [`Store::put`]. The message has the position of the operation that caused the error.
    pub async fn transaction(&self, transaction: Transaction) -> Result<TransactionResult, Error> {
        let Transaction { model, name } = transaction;
        let command = remex_model::Command {
            request_key: name,
            writes: vec![Write::Transaction(Box::new(model))],
            ..remex_model::Command::default()
        };
        let mut written = self.write(command).await?;
        let Some(WriteResult::Transaction(result)) = written.results.pop() else {
            return Err(wrong_result());
        };
        Ok(TransactionResult {
            succeeded: result.succeeded,
            revision: written.revision,
            results: applied(result)?,
            repeated: written.repeated,
        })
    }
}
