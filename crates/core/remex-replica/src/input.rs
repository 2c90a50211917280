//! The inputs of a replica.

use std::time::Duration;

use bytes::Bytes;
use remex_consensus::Message;
use remex_model::{Index, MemberChange, NodeId};

use crate::{Checkpoint, LogDone, Storage, StorageDone};

/// The current time, on two clocks.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// A monotonic clock: the time since an arbitrary moment.
    pub monotonic: Duration,
    /// The wall clock, in milliseconds since 1970. It may jump.
    pub wall_ms: u64,
}

/// An input of the replica. `R` identifies the client that waits for a response.
#[derive(Debug)]
pub enum Input<S: Storage, R> {
    /// A write of a client of this node.
    Write {
        /// The encoded command.
        command: Bytes,
        /// The time after which the request fails.
        timeout: Duration,
        /// The receiver of the response.
        reply: R,
    },
    /// A linearizable read of a client of this node.
    Read {
        /// The time after which the request fails.
        timeout: Duration,
        /// The receiver of the response.
        reply: R,
    },
    /// Changes the membership. Only the leader can do this.
    Change {
        /// The changes. Either all of them are applied, or none.
        changes: Vec<MemberChange>,
        /// Change the membership even if the cluster loses its quorum or its leader.
        force: bool,
        /// The receiver of the response.
        reply: R,
    },
    /// Transfers the leadership to another voter. Only the leader can do this.
    TransferLeadership {
        /// The new leader. `None` selects the best successor, if possible one with free disk space.
        to: Option<NodeId>,
    },
    /// A message from a peer.
    Message {
        /// The sender. The connection has authenticated it.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// The status that a peer sends about once a second.
    PeerStatus {
        /// The sender.
        from: NodeId,
        /// Whether the disk of the peer is full.
        disk_is_full: bool,
        /// The state hash of the peer at a recent entry.
        checkpoint: Option<Checkpoint>,
    },
    /// The process of a peer has exited: its address refuses connections.
    PeerExited(NodeId),
    /// More bytes of a long message of this peer have arrived.
    PartArrived(NodeId),
    /// The result of a job that writes, reads or trims the Raft log ([`crate::Job::Log`]).
    LogDone(LogDone<S::Disk>),
    /// The result of another job on the disk, for example writing changes to the engine
    /// ([`crate::Job::Storage`]).
    StorageDone(StorageDone<S>),
    /// Write all applied changes to the engine, because a member needs a snapshot.
    Flush,
    /// A put was refused because the disk is full.
    PutRefused,
    /// Write all applied changes to the engine, and end the replica.
    Stop,
    /// The result of [`crate::Job::FetchSnapshot`]: a verified snapshot that can be installed.
    SnapshotFetched {
        /// The last entry that the snapshot includes.
        index: Index,
    },
}
