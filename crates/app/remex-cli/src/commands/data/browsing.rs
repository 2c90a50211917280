//! Reads the pages of `remex tree` and `remex search`.

use remex_client::{Browse, BrowsePage, List, Moment, Response};

use crate::requester::Requester;
use crate::terminal::exit::Failure;

/// Maximum number of keys and folders that one request reads.
const PAGE_KEYS_MAX: u64 = 1000;

/// The pages of a listing with folders, or of a search, up to `--limit`.
#[derive(Debug)]
pub(super) struct Browsing<'a> {
    prefix: &'a str,
    browse: Browse,
    at: Option<Moment>,
    /// The options of the next page. `None` after the last page.
    list: Option<List>,
    limit: u64,
    /// Number of keys and folders so far.
    pub(super) count: u64,
}

impl<'a> Browsing<'a> {
    pub(super) fn new(
        prefix: &'a str,
        browse: Browse,
        at: Option<Moment>,
        keys_only: bool,
        limit: Option<u64>,
    ) -> Self {
        let list = Some(List { keys_only, ..List::default() });
        Self { prefix, browse, at, list, limit: limit.unwrap_or(u64::MAX), count: 0 }
    }

    pub(super) async fn next(
        &mut self,
        requester: &Requester<'_>,
    ) -> Result<Option<(BrowsePage, Response)>, Failure> {
        let left = self.limit.saturating_sub(self.count);
        let Some(mut list) = self.list.take_if(|_| left > 0) else { return Ok(None) };
        list.limit = usize::try_from(left.min(PAGE_KEYS_MAX)).ok();
        list.consistency = requester.globals.consistency;
        let response = requester.send(&self.browse.call(self.prefix, &list).as_of(self.at)).await?;
        let page: BrowsePage = response.json()?;
        self.count += (page.items.len() + page.folders.len()) as u64;
        self.list = page.next.clone().map(|next| List { cursor: Some(next), ..list });
        Ok(Some((page, response)))
    }

    /// Returns whether pages remain.
    pub(super) fn has_more(&self) -> bool {
        self.list.is_some()
    }
}
