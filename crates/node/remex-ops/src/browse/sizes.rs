//! [`Sizes`]: the keys and bytes of each folder.
//!
//! The store has no such totals, because each write would have to maintain them. So a page reads a bounded part of the
//! keys, and the client adds the figures of all pages.

use std::collections::BTreeMap;

use remex_model::{Consistency, Error, Item, Key, List, ReadOptions, Revision};

use super::walk::{READ_BYTES_MAX, VISITS_MAX};
use super::{Browse, page, page_end};
use crate::Call;
use crate::deadline::now;

/// Deeper folders are not listed. Otherwise, one key with thousands of slashes would yield megabytes of names.
const DEPTH_MAX: usize = 64;
/// A page ends after the names of its folders have this size.
const NAMES_BYTES_MAX: usize = 256 << 10;
/// Number of keys that are in memory at once.
const STEP_KEYS: usize = 2000;

/// An amount of data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Size {
    /// Number of keys.
    pub keys: u64,
    /// Length of the keys and their values, as a quota counts it.
    pub bytes: u64,
}

/// The figures for a part of the keys with a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sizes {
    /// The revision that was read.
    pub revision: Revision,
    /// All keys of this page, also those outside of the folders.
    pub total: Size,
    /// The folders by their full names. Each includes its subfolders.
    pub folders: BTreeMap<Vec<u8>, Size>,
    /// The [`List::after`] of the next page, which must be read at [`Sizes::revision`]. `None` on the last page.
    pub after: Option<Key>,
    names_bytes: usize,
}

impl Size {
    fn add(&mut self, item: &Item) {
        self.keys += 1;
        self.bytes += (item.key.as_bytes().len() + item.record.value.bytes.len()) as u64;
    }
}

impl Sizes {
    /// Reads one page for `depth` levels of folders. The range of `list` is a prefix.
    ///
    /// # Errors
    /// See [`page`].
    pub async fn read(
        call: &Call,
        list: &List,
        depth: usize,
        mut consistency: Consistency,
    ) -> Result<Self, Error> {
        let end = page_end(call);
        let mut call = call.clone();
        let mut list = List { limit: STEP_KEYS, keys_only: false, ..list.clone() };
        let mut sizes = Self::default();
        loop {
            let step = page(&call, &list, &Browse::default(), consistency).await?;
            sizes.revision = step.revision;
            for (item, _) in step.items {
                sizes.add(&item, list.range.start.len(), depth);
                if sizes.is_full() {
                    return Ok(Self { after: Some(item.key), ..sizes });
                }
            }
            if step.after.is_none() || now() > end {
                return Ok(Self { after: step.after, ..sizes });
            }
            list.after = step.after;
            // This node has the revision now, so the further reads need no quorum.
            list.options = ReadOptions { min_revision: None, at: Some(step.revision) };
            consistency = Consistency::Stale;
            call = call.with_follow_up(true);
            tokio::task::yield_now().await;
        }
    }

    fn add(&mut self, item: &Item, prefix_bytes: usize, depth: usize) {
        self.total.add(item);
        let key = item.key.as_bytes();
        let slashes = (prefix_bytes..key.len()).filter(|position| key[*position] == b'/');
        for slash in slashes.take(depth.min(DEPTH_MAX)) {
            let name = &key[..=slash];
            if let Some(folder) = self.folders.get_mut(name) {
                folder.add(item);
            } else {
                self.folders.entry(name.to_vec()).or_default().add(item);
                self.names_bytes += name.len();
            }
        }
    }

    fn is_full(&self) -> bool {
        self.total.keys >= VISITS_MAX as u64
            || self.total.bytes >= READ_BYTES_MAX as u64
            || self.names_bytes >= NAMES_BYTES_MAX
    }
}
