//! Ranges of the keys that `remex bench` writes.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::grpc::Request;

// The fields of `RangeRequest` in `rpc.proto`.
pub(super) const LIMIT: u64 = 3;
pub(super) const REVISION: u64 = 4;
pub(super) const SORT_ORDER: u64 = 5;
pub(super) const SORT_TARGET: u64 = 6;
pub(super) const SERIALIZABLE: u64 = 7;
pub(super) const COUNT_ONLY: u64 = 9;
pub(super) const MIN_MOD_REVISION: u64 = 10;

// The fields of `RangeResponse`.
pub(super) const RECORDS: u64 = 2;
pub(super) const COUNT: u64 = 4;

static NEXT_SUFFIX: AtomicU64 = AtomicU64::new(0);

pub(super) fn key_name(key: u64) -> String {
    format!("bench/{key:08}")
}

/// Returns an unused name that is in the same ranges as this key, because `+` sorts before the `-` of their bounds.
pub(super) fn new_name_beside(key: u64) -> String {
    format!("{}+{}", key_name(key), NEXT_SUFFIX.fetch_add(1, Ordering::Relaxed))
}

/// Returns an unused bound between this key and the next one.
fn new_bound_after(key: u64) -> String {
    format!("{}-{}", key_name(key), NEXT_SUFFIX.fetch_add(1, Ordering::Relaxed))
}

pub(super) fn encode_put(name: &str, value: &str) -> Request {
    Request::default().bytes(1, name).bytes(2, value)
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Range {
    pub(super) first: u64,
    pub(super) last: u64,
}

impl Range {
    /// Returns a random range with at least nine tenths of the keys.
    pub(super) fn choose(keys: u64) -> Self {
        let margin = 1..=keys / 20;
        Self { first: fastrand::u64(margin.clone()), last: keys - fastrand::u64(margin) }
    }

    pub(super) fn count_keys(self) -> u64 {
        self.last - self.first + 1
    }

    pub(super) fn contains(self, key: u64) -> bool {
        self.first <= key && key <= self.last
    }

    /// Returns a `RangeRequest` whose bounds no other request has.
    pub(super) fn encode(self) -> Request {
        let start = new_bound_after(self.first - 1);
        Request::default().bytes(1, start).bytes(2, new_bound_after(self.last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grpc::Message;

    #[test]
    fn bounds_enclose_the_keys_and_do_not_repeat() {
        let range = Range { first: 3, last: 10 };
        let Request(request) = range.encode();
        let bounds = Message(&request).part(1).0..Message(&request).part(2).0;
        for key in 0..12 {
            for name in [key_name(key), new_name_beside(key)] {
                assert_eq!(bounds.contains(&name.as_bytes()), range.contains(key), "{name}");
            }
        }
        assert_ne!(range.encode().0, request);
    }
}
