//! Erases the earlier values of a key.

use remex_model::{Error, Key};
use remex_ops::forget::{self, Forgotten};

use super::Store;

impl Store {
    /// Makes all earlier values of a key unreadable on all nodes, and leaves them out of later snapshots. The current value
    /// stays, so replace or delete it first.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::put`]. A repeated call does no harm.
    pub async fn forget(&self, key: impl Into<Key>) -> Result<Forgotten, Error> {
        forget::forget(&self.call(), &key.into()).await
    }

    /// Returns what [`Store::forget`] would erase, and changes nothing.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::get`].
    pub async fn preview_forget(&self, key: impl Into<Key>) -> Result<Forgotten, Error> {
        forget::preview(&self.call(), &key.into()).await
    }
}
