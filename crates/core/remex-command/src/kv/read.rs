//! Reads and their responses. A write is a [`crate::Command`].

use crate::{Key, KeyRange, Record, Revision};

/// The revision that a read returns. The default is the newest revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// Minimum revision: the read waits until the node has reached it.
    pub min_revision: Option<Revision>,
    /// Reads the state at this revision.
    pub at: Option<Revision>,
}

/// A read of one key.
#[derive(Clone, Debug)]
pub struct Get {
    /// The key to read.
    pub key: Key,
    /// The revision to read.
    pub options: ReadOptions,
}

/// A read of one page of a range of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    /// The range to read.
    pub range: KeyRange,
    /// Last key of the previous page. The page starts with the next key in the order of the listing.
    pub after: Option<Key>,
    /// Maximum number of keys in the page. 0 has the same effect as 1.
    pub limit: usize,
    /// Order of the keys.
    pub order: Order,
    /// Whether the response leaves out the values.
    pub keys_only: bool,
    /// Counts the keys of the whole range up to this number. 0 turns counting off.
    pub count_max: u64,
    /// The revision to read.
    pub options: ReadOptions,
}

impl List {
    /// A value for [`List::count_max`] that counts any number of keys, unless the node would have to scan very many.
    #[doc(hidden)]
    pub const COUNT_UNLESS_SLOW: u64 = u64::MAX - 1;
}

/// Order of the keys in a listing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// Smallest key first.
    #[default]
    Ascending,
    /// Largest key first.
    Descending,
}

/// Response to a [`Get`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetResponse {
    /// Revision of the store.
    pub revision: Revision,
    /// Value and metadata of the key. `None` if the key does not exist at the requested revision.
    pub record: Option<Record>,
}

/// Response to a [`List`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListResponse {
    /// Revision that was read. Read the next pages at the same revision to get a consistent listing.
    pub revision: Revision,
    /// The keys with their values and metadata, in order. The values are empty with
    /// [`List::keys_only`].
    pub items: Vec<Item>,
    /// Whether the range has more keys after this page.
    pub more: bool,
    /// Number of keys in the whole range. `None` if it is greater than [`List::count_max`].
    pub count: Option<u64>,
}

/// One key in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The key.
    pub key: Key,
    /// Value and metadata of the key.
    pub record: Record,
}
