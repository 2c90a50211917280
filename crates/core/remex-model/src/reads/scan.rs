//! Scans, which read a range of any size at one revision.

use crate::{Item, KeyRange, Order, ResultFuture, Revision};

/// A read of the first keys of a range, which also counts all keys of the range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scan {
    /// The range to read.
    pub range: KeyRange,
    /// Order of the keys.
    pub order: Order,
    /// Maximum number of keys on all pages together. With 0, the scan only counts.
    pub limit: usize,
    /// Whether the pages leave out the values.
    pub keys_only: bool,
    /// The revision to read. `None` is the newest one, which works even if the store keeps no history.
    pub at: Option<Revision>,
}

/// The result of one step of a [`Scan`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScanPage {
    /// Revision of the store when the scan began. If it differs from that of the previous page, the scan has begun
    /// again, and the earlier pages are void.
    pub revision: Revision,
    /// The next keys, in order. Empty while the scan only counts.
    pub items: Vec<Item>,
    /// Number of keys in the whole range. Only the last page has it.
    pub count: Option<u64>,
}

/// An open [`Scan`]. A node allows only a few at a time, so do not wait for a client between two pages.
pub trait Scanner: Send {
    /// Reads the next page, which takes a short time and a few megabytes. Do not call it after an error.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`](crate::ErrorCode::Compacted) if the history no longer has [`Scan::at`].
    fn next(&mut self) -> ResultFuture<'_, ScanPage>;
}
