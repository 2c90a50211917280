//! Settings of a log.

use std::fmt;

use crate::format::BLOCK_BYTES;

/// The node that a log belongs to. Every segment contains the owner, so that a node refuses a
/// copied data directory of another node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    /// Id of the cluster.
    pub cluster: u64,
    /// Id of the node.
    pub node: u64,
}

impl fmt::Display for Owner {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "node {:016x} of cluster {:016x}", self.node, self.cluster)
    }
}

/// Settings of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Size of a new segment. It is rounded up to 4 KiB and is at least
    /// [`Options::SEGMENT_BYTES_MIN`]. Existing segments with another size stay readable.
    pub segment_bytes: u64,
    /// If this size is larger than `segment_bytes`, new segments grow with the log until they reach it.
    pub grown_bytes: u64,
    /// Number of spare segments. The log deletes released segments if it has enough spare ones.
    pub spares: usize,
    /// The node that the log belongs to.
    pub owner: Owner,
    /// Seed for the salts that distinguish new groups from old data in the same file. It must be
    /// random for each [`crate::Log::open`].
    pub seed: u64,
    /// An entry that is known to have been synced, or 0. An invalid last write before it is damage, and is not removed.
    pub synced_index: u64,
}

impl Options {
    /// Minimum size of a segment: the header, one or two small groups, and the record that closes
    /// the segment.
    pub const SEGMENT_BYTES_MIN: u64 = 16 * 1024;

    /// Returns the default settings: segments of 64 MiB and one spare segment.
    pub fn new(owner: Owner, seed: u64) -> Self {
        Self {
            segment_bytes: 64 * 1024 * 1024,
            grown_bytes: 0,
            spares: 1,
            owner,
            seed,
            synced_index: 0,
        }
    }

    /// Returns the rounded segment size.
    pub(crate) fn segment_size(&self) -> u64 {
        let bytes = self.segment_bytes.clamp(Self::SEGMENT_BYTES_MIN, u64::MAX - BLOCK_BYTES);
        bytes.next_multiple_of(BLOCK_BYTES)
    }

    /// Returns whether segments grow, and may have this size.
    pub(crate) fn allows(&self, bytes: u64) -> bool {
        (Self::SEGMENT_BYTES_MIN..=self.grown_bytes).contains(&bytes)
            && bytes.is_multiple_of(BLOCK_BYTES)
    }

    /// Returns the size of a new segment in a log whose full segments have `full_bytes` together.
    pub(crate) fn grown_size(&self, full_bytes: u64) -> u64 {
        // A segment is filled with zeros before its first use. Growing with the log spares a small store that space and
        // work.
        let segment_bytes = full_bytes.saturating_mul(2).min(self.grown_bytes);
        Self { segment_bytes, ..*self }.segment_size().max(self.segment_size())
    }

    /// Returns the maximum size of an entry. Three blocks of a segment are reserved: for its
    /// header, for the record that closes it, and for the headers of the group and the entry.
    pub fn entry_bytes_max(&self) -> u64 {
        // A group stores its length in 32 bits, which must also cover the other records.
        (self.segment_size() - 3 * BLOCK_BYTES).min(u64::from(u32::MAX / 2))
    }
}
