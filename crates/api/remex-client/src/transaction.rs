//! Transactions: conditions select which operations are applied.

use std::ops::Range;

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use crate::{Call, Client, Error, ExactValue, Item, Response};

/// Operations of a [`Transaction`], in the order of their execution. A read sees the writes before it. Each key
/// can be written only once.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Operations {
    operations: Vec<Box<RawValue>>,
    has_writes: bool,
}

impl Operations {
    /// Creates a list without operations.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a put of a JSON value. Text becomes a JSON string.
    pub fn put(self, key: &str, value: impl Into<Value>) -> Self {
        let value: Value = value.into();
        self.put_json(key, &raw(&value))
    }

    /// Adds a put of JSON text, which is stored unchanged.
    pub fn put_json(self, key: &str, json: &RawValue) -> Self {
        #[derive(Serialize)]
        struct Put<'a> {
            key: &'a str,
            value: &'a RawValue,
        }
        self.add("put", &Put { key, value: json }, true)
    }

    /// Adds a put of text. The text is stored as text even if it is valid JSON.
    pub fn put_text(self, key: &str, text: &str) -> Self {
        self.add("put", &json!({ "key": key, "text": text }), true)
    }

    /// Adds a put that stores exactly this value.
    pub fn put_exact(mut self, key: &str, value: &ExactValue) -> Self {
        self.operations.push(value.put(key));
        self.has_writes = true;
        self
    }

    /// Adds a put of a JSON value, and attaches the key to a lease.
    pub fn put_leased(self, key: &str, value: impl Into<Value>, lease: &str) -> Self {
        self.add("put", &json!({ "key": key, "value": value.into(), "lease": lease }), true)
    }

    /// Adds a delete of the keys in a range. The transaction fails above 125,000 keys or 20 MiB.
    pub fn delete_range(self, range: Range<&str>) -> Self {
        self.add("delete", &json!({ "start": range.start, "end": range.end }), true)
    }

    /// Adds a delete of a key.
    pub fn delete(self, key: &str) -> Self {
        self.add("delete", &json!({ "key": key }), true)
    }

    /// Adds a delete of all keys with a prefix. The transaction fails above 125,000 keys or 20 MiB.
    pub fn delete_prefix(self, prefix: &str) -> Self {
        self.add("delete", &json!({ "prefix": prefix }), true)
    }

    /// Adds a read of a key.
    pub fn get(self, key: &str) -> Self {
        self.add("get", &json!({ "key": key }), false)
    }

    /// Adds a read of all keys with a prefix.
    pub fn list(self, prefix: &str) -> Self {
        self.add("get", &json!({ "prefix": prefix }), false)
    }

    /// Adds a read of the keys in a range.
    pub fn list_range(self, range: Range<&str>) -> Self {
        self.add("get", &json!({ "start": range.start, "end": range.end }), false)
    }

    /// Adds an inner transaction. Its conditions are checked before the first operation of the outer transaction.
    pub fn transaction(self, inner: &Transaction) -> Self {
        self.add("txn", inner, inner.has_writes)
    }

    fn add(mut self, name: &str, operation: &impl Serialize, is_write: bool) -> Self {
        self.operations.push(raw(&std::collections::BTreeMap::from([(name, operation)])));
        self.has_writes |= is_write;
        self
    }
}

pub(crate) fn raw(value: &impl Serialize) -> Box<RawValue> {
    to_raw_value(value).expect("texts, numbers and JSON become JSON")
}

/// Conditions, and the operations that depend on them. All writes have the same revision.
///
/// ```no_run
/// # async fn example(client: remex_client::Client) -> Result<(), remex_client::Error> {
/// use remex_client::{Operations, Transaction};
///
/// let transaction = Transaction::new()
///     .if_absent("leader")
///     .then(Operations::new().put("leader", "me"))
///     .otherwise(Operations::new().get("leader"));
/// let result = client.transaction(&transaction).await?;
/// if let Some(leader) = result.results[0].items().first() {
///     println!("the leader is {:?}", leader.value);
/// } else if !result.succeeded && result.repeated {
///     println!("another client leads; read the key again to get its name");
/// }
/// # Ok(())
/// # }
/// ```
///
/// `serde_json::from_str` parses a transaction in the format of the HTTP API.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[must_use]
pub struct Transaction {
    #[serde(rename = "if")]
    conditions: Vec<Box<RawValue>>,
    then: Vec<Box<RawValue>>,
    #[serde(rename = "else")]
    otherwise: Vec<Box<RawValue>>,
    #[serde(skip, default = "unknown_operations_may_write")]
    has_writes: bool,
}

fn unknown_operations_may_write() -> bool {
    true
}

/// The keys of a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Keys {
    /// One key.
    Key(String),
    /// All keys with this prefix. The condition must hold for each of them.
    Prefix(String),
    /// All keys in this range. The condition must hold for each of them.
    Range(Range<String>),
}

impl From<&str> for Keys {
    fn from(key: &str) -> Self {
        Self::Key(key.to_owned())
    }
}

/// The field of a key that a condition compares, with the expected value.
#[derive(Clone, Debug, PartialEq)]
pub enum Field {
    /// Revision of the last write.
    Revision(u64),
    /// Revision of the write that created the key.
    CreateRevision(u64),
    /// Number of writes since the creation of the key. 0 means that the key does not exist.
    Version(u64),
    /// Id of the lease.
    Lease(String),
    /// The value as JSON. Text is a JSON string.
    Value(Value),
    /// A part of a JSON value.
    Part {
        /// The part, as a JSON Pointer (RFC 6901).
        path: String,
        /// The expected JSON value.
        value: Value,
    },
}

/// A relation between a field and the expected value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// Both are equal.
    Equal,
    /// They differ.
    NotEqual,
    /// The field is smaller.
    Less,
    /// The field is greater.
    Greater,
}

impl Transaction {
    /// Creates a transaction without conditions and operations.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the condition that a key does not exist. With [`Keys::Prefix`], no key with the prefix may exist.
    pub fn if_absent(self, keys: impl Into<Keys>) -> Self {
        self.compare(keys, Relation::Equal, Field::Version(0))
    }

    /// Adds the condition that a key exists.
    pub fn if_exists(self, keys: impl Into<Keys>) -> Self {
        self.compare(keys, Relation::NotEqual, Field::Version(0))
    }

    /// Adds the condition that the last write of a key has this revision.
    pub fn if_revision(self, key: &str, revision: u64) -> Self {
        self.compare(key, Relation::Equal, Field::Revision(revision))
    }

    /// Adds the condition that a key has this value. Text is equal to a JSON string.
    pub fn if_value(self, key: &str, value: impl Into<Value>) -> Self {
        self.compare(key, Relation::Equal, Field::Value(value.into()))
    }

    /// Adds a condition.
    pub fn compare(mut self, keys: impl Into<Keys>, relation: Relation, field: Field) -> Self {
        let op = match relation {
            Relation::Equal => "=",
            Relation::NotEqual => "!=",
            Relation::Less => "<",
            Relation::Greater => ">",
        };
        let mut condition = match field {
            Field::Revision(revision) => json!({ "revision": revision }),
            Field::CreateRevision(revision) => json!({ "create_revision": revision }),
            Field::Version(version) => json!({ "version": version }),
            Field::Lease(lease) => json!({ "lease": lease }),
            Field::Value(value) => json!({ "value": value }),
            Field::Part { path, value } => json!({ "path": path, "to": value }),
        };
        match keys.into() {
            Keys::Key(key) => condition["key"] = key.into(),
            Keys::Range(range) => {
                condition["start"] = range.start.into();
                condition["end"] = range.end.into();
            }
            Keys::Prefix(prefix) => condition["prefix"] = prefix.into(),
        }
        condition["op"] = op.into();
        self.conditions.push(raw(&condition));
        self
    }

    /// Sets the operations that are applied if all conditions hold.
    pub fn then(mut self, operations: Operations) -> Self {
        self.then = operations.operations;
        self.has_writes |= operations.has_writes;
        self
    }

    /// Sets the operations that are applied if a condition does not hold.
    pub fn otherwise(mut self, operations: Operations) -> Self {
        self.otherwise = operations.operations;
        self.has_writes |= operations.has_writes;
        self
    }

    /// Creates the call. To retry it yourself, for example after a restart of your program, add an idempotency key
    /// with [`Call::idempotency_key`].
    #[must_use]
    pub fn call(&self) -> Call {
        let call = Call::data_write(Method::POST, "/v1/txn", None)
            .header("content-type", "application/json")
            .body(raw(self).get().to_owned());
        if self.has_writes { call } else { call.without_effect() }
    }
}

/// The result of a [`Transaction`].
#[derive(Clone, Debug, Deserialize)]
pub struct TransactionResult {
    /// Whether all conditions held.
    pub succeeded: bool,
    /// Revision of the store after the transaction. All writes of the transaction have this revision.
    pub revision: u64,
    /// One result for each applied operation, in order.
    pub results: Vec<OperationResult>,
    /// Whether this is the stored result of an earlier attempt. Its reads then have no keys. The client retries
    /// automatically, so every transaction with writes can have such a result.
    #[serde(skip)]
    pub repeated: bool,
}

impl TransactionResult {
    /// Parses the response to [`Transaction::call`].
    ///
    /// # Errors
    /// See [`Response::json`].
    pub fn from_response(response: &Response) -> Result<Self, Error> {
        let repeated = response.text("idempotency-replayed") == Some("true");
        Ok(Self { repeated, ..response.json()? })
    }
}

/// The result of one operation of a [`Transaction`].
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OperationResult {
    /// A key was written.
    Put {
        /// Revision of the write that created the key.
        create_revision: u64,
        /// Number of writes to the key since its creation.
        version: u64,
    },
    /// Keys were deleted.
    Delete {
        /// Number of deleted keys.
        deleted: u64,
    },
    /// Keys were read.
    Get {
        /// The keys, in order.
        items: Vec<Item>,
        /// Whether keys are missing, because the transaction has read too much or was retried. The response to a
        /// retry has no keys.
        more: bool,
    },
    /// An inner transaction was applied.
    Txn {
        /// Whether all conditions of the inner transaction held.
        succeeded: bool,
        /// One result for each applied operation of the inner transaction.
        results: Vec<OperationResult>,
    },
}

impl OperationResult {
    /// Returns the keys of a read. Empty for other operations, and if the result is [`TransactionResult::repeated`].
    #[must_use]
    pub fn items(&self) -> &[Item] {
        if let Self::Get { items, .. } = self { items } else { &[] }
    }
}

impl Client {
    /// Executes a transaction. A condition that does not hold is not an error: [`TransactionResult::succeeded`] is then
    /// false.
    ///
    /// # Errors
    /// See [`Client::send`]. For an invalid operation, the error has its position, and nothing is applied.
    pub async fn transaction(&self, transaction: &Transaction) -> Result<TransactionResult, Error> {
        TransactionResult::from_response(&self.send(&transaction.call()).await?)
    }
}
