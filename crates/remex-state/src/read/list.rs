//! Lists a range of keys.

use std::ops::Deref;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{Item, Key, List, ListResponse, Record, Revision};

use super::bounds::Bounds;
use super::merge::Merge;
use crate::error::ReadError;
use crate::state::State;

/// A page ends after values of this size, in bytes, because it is in memory.
const PAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum number of items for which memory is allocated before the first key is read.
const ITEMS_RESERVED_MAX: usize = 256;

/// Number of keys that a list request copies from each write buffer at first, in addition to the
/// page size.
const BUFFERED_KEYS: usize = 256;

/// Factor by which a list request copies more keys from each write buffer at each further access.
const BUFFERED_GROWTH: usize = 4;

/// Number of keys between two calls of `should_continue`.
const KEYS_BETWEEN_CHECKS: usize = 1024;

impl<E: Engine> State<E> {
    /// Lists a page of a range at one revision. See [`list`].
    ///
    /// # Errors
    /// Returns an error if the revision is no longer available or does not exist yet, or if the
    /// engine fails.
    pub fn list(&self, request: &List) -> Result<ListResponse, ReadError> {
        list(|| self, request, || true)
    }

    /// Returns the revision that a listing uses, like [`State::readable`], but prefers [`State::written_revision`].
    fn listed_revision(&self, request: &List) -> Result<(Revision, Option<Revision>), ReadError> {
        let oldest = || self.oldest_in(&request.range);
        let written = self.written_revision();
        let is_exact = request.options.at.is_some() || request.options.min_revision > Some(written);
        if written < self.revision() && !is_exact && written >= oldest() {
            return Ok((written, None));
        }
        self.readable(request.options.at, oldest)
    }
}

/// Lists a page of a range at one revision, and counts the keys of the range if requested.
///
/// `state` gives access to the state, for example by locking it. The function uses this access only
/// for short times, and reads most keys without it. So writes can be applied in between, but the
/// result shows only one revision. From time to time the function calls `should_continue`, and
/// stops if the result is `false`.
///
/// # Errors
/// Returns an error if the revision is no longer available or does not exist yet, if
/// `should_continue` returned `false`, or if the engine fails.
pub fn list<E: Engine, S: Deref<Target = State<E>>>(
    state: impl Fn() -> S,
    request: &List,
    should_continue: impl Fn() -> bool,
) -> Result<ListResponse, ReadError> {
    let mut buffered_max = BUFFERED_KEYS.saturating_add(request.limit);
    loop {
        match page(&state, request, &should_continue, buffered_max) {
            // Retention has removed the revision while the page was read. The caller requested no
            // specific revision, so read the page again at a newer one. Copy more keys at a time, so
            // that this attempt is faster.
            Err(ReadError::Compacted { .. }) if request.options.at.is_none() => {
                buffered_max = buffered_max.saturating_mul(BUFFERED_GROWTH);
            }
            result => return result,
        }
    }
}

fn page<E: Engine, S: Deref<Target = State<E>>>(
    state: &impl Fn() -> S,
    request: &List,
    should_continue: &impl Fn() -> bool,
    buffered_max: usize,
) -> Result<ListResponse, ReadError> {
    let (limit, count_max) = (request.limit.max(1), request.count_max);
    let (mut cursor, whole) = {
        let access = state();
        let (revision, at) = access.listed_revision(request)?;
        let begin = |after| {
            let bounds = Bounds::of(&request.range).after(after, request.order);
            let merge = access.merge(bounds, request.order, at, buffered_max);
            let is_past = at.is_some();
            RangeCursor {
                state,
                should_continue,
                request,
                revision,
                merge,
                is_past,
                buffered_max,
                visited: 0,
            }
        };
        // One cursor reads the page, and the other one counts all keys. Both need the same
        // revision, which the state may have removed before the next access.
        let is_counted_apart = request.after.is_some() && count_max > 0;
        (begin(request.after.as_ref()), is_counted_apart.then(|| begin(None)))
    };
    let mut items = Vec::with_capacity(limit.min(ITEMS_RESERVED_MAX));
    let (mut more, mut bytes) = (false, 0);
    while let Some((key, mut record)) = cursor.next()? {
        if items.len() == limit || bytes > PAGE_BYTES_MAX {
            more = true;
            break;
        }
        if request.keys_only {
            // `clear` would keep the memory of the value.
            record.value.bytes = Bytes::new();
        }
        bytes += record.value.bytes.len();
        items.push(Item { key: Key::new(key), record });
    }
    let count = match whole {
        _ if count_max == 0 => None,
        // If there are more keys, `cursor` has already read the first key after the page.
        None => cursor.count(items.len() as u64 + u64::from(more), count_max)?,
        Some(mut whole) => {
            let count = whole.count(0, count_max)?;
            cursor.is_past |= whole.is_past;
            count
        }
    };
    cursor.check_kept()?;
    Ok(ListResponse { revision: cursor.revision, items, more, count })
}

/// Reads the existing keys of a range at one revision, in parts.
struct RangeCursor<'a, S, G> {
    state: &'a S,
    should_continue: &'a G,
    request: &'a List,
    revision: Revision,
    /// The current part.
    merge: Merge,
    /// Whether the state already had a newer revision when a part was read. Then retention may have
    /// removed the revision of the listing.
    is_past: bool,
    buffered_max: usize,
    visited: usize,
}

impl<E, T, S, G> RangeCursor<'_, S, G>
where
    E: Engine,
    T: Deref<Target = State<E>>,
    S: Fn() -> T,
    G: Fn() -> bool,
{
    /// Returns the next existing key.
    fn next(&mut self) -> Result<Option<(Bytes, Record)>, ReadError> {
        loop {
            self.visited += 1;
            if self.visited.is_multiple_of(KEYS_BETWEEN_CHECKS) && !(self.should_continue)() {
                return Err(ReadError::Stopped);
            }
            match self.merge.next().transpose()? {
                Some((key, Some(record))) => return Ok(Some((key, record))),
                Some((_, None)) => {}
                None => match self.merge.covered.take() {
                    Some(last) => self.next_part(Key::new(last))?,
                    None => return Ok(None),
                },
            }
        }
    }

    /// Starts the next part after the key `last`, at the same revision.
    fn next_part(&mut self, last: Key) -> Result<(), ReadError> {
        let access = (self.state)();
        let (_, at) =
            access.readable(Some(self.revision), || access.oldest_in(&self.request.range))?;
        self.buffered_max = self.buffered_max.saturating_mul(BUFFERED_GROWTH);
        let order = self.request.order;
        let bounds = Bounds::of(&self.request.range).after(Some(&last), order);
        self.merge = access.merge(bounds, order, at, self.buffered_max);
        self.is_past |= at.is_some();
        Ok(())
    }

    /// Checks that the revision was available until it was read completely.
    fn check_kept(&self) -> Result<(), ReadError> {
        let oldest = match self.is_past {
            true => (self.state)().oldest_in(&self.request.range),
            false => self.revision,
        };
        if self.revision < oldest { Err(ReadError::Compacted { oldest }) } else { Ok(()) }
    }

    /// Adds the number of remaining keys to `count`. Returns `None` if the sum exceeds `max`.
    fn count(&mut self, mut count: u64, max: u64) -> Result<Option<u64>, ReadError> {
        while count <= max {
            if self.next()?.is_none() {
                return Ok(Some(count));
            }
            count += 1;
        }
        Ok(None)
    }
}
