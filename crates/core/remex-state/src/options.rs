//! The options of the state on one node.

use std::num::NonZeroU64;
use std::time::Duration;

use remex_model::expendable::ExpendableKeys;

/// Options for memory use and retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Size of the write buffer of a large store in bytes. [`crate::State::should_flush`] returns true above
    /// it. During a flush, two buffers are in memory.
    pub buffer_bytes_max: usize,
    /// Memory limit of the record cache, in bytes.
    pub recent_bytes_max: usize,
    /// The limits of the history. They may differ between nodes.
    pub retention: Retention,
    /// Size of the history that fits on the disk. It also limits the setting of the cluster.
    pub history_disk_bytes: u64,
    /// The quota and the auto-compaction of this node.
    pub space: SpaceOptions,
    /// Maximum number of stored idempotency keys. It influences the outcome of commands, so it **must
    /// be the same on all nodes**. Therefore `remex serve` has no option for it.
    pub request_keys_max: usize,
    /// Maximum size of all stored idempotency keys and their outcomes, in bytes. **Must be the same on
    /// all nodes.**
    pub request_bytes_max: usize,
    /// The run id of this node. A node responds only to its own proposals, so it does not execute the
    /// reads in transactions of other runs. `None` executes all reads.
    pub run_id: Option<u64>,
    /// The average number of keys in a bucket of the index of counts, for tests with few keys. With `None`, it follows from
    /// the length of the keys.
    pub bucket_keys: Option<NonZeroU64>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            buffer_bytes_max: 32 << 20,
            recent_bytes_max: 48 << 20,
            retention: Retention::default(),
            history_disk_bytes: u64::MAX,
            space: SpaceOptions::default(),
            request_keys_max: 65_536,
            request_bytes_max: 32 << 20,
            run_id: None,
            bucket_keys: None,
        }
    }
}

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
    /// Where the node finds the folders that share the history. With `None`, it does not begin to share.
    #[doc(hidden)]
    pub expendable: Option<&'static ExpendableKeys>,
}

/// The limits of the history, which keeps old revisions readable. The first limit that is reached
/// applies. With 0, only the current revision is readable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Maximum size of replaced records and change lists, in bytes before compression.
    pub history_bytes_max: u64,
    /// Time that the previous value of a changed key stays readable, in milliseconds. The times in
    /// the log entries count, not the clock of the node.
    pub history_age_ms: u64,
    /// Maximum number of readable revisions.
    pub revisions_max: u64,
}

impl Retention {
    /// Keeps the whole history.
    pub const UNLIMITED: Self =
        Self { history_bytes_max: u64::MAX, history_age_ms: u64::MAX, revisions_max: u64::MAX };
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            history_bytes_max: 1 << 30,
            history_age_ms: 24 * 60 * 60 * 1000,
            revisions_max: u64::MAX,
        }
    }
}
