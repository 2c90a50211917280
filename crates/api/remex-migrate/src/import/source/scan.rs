//! [`Scan`]: chooses the requests with which a copy reads all keys of etcd. It does no I/O.
//!
//! etcd counts the whole range of each page, so open ranges would cost quadratic time. The scan reads keys
//! as numbers, and assumes that the next ones are as dense as the last ones: a range extends as far ahead as an earlier key, a
//! *mark*, lies behind. The count in each response shows whether a nearer or a farther mark fits better. A wrong guess costs
//! time, but never skips a key.

use bytes::Bytes;
use remex_etcd::proto::{RangeRequest, RangeResponse};

use super::page_size::PageSize;
use super::{ALL_KEYS, key_after};

/// With fewer pages in its range, a page is often not full. With more, the count costs etcd as much as the page.
const RANGE_PAGES: std::ops::Range<u64> = 2..12;

pub(in crate::import) struct Scan {
    /// The first unread key. `None` at the end.
    start: Option<Bytes>,
    pub(in crate::import) page_size: PageSize,
    pub(in crate::import) read_keys: u64,
    pub(in crate::import) total_keys: u64,
    /// Number of pages that had keys.
    pages: u64,
    /// Newest first. Each is about twice as old as its predecessor.
    marks: Vec<Mark>,
    /// The position in `marks` for the next range. Beyond the last mark, the range has no end.
    reach: usize,
}

/// The first key of an earlier page.
struct Mark {
    key: Bytes,
    /// The mark is replaced after twice 2^level pages.
    level: u32,
}

impl Scan {
    /// `database_bytes` is the used size of the database of etcd.
    pub(in crate::import) fn new(database_bytes: Option<u64>) -> Self {
        Self {
            start: Some(ALL_KEYS),
            page_size: PageSize::new(database_bytes),
            read_keys: 0,
            total_keys: 0,
            pages: 0,
            marks: Vec::new(),
            reach: 0,
        }
    }

    /// Returns the request for the next page, or `None` at the end.
    pub(in crate::import) fn request(&self) -> Option<RangeRequest> {
        Some(RangeRequest {
            key: self.start.clone()?,
            range_end: self.range_end().unwrap_or(ALL_KEYS),
            limit: self.page_size.keys.cast_signed(),
            // The caller needs only the order of one member, so the others need not confirm each page.
            serializable: true,
            ..RangeRequest::default()
        })
    }

    /// Returns the key before which the response to [`Scan::request`] is complete, or `None` for the last page.
    pub(in crate::import) fn end_of(&self, page: &RangeResponse) -> Option<Bytes> {
        match page.kvs.last() {
            Some(last) if page.more => Some(key_after(&last.key)),
            _ => self.range_end(),
        }
    }

    /// Continues after the response to [`Scan::request`].
    pub(in crate::import) fn advance(&mut self, page: &RangeResponse) {
        self.start = self.end_of(page);
        let count = page.count.max(0).cast_unsigned();
        // The first range has no end, so it counts all keys.
        self.total_keys = self.total_keys.max(self.read_keys + count);
        self.read_keys += page.kvs.len() as u64;
        self.page_size.update(&page.kvs, self.total_keys.saturating_sub(self.read_keys));
        if let Some(first) = page.kvs.first() {
            self.add_mark(&first.key);
        }
        if !page.more {
            self.reach += 2;
            return;
        }
        let pages = count / self.page_size.keys;
        if pages < RANGE_PAGES.start {
            self.reach += 1;
        }
        self.reach = self.reach.min(self.marks.len().saturating_sub(1));
        if pages >= RANGE_PAGES.end {
            let halvings = (pages / RANGE_PAGES.start).ilog2();
            self.reach = self.reach.saturating_sub(halvings as usize);
        }
    }

    fn add_mark(&mut self, key: &[u8]) {
        let level = self.pages.trailing_zeros();
        self.pages += 1;
        self.marks.retain(|mark| mark.level != level);
        // Without the copy, the key would keep its whole page in memory.
        self.marks.insert(0, Mark { key: Bytes::copy_from_slice(key), level });
    }

    fn range_end(&self) -> Option<Bytes> {
        extrapolate(&self.marks.get(self.reach)?.key, self.start.as_ref()?)
    }
}

/// Returns a key just above `start + (start - earlier)`, with the bytes as the digits of a fraction. `None` if that exceeds all keys.
fn extrapolate(earlier: &[u8], start: &[u8]) -> Option<Bytes> {
    let digit = |key: &[u8], position| key.get(position).copied().map_or(0, i16::from);
    let mut end = vec![0; earlier.len().max(start.len())];
    let mut carry = 0;
    for (position, byte) in end.iter_mut().enumerate().rev() {
        let sum = 2 * digit(start, position) - digit(earlier, position) + carry;
        *byte = sum.to_le_bytes()[0];
        carry = sum.div_euclid(256);
    }
    // Keys that differ only in final zeros are the same number, but a range must not be empty.
    end.push(u8::MAX);
    (carry == 0).then(|| end.into())
}

#[cfg(test)]
mod tests {
    use remex_etcd::proto::KeyValue;

    use super::*;

    const KEYS: usize = 100_000;

    /// Scans keys with the responses of etcd, and checks the result and its cost.
    fn check(name: &str, key: impl FnMut(usize) -> Vec<u8>) {
        let mut keys = Vec::from_iter((0..KEYS).map(key).map(Bytes::from));
        keys.sort();
        keys.dedup();
        check_scan(name, &keys, Scan::new(None), 16);
        check_scan(name, &keys, Scan::new(Some(0)), 512);
    }

    fn check_scan(name: &str, keys: &[Bytes], mut scan: Scan, page_keys: usize) {
        let mut read = Vec::new();
        let mut requests = 0;
        let mut counted = 0;
        while let Some(request) = scan.request() {
            let start = keys.partition_point(|key| *key < request.key);
            let end = keys
                .partition_point(|key| request.range_end == ALL_KEYS || *key < request.range_end);
            let page = keys[start..end].iter().take(request.limit.try_into().unwrap()).cloned();
            read.extend(page.clone());
            let kvs = Vec::from_iter(page.map(|key| KeyValue { key, ..KeyValue::default() }));
            let count = i64::try_from(end - start).unwrap();
            scan.advance(&RangeResponse { header: None, kvs, more: count > request.limit, count });
            requests += 1;
            counted += end - start;
        }
        assert!(read == keys, "{name}");
        let cost = format!("{name}: {requests} requests have counted {counted} keys");
        // With open ranges, etcd would count each key 100 to 3,000 times.
        assert!(requests < KEYS / page_keys * 2 && counted < 60 * KEYS, "{cost}");
    }

    #[test]
    fn cost_is_linear_for_any_shape_of_keys() {
        let mut random = fastrand::Rng::with_seed(1);
        check("decimal", |n| format!("/k/{n:08}").into());
        check("unpadded", |n| format!("{}{n}", "/long".repeat(20)).into());
        check("random", |_| random.u64(..).to_be_bytes().into());
        check("extreme bytes", |n| {
            (0..=n % 30).map(|_| random.choice([0, 255]).unwrap()).collect()
        });
        for size in [10, 300, 5000] {
            check("folders", |n| {
                let folder = fastrand::Rng::with_seed((n / size) as u64).u32(..);
                format!("/registry/pods/{folder:x}/application-{:x}", random.u32(..)).into()
            });
        }
        check("small folders before a large one", |n| {
            format!("/{}/objects/{n}", (n / 200).min(99)).into()
        });
    }
}
