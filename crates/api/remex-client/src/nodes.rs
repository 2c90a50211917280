//! Information about a node and its cluster.

use serde::Deserialize;

use crate::{Call, Client, Error};

/// Identity and addresses of a node (`/v1/node`).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Node {
    /// Id of the node, 16 hexadecimal digits.
    pub id: String,
    /// Name of the node.
    pub name: String,
    /// Id of the node's cluster. `None` until the node has created or joined one.
    pub cluster_id: Option<String>,
    /// URL for clients.
    #[serde(default)]
    pub client_url: String,
    /// Address for other nodes, `host:port`.
    #[serde(default)]
    pub peer_address: String,
    /// Version of the program.
    #[serde(default)]
    pub version: String,
}

/// Disk space of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Disk {
    /// Size of the node's data in bytes.
    pub used_bytes: u64,
    /// Free bytes in the file system of the data directory.
    pub free_bytes: u64,
    /// Whether the node rejects writes because of too little free space.
    pub full: bool,
}

/// The cluster as one node sees it (`/v1/cluster`).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Cluster {
    /// Id of the cluster. `None` until the node has created or joined one.
    pub id: Option<String>,
    /// The Raft term that the node knows.
    pub term: u64,
    /// Id of the leader that the node knows.
    pub leader: Option<String>,
    /// The cluster version that all members must support. 0 if the node does not send it.
    #[serde(default)]
    pub cluster_version: u32,
    /// Whether a membership change is in progress.
    #[serde(default)]
    pub changing: bool,
    /// Number of reachable voters compared with the quorum.
    pub quorum: Quorum,
    /// Expiry of the certificates of the responding node. `None` without TLS.
    pub certificate: Option<CertificateExpiry>,
    /// The members, sorted by name.
    pub members: Vec<Member>,
}

/// The reachable voters of a cluster compared with the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Quorum {
    /// Number of voters.
    pub voters: usize,
    /// Number of reachable voters.
    pub reachable: usize,
    /// Number of voters in a quorum.
    pub needed: usize,
}

/// When the certificates of a node expire.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct CertificateExpiry {
    /// Expiry of the certificate of the node (RFC 3339).
    pub expires: String,
    /// Expiry of the certificate of its CA (RFC 3339).
    pub ca_expires: String,
    /// Whole days until the earlier of both times.
    pub days_left: i64,
}

/// A member of the cluster as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Member {
    /// Id of the member.
    pub id: String,
    /// Name of the member.
    pub name: String,
    /// `voter` or `learner`.
    pub role: String,
    /// Whether the leader promotes this learner to a voter once it has caught up.
    #[serde(default)]
    pub auto_promote: bool,
    /// Whether the member's node has not started yet.
    #[serde(default, rename = "awaited")]
    pub pending: bool,
    /// Whether the member is the leader.
    #[serde(default)]
    pub leader: bool,
    /// URL for clients. Empty if unknown.
    #[serde(default)]
    pub client_url: String,
    /// Address for other nodes, `host:port`.
    #[serde(default)]
    pub peer_address: String,
    /// Version of the member's program. `None` if unknown.
    pub version: Option<String>,
    /// Last log entry that the member is known to have. Only the leader knows it.
    pub match_index: Option<u64>,
    /// Number of log entries that the member still lacks. Only the leader knows it.
    pub lag: Option<u64>,
    /// Milliseconds since the last message from the member. `None` without any message.
    pub last_contact_ms: Option<u64>,
    /// Disk space that the member reported last.
    pub disk: Option<Disk>,
}

impl Client {
    /// Reads identity and addresses of the node that responds.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn node(&self) -> Result<Node, Error> {
        self.send(&Call::read("/v1/node")).await?.json()
    }

    /// Reads the cluster as the node that responds sees it.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn cluster(&self) -> Result<Cluster, Error> {
        self.send(&Call::read("/v1/cluster")).await?.json()
    }
}
