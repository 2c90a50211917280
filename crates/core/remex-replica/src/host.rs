//! The interface between a replica and the code that runs it.

use std::sync::Arc;

use remex_command::Receipt;
use remex_consensus::{ChangeRefusal, Core, Marks, Message, PeerFacts};
use remex_model::{Index, LogTime, Membership, NodeId};

use crate::{AppliedEntry, Bug, Difference, LogRequest, NeededLog, Space, Storage, StorageJob};

/// The code that connects a replica to its disks, its peers and its clients. `R` identifies the
/// client that waits for a response.
///
/// The replica calls these methods in [`crate::Replica::turn`]. The implementation must keep the
/// order of the calls, because other nodes and clients rely on it.
pub trait Host<S: Storage, R> {
    /// Publishes the leadership and the last entry of the log. The replica calls this before it
    /// sends messages. Otherwise a peer could know more entries than this node reports, and take
    /// its disk for an old copy.
    fn publish(&mut self, core: &Core);

    /// Returns the time for new entries when the clock of this node shows `own`. A host that knows the clocks of the other
    /// members can return an earlier time.
    fn limit_time(&mut self, own: LogTime) -> LogTime {
        own
    }

    /// Publishes the time that this node gives to new entries if it is the leader. The replica calls this after
    /// [`Host::publish`], and before it sends or applies such an entry.
    fn publish_time(&mut self, _: LogTime) {}

    /// Adds a message to the output buffer of a peer. The message may be lost.
    fn send(&mut self, to: NodeId, message: &Message);

    /// Sends the messages in the output buffers. The replica calls this before long operations.
    fn deliver(&mut self);

    /// Returns what the host knows about a member.
    fn peer_facts(&self, peer: NodeId) -> PeerFacts;

    /// Returns whether this turn may apply further entries. Otherwise they wait for the next turn, so that a slow disk delays
    /// the messages of peers only briefly.
    fn has_time_left(&self) -> bool;

    /// Returns whether the current write of the log takes so long that its disk may hang.
    fn is_log_stalled(&self) -> bool {
        false
    }

    /// Reports an applied entry. The state is not locked during this call.
    fn applied(&mut self, applied: &AppliedEntry);

    /// Sends a response to a client of this node.
    fn respond(&mut self, reply: R, response: Response);

    /// Starts a job, for example a write to the disk. The replica gets the result as an
    /// [`crate::Input`].
    fn start(&mut self, job: Job<S>);

    /// Publishes a new measurement of the disk space.
    fn measured(&mut self, space: &Space);

    /// Returns the log entries that must be kept for members that fetch a snapshot.
    fn log_needed(&mut self) -> Option<NeededLog>;

    /// Returns the marks in the [`crate::Vitals`] of this node.
    fn marks(&mut self) -> Marks;

    /// Reports that two members have different states.
    fn state_differs(&mut self, difference: &Difference);

    /// Returns whether a client or a watcher waits for the records that puts replace. The state is locked during the call.
    fn needs_previous(&self) -> bool {
        true
    }

    /// Returns whether the replica must contain this bug. Only the simulator returns true.
    fn has_bug(&self, _bug: Bug) -> bool {
        false
    }
}

/// The response to a request of a client.
#[derive(Clone, Debug)]
pub enum Response {
    /// The write was applied.
    Written(Receipt),
    /// The read can start: the state contains all writes that were acknowledged before the request.
    Readable,
    /// The write or read has timed out.
    Expired {
        /// Whether the write may still be applied.
        may_be_applied: bool,
    },
    /// The membership change was applied.
    Changed(Arc<Membership>),
    /// The membership change was refused and will not be applied.
    ChangeRefused(ChangeRefusal),
    /// The node is no longer the leader. The membership change may still be applied.
    ChangeLost,
}

/// A slow task, for example a write to the disk. The [`Host`] decides when and on which thread it
/// runs.
#[derive(Debug)]
pub enum Job<S: Storage> {
    /// Work for the [`crate::LogWriter`]. Its requests keep their order.
    Log(LogRequest<S::Disk>),
    /// Work on the storage except the log.
    Storage(StorageJob<S>),
    /// Fetch a snapshot that includes at least this entry. The job replaces an earlier fetch.
    FetchSnapshot {
        /// The member that serves the snapshot.
        from: NodeId,
        /// The entry that the snapshot must include.
        at_least: Index,
    },
    /// The snapshot is no longer needed: stop the fetch, and remove fetched data.
    DropSnapshot,
}
