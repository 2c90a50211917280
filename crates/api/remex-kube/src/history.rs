//! [`HistoryPages`]: the changes of some keys, newest first.

use remex_model::{
    Consistency, Error, HistoryPage, HistoryPosition, KeyRange, ReadHistory, Revision,
};
use remex_ops::Call;

/// The reads are stale, so the node must already have the revision at which they begin.
pub(crate) struct HistoryPages<'a> {
    call: &'a Call,
    /// The read of the next page. It has no `start` after the last one.
    rest: ReadHistory,
}

impl<'a> HistoryPages<'a> {
    /// Begins at the revision `last`, with up to `limit` changes on a page.
    pub(crate) fn new(call: &'a Call, range: KeyRange, last: Revision, limit: usize) -> Self {
        let mut rest = ReadHistory::default();
        rest.range = range;
        rest.start = Some(HistoryPosition { revision: last, after: None });
        rest.limit = limit;
        Self { call, rest }
    }

    /// Ends with the changes of the revision `first`.
    pub(crate) fn since(mut self, first: Revision) -> Self {
        self.rest.from = Some(first);
        self
    }

    pub(crate) fn keys_only(mut self) -> Self {
        self.rest.keys_only = true;
        self
    }

    /// Returns `None` after the last page. An earlier page can be empty.
    pub(crate) async fn next(&mut self) -> Result<Option<HistoryPage>, Error> {
        if self.rest.start.is_none() {
            return Ok(None);
        }
        let page = self.call.history(self.rest.clone(), Consistency::Stale).await?;
        self.rest.start.clone_from(&page.next);
        Ok(Some(page))
    }
}
