//! Known bugs that the simulator can add to a run, to test its own checks.
//!
//! Some planted bugs are built into the replica ([`Bug`]), the
//! others into the simulated host and storage. A test checks that the simulator finds each bug.

use std::fmt::{self, Write as _};

use remex_replica::Bug;

macro_rules! planted_bugs {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A known bug that the simulator can plant in its nodes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum PlantedBug {
            $($(#[$doc])* $name,)*
            /// A bug that is built into the replica.
            Replica(Bug),
        }

        impl PlantedBug {
            /// Returns all known bugs.
            pub fn all() -> impl Iterator<Item = Self> {
                [$(Self::$name,)*].into_iter().chain(Bug::ALL.iter().copied().map(Self::Replica))
            }
        }
    };
}

planted_bugs! {
    /// Planted bug: a node does not write a new term or vote to its log if the write has no
    /// entries.
    VoteNotSynced,
    /// Planted bug: a leader serves reads without the heartbeats that confirm its leadership.
    ReadWithoutQuorum,
    /// Planted bug: a node proposes a write again after a timeout, although the first proposal may
    /// still be applied.
    ExpiredProposedAgain,
    /// Planted bug: a node responds that a write was not applied, although it has sent the write to
    /// a leader.
    ExpiredToldNotApplied,
    /// Planted bug: the recovery removes one valid entry from the end of the log.
    TailCutTooFar,
    /// Planted bug: a restarted process keeps the random number that identifies its proposals.
    RunIdReused,
    /// Planted bug: a restarted node counts learners as voters.
    LearnerCounts,
    /// Planted bug: a node does not write the commit index to its log. After a restart, the node
    /// may use an old joint membership.
    CommitNotKept,
    /// Planted bug: a snapshot contains no idempotency keys, so retried writes may be applied
    /// twice.
    RequestsLeftOut,
    /// Planted bug: a snapshot contains the first membership of the cluster instead of the current
    /// one.
    SnapshotOfOtherMembers,
    /// Planted bug: the installation of a snapshot clears the log, even if the log has later
    /// entries.
    SnapshotForgetsTail,
    /// Planted bug: peers accept a node whose disk was replaced by an older backup.
    OldDiskAdmitted,
    /// Planted bug: a node believes every report about the disks of other members.
    FalseMarkBelieved,
    /// Planted bug: a node with an empty disk keeps its old node id.
    WipedKeepsId,
    /// Planted bug: a node that deletes its damaged or outdated data keeps its old node id.
    RepairedKeepsId,
    /// Planted bug: a node deletes its damaged data before the other members have all committed
    /// entries.
    RejoinedTooEarly,
    /// Planted bug: peers refuse a removed node, but do not report its removal to the node.
    RemovedNotTold,
    /// Planted bug: a flush reports success without writing anything.
    FlushSkipped,
    /// Planted bug: a node installs a snapshot before it has received the whole file.
    PartInstalled,
    /// Planted bug: each part of a snapshot transfer contains the beginning of the file instead of
    /// the next bytes.
    PieceMisplaced,
    /// Planted bug: a member receives a snapshot that ends before the log entry that the member
    /// needs.
    SnapshotTooOld,
    /// Planted bug: a snapshot contains no outcomes of client sessions.
    SessionsLeftOut,
    /// Planted bug: a snapshot contains no settings of the cluster.
    SettingsLeftOut,
    /// Planted bug: a snapshot contains no compaction mark.
    CompactionMarkLeftOut,
    /// Planted bug: a node proposes a transaction without its comparisons.
    ComparisonsLeftOut,
    /// Planted bug: a node reports only the first change of a log entry.
    ChangesLeftOut,
    /// Planted bug: a leader whose disk hangs keeps its leadership.
    HungLeaderStays,
    /// Planted bug: heartbeats use the same connection as entries.
    HeartbeatsBehindEntries,
    /// Planted bug: a node sends no sign of life while its driver waits for the disk.
    BusyNodeSilent,
    /// Planted bug: a leader stays although only its heartbeats arrive.
    CutOffLeaderStays,
    /// Planted bug: a node creates a snapshot without checking its free disk space.
    SnapshotFillsDisk,
    /// Planted bug: a node keeps an unused snapshot, even on a full disk.
    UnusedSnapshotKept,
    /// Planted bug: a node removes its engine although the disk has no space to install the snapshot.
    EngineRemovedTooEarly,
    /// Planted bug: a late address update promotes a demoted member again.
    OutdatedUpdateAccepted,
    /// Planted bug: a leader believes an acknowledgement for entries that do not exist.
    FalseAckBelieved,
    /// Planted bug: the permission for a delete is checked when it arrives, but not when it is applied.
    AuthorizedOnArrival,
    /// Planted bug: a snapshot contains no quotas and no counters of their usage.
    QuotasLeftOut,
    /// Planted bug: all imported changes get the revision of their step.
    ImportRenumbered,
    /// Planted bug: a former leader ends a backup that a later leader has started again.
    FormerLeaderEndsBackup,
    /// Planted bug: a node that restarts no longer knows which values are erased.
    ErasuresLost,
    /// Planted bug: a range delete also removes the keys that were written after its start.
    DeleteTakesNewKeys,
    /// Planted bug: a snapshot lacks the queue of large deletes.
    DeletesLeftOut,
    /// Planted bug: a read uses the commit index of the leader, although a follower has committed more.
    ReadAtLeaderCommit,
    /// Planted bug: a leader announces entries that it has not synced.
    AnnouncedBeforeSync,
    /// Planted bug: a follower commits an announced index although its entry there is from an older term.
    OldTermCommittedEarly,
    /// Planted bug: a leader allows shortcuts during a change of members.
    ShortcutDuringChange,
}

impl PlantedBug {
    /// Returns the planted bug with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::all().find(|bug| bug.to_string() == name)
    }
}

/// Writes the name of the planted bug for the command line, for example `vote-not-synced`.
impl fmt::Display for PlantedBug {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::Replica(bug) => format!("{bug:?}"),
            bug => format!("{bug:?}"),
        };
        for (position, letter) in name.char_indices() {
            if letter.is_uppercase() && position > 0 {
                formatter.write_char('-')?;
            }
            formatter.write_char(letter.to_ascii_lowercase())?;
        }
        Ok(())
    }
}
