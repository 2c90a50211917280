//! The id of a cluster shows which release has created the cluster.
//!
//! Only a cluster that an earlier release has created needs a warning when the way back to that release ends. From 0.5 on,
//! the last bits of a new id are a checksum of its random bits and of the newest version of the program. Every member knows
//! the id, also after a join or a repair, so no file and no message needs a new field. To earlier releases, it is a random
//! number.
//!
//! One in 16 million ids of earlier releases has a valid checksum by chance, so only messages may depend on it.

use crate::{ClusterId, ClusterVersion, SupportedVersions};

const CHECKSUM_BITS: u32 = 24;
const CHECKSUM_MASK: u64 = (1 << CHECKSUM_BITS) - 1;

/// The newest version of the first release whose ids have a checksum.
const FIRST_MARKED: ClusterVersion = ClusterVersion(8);

impl ClusterId {
    /// Returns the id of a cluster that this program creates without earlier data.
    #[doc(hidden)]
    pub fn of_new_cluster(random: u64) -> Self {
        Self::marked(random, SupportedVersions::OWN.newest)
    }

    /// Returns the id of a cluster that continues with the data of this one, whose earlier releases may still matter.
    #[doc(hidden)]
    pub fn of_successor(self, random: u64) -> Self {
        match self.version_of_creator() {
            Some(version) => Self::marked(random, version),
            None => Self(random),
        }
    }

    /// Returns whether the release that has created the cluster may lack this version.
    #[doc(hidden)]
    pub fn may_predate(self, version: ClusterVersion) -> bool {
        match self.version_of_creator() {
            Some(newest) => newest < version,
            None => true,
        }
    }

    /// Returns the newest version of the release that has created the cluster, or `None` if it is unknown.
    fn version_of_creator(self) -> Option<ClusterVersion> {
        let mut versions = (FIRST_MARKED.0..=SupportedVersions::OWN.newest.0).map(ClusterVersion);
        versions.find(|version| Self::marked(self.get(), *version) == self)
    }

    fn marked(random: u64, version: ClusterVersion) -> Self {
        let kept = random & !CHECKSUM_MASK;
        // Fibonacci hashing: the first bits of the product depend on all bits of the input.
        let product = (kept | u64::from(version.0)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let checksum = product >> (u64::BITS - CHECKSUM_BITS);
        Self(kept | checksum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEWEST: ClusterVersion = SupportedVersions::OWN.newest;

    #[test]
    fn new_cluster_and_its_successor_predate_only_later_versions() {
        for random in [1, 0x0123_4567_89ab_cdef, u64::MAX] {
            let new = ClusterId::of_new_cluster(random);
            for id in [new, new.of_successor(!random)] {
                assert_ne!(id, ClusterId(0));
                assert!(!id.may_predate(NEWEST), "{id}");
                assert!(id.may_predate(ClusterVersion(NEWEST.0 + 1)), "{id}");
            }
        }
    }

    #[test]
    fn cluster_of_earlier_release_and_its_successor_predate_every_version() {
        let old = ClusterId(0x0123_4567_89ab_cdef);
        assert!(old.may_predate(ClusterVersion::LEASES));
        assert!(old.of_successor(0x7654_3210_fedc_ba98).may_predate(ClusterVersion::LEASES));
    }
}
