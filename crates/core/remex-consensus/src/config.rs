//! Settings and initial state of the consensus core.

use remex_model::{Index, Membership, NodeId, Term};
use thiserror::Error;

use crate::{Entry, HardState};

/// Settings of the consensus core. All times are in ticks.
#[derive(Clone, Debug)]
pub struct Config {
    /// The id of this node. It is never 0.
    pub id: NodeId,
    /// Random number of this run of the process. It makes proposal ids unique and seeds the
    /// election timeouts.
    pub run_id: u64,
    /// A follower that receives no message from a leader for this many ticks starts an election.
    /// The actual timeout is random, between this value and one and a half times this value.
    pub election_ticks: usize,
    /// Ticks between two heartbeats.
    pub heartbeat_ticks: usize,
    /// Ticks after which a forwarded write or a read request without a response is sent again.
    pub retry_ticks: u64,
    /// Ticks after which a leader repeats the snapshot offer to a follower that needs a snapshot.
    pub snapshot_retry_ticks: u64,
    /// Election timeouts for which a leader may wait for its disk without any progress. Then it loses its leadership.
    pub hung_disk_timeouts: u64,
    /// Election timeouts for which entries may make no progress on the way to or from a member that responds to heartbeats.
    /// They must cover a few retransmissions of TCP.
    pub stalled_link_timeouts: u64,
    /// Limit for the entries that one call of [`crate::Core::handle`] returns for applying.
    pub apply_entries_max: usize,
    /// The leader combines proposals in one log entry up to about this size, in bytes.
    pub entry_bytes_max: usize,
    /// Limit for the entries in one message to a follower, in bytes.
    pub message_bytes_max: u64,
    /// Number of messages with entries that the leader sends to one follower before it waits for a
    /// response.
    pub inflight_messages_max: usize,
    /// Limit for the uncommitted entries of a leader, in bytes. Above this limit the leader rejects
    /// proposals.
    pub uncommitted_bytes_max: u64,
    /// Limit for the applied entries that stay in memory for lagging followers, in bytes.
    pub tail_bytes_max: usize,
    /// A deliberate bug. Only the simulator sets this field.
    pub bug: Option<CoreBug>,
}

/// Deliberate bugs that the simulator activates, to test that it detects them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoreBug {
    /// The leader accepts an address update that was prepared before the member was demoted.
    OutdatedUpdateAccepted,
    /// The leader believes an acknowledgement for entries that do not exist.
    FalseAckBelieved,
    /// A read uses the commit index of the leader, although a follower may have committed more.
    ReadAtLeaderCommit,
    /// The leader announces entries that it has not synced.
    AnnouncedBeforeSync,
    /// A follower commits an announced index although its entry there is from an older term.
    OldTermCommittedEarly,
    /// The leader allows shortcuts during a change of members.
    ShortcutDuringChange,
    /// A read relies on a report of a follower from before the read began.
    OldReportBelieved,
}

impl Config {
    /// The default settings of a node: an election after 20 ticks, a heartbeat every 2 ticks.
    pub fn new(id: NodeId, run_id: u64) -> Self {
        Self {
            id,
            run_id,
            election_ticks: 20,
            heartbeat_ticks: 2,
            retry_ticks: 6,
            snapshot_retry_ticks: 20,
            hung_disk_timeouts: 2,
            stalled_link_timeouts: 3,
            apply_entries_max: 8,
            entry_bytes_max: 256 * 1024,
            message_bytes_max: 256 * 1024,
            inflight_messages_max: 64,
            uncommitted_bytes_max: 64 * 1024 * 1024,
            tail_bytes_max: 16 * 1024 * 1024,
            bug: None,
        }
    }
}

/// The contents of the log and the state machine when a core starts.
#[derive(Clone, Debug, Default)]
pub struct InitialState {
    /// The last hard state that was synced.
    pub hard_state: HardState,
    /// The members of the cluster as of `applied`. Empty on a node that belongs to no cluster yet.
    pub membership: Membership,
    /// Last entry that the state machine has applied.
    pub applied: Index,
    /// First entry of the log. 1 if the log was never trimmed.
    pub first_index: Index,
    /// The first index and the term of each run of entries with the same term, in order. If the log
    /// was trimmed, the first run starts at `first_index - 1`.
    pub terms: Vec<(Index, Term)>,
    /// All log entries after `applied`.
    pub entries: Vec<Entry>,
}

/// The stored data is inconsistent, so a core cannot start from it. The disk has lost or mixed up
/// data. A node must never guess the missing data.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum StartError {
    /// The log ends before an entry that was committed.
    #[error(
        "log entry {commit} was committed, but the log ends at entry {last}: synced data has been \
         lost"
    )]
    CommitBehindLog {
        /// Index of the last entry known to be committed.
        commit: Index,
        /// Index of the last entry in the log.
        last: Index,
    },
    /// The log ends before an entry that the state machine applied.
    #[error(
        "log entry {applied} was applied, but the log ends at entry {last}: synced data has been \
         lost"
    )]
    AppliedBehindLog {
        /// Index of the last entry that the state machine has applied.
        applied: Index,
        /// Index of the last entry in the log.
        last: Index,
    },
    /// An entry is missing between two entries of the log.
    #[error("log entry {expected} is missing: the next entry is {found}")]
    Gap {
        /// Index of the missing log entry.
        expected: Index,
        /// Index of the entry that the log contains in place of the missing one.
        found: Index,
    },
    /// The log starts after the entry that must be applied next.
    #[error("the log starts at entry {first_index}, but only entries up to {applied} were applied")]
    Trimmed {
        /// Index of the last entry that the state machine has applied.
        applied: Index,
        /// Index of the first entry in the log.
        first_index: Index,
    },
    /// The log does not contain the term of the entry before its first entry.
    #[error("the log starts after entry {0}, but the term of entry {0} is unknown")]
    TermUnknown(Index),
    /// The Raft library refused the settings.
    #[error("invalid settings for the Raft library: {0}")]
    Settings(String),
}
