//! Deliberate bugs that only the simulator activates.

/// Defines the enum together with the list of its values, so that the simulator tests every bug.
macro_rules! bugs {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Bugs that the simulator activates, to test that it detects them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug { $($(#[$doc])* $name,)* }

        impl Bug {
            /// All deliberate bugs.
            pub const ALL: &[Self] = &[$(Self::$name,)*];
        }
    };
}

bugs! {
    /// Deliberate bug for simulator tests: a follower acknowledges an entry before it has synced
    /// the entry.
    FollowerAcksUnsynced,
    /// Deliberate bug for simulator tests: a leader counts its own copy of an entry before it has
    /// synced the entry.
    LeaderCountsUnsynced,
    /// Deliberate bug for simulator tests: a client gets the outcome of a write from before the
    /// restart.
    RunIdIgnored,
    /// Deliberate bug for simulator tests: the log is trimmed up to the last applied entry,
    /// although the engine does not contain it yet.
    TrimmedTooFar,
    /// Deliberate bug for simulator tests: the log does not keep the entries that a lagging member
    /// needs.
    LaggingForgotten,
    /// Deliberate bug for simulator tests: the log does not keep the entries that a member needs
    /// after its snapshot.
    SnapshotOutrun,
    /// Deliberate bug for simulator tests: the node drops its history although its disk is not
    /// full.
    HistoryDropped,
    /// Deliberate bug for simulator tests: a read gets a response before the replica has applied
    /// the entries that the read must see.
    ReadBeforeApplied,
    /// Deliberate bug for simulator tests: a request that has timed out gets no response.
    ExpiryForgotten,
    /// Deliberate bug for simulator tests: changes that did not fit on a full disk are never
    /// written again.
    FlushNotRepeated,
    /// Deliberate bug for simulator tests: a fetched snapshot is removed instead of installed.
    SnapshotIgnored,
    /// Deliberate bug for simulator tests: old entries that a lagging member needs are never read
    /// from the log.
    FetchForgotten,
    /// Deliberate bug for simulator tests: a leader with a full disk keeps its leadership, although
    /// another voter has disk space.
    FullLeaderStays,
    /// Deliberate bug for simulator tests: a node with a full disk does not stop before its changes
    /// are in the engine.
    StopNeedsSpace,
    /// Deliberate bug for simulator tests: the leader makes no batches for leases, so they end only if there
    /// are other writes.
    LeaseTimeStops,
    /// Deliberate bug for simulator tests: leases end by the wall clock, which can jump.
    LeasesUseWallClock,
    /// Deliberate bug for simulator tests: a watcher does not read the revisions that a snapshot
    /// has skipped.
    WatchGapIgnored,
    /// Deliberate bug for simulator tests: a watcher loses the changes that do not fit into its
    /// buffer.
    WatchOverflowIgnored,
    /// Deliberate bug for simulator tests: a watcher loses the changes that are applied while it
    /// reads the history.
    WatchLiveTooEarly,
    /// Deliberate bug for simulator tests: a watcher receives changes that it has already read from
    /// the history.
    WatchRepeatsChanges,
    /// Deliberate bug for simulator tests: the changes of one revision are passed to the watchers
    /// one by one.
    WatchSplitsRevision,
    /// Deliberate bug for simulator tests: a waiting watcher is not woken when its buffer receives
    /// changes.
    WatcherNotWoken,
    /// Deliberate bug for simulator tests: a watcher reports progress up to a revision before it has
    /// returned the changes of that revision.
    ProgressBeforeChanges,
    /// Deliberate bug for simulator tests: a watcher that waits for progress is not woken by changes
    /// of other keys.
    ProgressNotWoken,
    /// Deliberate bug for simulator tests: a watcher skips removed history without an error.
    CompactionHidden,
    /// Deliberate bug for simulator tests: a lagging watcher gets the error `compacted`, although
    /// the history is stored.
    CompactionInvented,
}
