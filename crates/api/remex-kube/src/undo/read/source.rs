//! [`Source`]: the keys of the store or of a backup.

use std::collections::VecDeque;

use remex_model::auth::Verb;
use remex_model::{
    Consistency, Error, ErrorCode, Get, Item, Key, KeyRange, List, ListResponse, PastChange,
    ReadOptions, Record, Revision,
};
use remex_ops::{Call, compute};

use super::{Budget, unless};
use crate::history::HistoryPages;
use crate::undo::facts::Version;
use crate::{ObjectId, Registry, Resource, Selection};

/// Number of keys in one read.
const PAGE_KEYS: usize = 500;
/// A page ends after values of this size, because a budget counts its objects only after all of them are decoded.
const PAGE_BYTES: usize = 256 << 10;

/// The keys of a backup.
pub trait Backup: Sync {
    /// Reads a page of keys in ascending order.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`] if the backup does not have the revision.
    fn list(&self, list: &List) -> Result<ListResponse, Error>;
}

/// Reads of the store are stale. An undo begins with one linearizable read, and names a revision in all later ones.
#[derive(Clone, Copy)]
pub(in crate::undo) enum Source<'a> {
    Store(&'a Call),
    Backup(&'a dyn Backup),
}

/// An object that is not yet decoded.
pub(in crate::undo) struct Stored {
    pub(in crate::undo) id: ObjectId,
    pub(in crate::undo) record: Record,
}

/// Keys of one resource. Each resource has a history of its own length, so a read of the past covers only one.
pub(in crate::undo) struct Folder {
    /// `None` in a backup, which is read as a whole.
    pub(in crate::undo) resource: Option<Resource>,
    pub(in crate::undo) range: KeyRange,
}

impl<'a> Source<'a> {
    pub(in crate::undo) async fn get(
        self,
        key: &Key,
        at: Revision,
    ) -> Result<Option<Record>, Error> {
        // A read from memory never waits, so other requests need this chance to run.
        tokio::task::coop::consume_budget().await;
        let list = list_at(KeyRange::single(key), at);
        match self {
            Self::Store(call) => {
                let get = Get { key: key.clone(), options: list.options };
                Ok(call.get(get, Consistency::Stale).await?.record)
            }
            Self::Backup(backup) => Ok(backup.list(&list)?.items.pop().map(|item| item.record)),
        }
    }

    /// Begins to read the objects in a range.
    pub(in crate::undo) fn pages(
        self,
        registry: &'a Registry,
        range: KeyRange,
        at: Revision,
    ) -> Pages<'a> {
        Pages { source: self, registry, rest: Some(list_at(range, at)), unread: VecDeque::new() }
    }

    /// Reads and decodes all objects in a range.
    pub(in crate::undo) async fn decode_all<T: Send + 'static>(
        self,
        registry: &'a Registry,
        range: KeyRange,
        at: Revision,
        convert: fn(Version) -> T,
    ) -> Result<Vec<T>, Error> {
        let mut budget = Budget::default();
        let mut all = Vec::new();
        let mut pages = self.pages(registry, range, at);
        while let Some(page) = pages.next().await? {
            let versions = Stored::decode_page(page, at).await?;
            versions.iter().try_for_each(|version| budget.count_object(version))?;
            all.extend(compute(move || Vec::from_iter(versions.into_iter().map(convert))).await?);
        }
        Ok(all)
    }

    /// Returns where the selected objects can be at these revisions. Events, leases and Nodes count only if their kind is selected.
    pub(in crate::undo) async fn folders(
        self,
        selection: &Selection,
        at: &[Revision],
    ) -> Result<Vec<Folder>, Error> {
        let registry = &selection.registry;
        let mut ranges = match self {
            _ if !selection.parts.is_empty() => selection.ranges_of_parts(),
            Self::Store(call) => Box::pin(selection.ranges(call, at)).await?,
            Self::Backup(_) => vec![selection.range()],
        };
        if selection.parts.is_empty() {
            ranges = ranges.iter().flat_map(|range| registry.lasting(range)).collect();
        }
        let to_folder = |range: KeyRange| {
            let resource = match self {
                Self::Store(_) => registry.resource_of(&range),
                Self::Backup(_) => None,
            };
            Folder { resource, range }
        };
        Ok(ranges.into_iter().map(to_folder).collect())
    }

    /// Returns the parts of a range that the caller may read.
    pub(in crate::undo) async fn readable(self, range: KeyRange) -> Result<Vec<KeyRange>, Error> {
        match self {
            Self::Store(call) => {
                let permitted = call.permitted(Verb::Read, range, Consistency::Stale).await;
                Ok(unless(ErrorCode::Denied, permitted)?.unwrap_or_default())
            }
            Self::Backup(_) => Ok(vec![range]),
        }
    }

    /// Returns the last change of a key up to a revision. A backup has no changes.
    pub(in crate::undo) async fn last_change(
        self,
        key: &Key,
        at: Revision,
    ) -> Result<Option<PastChange>, Error> {
        let Self::Store(call) = self else { return Ok(None) };
        let mut pages = HistoryPages::new(call, KeyRange::single(key), at, 1);
        while let Some(mut page) = pages.next().await? {
            if let Some(change) = page.changes.pop() {
                return Ok(Some(change));
            }
        }
        Ok(None)
    }
}

impl Stored {
    /// Takes the first objects of a queue, up to [`PAGE_BYTES`].
    pub(super) fn take_page(queue: &mut VecDeque<Self>) -> Vec<Self> {
        let mut page = Vec::new();
        let mut bytes = 0;
        while bytes < PAGE_BYTES
            && let Some(stored) = queue.pop_front()
        {
            bytes += stored.record.value.bytes.len();
            page.push(stored);
        }
        page
    }

    /// Decodes the object on a thread that may block.
    pub(in crate::undo) async fn decode(self, at: Revision) -> Result<Version, Error> {
        compute(move || Version::decode(self.id, self.record, at)).await
    }

    /// Decodes objects on a thread that may block.
    pub(in crate::undo) async fn decode_page(
        page: Vec<Self>,
        at: Revision,
    ) -> Result<Vec<Version>, Error> {
        if page.is_empty() {
            return Ok(Vec::new());
        }
        compute(move || {
            page.into_iter().map(|stored| Version::decode(stored.id, stored.record, at)).collect()
        })
        .await
    }
}

/// The objects of a range, page by page. Keys that are no objects are skipped.
pub(in crate::undo) struct Pages<'a> {
    source: Source<'a>,
    registry: &'a Registry,
    /// The read of the next page. `None` after the last one.
    rest: Option<List>,
    /// What the last read has returned beyond one page.
    unread: VecDeque<Stored>,
}

impl Pages<'_> {
    /// Reads only the keys, so that the records have no values.
    pub(in crate::undo) fn keys_only(mut self) -> Self {
        if let Some(list) = &mut self.rest {
            list.keys_only = true;
        }
        self
    }

    /// Returns `None` after the last page. An earlier page can be empty.
    pub(in crate::undo) async fn next(&mut self) -> Result<Option<Vec<Stored>>, Error> {
        if !self.unread.is_empty() {
            return Ok(Some(Stored::take_page(&mut self.unread)));
        }
        let Some(list) = self.rest.take() else { return Ok(None) };
        let page = match self.source {
            Source::Store(call) => call.list(list.clone(), Consistency::Stale).await?,
            Source::Backup(backup) => backup.list(&list)?,
        };
        if page.more
            && let Some(last) = page.items.last()
        {
            self.rest = Some(List { after: Some(last.key.clone()), ..list });
        }
        let identify =
            |Item { key, record }| Some(Stored { id: self.registry.parse(&key)?, record });
        self.unread = page.items.into_iter().filter_map(identify).collect();
        Ok(Some(Stored::take_page(&mut self.unread)))
    }
}

fn list_at(range: KeyRange, at: Revision) -> List {
    let options = ReadOptions { min_revision: None, at: Some(at) };
    List { range, limit: PAGE_KEYS, options, ..List::default() }
}
