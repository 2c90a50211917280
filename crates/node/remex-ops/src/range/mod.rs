//! Reads a range of any size at one revision, with an exact count, filters and a sort order.
//!
//! Filters and sorting apply before the limit. They examine the whole range, but keep only twice the limit in memory. Only a
//! sort by value needs the values of the keys that are not returned.

mod long;

use std::cmp::Ordering;
use std::ops::RangeInclusive;

use bytes::Bytes;
use remex_model::{
    Consistency, Error, ErrorCode, Get, Item, KeyRange, Order, Rank, ReadOptions, Record, Revision,
    Scan, ScanFilter,
};

pub use self::long::{Extent, LongRange};
use crate::Call;

/// All revisions: the filter that lets every key pass.
const ANY: RangeInclusive<u64> = 0..=u64::MAX;

/// The field that orders the keys. Keys with equal fields are in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants are the fields of an item")]
pub enum SortField {
    Key,
    Version,
    CreateRevision,
    ModRevision,
    Value,
}

/// Selects keys from a range. The default selects all, in ascending order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Query {
    /// Maximum number of keys. With 0, the query only counts.
    pub limit: usize,
    /// The field to sort by.
    pub field: SortField,
    /// The direction of the sort.
    pub order: Order,
    /// The allowed revisions of the last change of a key.
    pub mod_revisions: RangeInclusive<u64>,
    /// The allowed revisions of the creation of a key.
    pub create_revisions: RangeInclusive<u64>,
    /// Whether the result leaves out the values.
    pub keys_only: bool,
}

/// The result of a [`Query`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Selection {
    /// The selected keys, in order.
    pub items: Vec<Item>,
    /// Whether the limit has cut off keys that pass the filters.
    pub more: bool,
    /// Number of keys in the range, regardless of the filters and the limit.
    pub count: u64,
}

impl Default for Query {
    fn default() -> Self {
        Self {
            limit: usize::MAX,
            field: SortField::Key,
            order: Order::Ascending,
            mod_revisions: ANY,
            create_revisions: ANY,
            keys_only: false,
        }
    }
}

impl Query {
    /// Applies the query to all keys of a range, which must be in ascending order.
    pub fn select(&self, mut items: Vec<Item>) -> Selection {
        let count = items.len() as u64;
        items.retain(|item| self.accepts(&item.record));
        let passed = items.len() as u64;
        self.finish(items, passed, count)
    }

    /// Returns whether the result is sorted by key, in either direction.
    pub fn is_in_key_order(&self) -> bool {
        self.field == SortField::Key
    }

    /// Returns whether the result consists of the first keys of a scan.
    fn follows_scan(&self) -> bool {
        self.limit == 0 || (self.is_in_key_order() && !self.is_filtered())
    }

    fn is_filtered(&self) -> bool {
        self.mod_revisions != ANY || self.create_revisions != ANY
    }

    /// Returns whether the query returns or compares any value.
    pub(crate) fn needs_values(&self) -> bool {
        self.limit > 0 && (!self.keys_only || self.field == SortField::Value)
    }

    fn scan(&self, range: KeyRange, at: Option<Revision>) -> Scan {
        let mut scan = Scan::default();
        (scan.range, scan.at) = (range, at);
        scan.keys_only = !self.needs_values();
        scan.limit = if self.follows_scan() { self.limit } else { usize::MAX };
        scan.order = if self.is_in_key_order() { self.order } else { Order::Ascending };
        if !self.follows_scan() {
            scan.filter = Some(self.scan_filter());
        }
        scan
    }

    fn scan_filter(&self) -> ScanFilter {
        let mut filter = ScanFilter::default();
        filter.mod_revisions = self.mod_revisions.clone();
        filter.create_revisions = self.create_revisions.clone();
        if self.limit == usize::MAX {
            // All values are returned, and reading them in the order of their keys is faster.
            return filter;
        }
        filter.sort = match self.field {
            SortField::Key => None,
            SortField::Version => Some((Rank::Version, self.order)),
            SortField::CreateRevision => Some((Rank::CreateRevision, self.order)),
            SortField::ModRevision => Some((Rank::ModRevision, self.order)),
            // The scan cannot know which keys come first.
            SortField::Value => return filter,
        };
        filter.limit = self.limit;
        filter
    }

    fn accepts(&self, record: &Record) -> bool {
        self.mod_revisions.contains(&record.mod_revision.get())
            && self.create_revisions.contains(&record.create_revision.get())
    }

    fn compare(&self, a: &Item, b: &Item) -> Ordering {
        let ordering = match self.field {
            SortField::Key => a.key.cmp(&b.key),
            SortField::Version => a.record.version.cmp(&b.record.version),
            SortField::CreateRevision => a.record.create_revision.cmp(&b.record.create_revision),
            SortField::ModRevision => a.record.mod_revision.cmp(&b.record.mod_revision),
            SortField::Value => a.record.value.bytes.cmp(&b.record.value.bytes),
        };
        if self.order == Order::Descending { ordering.reverse() } else { ordering }
    }

    /// Sorts the keys and applies the limit.
    fn cut(&self, items: &mut Vec<Item>) {
        items.sort_by(|a, b| self.compare(a, b));
        items.truncate(self.limit);
    }

    /// `passed` is the number of keys in the range that pass the filters.
    fn finish(&self, mut items: Vec<Item>, passed: u64, count: u64) -> Selection {
        self.cut(&mut items);
        if self.keys_only {
            items.iter_mut().for_each(|item| item.record.value.bytes = Bytes::new());
        }
        Selection { more: self.has_more(passed, items.len()), items, count }
    }

    fn has_more(&self, passed: u64, selected: usize) -> bool {
        self.limit > 0 && passed > selected as u64
    }
}

/// Executes a query at the revision `at`, or else at the newest one. Also returns the newest revision at the time of the read.
///
/// The deadline of the call applies until the read begins, and then to each page. After each page, `claim` gets the total
/// memory of the keys that are kept, and can end the read.
///
/// # Errors
/// Returns the error of `claim`, or of [`Service::scan`](remex_model::Service::scan). A revision from before a restore counts as
/// [`ErrorCode::Compacted`] even if it is in the future, so that the client lists the keys again.
pub async fn read<E: From<Error>>(
    call: &Call,
    (range, at): (KeyRange, Option<Revision>),
    query: &Query,
    consistency: Consistency,
    claim: impl Fn(usize) -> Result<(), E>,
) -> Result<(Revision, Selection), E> {
    // A get is faster than a scan, but always reads the value.
    if let Some(key) = range.as_key()
        && at.is_none()
        && query.needs_values()
        && !query.is_filtered()
    {
        match call.get(Get { key: key.clone(), options: ReadOptions::default() }, consistency).await
        {
            Ok(found) => {
                let items = Vec::from_iter(found.record.map(|record| Item { key, record }));
                claim(memory_bytes(&items))?;
                return Ok((found.revision, query.select(items)));
            }
            // The bounds of a range have no limit.
            Err(error) if error.code == ErrorCode::KeyTooLong => {}
            Err(error) => return Err(error.into()),
        }
    }
    // The box keeps the future of a single key small.
    Box::pin(read_pages(call, query.scan(range, at), query, consistency, claim)).await
}

async fn read_pages<E: From<Error>>(
    call: &Call,
    scan: Scan,
    query: &Query,
    consistency: Consistency,
    claim: impl Fn(usize) -> Result<(), E>,
) -> Result<(Revision, Selection), E> {
    let explain = {
        let at = scan.at;
        move |error: Error| match at.filter(|_| error.code == ErrorCode::FutureRevision) {
            Some(at) => call.check_position(at).err().unwrap_or(error),
            None => error,
        }
    };
    let mut scanner = call.scan(scan, consistency).await?;
    let (mut revision, mut items, mut passed, mut bytes) = (None, Vec::new(), 0, 0);
    loop {
        let mut page = call.next_page(&mut *scanner).await.map_err(explain)?;
        if revision.replace(page.revision) != Some(page.revision) {
            (items, passed, bytes) = (Vec::new(), 0, 0);
        }
        page.items.retain(|item| query.accepts(&item.record));
        passed += page.items.len() as u64 + page.beyond_limit;
        bytes += memory_bytes(&page.items);
        if items.is_empty() {
            items = page.items;
        } else {
            items.append(&mut page.items);
        }
        if items.len() / 2 > query.limit {
            query.cut(&mut items);
            // A value can share its memory with its neighbors in a file, which the cut has dropped.
            for item in &mut items {
                item.record.value.bytes = Bytes::copy_from_slice(&item.record.value.bytes);
            }
            bytes = memory_bytes(&items);
        }
        claim(bytes)?;
        if let Some(count) = page.count {
            let passed = if query.follows_scan() { count } else { passed };
            return Ok((page.revision, query.finish(items, passed, count)));
        }
    }
}

/// Returns the memory that these keys and values use.
pub fn memory_bytes(items: &[Item]) -> usize {
    items.iter().map(item_bytes).sum()
}

fn item_bytes(item: &Item) -> usize {
    size_of::<Item>() + item.key.bytes().len() + item.record.value.bytes.len()
}
