//! The reasons why a replica ends.

use std::fmt;

/// The reason why a replica has ended. It determines what the node does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The replica was stopped. The engine contains all applied entries.
    Stopped,
    /// An error that the node cannot repair. The process must exit.
    Failed(String),
    /// A snapshot was fetched. The node installs it and restarts the replica.
    Install,
    /// The node is no longer a member of the cluster.
    Removed(String),
    /// The disk has lost data that was synced or applied.
    Damaged(Damage),
}

/// Lost data on the disk of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The damaged part.
    pub part: Damaged,
    /// A description for the log, with file and offset if they are known.
    pub detail: String,
}

/// The damaged part of the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damaged {
    /// The engine with the state. A snapshot from another member replaces it. The node keeps its
    /// id, because its votes and acknowledgements are in the log.
    Engine,
    /// The log with votes and acknowledgements. Without them, the node could vote twice in a term.
    /// So it rejoins under a new node id.
    Log,
    /// The disk was restored from an old copy. All its data is outdated, so the node rejoins under
    /// a new node id.
    RolledBack,
}

impl Damaged {
    /// Returns the name of the damaged part for messages and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Engine => "engine",
            Self::Log => "log",
            Self::RolledBack => "rolled_back",
        }
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.detail)
    }
}

impl Ending {
    /// Converts an error of the state machine. `what` names the failed operation.
    pub fn of_state(what: &str, error: &remex_state::Fatal) -> Self {
        let detail = format!("{what}: {error}");
        if error.is_damage() {
            return Self::Damaged(Damage { part: Damaged::Engine, detail });
        }
        Self::Failed(detail)
    }

    /// Converts an error of the log. `what` names the failed operation.
    pub fn of_log(what: &str, error: &remex_log::LogError) -> Self {
        let detail = format!("{what}: {error}");
        if error.is_damage() {
            return Self::Damaged(Damage { part: Damaged::Log, detail });
        }
        Self::Failed(detail)
    }
}
