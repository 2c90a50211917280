//! Deterministic simulator of whole clusters. It runs the replica code of the product
//! (`remex-replica`) in one thread.
//!
//! A run has up to seven simulated machines, some clients, and a random selection of faults:
//!
//! - network: messages that are lost, duplicated, reordered, delayed or repeated; partitions, also
//!   in one direction
//! - processes: crashes and pauses at any moment; clocks that jump or run at a wrong rate
//! - disks: power failures during a write, failed syncs, full and slow disks, lost disks, disks that
//!   return to an older copy, corruption
//! - membership: nodes that are added, removed, promoted and replaced
//!
//! # Invariants
//!
//! - One seed determines a whole run: two runs of the same seed have the same
//!   [`Report::trace_hash`].
//! - After every step, the simulator checks the invariants of Raft and of the product (`checks/`).
//!   The checks keep their own record of the cluster and never ask the tested code.
//! - At the end all faults stop. Every node must then serve again and have the same state within a
//!   limit of virtual time. After that, the history of all clients must be linearizable.
//! - Every [`PlantedBug`] must be found. This shows that the checks work.
//!
//! # Missing
//!
//! `docs/explanation/testing.md` lists what the simulator leaves out.

/// Defines an enum, and the list `ALL` of its values.
macro_rules! listed_enum {
    ($(#[$attribute:meta])* enum $name:ident { $($(#[$doc:meta])* $value:ident,)* }) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum $name { $($(#[$doc])* $value,)* }

        impl $name {
            pub(crate) const ALL: &[Self] = &[$(Self::$value,)*];
        }
    };
}

/// Returns a broken invariant, with its name and a description, unless a condition is true.
macro_rules! ensure {
    ($condition:expr, $name:expr, $($description:tt)*) => {
        if !$condition {
            return Err(($name, format!($($description)*)).into());
        }
    };
}

mod campaign;
mod checks;
mod client;
mod codec;
mod coverage;
mod environment;
mod event_queue;
mod network;
mod node;
mod node_ids;
mod planted_bug;
mod rng;
mod settings;
mod simulation;
mod trace;
mod violation;
mod watcher;

pub use self::campaign::{Campaign, Summary};
pub use self::coverage::Coverage;
pub use self::planted_bug::PlantedBug;
pub use self::simulation::{Report, run, running_seed};
pub use self::trace::TraceOutput;
pub use self::violation::Violation;
