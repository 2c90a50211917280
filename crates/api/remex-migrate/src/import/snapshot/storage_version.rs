//! [`StorageVersion`]: the release of etcd whose format a database has.

use std::io;

use crate::import::bolt::{Database, damaged};

/// The default stands for the releases before 3.6, which do not record their format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::import) struct StorageVersion {
    major: u32,
    minor: u32,
}

impl StorageVersion {
    /// The newest format that Remex knows. Before you raise it, read `schemaChanges` in the sources of etcd.
    const NEWEST: Self = Self { major: 3, minor: 7 };

    /// Fails with [`io::ErrorKind::Unsupported`] for a later format, in which known rows may have other meanings.
    pub(in crate::import) fn check(database: &Database<'_>) -> io::Result<Self> {
        let mut version = Self::default();
        database.visit("meta", &mut |entry| {
            // An upgrade to etcd 3.6 first adds the row without a value.
            if entry.key == b"storageVersion" && !entry.value.is_empty() {
                version = Self::parse(entry.value)
                    .ok_or_else(|| damaged("its storageVersion is invalid"))?;
            }
            Ok(())
        })?;
        if version > Self::NEWEST {
            let text = format!(
                "its storageVersion is {}.{}, but this release of Remex reads only the formats up to etcd {}.{}",
                version.major,
                version.minor,
                Self::NEWEST.major,
                Self::NEWEST.minor
            );
            return Err(io::Error::new(io::ErrorKind::Unsupported, text));
        }
        Ok(version)
    }

    /// Returns whether etcd starts without a file `*.snap`, and takes the members from its database.
    pub(in crate::import) fn has_reliable_members(self) -> bool {
        self >= Self { major: 3, minor: 7 }
    }

    /// Returns whether every release with this format checks all permissions within a transaction.
    pub(in crate::import) fn checks_whole_transactions(self) -> bool {
        self >= Self { major: 3, minor: 7 }
    }

    fn parse(text: &[u8]) -> Option<Self> {
        let mut numbers = str::from_utf8(text).ok()?.split('.');
        let major = numbers.next()?.parse().ok()?;
        let minor = numbers.next()?.parse().ok()?;
        Some(Self { major, minor })
    }
}
