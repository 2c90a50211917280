//! Folders and searches.

use remex_model::{Error, Item, Key, KeyRange, List, Revision};
use remex_ops::browse::{self, Browse, Excerpt};

use super::read::PAGE_KEYS;
use super::{Entry, Store};

/// Keys and folders in pages of the same revision. [`Store::browse`] creates it.
#[derive(Debug)]
pub struct BrowsePages {
    store: Store,
    browse: Browse,
    next: Option<List>,
}

/// One page of [`BrowsePages`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BrowsePage {
    /// The revision of the store that was read.
    pub revision: Revision,
    /// The keys outside of the folders, each with the place of the text if its value was searched and contains it.
    pub entries: Vec<(Entry, Option<Excerpt>)>,
    /// The full names of the folders.
    pub folders: Vec<Key>,
}

impl Store {
    /// Lists the keys with a prefix as folders, or searches them. The keys inside of a folder are not read.
    pub fn browse(&self, prefix: impl Into<Key>, browse: Browse) -> BrowsePages {
        let range = KeyRange::prefix(prefix.into().bytes().clone());
        let next = Some(List { range, limit: PAGE_KEYS, ..List::default() });
        BrowsePages { store: self.clone(), browse, next }
    }
}

impl BrowsePages {
    /// Returns the next page, or `None` after the last one. A page of a search can be empty although more pages follow.
    /// After an error, the next call reads the same page again.
    ///
    /// # Errors
    /// Returns the same errors as [`Pages::next`](crate::Pages::next).
    pub async fn next(&mut self) -> Option<Result<BrowsePage, Error>> {
        let (mut list, call) = (self.next.clone()?, self.store.call());
        let read = browse::page(&call, &list, &self.browse, self.store.consistency).await;
        Some(read.map(|page| {
            (list.after, list.options.at) = (page.after, Some(page.revision));
            self.next = list.after.is_some().then_some(list);
            let entry = |(item, excerpt): (Item, _)| (Entry::new(item.key, item.record), excerpt);
            let entries = page.items.into_iter().map(entry).collect();
            BrowsePage { revision: page.revision, entries, folders: page.folders }
        }))
    }
}
