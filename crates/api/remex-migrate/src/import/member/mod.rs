//! [`EtcdMember`]: the data directory of one member of etcd. Nothing in this module writes to it.
//!
//! etcd acknowledges a write once it is in the write-ahead log, and commits its database later. So the database alone
//! lacks the last writes, and this module does what etcd does at a restart: it reads the database, and applies the later
//! entries of the log.
//!
//! | module | task |
//! |---|---|
//! | `log`, `frame` | read the write-ahead log |
//! | `request`, `replay` | decode and apply the entries that the database lacks |
//! | `access`, `account_change` | find the entries that etcd has refused |
//! | `cluster`, `description`, `publication` | find the members, with their names and URLs |
//! | `outline`, `summary` | compare the data with that of another member |
//! | `running` | copy a database that etcd still writes |
//!
//! Missing: the keys of etcd's API v2.

mod access;
mod account_change;
mod cluster;
mod description;
mod frame;
mod log;
mod outline;
mod publication;
mod replay;
mod request;
mod running;
mod summary;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use remex_etcd::proto::AlarmMember;
use remex_model::{ClusterId, Index, Member, MemberRole, NodeId, Term};

use self::cluster::StoredMembers;
use self::log::Log;
use self::replay::{Alarm, Alarms, Replay};
pub(crate) use self::summary::DataSummary;
use super::EtcdSnapshot;
use super::bolt::{Database, damaged, decode};
use super::snapshot::StorageVersion;

/// This is no error, because etcd can apply a committed entry before it has written that entry to its own log.
pub(crate) const SHORT_LOG: &str = "the log of etcd ends before its database, so it may be an old \
    copy without the last writes; check whether etcd uses another --wal-dir";

/// What a member of etcd knows at the end of its log.
#[derive(Debug)]
pub struct EtcdMember {
    /// The id of its cluster.
    pub cluster: ClusterId,
    /// Its own id.
    pub id: NodeId,
    /// All members. A member has no name until its first start.
    pub members: Vec<(Member, MemberRole)>,
    /// Whether the other members use TLS to connect to this one.
    pub(crate) has_peer_tls: bool,
    /// The highest term that it has seen.
    pub term: Term,
    /// The last entry of its log.
    pub last: (Term, Index),
    /// The last entry that its database has.
    pub applied: Index,
    /// Whether [`EtcdMember::read_state`] takes an entry that only etcd can apply for refused.
    pub(crate) skips_unknown: bool,
    database: PathBuf,
    /// That database, or a copy of it.
    file: File,
    stored_members: StoredMembers,
    alarms: Alarms,
    format: StorageVersion,
    is_release_3_5: bool,
    log: Log,
}

/// What an adoption needs from a database, apart from the keys, leases and accounts. A bucket is a table of bbolt, the
/// storage library of etcd.
#[derive(Debug, Default)]
struct Buckets {
    /// The index of the last log entry that the database has.
    applied: u64,
    members: StoredMembers,
    alarms: Alarms,
    is_release_3_5: bool,
    format: StorageVersion,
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
    pub fn read_running(
        database: &Path,
        log_dir: &Path,
        copy: File,
        may_continue: &dyn Fn() -> io::Result<()>,
    ) -> io::Result<Self> {
        let source = open_file(database).map_err(in_file(database))?;
        running::copy(&source, &copy, may_continue).map_err(in_file(database))?;
        // The log is read after the copy, so it has all entries that the copy lacks.
        Self::read_with(copy, database, log_dir)
    }

    /// `file` has the content of the database at the path `database`.
    fn read_with(file: File, database: &Path, log_dir: &Path) -> io::Result<Self> {
        let Buckets { applied, members: stored_members, alarms, is_release_3_5, format } =
            Buckets::read(&file).map_err(in_file(database))?;
        let log = Log::read(log_dir, applied)?;
        let found = cluster::find_members(&log, &stored_members, snapshot_folder(database))?;
        // etcd can apply a committed entry before it has written that entry to its own log.
        let last_index = log.last.index.max(applied);
        Ok(Self {
            cluster: ClusterId(log.owner.cluster),
            id: NodeId(log.owner.member),
            members: found.members,
            has_peer_tls: found.has_peer_tls,
            term: Term(log.term),
            last: (Term(log.last.term), Index(last_index)),
            applied: Index(applied),
            skips_unknown: false,
            database: database.to_owned(),
            file,
            stored_members,
            alarms,
            is_release_3_5,
            format,
            log,
        })
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.members.iter().all(|(listed, _)| listed.id != self.id)
    }

    /// Returns whether the member may have keys of the API v2, which [`EtcdMember::read_state`] leaves out.
    pub fn has_old_keys(&self) -> io::Result<bool> {
        cluster::has_old_keys(&self.log, &self.stored_members, snapshot_folder(&self.database))
    }

    /// Returns the keys, leases and accounts after the last entry of the log.
    ///
    /// # Errors
    /// Fails if the database is damaged, or if only etcd can apply an entry, because it concerns users and permissions or has
    /// an unknown kind.
    pub fn read_state(&self) -> io::Result<EtcdSnapshot> {
        let file = self.file.try_clone().map_err(in_file(&self.database))?;
        let mut state = EtcdSnapshot::read(file).map_err(in_file(&self.database))?;
        state.has_short_log = self.log.last.index < self.applied.get();
        let mut replay = Replay::new(&mut state, self.alarms.clone());
        replay.skips_unknown = self.skips_unknown;
        replay.checks_whole_transactions = self.format.checks_whole_transactions();
        // Early versions of 3.5 can claim an entry whose changes they have not stored. The database does not tell
        // them from later ones.
        if self.is_release_3_5 {
            replay.complete_applied(&self.log)?;
        }
        replay.run(&self.log)?;
        Ok(state)
    }

    /// Describes the result of [`EtcdMember::read_state`] for the other members.
    pub(crate) fn summarize(&self, state: &EtcdSnapshot) -> DataSummary {
        DataSummary::of(&self.log, state)
    }
}

impl Buckets {
    fn read(file: &File) -> io::Result<Self> {
        let mut found = Self::default();
        let database = Database::open(file, file.metadata()?.len())?;
        found.format = StorageVersion::check(&database)?;
        found.members = StoredMembers::read(&database, found.format)?;
        database.visit("meta", &mut |entry| {
            if entry.key == b"consistent_index" {
                let index =
                    entry.value.first_chunk().ok_or_else(|| damaged("its log index is invalid"))?;
                found.applied = u64::from_be_bytes(*index);
            }
            Ok(())
        })?;
        database.visit("alarm", &mut |entry| {
            // etcd stores an alarm in the key of its row.
            let AlarmMember { alarm, member_id } = decode(entry.key)?;
            found.alarms.insert(Alarm { kind: alarm, member_id });
            Ok(())
        })?;
        database.visit("cluster", &mut |entry| {
            if entry.key == b"clusterVersion" && entry.value.starts_with(b"3.5.") {
                found.is_release_3_5 = true;
            }
            Ok(())
        })?;
        Ok(found)
    }
}

/// Returns the folder with the files `*.snap`, which etcd keeps beside its database.
fn snapshot_folder(database: &Path) -> &Path {
    database.parent().unwrap_or(database)
}

/// Opens only regular files, because a named pipe would block.
fn open_file(path: &Path) -> io::Result<File> {
    if !fs::metadata(path)?.is_file() {
        return Err(damaged("it is not a regular file"));
    }
    File::open(path)
}

/// Returns a function that adds a path to an error.
fn in_file(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests;
