//! Lists keys as folders, and searches keys and values.
//!
//! - The cost of a page does not depend on the size of a folder, because the walk continues after the end of each folder.
//! - A page ends after a bounded amount of work, so it can be short or empty although more pages follow.
//! - A caller sees the parts of the range that it may read. The service checks each read, like that of any listing.

mod sizes;
mod text;
mod walk;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use remex_input::hint::for_http;
use remex_model::auth::Verb;
use remex_model::{
    Consistency, Error, ErrorCode, Item, Key, KeyRange, List, Moment, Order, ReadOptions, Revision,
};

pub use sizes::{Size, Sizes};
pub use text::Excerpt;
use walk::Walk;

use crate::Call;
use crate::compute::compute;
use crate::deadline::now;

/// Maximum length of a delimiter and of the text of a search, in bytes.
pub const TEXT_BYTES_MAX: usize = 1024;

/// A page starts no further read after this time, or after half of the time until its deadline.
const PAGE_TIME_MAX: Duration = Duration::from_secs(2);

/// What a page shows of its range. The default shows all keys that the caller may read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Browse {
    /// A key that has this text after the prefix belongs to a folder, whose name ends with the delimiter. Empty for no folders.
    pub delimiter: Bytes,
    /// The name of a folder ends with this occurrence of the delimiter after the prefix. 0 has the same effect as 1.
    pub depth: usize,
    /// Only keys and folders whose names contain this text are shown, regardless of case.
    pub text: String,
    /// Whether a key is also shown if its value contains the text.
    pub in_values: bool,
}

impl Browse {
    /// Shows the keys and folders directly below the prefix.
    pub fn folders(delimiter: impl Into<Bytes>) -> Self {
        Self { delimiter: delimiter.into(), ..Self::default() }
    }

    /// Shows the keys whose names contain a text.
    pub fn search(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }

    /// Searches the values too.
    #[must_use]
    pub fn with_values(self) -> Self {
        Self { in_values: true, ..self }
    }

    fn check(&self, range: &KeyRange) -> Result<(), Error> {
        for (name, bytes) in [("delimiter", self.delimiter.len()), ("search text", self.text.len())]
        {
            if bytes > TEXT_BYTES_MAX {
                let detail = format!("the {name} has {bytes} bytes, the limit is {TEXT_BYTES_MAX}");
                let hint = format!("use a shorter {name}");
                return Err(Error::new(ErrorCode::BadRequest, detail).hint(hint));
            }
        }
        if !self.delimiter.is_empty() && *range != KeyRange::prefix(range.start.clone()) {
            let detail = "a listing with a delimiter needs a prefix, not a start and an end";
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint(for_http("select the keys with the parameter `prefix`")));
        }
        Ok(())
    }
}

/// The readable form of a value in a format that only the caller knows.
#[derive(Debug)]
pub struct Decoded {
    /// A search looks in this text, in addition to the stored bytes.
    pub text: String,
    /// Whether the stored bytes have secrets, so that a search must not look in them.
    pub hides_bytes: bool,
}

/// Returns `None` for a value in another format.
pub type Decode = fn(&[u8]) -> Option<Decoded>;

/// One page of keys and folders, each in the order of the listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Page {
    /// The revision that was read.
    pub revision: Revision,
    /// The keys outside of the folders, each with the place of the text if its value was searched and contains it.
    pub items: Vec<(Item, Option<Excerpt>)>,
    /// The places of the text in [`Decoded`] values.
    pub decoded: BTreeMap<Key, Excerpt>,
    /// The full names of the folders.
    pub folders: Vec<Key>,
    /// The [`List::after`] of the next page, which must be read at [`Page::revision`]. `None` on the last page.
    pub after: Option<Key>,
}

/// Returns the revision of a moment, also for a caller that may read only a part of the range.
///
/// # Errors
/// See [`crate::history::resolve`].
pub async fn resolve(
    call: &Call,
    range: &KeyRange,
    moment: Moment,
    consistency: Consistency,
) -> Result<Revision, Error> {
    let (call, mut range) = (call.clone().with_follow_up(true), range.clone());
    if !range.is_empty() {
        let parts = call.permitted(Verb::Read, range.clone(), consistency).await?;
        // All parts give the same revision, and the read of each part checks that its history has this revision.
        range = parts.into_iter().next().unwrap_or(range);
    }
    crate::history::resolve(&call, &range, moment, consistency).await
}

/// Reads one page. [`List::limit`] counts keys and folders, and [`List::count_max`] has no effect.
///
/// # Errors
/// See [`Call::list`]. The request is denied only if the caller may read no part of the range.
pub async fn page(
    call: &Call,
    list: &List,
    browse: &Browse,
    consistency: Consistency,
) -> Result<Page, Error> {
    page_with(call, list, browse, |_| None, consistency).await
}

/// Like [`page`], but a search also looks in the decoded values.
///
/// # Errors
/// See [`page`].
pub async fn page_with(
    call: &Call,
    list: &List,
    browse: &Browse,
    decode: Decode,
    consistency: Consistency,
) -> Result<Page, Error> {
    browse.check(&list.range)?;
    if list.range.is_empty() {
        let revision = call.list(list.clone(), consistency).await?.revision;
        return Ok(Page { revision, ..Page::default() });
    }
    let walk = || Walk::new(list, browse, decode);
    match read_page(call, list, walk().with_names_first(), consistency).await {
        // Without a history, a write between two reads removes their revision. A small folder needs only one read this way.
        Err(error) if error.code == ErrorCode::Compacted && list.options.at.is_none() => {
            read_page(&call.clone().with_follow_up(true), list, walk(), consistency).await
        }
        page => page,
    }
}

async fn read_page(
    call: &Call,
    list: &List,
    mut walk: Walk,
    mut consistency: Consistency,
) -> Result<Page, Error> {
    let end = page_end(call);
    let mut parts = call.permitted(Verb::Read, list.range.clone(), consistency).await?;
    if list.order == Order::Descending {
        parts.reverse();
    }
    let mut call = call.clone();
    let mut options = list.options;
    let mut is_complete = true;
    'parts: for part in parts {
        while let Some(read) = walk.next_read(&part) {
            if walk.has_moved() && (walk.has_done_enough() || now() > end) {
                is_complete = false;
                break 'parts;
            }
            let found = call.list(List { options, ..read }, consistency).await?;
            // This node has the revision now, so the further reads need no quorum.
            options = ReadOptions { min_revision: None, at: Some(found.revision) };
            (call, consistency) = (call.with_follow_up(true), Consistency::Stale);
            walk = visit(walk, found.items).await?;
            if walk.has_overflowed() {
                is_complete = false;
                break 'parts;
            }
            if !found.more && !walk.lacks_values() {
                break;
            }
        }
    }
    Ok(walk.finish(options.at.unwrap_or_default(), is_complete))
}

fn page_end(call: &Call) -> Instant {
    now() + PAGE_TIME_MAX.min(call.deadline().saturating_duration_since(now()) / 2)
}

/// Searching a few megabytes takes too long for an async thread.
async fn visit(mut walk: Walk, items: Vec<Item>) -> Result<Walk, Error> {
    let is_search = walk.is_search();
    let visit = move || {
        walk.visit(items);
        walk
    };
    if !is_search {
        return Ok(visit());
    }
    compute(visit).await
}

#[cfg(test)]
mod tests;
