//! `remex as etcd --adopt`: a node takes the place of a member of etcd, in the same directory.
//!
//! ```text
//! member/     the files of etcd, which are only read
//! remex.new/  the data directory of the node until the members have agreed
//! remex/      the data directory of the node
//! proxy       keeps etcd from starting on its outdated files
//! ```
//!
//! This module decides what the directory allows, and [`swap`] creates the data directory.

mod accounts;
mod swap;

use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use remex::Config;
use remex::offline::adoption::{ADOPTED, Offer, Origin};
use remex_etcd::import::{Error, EtcdMember, EtcdSnapshot};
use remex_model::{MemberRole, Term};

use super::conversion::{failed, raise_limits};
use super::settings::Server;
use crate::private_file;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::{output, shell};

/// The folder of Remex in the data directory of etcd, and in its `--wal-dir`.
pub(crate) const FOLDER: &str = "remex";

const DATABASE: &str = "member/snap/db";
const LOG: &str = "member/wal";

/// Has the time of etcd's database at the last comparison, so that a restart need not read etcd's files.
const COMPARED: &str = "remex/adopted-time";

/// etcd refuses a directory that has both this name and `member`.
const GUARD: &str = "proxy";

const GUARD_TEXT: &str = "Remex has adopted this directory, and keeps its data in the folder remex.
This file keeps etcd from starting, because the folder member lacks all writes since then.

To go back to etcd with all writes, run `etcdctl snapshot save` against Remex, and
`etcdutl snapshot restore` into a new directory. To go back without them, delete this file.
";

const FLUSH: &str = "start etcd again on all members, write any key, and stop the members with \
    SIGTERM before you start Remex";

/// A running etcd can change its files while they are read, so a check has several attempts.
const CHECK_ATTEMPTS: usize = 3;

/// The directories of a member of etcd that Remex adopts or has adopted.
#[derive(Clone, Debug)]
pub(crate) struct Adoption {
    data_dir: PathBuf,
    wal_dir: PathBuf,
}

/// The content of etcd's files.
#[derive(Debug)]
struct Found {
    origin: Origin,
    /// A failure matters only on the member whose data is chosen.
    state: Result<EtcdSnapshot, Failure>,
}

/// Returns an error if a node must not use this directory itself, because it is or was that of etcd.
pub(crate) fn refuse_unrequested(data_dir: &Path) -> Result<(), Failure> {
    let Some(adoption) = Adoption::find(data_dir, None, true) else { return Ok(()) };
    let remedy = match adoption.is_complete() {
        true => format!("start it with `remex as etcd`, which uses {}", adoption.quote(FOLDER)),
        false => format!(
            "to continue with this data, start all members with `remex as etcd --adopt` or \
             REMEX_ADOPT=true; to copy it instead, run: remex import --from etcd-snapshot {} \
             --data-dir NEW",
            adoption.quote(DATABASE)
        ),
    };
    let path = data_dir.display();
    let message = format!("the directory {path} contains the data of etcd; nothing was changed");
    Err(Failure::new(Exit::Protected, message).remedy(remedy))
}

impl Adoption {
    /// Returns `None` if the node starts as usual. Once a directory is adopted, it needs no request.
    pub(crate) fn find(
        data_dir: &Path,
        wal_dir: Option<&Path>,
        is_requested: bool,
    ) -> Option<Self> {
        let wal_dir = wal_dir.map_or_else(|| data_dir.join(LOG), Path::to_owned);
        let adoption = Self { data_dir: data_dir.to_owned(), wal_dir };
        let has_etcd = [DATABASE, LOG].iter().any(|name| data_dir.join(name).exists());
        let is_node = remex::offline::node_name(data_dir).is_some();
        (adoption.is_complete() || is_requested && has_etcd && !is_node).then_some(adoption)
    }

    /// Creates the data directory of the node if necessary. Returns a lock that keeps etcd from opening its database.
    pub(crate) async fn run(&self, server: &Server) -> Result<Option<File>, Failure> {
        let lock = self.lock().map_err(|error| match error {
            TryLockError::WouldBlock => self.refuse("etcd still runs").remedy("stop it first"),
            TryLockError::Error(error) => self.unreadable(error),
        })?;
        if self.is_complete() {
            self.check_unchanged()?;
        } else {
            self.check_vacant()?;
            tracing::info!(path = %self.data_dir.display(), "reading the data of etcd");
            let this = self.clone();
            let found =
                tokio::task::spawn_blocking(move || this.read()).await.map_err(failed)??;
            Box::pin(swap::run(self, found, server)).await?;
        }
        self.mark_outdated().map_err(failed)?;
        Ok(lock)
    }

    /// Describes what [`Adoption::run`] would do, or returns its error. Changes nothing, so etcd may be running.
    pub(crate) fn check(&self, node: &Config) -> Result<Vec<String>, Failure> {
        if self.is_complete() {
            self.check_unchanged()?;
            let folder = self.quote(FOLDER);
            return Ok(vec![format!(
                "Remex has adopted the data of etcd, and continues in {folder}"
            )]);
        }
        self.check_vacant()?;
        let is_running = matches!(self.lock(), Err(TryLockError::WouldBlock));
        let mut attempts = 1;
        let Found { origin, state } = loop {
            let found = self.read();
            let is_read = found.as_ref().is_ok_and(|found| found.state.is_ok());
            if is_read || !is_running || attempts == CHECK_ATTEMPTS {
                break found?;
            }
            attempts += 1;
        };
        let mut lines = describe_members(&origin);
        match state {
            Err(failure) if is_running => lines.push(format!(
                "the keys were not checked, perhaps only because etcd is writing ({}); repeat the \
                 check while this member is stopped",
                failure.message
            )),
            state => {
                let state = state?;
                self.check_state(&state, node)?;
                let bytes = fs::metadata(self.data_dir.join(DATABASE)).map_or(0, |it| it.len());
                let (keys, revision) = (state.keys(), state.revision());
                lines.push(format!(
                    "Remex will adopt {keys} keys at the revision {revision}, without their history, \
                     and needs about {} of free disk space for that",
                    output::size(bytes.saturating_mul(3))
                ));
            }
        }
        Ok(lines)
    }

    fn is_complete(&self) -> bool {
        self.data_dir.join(FOLDER).join(ADOPTED).exists()
    }

    fn check_vacant(&self) -> Result<(), Failure> {
        if fs::read_dir(self.data_dir.join(FOLDER)).is_ok_and(|mut it| it.next().is_some()) {
            let cause = format!("the folder {} has other files", self.quote(FOLDER));
            return Err(self.refuse(cause).remedy("move it away"));
        }
        // A database that is newer than the guard comes from a restore.
        let time = |name| fs::metadata(self.data_dir.join(name)).and_then(|it| it.modified()).ok();
        if self.has_text(GUARD, GUARD_TEXT) && time(DATABASE) <= time(GUARD) {
            let (remex, guard) = (self.quote(FOLDER), self.quote(GUARD));
            return Err(self.refuse("it lacks all writes since Remex adopted it").remedy(format!(
                "put {remex} back, restore a snapshot, or replace this member with an empty \
                 --data-dir and --wait; to accept the loss, delete {guard} on all members"
            )));
        }
        Ok(())
    }

    fn check_state(&self, state: &EtcdSnapshot, node: &Config) -> Result<(), Failure> {
        if let Some(id) = state.find_negative_lease() {
            return Err(self.refuse(Error::NegativeLease(id)).remedy("revoke it in etcd"));
        }
        raise_limits(node.limits.clone(), &state.needs()).map(drop)
    }

    /// A running etcd has an exclusive lock on its database.
    fn lock(&self) -> Result<Option<File>, TryLockError> {
        let path = self.data_dir.join(DATABASE);
        if !path.is_file() {
            return Ok(None);
        }
        let file = File::open(path).map_err(TryLockError::Error)?;
        file.try_lock_shared().map(|()| Some(file))
    }

    fn read(&self) -> Result<Found, Failure> {
        let member = EtcdMember::read(&self.data_dir.join(DATABASE), &self.wal_dir);
        let member = member.map_err(|error| self.unreadable(error))?;
        if member.members.iter().all(|(listed, _)| listed.id != member.id) {
            return Err(self
                .refuse("this member was removed, or has not finished joining")
                .remedy(
                    "start etcd on it again, or add it as a new member with an empty --data-dir",
                ));
        }
        let state = member.read_state().map_err(|error| self.refuse(error).remedy(FLUSH));
        let EtcdMember { cluster, id, members, term, last, applied, .. } = member;
        // All restored directories have the same log, so only the revision distinguishes them.
        let revision = state.as_ref().map_or(0, EtcdSnapshot::revision);
        let fingerprint = format!(
            "cluster {cluster}, member {id}, term {}, entry {}, revision {revision}\n",
            last.0, last.1
        );
        let offer = Offer { last, applied, term };
        Ok(Found { origin: Origin { cluster, id, members, offer, fingerprint }, state })
    }

    /// Returns when etcd has last written its database, which it does at each start.
    fn read_time(&self) -> Option<String> {
        let database = fs::metadata(self.data_dir.join(DATABASE)).ok()?;
        Some(format!("{}.{:09}\n", database.mtime(), database.mtime_nsec()))
    }

    fn has_text(&self, name: impl AsRef<Path>, text: &str) -> bool {
        fs::read(self.data_dir.join(name)).is_ok_and(|stored| stored == text.as_bytes())
    }

    /// Returns an error if etcd has got other data since the adoption. Then each store may have writes that the other lacks.
    fn check_unchanged(&self) -> Result<(), Failure> {
        let adopted = Path::new(FOLDER).join(ADOPTED);
        // A log that ends in the term 1 comes from a restore. If its files are new, the same snapshot was restored again.
        let was_compared = self.data_dir.join(COMPARED).metadata().is_ok_and(|it| it.len() > 0);
        let is_same = |Found { origin, .. }| {
            let is_restored_again = was_compared && origin.offer.last.0 == Term(1);
            !is_restored_again && self.has_text(adopted, &origin.fingerprint)
        };
        if self.read_time().is_none_or(|time| self.has_text(COMPARED, &time))
            || self.read().is_ok_and(is_same)
        {
            return Ok(());
        }
        let (etcd, remex) = (self.quote("member"), self.quote(FOLDER));
        let message = format!(
            "the data of etcd in {etcd} has changed since Remex adopted it, so each store may have \
             writes that the other lacks; nothing was changed"
        );
        Err(Failure::new(Exit::Protected, message).remedy(format!(
            "to continue with the data of etcd, move {remex} away on all members, and start them \
             with --adopt; to continue with the data of Remex, move {etcd} away"
        )))
    }

    /// Keeps etcd from starting on its files. Without them, the guard would make etcd start as a proxy, so it is removed.
    fn mark_outdated(&self) -> io::Result<()> {
        let (guard, has_guard) = (self.data_dir.join(GUARD), self.has_text(GUARD, GUARD_TEXT));
        let Some(time) = self.read_time() else {
            return if has_guard { fs::remove_file(guard) } else { Ok(()) };
        };
        if !has_guard {
            let mut file = private_file::create(guard)?;
            file.write_all(GUARD_TEXT.as_bytes())?;
            file.sync_all()?;
            File::open(&self.data_dir)?.sync_all()?;
        }
        // Without this file, the next start is only slower.
        private_file::write(self.data_dir.join(COMPARED), time).ok();
        Ok(())
    }

    fn quote(&self, name: &str) -> String {
        shell::quoted(&self.data_dir.join(name).to_string_lossy())
    }

    fn refuse(&self, cause: impl Display) -> Failure {
        let path = self.data_dir.display();
        Failure::new(Exit::Protected, format!("cannot adopt the data of etcd in {path}: {cause}"))
    }

    fn unreadable(&self, error: io::Error) -> Failure {
        self.refuse(&error).remedy(match error.kind() {
            io::ErrorKind::NotFound => "use the same --data-dir and --wal-dir as etcd",
            io::ErrorKind::PermissionDenied => "run Remex as the same user as etcd",
            _ => "start etcd again on all members, and replace this one if it does not catch up",
        })
    }
}

fn describe_members(origin: &Origin) -> Vec<String> {
    let Origin { id, cluster, members, .. } = origin;
    let mut lines = vec![format!("this node will be the member {id} of the cluster {cluster}")];
    let others = members.iter().filter(|(it, role)| it.id != *id && *role == MemberRole::Voter);
    lines.extend(others.map(|(it, _)| match it.name.as_str() {
        "" => format!(
            "the member at {} seems never to have started, and the adoption would wait for it; \
             start it, or run: etcdctl member remove {}",
            it.peer_address, it.id
        ),
        name => format!("it will wait until {name} at {} also runs Remex", it.peer_address),
    }));
    lines
}
