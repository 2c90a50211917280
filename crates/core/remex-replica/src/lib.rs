//! Internal to Remex: one replica of the store, without I/O.
//!
//! A [`Replica`] contains the consensus core, the state machine, and the requests that wait for a
//! response. It uses no clock, thread, socket or file. A program, the [`Host`], passes all events
//! to [`Replica::turn`] as [`Input`]s. The replica calls the host for each output: a message, a
//! response, or a [`Job`] that takes long. The node (`remex`) and the simulator (`remex-sim`) are
//! two hosts of the same code.
//!
//! A write passes the modules in this order:
//!
//! 1. `replica` gives it to the consensus core, and turns the effects of the core into calls of the host.
//! 2. `log_writer` appends and syncs its entry, on a thread that the host chooses.
//! 3. `apply` passes the committed entry to the state machine, and responds to the client.
//! 4. `maintenance` later flushes the changes to the engine, and `log_retention` lets the log delete the entry.
//!
//! After a start, `recovery` rebuilds the state from the engine and the log.
//!
//! When a replica ends, [`Step`] describes what the node does next, for example a repair of its data.
//! The module [`watch`] passes the applied changes to the clients that watch their keys.
//!
//! # Invariants
//!
//! - One call of [`Replica::turn`] handles all waiting inputs. They share one log entry, one
//!   message per peer, and one sync.
//! - The replica sends messages before it applies entries and before it writes the log, so that
//!   the other members work at the same time.
//! - It applies entries during the call, so a read that it allows finds all earlier writes in the state.
//! - Each request gets exactly one response, unless the replica ends first.
//! - The order of a hash map has no influence, so equal inputs cause equal outputs.
//!
//! # What is missing
//!
//! The replica does not search for other members, and does not invite new nodes. The crate `remex`
//! does both.

mod admission;
mod apply;
mod auto_compaction;
mod bug;
mod checkpoints;
mod convert;
mod ending;
mod full_disks;
mod history_growth;
mod host;
mod input;
mod leases;
mod life_cycle;
mod log_retention;
mod log_writer;
mod maintenance;
mod members;
mod recovery;
mod replica;
mod space;
mod storage;
mod transfer;
mod vitals;
pub mod watch;

pub use self::admission::{Admission, PeerClaim, PeerRefusal, RefusedNode};
pub use self::apply::{AppliedEntry, EntryEffect};
pub use self::bug::Bug;
pub use self::checkpoints::{Checkpoint, Checkpoints, Difference};
pub use self::convert::{ReadError, entry_from_log, hard_state_from_log};
pub use self::ending::{Damage, Damaged, Ending};
pub use self::host::{Host, Job, Response};
pub use self::input::{Input, Now};
pub use self::life_cycle::{Fatal, Step};
pub use self::log_writer::{LogDone, LogRequest, LogWrite, LogWriter};
pub use self::members::{JoinPlan, JoinRefusal, RejoinRefusal, check_rejoin, plan_join};
pub use self::recovery::{
    Installation, LogFit, Recovery, RecoveryError, RecoveryOptions, empty_log,
};
pub use self::replica::{Replica, Settings, SharedState};
pub use self::space::{Capacity, Shortage, Space, store_bytes};
pub use self::storage::{Storage, StorageDone, StorageJob};
pub use self::transfer::{
    CHUNK_BYTES, HashingWriter, Hold, InstallSpace, LogHolds, NeededLog, Sha256, SnapshotInfo,
    SnapshotOffer, SnapshotReceiver, SnapshotRequest, TransferError, check_snapshot,
    keeps_unused_snapshot, snapshot_bytes_max,
};
pub use self::vitals::{Stamp, VITALS_TAG, Vitals};
