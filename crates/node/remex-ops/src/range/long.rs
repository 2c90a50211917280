//! [`LongRange`]: the result of a query that is too long for memory, for a protocol that sends the length first.
//!
//! The range is read twice at one revision: a scan measures it, and pages then return its keys. Between two pages, the read holds
//! no lock, thread or file of the node, so it can wait for a slow client. It fails if the history loses the revision meanwhile.

use std::time::Duration;

use remex_model::{
    Consistency, Error, ErrorCode, Item, KeyRange, List, Moment, ReadOptions, Revision,
};

use super::{Query, item_bytes};
use crate::{Call, history};

/// A part ends with the key that exceeds this memory.
const PART_BYTES: usize = 512 * 1024;

/// Maximum number of keys in the read of one part. Writes wait while this many keys are copied from the write buffers.
const PART_KEYS_MAX: usize = 2048;

/// A history of this age is likely to keep a revision until its keys are sent.
const HISTORY_AGE_MIN: Duration = Duration::from_secs(60);

/// The size of a [`LongRange`].
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Extent {
    /// The newest revision at the time of the read.
    pub newest: Revision,
    /// See [`Selection::more`](super::Selection::more).
    pub more: bool,
    /// See [`Selection::count`](super::Selection::count).
    pub count: u64,
    /// Size of the selected keys in the encoding of the caller.
    pub encoded_bytes: usize,
    /// Memory of the selected keys together.
    pub memory_bytes: usize,
    /// Memory of the largest selected key with its value.
    item_bytes_max: usize,
    keys: usize,
}

impl Extent {
    /// Returns the maximum memory of one result of [`LongRange::next`].
    pub fn part_bytes_max(&self) -> usize {
        PART_BYTES + self.item_bytes_max
    }
}

/// The keys that a query has selected, but not yet returned.
#[derive(Debug)]
pub struct LongRange {
    call: Call,
    query: Query,
    /// The read of the next part.
    list: List,
    encoded_bytes: fn(&Item) -> usize,
    keys_left: usize,
    encoded_bytes_left: usize,
}

impl LongRange {
    /// Measures the result of a query that [is in key order](Query::is_in_key_order). `encoded_bytes` returns the size of a key
    /// for the client. Returns `None` as soon as the sum exceeds `encoded_bytes_max`.
    ///
    /// # Errors
    /// See [`read`](super::read).
    pub async fn measure(
        call: &Call,
        (range, at): (KeyRange, Option<Revision>),
        query: &Query,
        consistency: Consistency,
        (encoded_bytes, encoded_bytes_max): (fn(&Item) -> usize, usize),
    ) -> Result<Option<(Self, Extent)>, Error> {
        assert!(query.is_in_key_order(), "only the order of keys can be read in parts");
        let mut scanner = call.scan(query.scan(range.clone(), at), consistency).await?;
        let (mut extent, mut passed) = (Extent::default(), 0);
        loop {
            let page = call.next_page(&mut *scanner).await?;
            if page.revision != extent.newest {
                (extent, passed) = (Extent { newest: page.revision, ..Extent::default() }, 0);
            }
            passed += page.beyond_limit;
            for item in page.items.iter().filter(|item| query.accepts(&item.record)) {
                passed += 1;
                if extent.keys < query.limit {
                    extent.keys += 1;
                    extent.encoded_bytes += encoded_bytes(item);
                    extent.memory_bytes += item_bytes(item);
                    extent.item_bytes_max = extent.item_bytes_max.max(item_bytes(item));
                }
            }
            if extent.encoded_bytes > encoded_bytes_max {
                return Ok(None);
            }
            if let Some(count) = page.count {
                let passed = if query.follows_scan() { count } else { passed };
                (extent.count, extent.more) = (count, query.has_more(passed, extent.keys));
                break;
            }
        }
        let revision = Some(at.unwrap_or(extent.newest));
        let list = List {
            range,
            limit: (PART_BYTES / extent.item_bytes_max.max(1)).clamp(1, PART_KEYS_MAX),
            order: query.order,
            keys_only: query.keys_only,
            options: ReadOptions { min_revision: revision, at: revision },
            ..List::default()
        };
        let (call, query) = (call.restarted().with_follow_up(true), query.clone());
        let (keys_left, encoded_bytes_left) = (extent.keys, extent.encoded_bytes);
        Ok(Some((Self { call, query, list, encoded_bytes, keys_left, encoded_bytes_left }, extent)))
    }

    /// Returns whether the history of the range is long enough that a client can usually read all parts.
    pub async fn has_history(&self) -> bool {
        let moment = Moment::Ago(HISTORY_AGE_MIN);
        history::resolve(&self.call, &self.list.range, moment, Consistency::Stale).await.is_ok()
    }

    /// Returns whether [`LongRange::next`] has returned all keys.
    pub fn is_finished(&self) -> bool {
        self.keys_left == 0
    }

    /// Returns the next keys, or no keys after the last ones. Together they have exactly the measured size.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`] if the history has lost the revision, and the errors of [`Call::list`].
    pub async fn next(&mut self) -> Result<Vec<Item>, Error> {
        let mut items = Vec::new();
        while items.is_empty() && self.keys_left > 0 {
            items = self.read_part().await?;
        }
        Ok(items)
    }

    /// Reads the next keys of the range, and returns those that the query selects.
    async fn read_part(&mut self) -> Result<Vec<Item>, Error> {
        // The state at a revision never changes, so a stale read is exact.
        let page = self.call.list(self.list.clone(), Consistency::Stale).await?;
        let (mut items, mut bytes, mut keys) = (page.items, 0, 0);
        while keys < items.len() && bytes <= PART_BYTES {
            bytes += item_bytes(&items[keys]);
            keys += 1;
        }
        let is_last = !page.more && keys == items.len();
        items.truncate(keys);
        self.list.after = items.last().map(|item| item.key.clone());
        self.list.limit = (PART_BYTES * keys / bytes.max(1)).clamp(1, PART_KEYS_MAX);
        items.retain(|item| self.query.accepts(&item.record));
        items.truncate(self.keys_left);
        self.keys_left -= items.len();
        let encoded_bytes = items.iter().map(self.encoded_bytes).sum();
        match (self.keys_left, self.encoded_bytes_left.checked_sub(encoded_bytes)) {
            (0, Some(0)) => {}
            (1.., Some(left @ 1..)) if !is_last => self.encoded_bytes_left = left,
            _ => {
                let detail = "the keys of the range changed while they were sent";
                return Err(Error::new(ErrorCode::Internal, detail));
            }
        }
        Ok(items)
    }
}
