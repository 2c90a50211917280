//! Reads of single keys and of all keys with a prefix.

use remex_model::{Error, Get, Key, KeyRange, List, Moment, ReadOptions, Revision, Service};
use serde::de::DeserializeOwned;

use super::{Entry, Store};

/// Maximum number of keys in one page.
pub(super) const PAGE_KEYS: usize = 1000;

/// Keys with their values, all at the same revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// The revision of the store that was read. `store.changes(listing.revision.next())` returns all later
    /// changes.
    pub revision: Revision,
    /// The entries in the order of their keys.
    pub entries: Vec<Entry>,
}

/// All keys with a prefix, in pages of the same revision. It is meant for more keys than fit into memory.
/// [`Store::pages`] creates it.
#[derive(Debug)]
pub struct Pages {
    store: Store,
    next: Option<List>,
}

impl Store {
    /// Returns the newest value of a key, whichever node of the cluster this store is. A handle from
    /// [`Store::stale`] returns the value that this node has.
    ///
    /// # Errors
    /// See [`crate::ErrorCode`]. Examples are an empty or too long key, no leader before the deadline and a
    /// closed store. If the key does not exist, the result is `None` and no error.
    pub async fn get(&self, key: impl Into<Key>) -> Result<Option<Entry>, Error> {
        self.read(key.into(), None).await
    }

    /// Returns a key as it was at an earlier revision. To find the value that a change replaced, read the
    /// revision before the change.
    ///
    /// # Errors
    /// - [`crate::ErrorCode::Compacted`] if the revision is no longer stored. The error has the oldest
    ///   stored revision.
    /// - [`crate::ErrorCode::FutureRevision`] if the store has not reached the revision yet.
    /// - All errors of [`Store::get`].
    pub async fn get_at(
        &self,
        key: impl Into<Key>,
        revision: Revision,
    ) -> Result<Option<Entry>, Error> {
        self.read(key.into(), Some(revision)).await
    }

    /// Returns a key as it was at a time, or a while ago: `store.get_as_of("k", Moment::Ago(ten_minutes))`.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::get_at`].
    pub async fn get_as_of(
        &self,
        key: impl Into<Key>,
        moment: Moment,
    ) -> Result<Option<Entry>, Error> {
        let key = key.into();
        let range = KeyRange::single(&key);
        let revision = self.resolve(&range, moment).await?;
        self.read(key, Some(revision)).await
    }

    /// Returns the revision for a read at a moment. A time in the future stands for the current state.
    pub(super) async fn resolve(
        &self,
        range: &KeyRange,
        moment: Moment,
    ) -> Result<Revision, Error> {
        self.call().with_follow_up(true).resolve(range, moment, self.consistency).await
    }

    /// Reads a key and parses its value as JSON.
    ///
    /// # Errors
    /// Returns an error if the value is not JSON or does not match the type `T`, and all errors of
    /// [`Store::get`].
    pub async fn get_json<T: DeserializeOwned>(
        &self,
        key: impl Into<Key>,
    ) -> Result<Option<T>, Error> {
        self.get(key).await?.map(|entry| entry.json()).transpose()
    }

    /// Returns all keys with a prefix, at one revision. An empty prefix returns all keys of the store.
    ///
    /// # Errors
    /// Returns the same errors as [`Pages::next`].
    pub async fn list(&self, prefix: impl Into<Key>) -> Result<Listing, Error> {
        self.pages(prefix).join().await
    }

    /// Returns all keys that had a prefix at a moment.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::get_at`].
    pub async fn list_as_of(
        &self,
        prefix: impl Into<Key>,
        moment: Moment,
    ) -> Result<Listing, Error> {
        self.pages_as_of(prefix, moment).await?.join().await
    }

    /// Returns all keys that had a prefix at a moment, in pages.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::get_at`].
    pub async fn pages_as_of(
        &self,
        prefix: impl Into<Key>,
        moment: Moment,
    ) -> Result<Pages, Error> {
        let mut pages = self.pages(prefix);
        if let Some(List { range, options, .. }) = &mut pages.next {
            options.at = Some(self.resolve(range, moment).await?);
        }
        Ok(pages)
    }

    /// Returns all keys with a prefix in pages, at one revision.
    pub fn pages(&self, prefix: impl Into<Key>) -> Pages {
        let next = List {
            range: KeyRange::prefix(prefix.into().bytes().clone()),
            limit: PAGE_KEYS,
            ..List::default()
        };
        Pages { store: self.clone(), next: Some(next) }
    }

    async fn read(&self, key: Key, at: Option<Revision>) -> Result<Option<Entry>, Error> {
        let options = ReadOptions { min_revision: None, at };
        let found = self
            .shared
            .node_context
            .get(&self.context(), Get { key: key.clone(), options })
            .await?;
        Ok(found.record.map(|record| Entry::new(key, record)))
    }
}

impl Pages {
    async fn join(mut self) -> Result<Listing, Error> {
        let mut listing = Listing { revision: Revision(0), entries: Vec::new() };
        while let Some(page) = self.next().await {
            let page = page?;
            listing.revision = page.revision;
            listing.entries.extend(page.entries);
        }
        Ok(listing)
    }

    /// Returns the next page, with up to 1000 keys or about 4 MiB. The first page has the revision even if
    /// it has no keys. Returns `None` after the last page. After an error, the next call reads the same page
    /// again.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::get`]. Returns [`crate::ErrorCode::Compacted`] if the revision of
    /// the first page is no longer stored because the caller was too slow.
    pub async fn next(&mut self) -> Option<Result<Listing, Error>> {
        let list = self.next.clone()?;
        let page =
            match self.store.shared.node_context.list(&self.store.context(), list.clone()).await {
                Ok(page) => page,
                Err(error) => return Some(Err(error)),
            };
        let after = page.items.last().filter(|_| page.more).map(|item| item.key.clone());
        self.next = after.map(|after| List {
            after: Some(after),
            options: ReadOptions { min_revision: None, at: Some(page.revision) },
            ..list
        });
        let entry = |item: remex_model::Item| Entry::new(item.key, item.record);
        let entries = page.items.into_iter().map(entry).collect();
        Some(Ok(Listing { revision: page.revision, entries }))
    }
}
