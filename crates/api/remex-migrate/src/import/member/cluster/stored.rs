//! [`StoredMembers`]: the members according to etcd's database.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde_json::Value;

use super::snap_file::SnapFile;
use crate::import::bolt::Database;
use crate::import::member::description::{Description, parse_id};
use crate::import::snapshot::StorageVersion;

/// The buckets `members` and `members_removed`.
#[derive(Debug, Default)]
pub(in crate::import::member) struct StoredMembers {
    /// The JSON of each member, by its id.
    pub(super) rows: BTreeMap<u64, Value>,
    pub(super) removed: BTreeSet<u64>,
    /// Whether etcd itself starts from these rows.
    pub(super) is_reliable: bool,
}

impl StoredMembers {
    pub(in crate::import::member) fn read(
        database: &Database<'_>,
        version: StorageVersion,
    ) -> io::Result<Self> {
        let mut stored = Self { is_reliable: version.has_reliable_members(), ..Self::default() };
        database.visit("members", &mut |entry| {
            let member: Value = serde_json::from_slice(entry.value)?;
            if let Some(id) = member["id"].as_u64() {
                stored.rows.insert(id, member);
            }
            Ok(())
        })?;
        database.visit("members_removed", &mut |entry| {
            stored.removed.extend(parse_id(&String::from_utf8_lossy(entry.key)));
            Ok(())
        })?;
        Ok(stored)
    }

    /// Returns what a file `*.snap` would contain. `index` is the last entry that the database has.
    pub(super) fn to_snapshot(&self, index: u64) -> SnapFile {
        let mut snapshot = SnapFile { index, removed: self.removed.clone(), ..SnapFile::default() };
        for (&id, row) in &self.rows {
            if row["isLearner"] == true {
                snapshot.roles.learners.push(id);
            } else {
                snapshot.roles.voters.push(id);
            }
            snapshot.described.insert(id, Description::of(row));
        }
        snapshot
    }
}
