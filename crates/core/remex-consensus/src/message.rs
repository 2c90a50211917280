//! Messages between the nodes of a cluster.

use std::fmt;

use raft::eraftpb::{self, MessageType};
use remex_command::EncodedProposal;
use remex_model::{Index, NodeId, Term};

use crate::entry::payload;

/// A message of the Raft library. Only this crate can read its fields.
#[derive(Clone, PartialEq)]
pub struct RaftMessage(pub(crate) eraftpb::Message);

impl RaftMessage {
    /// Size of the entries in this message, in bytes.
    pub fn entry_bytes(&self) -> usize {
        self.0.entries.iter().map(|entry| payload(entry).len()).sum()
    }

    /// Returns the state that the sender must have synced before it sent this message. The
    /// simulator checks it.
    pub fn promise(&self) -> Promise {
        let message = &self.0;
        let (term, to) = (Term(message.term), NodeId(message.to));
        match message.get_msg_type() {
            MessageType::MsgRequestVote => Promise::Vote { term, candidate: NodeId(message.from) },
            MessageType::MsgRequestVoteResponse if !message.reject => {
                Promise::Vote { term, candidate: to }
            }
            MessageType::MsgAppendResponse if !message.reject => {
                Promise::Entries { term, last: Index(message.index) }
            }
            MessageType::MsgRequestVoteResponse
            | MessageType::MsgAppendResponse
            | MessageType::MsgHeartbeatResponse => Promise::Term { term },
            _ => Promise::Nothing,
        }
    }

    /// Returns the type of the message for logs and traces.
    pub fn name(&self) -> &'static str {
        match self.0.get_msg_type() {
            MessageType::MsgAppend => "append",
            MessageType::MsgAppendResponse => "append_reply",
            MessageType::MsgHeartbeat => "heartbeat",
            MessageType::MsgHeartbeatResponse => "heartbeat_reply",
            MessageType::MsgRequestVote => "vote",
            MessageType::MsgRequestVoteResponse => "vote_reply",
            MessageType::MsgRequestPreVote => "pre_vote",
            MessageType::MsgRequestPreVoteResponse => "pre_vote_reply",
            MessageType::MsgTransferLeader => "transfer",
            MessageType::MsgTimeoutNow => "timeout_now",
            MessageType::MsgSnapshot => "snapshot",
            _ => "local",
        }
    }
}

impl fmt::Debug for RaftMessage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let eraftpb::Message { term, log_term, index, commit, reject, entries, .. } = &self.0;
        let (name, count) = (self.name(), entries.len());
        write!(formatter, "{name} term {term} log_term {log_term} index {index} ")?;
        write!(formatter, "commit {commit} reject {reject} entries {count}")
    }
}

/// The state that the sender of a message must have synced (Raft paper, figure 2: "updated on
/// stable storage before responding").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// The message does not depend on synced state.
    Nothing,
    /// The sender has synced this term.
    Term {
        /// The term.
        term: Term,
    },
    /// The sender has synced its vote.
    Vote {
        /// The term of the vote.
        term: Term,
        /// The node that gets the vote.
        candidate: NodeId,
    },
    /// The sender has synced the entries of a leader.
    Entries {
        /// The term of the leader.
        term: Term,
        /// The last entry that matches the log of the leader.
        last: Index,
    },
}

/// A message between two nodes. Messages can be lost, duplicated, delayed or reordered.
#[derive(Clone, Debug, PartialEq)]
pub enum Message {
    /// A message of the Raft library.
    Raft(RaftMessage),
    /// Writes that a follower sends to the leader of one term for its clients.
    Forward {
        /// Random number of the current run of the follower's process.
        run_id: u64,
        /// Number of this message. A retry has the same number, so that the leader appends the
        /// proposals only once.
        batch: u64,
        /// The term whose leader may append the proposals.
        term: Term,
        /// The proposals. A retry can leave them out: the leader then refuses it if the original has not arrived.
        commands: Vec<EncodedProposal>,
    },
    /// The leader refused the writes of a [`Message::Forward`] and will never append them.
    ForwardRefused {
        /// Random number of the follower's process, from [`Message::Forward`].
        run_id: u64,
        /// Number of the refused message, from [`Message::Forward`].
        batch: u64,
    },
    /// A follower asks the leader for the entry that it must apply before it responds to reads.
    ReadRequest {
        /// Random number of the current run of the follower's process.
        run_id: u64,
        /// Number of the request. The leader returns it in the response.
        context: u64,
        /// The term of the follower after its reads began. The releases up to 0.5 neither send nor decode it.
        term: Option<Term>,
    },
    /// The leader's response to a read request.
    ReadResponse {
        /// Random number of the follower's process, from [`Message::ReadRequest`].
        run_id: u64,
        /// Number of the read request, from [`Message::ReadRequest`].
        context: u64,
        /// Last entry that the follower must apply first. All writes acknowledged before the
        /// request are in this entry or earlier ones.
        index: Index,
    },
    /// The leader announces how far its own log is synced, so that a follower can commit these entries by itself.
    Synced {
        /// The term of the leader.
        term: Term,
        /// Its last synced entry.
        index: Index,
    },
    /// The sender runs, but handles no messages while it waits for its disk. Its host sends this, not its core.
    Busy {
        /// The term of the sender.
        term: Term,
    },
    /// A long message of the receiver is still arriving at the sender. Its host sends this, not its core.
    Receiving {
        /// How much of that message has arrived.
        bytes: u64,
    },
    /// The sender has given up its leadership, because its heartbeats arrived while entries did not.
    Resigned {
        /// The term that it has led.
        term: Term,
    },
}

/// One of the two ways to a peer. Each keeps the order of its messages, and neither waits for the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Short messages, such as heartbeats, votes, acknowledgements and the confirmations of reads.
    Control,
    /// Log entries and forwarded writes.
    Data,
}

impl Message {
    /// Returns the lane for this message.
    pub fn lane(&self) -> Lane {
        match self {
            // An empty append or forward asks whether the earlier ones have arrived, so it must not overtake them.
            Self::Raft(raft) if raft.0.get_msg_type() == MessageType::MsgAppend => Lane::Data,
            Self::Forward { .. } => Lane::Data,
            // An announcement is useless before its entries, and can share a packet with the next ones.
            Self::Synced { .. } => Lane::Data,
            Self::Raft(_)
            | Self::ForwardRefused { .. }
            | Self::ReadRequest { .. }
            | Self::ReadResponse { .. }
            | Self::Busy { .. }
            | Self::Receiving { .. }
            | Self::Resigned { .. } => Lane::Control,
        }
    }

    /// Returns whether the releases up to 0.5 cannot decode this message.
    pub fn needs_protocol_0_6(&self) -> bool {
        matches!(
            self,
            Self::ReadRequest { term: Some(_), .. }
                | Self::Synced { .. }
                | Self::Busy { .. }
                | Self::Receiving { .. }
                | Self::Resigned { .. }
        )
    }

    /// Returns the type of the message for logs and traces.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Raft(message) => message.name(),
            Self::Forward { .. } => "forward",
            Self::ForwardRefused { .. } => "forward_refused",
            Self::ReadRequest { .. } => "read_request",
            Self::ReadResponse { .. } => "read_reply",
            Self::Synced { .. } => "synced",
            Self::Busy { .. } => "busy",
            Self::Receiving { .. } => "receiving",
            Self::Resigned { .. } => "resigned",
        }
    }
}
