//! [`NodeOption`]: the options of a node that have another name in some command line.

use std::fmt;

use super::FrontEnd;
use crate::listed_enum;

listed_enum! {
    /// An option of `remex serve` for which another store has its own. It displays as the option of the current front end.
    /// Every front end accepts the other options of `remex serve`, so messages name them as plain text.
    #[expect(missing_docs, reason = "each variant has the name of its option")]
    pub enum NodeOption {
        Advertise,
        ClusterFile,
        ConnectRetries,
        DataDir,
        ForwardTimeout,
        Heartbeat,
        Join,
        Listen,
        LogDir,
        Name,
        PeerAdvertise,
        PeerListen,
        PeerTimeout,
        RequestTimeout,
        RequireClientCert,
        SecurityTransition,
        SnapshotDir,
        Wait,
    }
}

impl NodeOption {
    /// Returns the name of the setting, which is the option of `remex serve` without its dashes.
    pub fn setting(self) -> &'static str {
        match self {
            Self::Advertise => "advertise",
            Self::ClusterFile => "cluster-file",
            Self::ConnectRetries => "connect-retries",
            Self::DataDir => "data-dir",
            Self::ForwardTimeout => "forward-timeout",
            Self::Heartbeat => "heartbeat",
            Self::Join => "join",
            Self::Listen => "listen",
            Self::LogDir => "log-dir",
            Self::Name => "name",
            Self::PeerAdvertise => "peer-advertise",
            Self::PeerListen => "peer-listen",
            Self::PeerTimeout => "peer-timeout",
            Self::RequestTimeout => "request-timeout",
            Self::RequireClientCert => "require-client-cert",
            Self::SecurityTransition => "security-transition",
            Self::SnapshotDir => "snapshot-dir",
            Self::Wait => "wait",
        }
    }

    /// Returns `None` if the front end takes the option of `remex serve`.
    fn replacement(self, front_end: FrontEnd) -> Option<&'static str> {
        use FrontEnd::{Etcd, Hraftd, Raft, RaftDashExample, Raftexample, Tailfeather};
        Some(match (front_end, self) {
            (Etcd, Self::Advertise) => "--advertise-client-urls",
            (Etcd, Self::Heartbeat) => "--heartbeat-interval",
            (Etcd, Self::Join) => "--initial-cluster",
            (Etcd, Self::Listen) => "--listen-client-urls",
            (Etcd, Self::LogDir) => "--wal-dir",
            (Etcd, Self::PeerAdvertise) => "--initial-advertise-peer-urls",
            (Etcd, Self::PeerListen) => "--listen-peer-urls",
            (Etcd, Self::RequireClientCert) => "--client-cert-auth with only https:// URLs",
            (Etcd, Self::SecurityTransition) => "the http:// URLs and --peer-auto-tls",

            (Hraftd, Self::DataDir) => "<raft-data-path>",
            (Hraftd, Self::Join | Self::Wait) => "-join",
            (Hraftd, Self::Listen) => "-raddr",
            (Hraftd, Self::Name) => "-id",

            (Raft, Self::ClusterFile) => "--cluster-config-path",
            (Raft, Self::ConnectRetries) => "--max-conn-retry-attempts",
            (Raft, Self::DataDir) => "--raft-state-path",
            (Raft, Self::ForwardTimeout) => "--api-fwd-timeout",
            (Raft, Self::Listen) => "--api-port",
            (Raft, Self::LogDir) => "--log-entry-path",
            (Raft | Raftexample, Self::Name) => "--id",
            (Raft, Self::PeerListen) => "--rpc-port",
            (Raft, Self::PeerTimeout) => "--rpc-timeout",
            (Raft, Self::RequestTimeout) => "--api-timeout",
            (Raft, Self::SnapshotDir) => "--snapshot-path",

            (RaftDashExample, Self::Listen) => "--raft-port",
            (RaftDashExample, Self::Name) => "--node-id",

            (Raftexample, Self::Listen) => "--cluster",
            (Raftexample, Self::Wait) => "--join",

            (Tailfeather, Self::DataDir) => "--DataPath",
            (Tailfeather, Self::Listen) => "--port",
            (Tailfeather, Self::Name) => "--Name",
            _ => return None,
        })
    }

    /// Returns what the user of the current front end writes for any setting of a node.
    pub fn render_setting(setting: &str) -> String {
        match Self::ALL.iter().find(|option| option.setting() == setting) {
            Some(option) => option.to_string(),
            None => format!("--{setting}"),
        }
    }

    /// Returns whether the current front end always sets this directory, so that its user cannot omit the option.
    pub fn is_always_set(self) -> bool {
        matches!(
            (FrontEnd::current(), self),
            (FrontEnd::Raft, Self::LogDir | Self::SnapshotDir)
                | (FrontEnd::Raftexample, Self::SnapshotDir)
        )
    }

    /// Returns the option of the current front end for the address of a dialect. `value` follows the name of the dialect
    /// in `--dialect`, such as `=ADDR`.
    pub fn render_dialect(dialect: &str, value: &str) -> String {
        let front_end = FrontEnd::current();
        let own = match front_end {
            FrontEnd::Hraftd => Some("-haddr"),
            FrontEnd::RaftDashExample => Some("--http-port"),
            FrontEnd::Raftexample => Some("--port"),
            FrontEnd::Serve | FrontEnd::Etcd | FrontEnd::Raft | FrontEnd::Tailfeather => None,
        };
        match own {
            Some(option) if dialect == front_end.name() => option.to_owned(),
            Some(_) | None => format!("--dialect {dialect}{value}"),
        }
    }
}

impl fmt::Display for NodeOption {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.replacement(FrontEnd::current()) {
            Some(theirs) => formatter.write_str(theirs),
            None => write!(formatter, "--{}", self.setting()),
        }
    }
}
