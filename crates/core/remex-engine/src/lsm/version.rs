//! The row at which a scan stands in one sorted run.

use std::ops::Range;

use bytes::Bytes;

use super::library::{Slice, TableRow};

/// Copies a short value, so that it does not keep its block in memory. A long value fills most of its block.
pub(super) fn to_bytes(block: &Slice, value: Range<usize>) -> Bytes {
    const SHARED_BYTES_MIN: usize = 3 * 1024;
    match value.len() < SHARED_BYTES_MIN {
        true => Bytes::copy_from_slice(&block[value]),
        false => Bytes::from_owner(block.clone()).slice(value),
    }
}

/// A row or a tombstone in one table.
#[derive(Default)]
pub(super) struct Version {
    pub(super) key: Vec<u8>,
    /// The place of the value in `data`. A tombstone has none.
    pub(super) value: Option<Range<usize>>,
    pub(super) data: Slice,
    /// Whether only the key is known.
    pub(super) is_unread: bool,
}

impl Version {
    pub(super) fn set(&mut self, row: TableRow) {
        row.key().clone_into(&mut self.key);
        self.value = (!row.is_tombstone()).then(|| 0..row.value().len());
        self.data = row.into_value();
        self.is_unread = false;
    }

    pub(super) fn set_unread(&mut self, key: &[u8]) {
        key.clone_into(&mut self.key);
        (self.value, self.is_unread) = (None, true);
    }

    pub(super) fn value_bytes(&self) -> usize {
        self.value.as_ref().map_or(0, Range::len)
    }

    /// Returns `None` for a tombstone.
    pub(super) fn value(&self) -> Option<Bytes> {
        Some(to_bytes(&self.data, self.value.clone()?))
    }
}
