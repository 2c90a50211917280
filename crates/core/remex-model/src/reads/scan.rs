//! Scans, which read a range of any size at one revision.

use std::ops::RangeInclusive;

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
    /// Lets a scan without a limit leave out the keys that the caller would discard.
    pub filter: Option<ScanFilter>,
}

/// The keys of a [`Scan`] that its caller will keep, so that the other values need not be read. The default keeps all.
///
/// The scan may return other keys too, so the caller must still filter, sort and cut the result.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScanFilter {
    /// The allowed revisions of the last change of a key.
    pub mod_revisions: RangeInclusive<u64>,
    /// The allowed revisions of the creation of a key.
    pub create_revisions: RangeInclusive<u64>,
    /// How the caller sorts the keys. With this, only keys of equal rank keep the order of the scan.
    pub sort: Option<(Rank, Order)>,
    /// The caller keeps only this number of the first keys.
    pub limit: usize,
}

impl Default for ScanFilter {
    fn default() -> Self {
        Self {
            mod_revisions: 0..=u64::MAX,
            create_revisions: 0..=u64::MAX,
            sort: None,
            limit: usize::MAX,
        }
    }
}

/// The number by which a [`ScanFilter`] sorts.
// Exhaustive: these are the counters of a record, which cannot get another field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants are the fields of a record")]
pub enum Rank {
    Version,
    CreateRevision,
    ModRevision,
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
    /// Number of keys that this step has left out only because of [`ScanFilter::limit`].
    pub beyond_limit: u64,
}

/// An open [`Scan`]. A node allows only a few at a time, so do not wait for a client between two pages.
pub trait Scanner: Send {
    /// Reads the next page, which takes a short time and a few megabytes. Do not call it after an error.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`](crate::ErrorCode::Compacted) if the history no longer has [`Scan::at`].
    fn next(&mut self) -> ResultFuture<'_, ScanPage>;
}
