//! [`ReadOrder`]: lets several prefixes be read at one revision, even if one of them keeps almost no history.
//!
//! The first read chooses the revision, so it needs no history. In a busy store, a prefix with a low `history-revisions` can
//! lose that revision before its turn. The next attempt therefore begins with this prefix.

use std::iter;

use crate::terminal::exit::{Exit, Failure};

/// One retry is enough unless several prefixes have such a history.
const RETRIES_MAX: u32 = 4;

#[derive(Debug, Default)]
pub(crate) struct ReadOrder {
    first: usize,
    /// The position of the prefix that is being read.
    current: usize,
    retries: u32,
}

impl ReadOrder {
    /// Returns the positions of `count` prefixes for one attempt.
    pub(crate) fn positions(&mut self, count: usize) -> impl Iterator<Item = usize> {
        let first = self.first;
        let others = (0..count).filter(move |position| *position != first);
        iter::once(first).chain(others).inspect(|position| self.current = *position)
    }

    /// Changes the order after the read of a prefix has failed. Returns the failure if another attempt would not help.
    pub(crate) fn prepare_retry(&mut self, failure: Failure) -> Result<(), Failure> {
        // The read of a prefix without keys succeeds, so only its revision can be missing.
        let lacks_revision = failure.exit == Exit::NotFound && self.current != self.first;
        if !lacks_revision || self.retries == RETRIES_MAX {
            return Err(failure);
        }
        self.first = self.current;
        self.retries += 1;
        Ok(())
    }
}
