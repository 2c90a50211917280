//! [`Target`]: the store that receives an import, in this process or behind an API.

use remex_model::{Consistency, Error, Key, KeyRange, List};

use super::batch::{Batch, BatchReport};
use super::entry::{Entry, located};
use crate::Call;

/// Number of keys in one read of [`Target::visit_keys`].
const PAGE_KEYS: usize = 1000;

/// A pass of an import over its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The keys are compared with the store, and nothing is written.
    Compare,
    /// The keys that differ are written.
    Write,
}

/// The store that receives an import.
pub trait Target {
    /// An error of the target, or of the import.
    type Error: From<Error>;

    /// Calls `visit` with each key that has the prefix, in order.
    fn visit_keys(
        &mut self,
        prefix: &Key,
        visit: &mut (dyn FnMut(Key) -> Result<(), Error> + Send),
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// Executes a [`Batch`].
    fn send(
        &mut self,
        entries: &[Entry],
        phase: Phase,
    ) -> impl Future<Output = Result<BatchReport, Self::Error>>;

    /// Returns the [name](remex_model::ErrorCode::as_str) of the code of an error.
    fn code(error: &Self::Error) -> &str;

    /// Puts the place in the input before the message of an error.
    fn locate(error: Self::Error, place: &str) -> Self::Error;

    /// Corrects an error that claims that nothing was written, because earlier batches were.
    fn mark_partial(error: Self::Error) -> Self::Error {
        error
    }

    /// Reports how many keys a phase has completed.
    fn progress(&mut self, _: Phase, _done: u64, _total: u64) {}
}

impl Target for Call {
    type Error = Error;

    async fn visit_keys(
        &mut self,
        prefix: &Key,
        visit: &mut (dyn FnMut(Key) -> Result<(), Error> + Send),
    ) -> Result<(), Error> {
        let range = KeyRange::prefix(prefix.bytes().clone());
        let mut list = List { range, limit: PAGE_KEYS, keys_only: true, ..List::default() };
        loop {
            let page = self.list(list.clone(), Consistency::Linearizable).await?;
            list.after = page.items.last().map(|item| item.key.clone());
            list.options.at = Some(page.revision);
            page.items.into_iter().try_for_each(|item| visit(item.key))?;
            if !page.more {
                return Ok(());
            }
        }
    }

    async fn send(&mut self, entries: &[Entry], phase: Phase) -> Result<BatchReport, Error> {
        let batch = Batch::compare(self, entries, false).await?;
        match phase {
            Phase::Compare => Ok(batch.report),
            Phase::Write => batch.write(self, None).await,
        }
    }

    fn code(error: &Error) -> &str {
        error.code.as_str()
    }

    fn locate(error: Error, place: &str) -> Error {
        located(error, place)
    }

    fn mark_partial(error: Error) -> Error {
        error.effect_unknown()
    }
}
