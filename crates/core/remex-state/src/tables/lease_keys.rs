//! The table `leased`: the keys that are attached to each lease. The write buffer collects its changes.

use std::collections::BTreeSet;
use std::ops::Bound;

use bytes::Bytes;
use remex_engine::{Direction, Engine, EngineError, RowSink};

use crate::error::Fatal;
use crate::layers::buffer::Buffer;
use crate::layers::{Layers, rows};

/// Number of bytes before the key in a row key of `leased`.
pub(crate) const LEASED_PREFIX: usize = 9;

/// Returns the first `limit` keys of a lease from `start` on.
pub(super) fn read(
    layers: &Layers<impl Engine>,
    lease: u64,
    start: Bound<Bytes>,
    limit: usize,
) -> Result<BTreeSet<Bytes>, Fatal> {
    // The newest layer that knows the key decides.
    let is_attached = |key: &Bytes| {
        let known = |buffer: &Buffer| buffer.leased.get(&(lease, key.clone())).copied();
        layers.buffers().find_map(known).unwrap_or(true)
    };
    let mut keys = BTreeSet::new();
    let first_row = start.as_ref().map(|key| leased_key(lease, key));
    let (first_row, end) = (first_row.as_ref().map(Vec::as_slice), leased_end(lease));
    for row in layers.lower.engine.scan(first_row, Bound::Excluded(&end), Direction::Forward) {
        if keys.len() >= limit {
            break;
        }
        keys.extend(Some(row?.0.slice(LEASED_PREFIX..)).filter(is_attached));
    }
    for buffer in layers.buffers() {
        let later = buffer.leased.range((start.clone().map(|key| (lease, key)), Bound::Unbounded));
        let own = later.take_while(|((other, _), _)| *other == lease);
        let attached = own.filter(|((_, key), was_attached)| **was_attached && is_attached(key));
        keys.extend(attached.take(limit).map(|((_, key), _)| key.clone()));
    }
    while keys.len() > limit {
        keys.pop_last();
    }
    Ok(keys)
}

pub(super) fn fill(buffer: &Buffer, sink: &mut dyn RowSink) -> Result<(), EngineError> {
    buffer.leased.iter().try_for_each(|((lease, key), is_attached)| {
        let key = leased_key(*lease, key);
        if *is_attached { sink.put(&key, &[]) } else { sink.delete(&key) }
    })
}

/// Encodes the key of a row in `leased`.
pub(crate) fn leased_key(lease: u64, key: &[u8]) -> Vec<u8> {
    [&rows::numbered_key(rows::LEASED, lease), key].concat()
}

/// Returns a bound after all `leased` rows of a lease.
fn leased_end(lease: u64) -> Vec<u8> {
    match lease.checked_add(1) {
        Some(next) => leased_key(next, &[]),
        None => vec![rows::LEASED + 1],
    }
}
