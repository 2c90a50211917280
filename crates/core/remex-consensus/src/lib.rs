//! Internal to Remex: Raft consensus without I/O. The core receives events and returns effects.
//!
//! [`Core`] contains the Raft library and all decisions around it: elections, replication,
//! forwarded proposals, linearizable reads and membership changes. It uses no clock, disk, socket,
//! thread or random numbers. Time arrives as [`Event::Tick`], and a finished write as
//! [`Event::Persisted`]. The caller carries out all [`Effect`]s **in their order**. The node and
//! the simulator run the same core.
//!
//! # Invariants
//!
//! - A follower sends votes and acknowledgements only after it has synced the state behind them.
//!   The leader sends entries while it still writes them itself (Raft thesis §10.2.1).
//! - A proposal is never applied twice, although lost proposals are proposed again
//!   (`proposals.rs`).
//! - Reads do not depend on a clock. The leader confirms its leadership with one round of
//!   heartbeats for all waiting reads (Raft §8, `reads.rs`).
//! - With three voters, a follower can commit an entry before the leader does (`core/shortcuts.rs`).
//!   **So the leader is not always the most advanced member.**
//! - The membership changes through log entries, one change at a time, with joint consensus (Raft
//!   thesis §4.3). `core/membership.rs` explains why a change may take effect when it is applied.
//!   **This requires that the log writes an [`Effect::Persist`] completely or not at all.**
//! - A node whose disk has lost synced data stops, if this can be detected. It compares its log
//!   with messages of other nodes (`core/validation.rs`), and with its last log position that other
//!   members know ([`Marks`]).
//! - A slow leader stays, and a leader without progress is replaced (`core/slowness.rs`).
//! - Messages and entries have their own encoding ([`Message`]), so no protobuf is parsed. No other
//!   crate uses the Raft library.
//!
//! # What is missing
//!
//! The core does not transfer snapshots. It reports that a snapshot is needed, and a new core
//! starts from the installed snapshot. On the leader, the core records the last known log position
//! of each member ([`Marks`]). The node stores these positions and sends them to other nodes.

mod active_peers;
mod apply_queue;
mod clock;
mod conf;
mod config;
mod core;
mod entry;
mod event;
mod links;
mod marks;
mod message;
mod proposals;
mod reads;
mod received_forwards;
mod tail;
mod timeout;
mod wire;

pub use self::clock::BatchClock;
pub use self::config::{Config, CoreBug, InitialState, StartError};
pub use self::core::Core;
pub use self::entry::{Entry, EntryKind, HardState};
pub use self::event::{
    ChangeRefusal, Effect, Event, FetchId, Leadership, PeerFacts, Progress, Role,
};
pub use self::marks::{Mark, Marks, RolledBack};
pub use self::message::{Lane, Message, Promise, RaftMessage};
