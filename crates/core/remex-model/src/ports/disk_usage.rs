//! The disk space that a node reports to its clients and its peers.

/// Disk space of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// Size of the node's data in bytes.
    pub used_bytes: u64,
    /// Free bytes in the file system of the data directory.
    pub free_bytes: u64,
    /// Whether the node rejects writes because of too little free space.
    pub full: bool,
}
