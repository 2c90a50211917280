//! [`LargeValues`]: which keys may have a large value.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU16};

/// A longer value is large. This is also the unit of the stored sizes.
pub(crate) const SMALL_BYTES_MAX: usize = 16 * 1024;

const SLOTS: u64 = 1 << 16;

/// Remembers the sizes of the large values that this node has applied, so that a write can estimate how much data it replaces
/// without a read. Keys share slots, and a slot never shrinks, so an estimate may be too high.
#[derive(Debug)]
pub(crate) struct LargeValues {
    slots: Box<[AtomicU16]>,
    hasher: RandomState,
    has_any: AtomicBool,
    is_complete: AtomicBool,
    has_unseen_huge: AtomicBool,
}

impl LargeValues {
    pub(crate) fn new() -> Self {
        Self {
            slots: (0..SLOTS).map(|_| AtomicU16::new(0)).collect(),
            hasher: RandomState::new(),
            has_any: AtomicBool::new(false),
            is_complete: AtomicBool::new(false),
            has_unseen_huge: AtomicBool::new(false),
        }
    }

    /// Returns whether the node has applied every write of the store, so that all other keys have small values.
    pub(crate) fn is_complete(&self) -> bool {
        self.is_complete.load(Relaxed)
    }

    pub(crate) fn set_complete(&self, is_complete: bool) {
        self.is_complete.store(is_complete, Relaxed);
    }

    /// Returns whether a key may have a [huge value](remex_model::ClusterVersion::HUGE_VALUES) that the node has not applied.
    pub(crate) fn has_unseen_huge(&self) -> bool {
        self.has_unseen_huge.load(Relaxed)
    }

    pub(crate) fn set_unseen_huge(&self, has_unseen_huge: bool) {
        self.has_unseen_huge.store(has_unseen_huge, Relaxed);
    }

    /// Records the size of a new value.
    pub(crate) fn add(&self, key: &[u8], bytes: usize) {
        if bytes > SMALL_BYTES_MAX {
            let units = u16::try_from(bytes.div_ceil(SMALL_BYTES_MAX)).unwrap_or(u16::MAX);
            self.slot(key).fetch_max(units, Relaxed);
            self.has_any.store(true, Relaxed);
        }
    }

    /// Returns an upper bound for the recorded values of a key, or 0.
    pub(crate) fn bytes(&self, key: &[u8]) -> usize {
        match self.has_any.load(Relaxed) {
            true => usize::from(self.slot(key).load(Relaxed)) * SMALL_BYTES_MAX,
            false => 0,
        }
    }

    fn slot(&self, key: &[u8]) -> &AtomicU16 {
        &self.slots[(self.hasher.hash_one(key) % SLOTS) as usize]
    }
}
