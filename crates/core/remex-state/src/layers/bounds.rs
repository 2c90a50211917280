//! The range of keys that a read includes.

use std::ops::{Bound, Range};

use bytes::Bytes;
use remex_model::{Key, KeyRange, Order};

/// The range of keys that a read of the write buffers and the engine includes.
#[derive(Clone, Debug)]
pub(crate) struct Bounds {
    pub(crate) start: Bound<Bytes>,
    pub(crate) end: Bound<Bytes>,
}

impl Bounds {
    /// Returns the bounds that contain all keys of `range`.
    pub(crate) fn of(range: &KeyRange) -> Self {
        let start = Bound::Included(range.start.clone());
        let end = range.end.clone().map_or(Bound::Unbounded, Bound::Excluded);
        Self { start, end }
    }

    /// Returns the bounds that contain `first` and all keys that follow it in the requested order.
    pub(crate) fn starting_at(first: &Bytes, order: Order) -> Self {
        let first = Bound::Included(first.clone());
        match order {
            Order::Ascending => Self { start: first, end: Bound::Unbounded },
            Order::Descending => Self { start: Bound::Unbounded, end: first },
        }
    }

    /// Limits the bounds to the keys that follow a gap, which must overlap them.
    pub(crate) fn skip(&mut self, gap: Range<Bytes>, order: Order) {
        match order {
            Order::Ascending => self.start = Bound::Included(gap.end),
            Order::Descending => self.end = Bound::Excluded(gap.start),
        }
    }

    /// Limits the bounds to the keys that follow `after` in the requested order.
    pub(crate) fn after(mut self, after: Option<&Key>, order: Order) -> Self {
        let Some(after) = after.map(Key::bytes) else { return self };
        match order {
            Order::Ascending => {
                let inside = matches!(&self.start, Bound::Included(start) if after < start);
                if !inside {
                    self.start = Bound::Excluded(after.clone());
                }
            }
            Order::Descending => {
                let inside = matches!(&self.end, Bound::Excluded(end) if after >= end);
                if !inside {
                    self.end = Bound::Excluded(after.clone());
                }
            }
        }
        self
    }

    /// Limits the bounds to the keys up to and including `last` in the requested order.
    pub(crate) fn end_with(&mut self, last: Bytes, order: Order) {
        match order {
            Order::Ascending => self.end = Bound::Included(last),
            Order::Descending => self.start = Bound::Included(last),
        }
    }

    /// Returns whether the bounds cannot contain a key.
    pub(crate) fn is_empty(&self) -> bool {
        match (&self.start, &self.end) {
            (Bound::Included(start), Bound::Included(end)) => start > end,
            (
                Bound::Included(start) | Bound::Excluded(start),
                Bound::Included(end) | Bound::Excluded(end),
            ) => start >= end,
            (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        }
    }
}
