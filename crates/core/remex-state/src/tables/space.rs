//! [`Space`]: how much history fits on the disk of this node, and into its quota.
//!
//! All of this concerns only one node, and is not stored. It changes no outcome and no state hash.

use std::ops::Bound;

use remex_engine::{Direction, Engine};

use super::usage::Amount;
use crate::error::Fatal;
use crate::layers::lazy_record::LazyRecord;
use crate::layers::record::StoredRecord;
use crate::layers::rows;
use crate::options::{Options, Retention, SpaceOptions};

/// A key counts for the quota with this many bytes in addition to its name and its value.
const KEY_OVERHEAD_BYTES: u64 = 60;

/// The history may always take this fraction of the quota (1/32), because watches and paged reads need recent revisions.
const HISTORY_PART_MIN: u64 = 32;

#[derive(Debug)]
pub(crate) struct Space {
    pub(crate) options: SpaceOptions,
    /// The limits of the history for which the cluster has no setting.
    pub(super) retention: Retention,
    pub(super) history_disk_bytes: u64,
    /// All keys, if the node has a quota.
    total: Option<Amount>,
}

impl Space {
    pub(super) fn read(engine: &impl Engine, options: &Options) -> Result<Self, Fatal> {
        let Options { space, retention, history_disk_bytes, .. } = *options;
        let total = space.quota_bytes.map(|_| count_keys(engine)).transpose()?;
        Ok(Self { options: space, retention, history_disk_bytes, total })
    }

    /// Counts the change of a key.
    pub(super) fn replace(&mut self, key: &[u8], freed: Amount, new: Option<&StoredRecord>) {
        if let Some(total) = &mut self.total {
            *total = total.without(freed).plus(Amount::of(key, new));
        }
    }

    pub(super) fn live_bytes(&self) -> Option<u64> {
        self.total.map(|total| total.bytes + total.keys * KEY_OVERHEAD_BYTES)
    }

    /// Returns the size of the history that fits on the disk and into the quota. A quarter of the quota that the keys
    /// leave stays unused, because the engine removes expired rows only later.
    pub(super) fn history_bytes_max(&self) -> u64 {
        let quota = self.options.quota_bytes.zip(self.live_bytes());
        let in_quota = quota.map_or(u64::MAX, |(quota, live)| {
            (quota.saturating_sub(live) / 4 * 3).max(quota / HISTORY_PART_MIN)
        });
        in_quota.min(self.history_disk_bytes)
    }
}

/// Counts all keys in an engine.
fn count_keys(engine: &impl Engine) -> Result<Amount, Fatal> {
    let mut total = Amount::default();
    let start = Bound::Included(&[rows::CURRENT][..]);
    let end = Bound::Excluded(&[rows::CURRENT + 1][..]);
    for row in engine.scan_lazy(start, end, Direction::Forward, u64::MAX) {
        let (key, value) = row?;
        total = total.plus(Amount::of_lazy(&key[1..], LazyRecord::current(value)?)?);
    }
    Ok(total)
}
