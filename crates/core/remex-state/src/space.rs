//! Shortens the history to save space: for a quota, for a disk that fills up, and by auto-compaction.
//!
//! All of this concerns only one node. It changes no outcome and no state hash.

use std::ops::Bound;
use std::time::Duration;

use remex_engine::{Direction, Engine};
use remex_model::Revision;

use crate::error::Fatal;
use crate::rows;
use crate::state::State;
use crate::usage::Amount;

/// No row of the engine before this key expires.
pub const FIRST_EXPIRING_ROW: &[u8] = &[rows::HISTORY];

/// A key counts for the quota with this many bytes in addition to its name and its value.
const KEY_OVERHEAD_BYTES: u64 = 60;

/// The history may always take this fraction of the quota (1/32), because watches and paged reads need recent revisions.
const HISTORY_PART_MIN: u64 = 32;

/// The quota and the auto-compaction of one node. They apply in addition to the history settings of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SpaceOptions {
    /// The node shortens its history, so that it fits into this size together with the keys. It refuses no write.
    pub quota_bytes: Option<u64>,
    /// The node drops revisions that were replaced this long ago, also while there are no writes.
    pub compaction_age: Option<Duration>,
    /// The number of older revisions that `compaction_age` spares. If it is not 0, the others stay for 5 minutes, or until
    /// the writes pause for `compaction_age`.
    pub spared_revisions: u64,
}

/// Counts all keys in an engine.
pub(crate) fn count_keys(engine: &impl Engine) -> Result<Amount, Fatal> {
    let (start, end) = ([rows::CURRENT], [rows::CURRENT + 1]);
    let (start, end) = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
    let mut total = Amount::default();
    for row in engine.scan(start, end, Direction::Forward) {
        let (key, value) = row?;
        total = total.plus(Amount::of(&key[1..], Some(&rows::decode_record("current", value)?)));
    }
    Ok(total)
}

impl<E: Engine> State<E> {
    /// Returns the quota and the auto-compaction of this node.
    pub fn space_options(&self) -> SpaceOptions {
        self.options.space
    }

    /// Returns the size of the readable history before compression.
    pub fn history_bytes(&self) -> u64 {
        self.meta.history.sizes().0
    }

    fn live_bytes(&self) -> Option<u64> {
        self.usage.total.map(|total| total.bytes + total.keys * KEY_OVERHEAD_BYTES)
    }

    /// Returns the size of the history that fits on the disk and into the quota. A quarter of the quota that the keys
    /// leave stays unused, because the engine removes expired rows only later.
    pub(crate) fn history_space_bytes(&self) -> u64 {
        let quota = self.options.space.quota_bytes.zip(self.live_bytes());
        let in_quota = quota.map_or(u64::MAX, |(quota, live)| {
            (quota.saturating_sub(live) / 4 * 3).max(quota / HISTORY_PART_MIN)
        });
        in_quota.min(self.options.history_disk_bytes)
    }

    /// Shows the sizes that count for the quota to readers without a lock.
    pub(crate) fn publish_sizes(&self) {
        if let Some(live) = self.live_bytes() {
            self.maintenance().set_sizes(live, self.history_bytes());
        }
    }

    /// Drops the history before the compaction mark, or else the older half of the history.
    pub fn shorten_history(&mut self) {
        let oldest = self.oldest_revision();
        self.drop_compacted_history();
        if self.oldest_revision() == oldest {
            match self.meta.history.middle() {
                Some(middle) => self.meta.history.drop_before(middle),
                None => self.meta.drop_history(),
            }
        }
        self.publish_sizes();
    }

    /// Drops the history before a revision that has reached [`SpaceOptions::compaction_age`].
    pub fn compact_automatically(&mut self, aged: Revision) {
        let history = &mut self.meta.history;
        let mark = history.before(aged, self.options.space.spared_revisions);
        if mark > Revision(1) {
            // A watch may start at the mark, so the changes of that revision stay.
            history.drop_before(history.before(mark, 1));
            self.maintenance().raise_own_mark(mark);
            self.publish_sizes();
        }
    }
}
