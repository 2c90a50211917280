//! Gives keys their earlier state.

use remex_model::Error;
use remex_ops::revert::{self, Revert, Reverted};

use super::Store;

impl Store {
    /// Restores the changed and deleted keys of a [`Revert`], and deletes its newer keys, as one new revision.
    ///
    /// # Errors
    /// - [`crate::ErrorCode::RevisionMismatch`] if a key has changed after [`Revert::if_revision`].
    /// - [`crate::ErrorCode::Compacted`] if the moment is before the stored history.
    /// - [`crate::ErrorCode::RequestTooLarge`] above the limits of one write, unless [`Revert::in_steps`] is set.
    /// - All errors of [`Store::batch`].
    pub async fn revert(&self, revert: Revert) -> Result<Reverted, Error> {
        Box::pin(revert::revert(&self.call(), &revert, None)).await
    }
}
