//! Reads the keys of the write buffers and of the engine as one ordered list.
//!
//! The merged list needs access to the state only when it is created: it copies keys from the write
//! buffers, and opens a consistent view of the engine. So the caller can release its lock on the
//! state before it reads the first key. It leaves out the gaps of each buffer, in this buffer and
//! in the layers below it.

use std::iter::Peekable;
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Direction, Engine, SEEK_COST};
use remex_model::{Key, KeyRange, Order, Revision};

use super::Layers;
use super::bounds::Bounds;
use super::buffer::{Buffer, Lookup};
use super::lazy_record::LazyRecord;
use super::past::{Found, StoredHistory, stored_current};
use crate::error::Fatal;

/// Number of keys that [`existing_records`] copies from each write buffer at a time.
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
    pub(crate) covered: Option<Bytes>,
}

/// Returns the existing keys of a range. `merge` gets the bounds of a page and its number of keys from each write buffer, so
/// stopping early is cheap.
pub(crate) fn existing_records(
    range: &KeyRange,
    order: Order,
    merge: impl Fn(Bounds, usize) -> Merge,
) -> impl Iterator<Item = Result<(Bytes, LazyRecord), Fatal>> {
    let mut page = merge(Bounds::of(range), PAGE_KEYS);
    std::iter::from_fn(move || {
        loop {
            match page.next() {
                Some(Ok((key, Some(record)))) => return Some(Ok((key, record))),
                Some(Ok((_, None))) => {}
                Some(Err(error)) => return Some(Err(error)),
                None => {
                    let last = Key::new(page.covered.take()?);
                    page = merge(Bounds::of(range).after(Some(&last), order), PAGE_KEYS);
                }
            }
        }
    })
}

/// The keys that were copied from a buffer.
#[derive(Default)]
struct Copied {
    found: Vec<(Bytes, Lookup<LazyRecord>)>,
    /// The parts of the range that must be read in the lower layers, in order.
    below: Vec<Bounds>,
    /// The last copied key, if the buffer may have more keys within the range.
    last: Option<Bytes>,
}

/// Copies at most `keys_max` keys from the parts of a range in a buffer.
fn copy(
    buffer: &Buffer,
    mut parts: Vec<Bounds>,
    order: Order,
    at: Option<Revision>,
    keys_max: usize,
) -> Copied {
    let (mut copied, mut keys) = (Copied::default(), 0);
    parts.reverse();
    while let Some(mut part) = parts.pop() {
        let mut chains = buffer.chains((part.start.clone(), part.end.clone()));
        let mut deleted_cost = 0;
        while let Some((key, chain)) = match order {
            Order::Ascending => chains.next(),
            Order::Descending => chains.next_back(),
        } {
            match chain.at(at) {
                Lookup::Record(record) => {
                    let record = LazyRecord::Loaded(record.clone());
                    copied.found.push((key.clone(), Lookup::Record(record)));
                }
                Lookup::Absent => copied.found.push((key.clone(), Lookup::Absent)),
                Lookup::Unknown => {}
            }
            keys += 1;
            if keys == keys_max {
                part.end_with(key.clone(), order);
                copied.last = Some(key.clone());
                parts.clear();
                break;
            }
            deleted_cost = match chain.deleted_cost() {
                0 => 0,
                cost => deleted_cost + cost,
            };
            if deleted_cost >= SEEK_COST
                && let Some((gap, since)) = buffer.gaps.find(key)
                && at.is_none_or(|at| since <= at)
            {
                let mut rest = part.clone();
                rest.skip(gap, order);
                parts.extend(Some(rest).filter(|rest| !rest.is_empty()));
                part.end_with(key.clone(), order);
                break;
            }
        }
        copied.below.push(part);
    }
    copied
}

impl Merge {
    /// Merges the keys within the bounds at a revision. `None` means the newest revision. Copies at
    /// most `buffered_max` keys from each buffer. If a buffer has more keys, the merge ends early.
    pub(crate) fn new<E: Engine>(
        source: &Layers<E>,
        bounds: Bounds,
        order: Order,
        at: Option<Revision>,
        buffered_max: usize,
    ) -> Self {
        Self::limited(source, bounds, order, at, buffered_max, u64::MAX)
    }

    /// Like [`Self::new`], with the limit of [`Engine::scan_lazy`].
    pub(crate) fn limited<E: Engine>(
        source: &Layers<E>,
        mut bounds: Bounds,
        order: Order,
        at: Option<Revision>,
        buffered_max: usize,
        deleted_cost_max: u64,
    ) -> Self {
        if bounds.is_empty() {
            return Self { layers: Vec::new(), order, covered: None };
        }
        let mut covered = None;
        let mut layers: Vec<Layer> = Vec::with_capacity(4);
        let mut add = |layer: Box<dyn Iterator<Item = Found> + Send>| layers.push(layer.peekable());
        let mut parts = vec![bounds.clone()];
        for buffer in source.buffers() {
            let Copied { found, below, last } = copy(buffer, parts, order, at, buffered_max);
            parts = below;
            if let Some(last) = last {
                bounds.end_with(last.clone(), order);
                covered = Some(last);
            }
            add(Box::new(found.into_iter().map(Ok)));
        }
        let engine = &source.lower.engine;
        let direction = match order {
            Order::Ascending => Direction::Forward,
            Order::Descending => Direction::Backward,
        };
        // All scans begin now, because a later flush must not change their rows.
        let scans = parts
            .iter()
            .map(|part| stored_current(&**engine, part, direction, at, deleted_cost_max));
        add(Box::new(scans.collect::<Vec<_>>().into_iter().flatten()));
        if let Some(at) = at.filter(|at| !source.buffers_changes_after(*at)) {
            add(Box::new(StoredHistory::new(Arc::clone(engine), &bounds, direction, at)));
        }
        Self { layers, order, covered }
    }

    /// Returns the position of the first layer that has the next key, or of a layer that has failed.
    fn next_layer(&mut self) -> Option<usize> {
        let mut next: Option<(usize, &Bytes)> = None;
        for (position, layer) in self.layers.iter_mut().enumerate() {
            let key = match layer.peek() {
                None => continue,
                Some(Ok((key, _))) => key,
                Some(Err(_)) => return Some(position),
            };
            if next.is_none_or(|(_, next)| precedes(key, next, self.order)) {
                next = Some((position, key));
            }
        }
        next.map(|(position, _)| position)
    }
}

#[inline]
fn precedes(key: &[u8], other: &[u8], order: Order) -> bool {
    match order {
        Order::Ascending => key < other,
        Order::Descending => key > other,
    }
}

impl Iterator for Merge {
    type Item = Result<(Bytes, Option<LazyRecord>), Fatal>;

    fn next(&mut self) -> Option<Self::Item> {
        let position = self.next_layer()?;
        let (key, mut answer) = match self.layers[position].next()? {
            Ok(found) => found,
            Err(error) => return Some(Err(error)),
        };
        // The copy of the active buffer can extend beyond the last key that was copied from the frozen buffer.
        if self.covered.as_ref().is_some_and(|last| precedes(last, &key, self.order)) {
            return None;
        }
        for layer in &mut self.layers[position + 1..] {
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
