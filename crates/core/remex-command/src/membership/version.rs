//! Versions of the peer protocol and of the replicated state.
//!
//! | version | adds |
//! |---|---|
//! | 1 | all features of the releases before nodes negotiated versions |
//! | 2 | the cluster version in the membership; conditions on the value of a key |
//! | 3 | leases, transactions, sessions, settings, users, quotas and the audit log; the leader's monotonic clock in log entries |
//! | 4 | the keys of a large lease are deleted in steps; the compaction mark and alarms; imports |
//! | 5 | updates for patches and increments; guards for reverts; forgetting the earlier values of a key |
//! | 6 | the schedule and the jobs of backups |
//! | 7 | backups at a time of day, and their retention by days and weeks; members send each other their clocks |
//! | 7 | the request to promote a learner only if it is ready |
//! | 7 | a user who may write all keys of a lease can renew it |
//! | 7 | large deletes that the cluster finishes by itself |
//! | 8 | any text as the name of a user or role; more users, roles and permissions |
//! | 8 | mirrors of etcd |
//! | 8 | values above 1.5 MiB, and the settings that allow them |
//! | 9 | the message of a change |
//! | 9 | the settings `value-format`, `value-schema` and `preferred-leaders` |
//! | 10 | any user may write a key and leave it on its lease; the leases of a removed user have no owner |
//!
//! Two nodes use the newest version that both support. The version of a cluster is part of its
//! [`Membership`](crate::Membership). The first command that needs a newer version raises it, but only if
//! all members support that version. Until then, members can be downgraded to an older release.

use std::fmt;

use crate::settings::definitions;
use crate::{DecodeError, Decoder, Encoder};

/// A version of the peer protocol and of the replicated state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterVersion(pub u32);

impl ClusterVersion {
    /// The version of a cluster whose stored membership has no version.
    pub const FIRST: Self = Self(1);

    /// The first version with leases.
    pub const LEASES: Self = Self(3);

    /// The first version that deletes the keys of a large lease in steps.
    pub const LARGE_LEASES: Self = Self(4);

    /// The first version with [`Maintenance`](crate::Maintenance).
    pub const MAINTENANCE: Self = Self(4);

    /// The first version with sliding tokens, and with password hashes of bcrypt.
    pub const SLIDING_TOKENS: Self = Self(4);

    /// The first version with [`Update`](crate::Update), [`Guard`](crate::Guard) and `Service::forget`.
    pub const UPDATES: Self = Self(5);

    /// The first version with [backups](crate::backup).
    pub const BACKUPS: Self = Self(6);

    /// The first version with backups at a time of day, and with their retention by days and weeks.
    pub const BACKUP_CALENDAR: Self = Self(7);

    /// The first version whose leader can refuse the promotion of a lagging learner.
    pub const READY_PROMOTIONS: Self = Self(7);

    /// The first version in which a user may renew the lease of another one.
    pub const SHARED_RENEWALS: Self = Self(7);

    /// The first version in which the cluster finishes a large delete by itself.
    pub const QUEUED_DELETES: Self = Self(7);

    /// The first version in which nodes store large values and history in files of their own.
    pub const VALUE_FILES: Self = Self(7);

    /// The first version with the names and the numbers of users, roles and permissions that clusters of etcd have.
    pub const WIDE_ACCOUNTS: Self = Self(8);

    /// The first version in which a store records how far it has followed etcd.
    pub const MIRRORS: Self = Self(8);

    /// The first version with *huge* values, which exceed [`Limits::VALUE_BYTES_CEILING`](crate::Limits::VALUE_BYTES_CEILING).
    pub const HUGE_VALUES: Self = Self(8);

    /// The version of a cluster that has taken over the data of etcd. Members of 0.5 can take part in that.
    pub const ADOPTION: Self = Self(8);

    /// The first version that stores a [`Message`](crate::Message) with a revision.
    pub const MESSAGES: Self = Self(9);

    /// The first version in which a user may leave a key on the lease of another one, and use the leases of a removed one.
    #[doc(hidden)]
    pub const SHARED_LEASES: Self = Self(10);

    /// Returns the first release of Remex that supports this version. Members cannot return to an earlier one.
    pub fn first_release(self) -> &'static str {
        match self.0 {
            ..=1 => "0.1",
            2..=3 => "0.2",
            4..=6 => "0.3",
            7 => "0.4",
            8 => "0.5",
            9 => "0.6",
            10.. => "0.7",
        }
    }

    const fn or_newer(self, other: u32) -> Self {
        if other > self.0 { Self(other) } else { self }
    }
}

impl Default for ClusterVersion {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, formatter)
    }
}

/// The versions of the peer protocol that a program supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SupportedVersions {
    /// The oldest version of the peer protocol that the program supports.
    pub oldest: ClusterVersion,
    /// The newest version of the peer protocol that the program supports.
    pub newest: ClusterVersion,
}

impl SupportedVersions {
    /// The versions of the peer protocol that this program supports. A new setting raises the newest one.
    pub const OWN: Self = Self {
        oldest: ClusterVersion::FIRST,
        newest: ClusterVersion::SHARED_LEASES.or_newer(definitions::NEWEST_VERSION),
    };

    /// The versions of a program that does not send its supported versions.
    pub const FIRST: Self = Self { oldest: ClusterVersion::FIRST, newest: ClusterVersion::FIRST };

    /// Returns the newest version that both programs support.
    pub fn common(self, other: Self) -> Option<ClusterVersion> {
        let newest = self.newest.min(other.newest);
        (newest >= self.oldest.max(other.oldest)).then_some(newest)
    }

    /// Encodes the oldest and the newest supported version.
    pub fn encode(self, encoder: &mut Encoder<'_>) {
        encoder.u32(self.oldest.0);
        encoder.u32(self.newest.0);
    }

    /// Decodes the oldest and the newest supported version.
    ///
    /// # Errors
    /// Returns an error if the input is incomplete.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let oldest = ClusterVersion(decoder.u32("oldest supported version")?);
        Ok(Self { oldest, newest: ClusterVersion(decoder.u32("newest supported version")?) })
    }
}

impl fmt::Display for SupportedVersions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.oldest == self.newest {
            write!(formatter, "version {}", self.oldest)
        } else {
            write!(formatter, "versions {} to {}", self.oldest, self.newest)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_returns_newest_version_that_both_programs_support() {
        let versions = |oldest, newest| SupportedVersions {
            oldest: ClusterVersion(oldest),
            newest: ClusterVersion(newest),
        };
        assert_eq!(versions(1, 4).common(versions(2, 6)), Some(ClusterVersion(4)));
        assert_eq!(versions(2, 6).common(versions(1, 4)), Some(ClusterVersion(4)));
        assert_eq!(versions(1, 2).common(versions(3, 4)), None);
        assert_eq!(versions(3, 4).common(versions(1, 2)), None);
    }
}
