//! Finds the keys that are attached to a lease.

use std::collections::BTreeSet;
use std::ops::Bound;

use bytes::Bytes;
use remex_engine::{Direction, Engine};

use crate::buffer::Buffer;
use crate::error::Fatal;
use crate::rows;
use crate::state::State;

impl<E: Engine> State<E> {
    /// Returns the first `limit` keys of a lease from `start` on.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn lease_keys_from(
        &self,
        lease: u64,
        start: Bound<&Bytes>,
        limit: usize,
    ) -> Result<BTreeSet<Bytes>, Fatal> {
        let start = match (start, self.leases.deleted_through.get(&lease)) {
            (Bound::Unbounded, Some(deleted)) => Bound::Excluded(deleted.clone()),
            (Bound::Unbounded, None) => Bound::Excluded(Bytes::new()),
            (start, _) => start.cloned(),
        };
        // The newest layer that knows the key decides.
        let is_attached = |key: &Bytes| {
            let known = |buffer: &Buffer| buffer.leased.get(&(lease, key.clone())).copied();
            self.buffers().find_map(known).unwrap_or(true)
        };
        let mut keys = BTreeSet::new();
        let first_row = start.as_ref().map(|key| rows::leased_key(lease, key));
        let (first_row, end) = (first_row.as_ref().map(Vec::as_slice), rows::leased_end(lease));
        for row in self.lower.engine.scan(first_row, Bound::Excluded(&end), Direction::Forward) {
            if keys.len() >= limit {
                break;
            }
            keys.extend(Some(row?.0.slice(rows::LEASED_PREFIX..)).filter(is_attached));
        }
        for buffer in self.buffers() {
            let later =
                buffer.leased.range((start.clone().map(|key| (lease, key)), Bound::Unbounded));
            let own = later.take_while(|((other, _), _)| *other == lease);
            let attached =
                own.filter(|((_, key), was_attached)| **was_attached && is_attached(key));
            keys.extend(attached.take(limit).map(|((_, key), _)| key.clone()));
        }
        while keys.len() > limit {
            keys.pop_last();
        }
        Ok(keys)
    }

    /// Returns the first `limit` keys of a lease.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn first_lease_keys(&self, lease: u64, limit: usize) -> Result<BTreeSet<Bytes>, Fatal> {
        self.lease_keys_from(lease, Bound::Unbounded, limit)
    }
}
