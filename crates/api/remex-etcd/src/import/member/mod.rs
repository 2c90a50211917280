//! [`EtcdMember`]: the data directory of one member of etcd. Nothing in this module writes to it.
//!
//! `log` reads the write-ahead log, `cluster` finds the members, and `replay` applies the entries that the database lacks,
//! with the permissions of `access`. `running` copies a database that etcd still writes.
//!
//! Missing: the keys of etcd's API v2.

mod access;
mod cluster;
mod description;
mod log;
mod publication;
mod replay;
mod running;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use remex_model::{ClusterId, Index, Member, MemberRole, NodeId, Term};
use serde_json::Value;

use self::log::Log;
use self::replay::{Alarms, Replay};
use super::EtcdSnapshot;
use super::bolt::{Database, damaged, decode};
use crate::proto::AlarmMember;

/// What a member of etcd knows at the end of its log.
#[derive(Debug)]
pub struct EtcdMember {
    /// The id of its cluster.
    pub cluster: ClusterId,
    /// Its own id.
    pub id: NodeId,
    /// All members. A member has no name until its first start.
    pub members: Vec<(Member, MemberRole)>,
    /// The highest term that it has seen.
    pub term: Term,
    /// The last entry of its log.
    pub last: (Term, Index),
    /// The last entry that its database has.
    pub applied: Index,
    database: PathBuf,
    /// That database, or a copy of it.
    file: File,
    alarms: Alarms,
    is_release_3_5: bool,
    log: Log,
}

/// The small buckets of a database.
#[derive(Debug, Default)]
struct Buckets {
    applied: u64,
    members: BTreeMap<u64, Value>,
    alarms: Alarms,
    is_release_3_5: bool,
}

impl EtcdMember {
    /// Reads the log, and the database without its keys.
    ///
    /// # Errors
    /// Fails if a file is missing or damaged, and names it.
    pub fn read(database: &Path, log_dir: &Path) -> io::Result<Self> {
        let file = open_file(database).map_err(in_file(database))?;
        Self::read_with(file, database, log_dir)
    }

    /// Like [`EtcdMember::read`] for a running etcd. First copies the database to the empty file `copy`, as long as
    /// `may_continue` succeeds.
    #[doc(hidden)]
    pub fn read_running(
        database: &Path,
        log_dir: &Path,
        copy: File,
        may_continue: &dyn Fn() -> io::Result<()>,
    ) -> io::Result<Self> {
        let copied = open_file(database).and_then(|it| running::copy(&it, &copy, may_continue));
        copied.map_err(in_file(database))?;
        // The log is read after the copy, so it has all entries that the copy lacks.
        Self::read_with(copy, database, log_dir)
    }

    fn read_with(file: File, database: &Path, log_dir: &Path) -> io::Result<Self> {
        let Buckets { applied, members, alarms, is_release_3_5 } =
            Buckets::read(&file).map_err(in_file(database))?;
        let log = Log::read(log_dir, applied)?;
        Ok(Self {
            cluster: ClusterId(log.owner.cluster),
            id: NodeId(log.owner.member),
            members: cluster::find_members(&log, members, database.parent().unwrap_or(database))?,
            term: Term(log.term),
            // etcd can apply a committed entry before it has written that entry to its own log.
            last: (Term(log.last.0), Index(log.last.1.max(applied))),
            applied: Index(applied),
            database: database.to_owned(),
            file,
            alarms,
            is_release_3_5,
            log,
        })
    }

    /// Returns whether the member may have keys of the API v2, which [`EtcdMember::read_state`] leaves out.
    #[doc(hidden)]
    pub fn has_old_keys(&self) -> io::Result<bool> {
        cluster::has_old_keys(&self.log, self.database.parent().unwrap_or(&self.database))
    }

    /// Returns the keys, leases and accounts after the last entry of the log.
    ///
    /// # Errors
    /// Fails if the database is damaged, or if only etcd can apply an entry.
    pub fn read_state(&self) -> io::Result<EtcdSnapshot> {
        let state = self.file.try_clone().and_then(EtcdSnapshot::read);
        let mut state = state.map_err(in_file(&self.database))?;
        let mut replay = Replay::new(&mut state, self.alarms.clone());
        if self.is_release_3_5 {
            replay.complete_applied(&self.log)?;
        }
        replay.run(&self.log).map(|()| state)
    }
}

impl Buckets {
    fn read(file: &File) -> io::Result<Self> {
        let mut found = Self::default();
        let database = Database::open(file, file.metadata()?.len())?;
        database.visit("meta", &mut |entry| {
            if entry.key == b"consistent_index" {
                let index = entry.value.first_chunk().copied().map(u64::from_be_bytes);
                found.applied = index.ok_or_else(|| damaged("its log index is invalid"))?;
            }
            Ok(())
        })?;
        database.visit("members", &mut |entry| {
            let member: Value = serde_json::from_slice(entry.value)?;
            found.members.extend(member["id"].as_u64().map(|id| (id, member)));
            Ok(())
        })?;
        database.visit("alarm", &mut |entry| {
            let AlarmMember { alarm, member_id } = decode(entry.key)?;
            found.alarms.insert((alarm, member_id));
            Ok(())
        })?;
        database.visit("cluster", &mut |it| {
            found.is_release_3_5 |= it.key == b"clusterVersion" && it.value.starts_with(b"3.5.");
            Ok(())
        })?;
        Ok(found)
    }
}

/// Opens only regular files, because a named pipe would block.
fn open_file(path: &Path) -> io::Result<File> {
    match fs::metadata(path)?.is_file() {
        true => File::open(path),
        false => Err(damaged("it is not a regular file")),
    }
}

/// Returns a function that adds a path to an error.
fn in_file(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests;
