//! Reads the keys of the write buffers and of the engine as one ordered list.
//!
//! The merged list needs access to the state only when it is created: it copies keys from the write
//! buffers, and opens a consistent view of the engine. So the caller can release its lock on the
//! state before it reads the first key.

use std::iter::Peekable;
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Direction, Engine};
use remex_model::{Key, KeyRange, Order, Record, Revision};

use super::bounds::Bounds;
use super::past::{Found, StoredHistory, stored_current};
use crate::buffer::{Buffer, Lookup};
use crate::error::Fatal;
use crate::state::State;

/// Number of keys that [`State::records`] copies from each write buffer at a time.
const PAGE_KEYS: usize = 256;

type Layer = Peekable<Box<dyn Iterator<Item = Found> + Send>>;

/// The keys of the write buffers and of the engine in order, with their records at one revision.
/// The record is `None` if the key does not exist at this revision.
pub(crate) struct Merge {
    /// The write buffers and the tables of the engine, newest first. The first layer with a record
    /// of a key has the newest record of this key.
    layers: Vec<Layer>,
    order: Order,
    /// The last key of the merged list, if the list ends before the end of the requested key range.
    pub(super) covered: Option<Bytes>,
}

impl<E: Engine> State<E> {
    /// Returns the existing keys of a range in ascending order. Copies the write buffers in pages, so stopping early is cheap.
    pub(crate) fn records(
        &self,
        range: &KeyRange,
    ) -> impl Iterator<Item = Result<(Bytes, Record), Fatal>> {
        let page = move |after: Option<Key>| {
            let bounds = Bounds::of(range).after(after.as_ref(), Order::Ascending);
            self.merge(bounds, Order::Ascending, None, PAGE_KEYS)
        };
        let mut merge = page(None);
        std::iter::from_fn(move || {
            loop {
                match merge.next() {
                    Some(Ok((key, Some(record)))) => return Some(Ok((key, record))),
                    Some(Ok((_, None))) => {}
                    Some(Err(error)) => return Some(Err(error)),
                    None => merge = page(Some(Key::new(merge.covered.take()?))),
                }
            }
        })
    }

    /// Merges the keys within the bounds at a revision. `None` means the newest revision. Copies at
    /// most `buffered_max` keys from each buffer. If a buffer has more keys, the merge ends early.
    pub(crate) fn merge(
        &self,
        mut bounds: Bounds,
        order: Order,
        at: Option<Revision>,
        buffered_max: usize,
    ) -> Merge {
        if bounds.is_empty() {
            return Merge { layers: Vec::new(), order, covered: None };
        }
        let mut covered = None;
        let mut layers: Vec<Layer> = Vec::with_capacity(4);
        let mut add = |layer: Box<dyn Iterator<Item = Found> + Send>| layers.push(layer.peekable());
        for buffer in [Some(&self.active), self.lower.frozen.as_deref()].into_iter().flatten() {
            let (found, last) = copy(buffer, &bounds, order, at, buffered_max);
            if let Some(last) = last {
                bounds.end_with(last.clone(), order);
                covered = Some(last);
            }
            add(Box::new(found.into_iter().map(Ok)));
        }
        let engine = &self.lower.engine;
        let direction = match order {
            Order::Ascending => Direction::Forward,
            Order::Descending => Direction::Backward,
        };
        add(Box::new(stored_current(&**engine, &bounds, direction, at)));
        if let Some(at) = at {
            add(Box::new(StoredHistory::new(Arc::clone(engine), &bounds, direction, at)));
        }
        Merge { layers, order, covered }
    }
}

/// Copies at most `keys_max` keys from a buffer. Also returns the last copied key if the buffer has
/// more keys within the bounds.
fn copy(
    buffer: &Buffer,
    bounds: &Bounds,
    order: Order,
    at: Option<Revision>,
    keys_max: usize,
) -> (Vec<(Bytes, Lookup<Record>)>, Option<Bytes>) {
    let mut chains = buffer.chains((bounds.start.as_ref(), bounds.end.as_ref()));
    let mut found = Vec::new();
    for number in 1.. {
        let next = match order {
            Order::Ascending => chains.next(),
            Order::Descending => chains.next_back(),
        };
        let Some((key, chain)) = next else { break };
        match chain.at(at) {
            Lookup::Record(record) => found.push((key.clone(), Lookup::Record(record.clone()))),
            Lookup::Absent => found.push((key.clone(), Lookup::Absent)),
            Lookup::Unknown => {}
        }
        if number == keys_max {
            return (found, Some(key.clone()));
        }
    }
    (found, None)
}

impl Merge {
    /// Returns the next key in the write buffers and the engine.
    fn next_key(&mut self) -> Option<Result<Bytes, Fatal>> {
        let mut next: Option<Bytes> = None;
        for layer in &mut self.layers {
            let key = match layer.peek() {
                None => continue,
                Some(Ok((key, _))) => key,
                Some(Err(_)) => return layer.next()?.err().map(Err),
            };
            let first = next.as_ref().is_none_or(|next| match self.order {
                Order::Ascending => key < next,
                Order::Descending => key > next,
            });
            if first {
                next = Some(key.clone());
            }
        }
        next.map(Ok)
    }
}

impl Iterator for Merge {
    type Item = Result<(Bytes, Option<Record>), Fatal>;

    fn next(&mut self) -> Option<Self::Item> {
        let key = match self.next_key()? {
            Ok(key) => key,
            Err(error) => return Some(Err(error)),
        };
        // The copy of the active buffer can extend beyond the last key that was copied from the frozen buffer.
        let is_beyond = |last: &Bytes| match self.order {
            Order::Ascending => key > *last,
            Order::Descending => key < *last,
        };
        if self.covered.as_ref().is_some_and(is_beyond) {
            return None;
        }
        let mut answer = Lookup::Unknown;
        for layer in &mut self.layers {
            let here = |found: &Found| matches!(found, Ok((other, _)) if *other == key);
            let Some(Ok((_, seen))) = layer.next_if(here) else { continue };
            if matches!(answer, Lookup::Unknown) {
                answer = seen;
            }
        }
        Some(Ok(match answer {
            Lookup::Record(record) => (key, Some(record)),
            Lookup::Absent | Lookup::Unknown => (key, None),
        }))
    }
}
