//! The states in which a node refuses valid requests.

/// Why a node refuses valid requests of some clients. The node derives a finding and a metric from each cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum RefusalCause {
    /// The node has known no leader for longer than an election takes.
    NoLeader,
    /// The node waits for a cluster, for its data, or for voters after a restore.
    NotReady,
    /// The disk of the node or of the leader is full.
    DiskFull,
    /// A member does not support the cluster version that a request needs.
    ClusterVersion,
    /// The alarm `NOSPACE` is raised.
    AlarmNoSpace,
    /// The alarm `CORRUPT` is raised.
    AlarmCorrupt,
    /// A quota allows no more bytes, keys or leases.
    QuotaExceeded,
    /// A quota allows no more requests or watches.
    RateLimited,
    /// The cluster or a user can have no more leases.
    Leases,
    /// The cluster or a user can have no more sessions.
    Sessions,
    /// The table of erased keys is full, or the share of a user in it.
    ForgetTable,
    /// The table of users, roles or tokens is full.
    AuthTable,
    /// The table of quotas is full.
    QuotaTable,
    /// No more prefixes can have their own settings.
    SettingsTable,
    /// The node or a client address can have no more connections.
    Connections,
    /// The node or a user can have no more watches or other streams.
    Streams,
    /// The memory for requests, responses or watches is in use.
    Memory,
    /// Too many requests wait in a queue.
    Overloaded,
    /// The node already sends as many snapshots as it can.
    Snapshots,
    /// The node is a learner, which refuses most requests of etcd clients.
    Learner,
}
