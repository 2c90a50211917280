//! [`FrontEnd`]: the command line with which a node was started.

use std::sync::OnceLock;

use crate::listed_enum;

/// A process has one command line, and every message of its node names the options of that one.
static OF_PROCESS: OnceLock<FrontEnd> = OnceLock::new();

listed_enum! {
    /// A command line that starts a node.
    pub enum FrontEnd {
        /// `remex serve`. An embedded node uses the same names.
        Serve,
        /// `remex as etcd`
        Etcd,
        /// `remex as hraftd`
        Hraftd,
        /// `remex as raft`
        Raft,
        /// `remex as raft-example`
        RaftDashExample,
        /// `remex as raftexample`
        Raftexample,
        /// `remex as tailfeather`
        Tailfeather,
    }
}

impl FrontEnd {
    /// Returns the word after `remex as`, or `serve`. Nodes send this name to each other, so it never changes.
    pub fn name(self) -> &'static str {
        match self {
            Self::Serve => "serve",
            Self::Etcd => "etcd",
            Self::Hraftd => "hraftd",
            Self::Raft => "raft",
            Self::RaftDashExample => "raft-example",
            Self::Raftexample => "raftexample",
            Self::Tailfeather => "tailfeather",
        }
    }

    /// Returns the front end with this name. An unknown one counts as `remex serve`, whose options all front ends accept.
    pub fn from_name(name: &str) -> Self {
        Self::ALL.iter().copied().find(|it| it.name() == name).unwrap_or(Self::Serve)
    }

    /// Records that this command line has started the process. Only the first call has an effect.
    pub fn use_in_process(self) {
        OF_PROCESS.get_or_init(|| self);
    }

    /// Returns the command line that has started this process.
    pub fn of_process() -> Self {
        OF_PROCESS.get().copied().unwrap_or(Self::Serve)
    }
}
