//! Inputs and outputs of the consensus core.

use bytes::Bytes;
use remex_model::{Index, MemberChange, MembershipError, NodeId, QuorumView, Term, VotingRole};
use thiserror::Error;

use crate::{Entry, HardState, Message};

/// An input of the consensus core.
#[derive(Debug)]
pub enum Event {
    /// One tick has passed.
    Tick,
    /// The caller was paused and has missed ticks. They count for request timeouts, but not for
    /// elections: messages of the leader may still wait in the sockets.
    MissedTicks {
        /// Number of missed ticks.
        ticks: u64,
    },
    /// A message from another node has arrived.
    Message {
        /// The sender. The connection has authenticated it.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// A client of this node sends a write.
    Propose {
        /// Identifies the write. Each new write of this process needs a higher number.
        sequence: u64,
        /// The encoded command.
        command: Bytes,
        /// The request times out after this number of ticks.
        ttl_ticks: u64,
    },
    /// A client of this node sends a linearizable read.
    Read {
        /// Identifies the read. It is unique in this run of the process.
        sequence: u64,
        /// The request times out after this number of ticks.
        ttl_ticks: u64,
    },
    /// This write and all earlier ones are synced.
    Persisted {
        /// Number of the last synced write, from [`Effect::Persist`].
        number: u64,
    },
    /// The response to [`Effect::Fetch`]: older entries from the log.
    Fetched {
        /// Id of the request for entries, from [`Effect::Fetch`].
        fetch: FetchId,
        /// The entries from the requested start on. Fewer than requested are allowed. Empty if the
        /// log was trimmed in the meantime.
        entries: Vec<Entry>,
    },
    /// The process of a peer has exited: its address refuses connections. If the peer was the
    /// leader, a new leader is elected without the usual timeout. The caller repeats this event
    /// while the process is absent, because a delayed message can make this node follow the old
    /// leader again.
    PeerExited {
        /// The peer.
        peer: NodeId,
    },
    /// More bytes of a long message have arrived, which is still incomplete.
    PartArrived {
        /// The sender.
        from: NodeId,
    },
    /// Changes the membership. Only the leader can do this. The response is
    /// [`Effect::ChangeRefused`], or an applied membership entry with this `sequence`. If the
    /// leadership ends first, there may be no response.
    Change {
        /// Identifies the change. It is unique in this run of the process.
        sequence: u64,
        /// The changes, at least one. Either all of them are applied, or none.
        changes: Vec<MemberChange>,
        /// Skips the check that the cluster keeps its quorum and its leader.
        force: bool,
    },
    /// Transfers the leadership to another voter. Only the leader can do this.
    Transfer {
        /// The new leader. `None` selects the [best successor](crate::Core::successor). The event has no
        /// effect if the node is not a voter.
        to: Option<NodeId>,
    },
    /// Old entries were removed from the log on disk.
    Trimmed {
        /// The new first entry of the log. All earlier entries must be applied.
        first_index: Index,
    },
}

/// Id of a request for older entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FetchId(pub u64);

/// An output of the consensus core. The caller carries out all effects in their order.
#[derive(Debug)]
pub enum Effect {
    /// Send a message. It may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// Write to the log. The caller reports [`Event::Persisted`] after the sync.
    Persist {
        /// Number of the write. Later writes have higher numbers.
        number: u64,
        /// The new hard state, if it has changed.
        hard_state: Option<HardState>,
        /// New entries. They replace existing entries from the first new index on.
        entries: Vec<Entry>,
    },
    /// Apply committed entries to the state machine, in order.
    Apply {
        /// The entries.
        entries: Vec<Entry>,
    },
    /// Respond to these reads from the state machine.
    ReadReady {
        /// Identifies each read, as in [`Event::Read`].
        sequences: Vec<u64>,
    },
    /// A proposal has timed out.
    ProposalExpired {
        /// Identifies the write, as in [`Event::Propose`].
        sequence: u64,
        /// Whether the proposal may still be applied, because a leader has received it.
        sent: bool,
    },
    /// A read has timed out.
    ReadExpired {
        /// Identifies the read, as in [`Event::Read`].
        sequence: u64,
    },
    /// Read entries from the log. The caller responds with [`Event::Fetched`]. These entries are
    /// applied and synced, so the log contains them unless it was trimmed.
    Fetch {
        /// Identifies the request. The caller returns the id in [`Event::Fetched`].
        fetch: FetchId,
        /// The first entry.
        from: Index,
        /// The entry after the last requested one.
        to: Index,
        /// The approximate size limit of the response, in bytes.
        bytes_max: usize,
    },
    /// The role, the term or the known leader has changed.
    Leadership(Leadership),
    /// A membership change was refused. It will never be proposed.
    ChangeRefused {
        /// Identifies the membership change, as in [`Event::Change`].
        sequence: u64,
        /// The reason.
        refusal: ChangeRefusal,
    },
    /// The leader no longer has the next entries for this node. The node must install a snapshot
    /// that is newer than its last applied entry, and start a new core. This effect repeats every
    /// [`crate::Config::snapshot_retry_ticks`] until the log of this node is complete.
    NeedSnapshot {
        /// Last entry that the state of the leader includes.
        index: Index,
        /// The term of the entry `index`.
        term: Term,
        /// The leader.
        from: NodeId,
    },
    /// This node has applied its own removal from the cluster. It still votes, because other nodes
    /// may not know of the removal yet. It never starts an election.
    Removed,
    /// The disk of this node has lost synced data: it was restored from an old copy, or wiped. The
    /// node must not vote or acknowledge entries under its old id.
    RolledBack {
        /// The detected contradiction.
        reason: String,
    },
    /// The state of the cluster violates the rules of Raft. The node must stop and keep its data.
    Fatal {
        /// The detected contradiction.
        reason: String,
    },
}

/// Role of a node in Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Follows a leader, or has no leader.
    #[default]
    Follower,
    /// Asks other nodes for votes.
    Candidate,
    /// Appends entries and sends them to the followers.
    Leader,
}

/// Role, term and leader that a node knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The role of this node.
    pub role: Role,
    /// The current term.
    pub term: Term,
    /// The known leader. `None` on a candidate.
    pub leader: Option<NodeId>,
}

/// What the host knows about another member. No guarantee relies on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerFacts {
    /// Whether it has both [lanes](crate::Lane), and decodes the messages that came with release 0.6.
    pub has_protocol_0_6: bool,
    /// Whether it is a preferred leader, and has been healthy for long enough.
    pub is_preferred: bool,
    /// The time in which it gets responses from a majority of the voters, in microseconds.
    pub majority_round_trip_us: Option<u64>,
}

/// Replication progress of one member, as the leader knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The member.
    pub id: NodeId,
    /// The voting role of the member.
    pub role: VotingRole,
    /// Last entry that the member has acknowledged.
    pub matched: Index,
    /// Last entry that the member may commit by itself, before the leader knows of it.
    pub announced: Index,
    /// Whether the member has sent a message recently and its connection works.
    pub active: bool,
    /// Whether the member needs a snapshot, because the leader has removed the next entries for it.
    pub needs_snapshot: bool,
    /// Whether the member has acknowledged all committed entries.
    pub is_up_to_date: bool,
    /// How much of the next long message has arrived at the member, in bytes.
    pub received_bytes: u64,
    /// Whether the member responds to heartbeats, while entries for it or writes from it do not arrive.
    pub has_stalled_link: bool,
}

/// The reason why a membership change is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ChangeRefusal {
    /// This node is not the leader.
    #[error("this node is not the leader")]
    NotLeader,
    /// Another change is not completed, or the leadership is changing.
    #[error("another membership change or a transfer of the leadership is in progress")]
    InProgress,
    /// The leader has too many uncommitted entries.
    #[error("the leader accepts no writes now, because too many log entries are not committed yet")]
    Busy,
    /// The change removes the vote of the leader. The leadership must be transferred first.
    #[error("the leader cannot be removed or demoted; transfer the leadership first")]
    IsLeader,
    /// After the change, the reachable voters would have no quorum.
    #[error(
        "after the membership change, {needed} voters must be reachable, but only {reachable} can \
         be reached"
    )]
    WouldLoseQuorum {
        /// Number of reachable voters after the change, including the leader.
        reachable: usize,
        /// Number of voters that form a majority after the change.
        needed: usize,
    },
    /// The change was prepared for an earlier version of the member. A new address would also
    /// promote a member again that was demoted meanwhile.
    #[error("member {0} was changed by another request at the same time")]
    Outdated(NodeId),
    /// The change is invalid for the current membership.
    #[error(transparent)]
    Invalid(#[from] MembershipError),
}

impl ChangeRefusal {
    /// Creates [`ChangeRefusal::WouldLoseQuorum`] from the state of the quorum after the change.
    pub fn would_lose(quorum: QuorumView) -> Self {
        Self::WouldLoseQuorum { reachable: quorum.reachable, needed: quorum.needed }
    }
}
