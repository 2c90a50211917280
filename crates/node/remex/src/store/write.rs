//! Writes to a single key.

use remex_model::{
    Condition, Error, ErrorCode, Key, Outcome, Predicate, Refusal, Revision, Service, Value,
    Written,
};
use serde::Serialize;

use super::entry::quoted;
use super::{Batch, BatchReceipt, Receipt, Store, json};

impl Store {
    /// Sets a key. Returns once the write is committed: a majority of the members has stored it, and every
    /// later read sees it.
    ///
    /// # Errors
    /// See [`ErrorCode`]. Examples are an empty or too long key, a too large value, no leader before the
    /// deadline, a full disk and a closed store. [`Error::effect`] tells whether the write may have been
    /// applied. After a timeout, that is unknown.
    pub async fn put(
        &self,
        key: impl Into<Key>,
        value: impl Into<Value>,
    ) -> Result<Receipt, Error> {
        self.write_one(Batch::new().put(key, value)).await
    }

    /// Serializes a value as JSON and sets a key to it.
    ///
    /// # Errors
    /// Returns an error if JSON cannot represent the value, and all errors of [`Store::put`].
    pub async fn put_json<T: Serialize + ?Sized>(
        &self,
        key: impl Into<Key>,
        value: &T,
    ) -> Result<Receipt, Error> {
        self.write_one(Batch::new().put(key, json(value)?)).await
    }

    /// Sets a key only if it does not exist.
    ///
    /// # Errors
    /// Returns [`ErrorCode::AlreadyExists`] with the revision of the key if it exists, and all errors of
    /// [`Store::put`].
    pub async fn put_if_absent(
        &self,
        key: impl Into<Key>,
        value: impl Into<Value>,
    ) -> Result<Receipt, Error> {
        let key = key.into();
        self.write_one(Batch::new().put(key.clone(), value).if_absent(key)).await
    }

    /// Sets a key only if the last write to it was at this revision (compare-and-set).
    ///
    /// # Errors
    /// Returns [`ErrorCode::RevisionMismatch`] if the key was written since or does not exist, and all errors
    /// of [`Store::put`]. The error has the current revision of the key.
    pub async fn put_if_revision(
        &self,
        key: impl Into<Key>,
        value: impl Into<Value>,
        revision: Revision,
    ) -> Result<Receipt, Error> {
        let key = key.into();
        self.write_one(Batch::new().put(key.clone(), value).if_revision(key, revision)).await
    }

    /// Deletes a key. If the key does not exist, the call succeeds and changes nothing.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::put`].
    pub async fn delete(&self, key: impl Into<Key>) -> Result<Receipt, Error> {
        self.write_one(Batch::new().delete(key)).await
    }

    /// Deletes a key only if the last write to it was at this revision.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::put_if_revision`].
    pub async fn delete_if_revision(
        &self,
        key: impl Into<Key>,
        revision: Revision,
    ) -> Result<Receipt, Error> {
        let key = key.into();
        self.write_one(Batch::new().delete(key.clone()).if_revision(key, revision)).await
    }

    pub(super) async fn write_one(&self, batch: Batch) -> Result<Receipt, Error> {
        let BatchReceipt { revision, mut previous, .. } = self.batch(batch).await?;
        Ok(Receipt { revision, previous: previous.pop().flatten() })
    }

    /// Applies a command. Returns an error if one of its conditions does not hold.
    pub(super) async fn write(&self, command: remex_model::Command) -> Result<Written, Error> {
        let conditions = command.conditions.clone();
        written(self.shared.node_context.write(&self.context(), command).await?, &conditions)
    }
}

/// Returns the result of a command with these conditions, or the error if it was not applied.
pub(super) fn written(outcome: Outcome, conditions: &[Condition]) -> Result<Written, Error> {
    match outcome {
        Outcome::Written(written) => Ok(written),
        Outcome::Refused(refusal) => Err(refused(&refusal, conditions)),
        Outcome::Failed { failure, .. } => Err(failure.into()),
        Outcome::KeyReused { .. } => {
            let detail = "the name of this batch or transaction belongs to an earlier one with \
                              other content";
            Err(Error::new(ErrorCode::Conflict, detail).hint(
                "give each batch and transaction a new name; reuse a name only to retry the \
                     same write",
            ))
        }
    }
}

/// Returns the error for a condition that does not hold.
fn refused(refusal: &Refusal, conditions: &[Condition]) -> Error {
    let Some(Condition { key, test }) = conditions.get(refusal.condition) else {
        let detail = "the outcome of the write names a condition that the write does not have";
        return Error::new(ErrorCode::Internal, detail);
    };
    let is = match refusal.current {
        Some(current) => format!("{} is at revision {current}", quoted(key)),
        None => format!("{} does not exist", quoted(key)),
    };
    let (code, detail) = match test {
        Predicate::Absent => (ErrorCode::AlreadyExists, is),
        Predicate::Value(_) if refusal.current.is_some() => {
            (ErrorCode::RevisionMismatch, format!("{is}, with another value"))
        }
        Predicate::Exists | Predicate::Value(_) => (ErrorCode::RevisionMismatch, is),
        Predicate::Revision(wanted) => {
            (ErrorCode::RevisionMismatch, format!("{is}, not at {wanted}"))
        }
    };
    let error =
        Error::new(code, detail).hint("read the key again, then write with its new revision");
    match refusal.current {
        Some(current) => error.at_revision(current),
        None => error,
    }
}
