//! `remex as etcd --adopt`: a node takes the place of a member of etcd, in the same directory.
//!
//! ```text
//! member/     the files of etcd, which are only read
//! remex.new/  the data directory of the node until the members have agreed, with the prepared data
//! remex/      the data directory of the node
//! proxy       the guard: etcd refuses a directory with both this name and `member`, so it cannot start on its outdated files
//! ```
//!
//! The *prepared data* is what `--prepare` has converted in advance, so that the swap takes less time.
//!
//! This module checks the directory and reads the files of etcd. Its submodules do the rest:
//!
//! | module | task |
//! |---|---|
//! | `swap` | the first start after etcd has stopped: agrees with the other members, and creates `remex/` |
//! | `round`, `majority`, `agreement` | compare the data of the members, and decide which one creates the cluster |
//! | `rehearse` | `--check` and `--prepare`: the same conversion, while etcd may still run |
//! | `convert`, `tables` | convert the keys, and the leases and accounts, for both |
//! | `compare` | reads the result of a rehearsal back |
//! | `peer_hashes`, `peer_http` | compare the running members of etcd in a rehearsal |
//! | `listeners` | whether the peer ports of the options are those of etcd |
//! | `logins` | whether clients depend on a JWT, which Remex does not accept |
//! | `outdated` | makes sure that neither store serves data that the other one has superseded |
//!
//! Invariant: the content of `member/` never changes, so the operator can go back to etcd.

mod agreement;
mod compare;
mod convert;
mod listeners;
mod logins;
mod majority;
mod mount;
mod outdated;
mod peer_hashes;
mod peer_http;
mod progress;
mod rehearse;
mod round;
mod swap;
mod tables;

use std::fmt::Display;
use std::fs::{self, File, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use remex::Config;
use remex::offline::Contents;
use remex::offline::adoption::{Offer, Origin};
use remex_input::hint::Hint::EmptyData;
use remex_input::hint::NodeOption::DataDir;
use remex_input::lookup::{self, Inaccessible, Need};
use remex_input::shell;
use remex_model::{Member, MemberRole};

pub use self::logins::{Jwt, Logins};
pub use self::progress::Progress;
pub use self::rehearse::Rehearsal;
pub use self::swap::{PeerPorts, Swap};
use crate::Failure;
use crate::conversion::failed;
use crate::import::directory::{DATABASE, GUARD, LOG};
use crate::import::{DataSummary, EtcdMember, EtcdSnapshot, SHORT_LOG};

const LOG_TARGET: &str = "remex::server::adopt";

/// The folder of Remex in the data directory of etcd, and in its `--wal-dir`.
pub const FOLDER: &str = "remex";

/// The remedy for missing files of etcd.
const SAME_DIRECTORIES: &str =
    "use the same --data-dir and --wal-dir as etcd, and check that their disks are mounted";

const OLD_KEYS: &str = "etcd has keys of the old API v2, which Remex does not adopt; if a program \
    still needs them, move it to the API v3 first (to list them: ETCDCTL_API=2 etcdctl ls -r)";

/// The remedy for log entries that only etcd can apply. It makes etcd write them to its database.
const FLUSH: &str = "start etcd again on all members, write any key, and stop the members with \
    SIGTERM before you start Remex";

/// The directories of a member of etcd that Remex adopts or has adopted.
#[derive(Clone, Debug)]
pub struct Adoption {
    data_dir: PathBuf,
    wal_dir: PathBuf,
    /// Whether an earlier start has created the data directory of the node.
    pub is_complete: bool,
    /// Whether the node continues without the other members of etcd.
    pub is_forced: bool,
    /// Whether the node continues without the accounts that it cannot keep.
    pub accepts_account_loss: bool,
    /// How clients log in to etcd.
    pub logins: Logins,
}

/// The result of [`Adoption::begin`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Start<'a> {
    /// Keeps etcd from opening its database, if that still exists.
    pub lock: Option<File>,
    /// `None` if an earlier start has created the data directory of the node.
    pub swap: Option<Swap<'a>>,
}

/// The content of etcd's files.
#[derive(Debug)]
struct Found {
    /// The ids, the members and the end of the log, as this member reports them for the agreement with the others.
    origin: Origin,
    /// The keys, leases and accounts. After a failure, the member can still fetch them from a majority of the others.
    state: Result<EtcdSnapshot, Failure>,
    /// Describes `state` for the comparison with the other members.
    summary: Option<DataSummary>,
    /// Warnings about data that the swap leaves behind, apart from accounts.
    losses: Vec<&'static str>,
    has_peer_tls: bool,
}

impl Adoption {
    /// Returns the adoption that a start must run or continue, or `None` if the node starts as usual.
    pub fn find(
        data_dir: &Path,
        wal_dir: Option<&Path>,
        is_requested: bool,
    ) -> Result<Option<Self>, Failure> {
        let wal_dir = wal_dir.map_or_else(|| data_dir.join(LOG), Path::to_owned);
        let contents = Contents::of(data_dir)?;
        let is_complete = contents == Contents::Adopted;
        let adoption = Self {
            data_dir: data_dir.to_owned(),
            wal_dir,
            is_complete,
            is_forced: false,
            accepts_account_loss: false,
            logins: Logins::default(),
        };
        // The disk with the database may not be mounted, and a usual start would then serve an empty store.
        if contents == Contents::Nothing && !adoption.list_log_files()?.is_empty() {
            let cause = format!(
                "its log is in {}, but its database is missing",
                adoption.wal_dir.display()
            );
            return Err(adoption.refuse(cause).remedy(SAME_DIRECTORIES));
        }
        // Only the first start needs `--adopt`.
        if is_complete || (is_requested && contents == Contents::Etcd) {
            return Ok(Some(adoption));
        }
        Ok(None)
    }

    /// Returns the settings with the data directory that a start opens first: `remex.new` until the swap is complete.
    pub fn first_config(&self, node: &Config) -> Config {
        let mut config = node.clone();
        if !self.is_complete {
            config.data_dir.set_extension("new");
        }
        config
    }

    /// Begins a start of the node. The caller runs the swap, if there is one, and then calls [`Adoption::finish`].
    pub async fn begin(&self) -> Result<Start<'_>, Failure> {
        self.check_readable(&self.data_dir.join(DATABASE))?;
        // The lock comes before any read, because the other members rely on what this node reports about its data.
        let lock = self.lock().map_err(|error| match error {
            TryLockError::WouldBlock => self.refuse("etcd still runs").remedy("stop it first"),
            TryLockError::Error(error) => self.unreadable(error),
        })?;
        if self.is_complete {
            // If etcd has got other data since the adoption, each store may have writes that the other lacks.
            self.check_unchanged()?;
            return Ok(Start { lock, swap: None });
        }
        self.check_vacant()?;
        self.check_volume()?;
        tracing::info!(target: LOG_TARGET, path = %self.data_dir.display(), "reading the data of etcd");
        let this = self.clone();
        let reading = tokio::task::spawn_blocking(move || this.read());
        let found = reading.await.map_err(failed)??;
        // If Remex has adopted the same files before, they lack its writes.
        self.check_current(&found.origin)?;
        let swap = Swap::new(self, found)?;
        Ok(Start { lock, swap: Some(swap) })
    }

    /// Protects the files of etcd, once the data directory of the node exists.
    pub fn finish(&self) -> Result<(), Failure> {
        // The guard is set only after the swap, so that etcd can start again after a failed one. Every start sets it, because
        // the node may have crashed just before this line.
        self.mark_outdated()?;
        self.close_to_others()?;
        Ok(())
    }

    /// Makes the directory of etcd private, because a copied folder `member` can be readable for all users. The node
    /// itself does that only for the folder `remex`.
    fn close_to_others(&self) -> Result<(), Inaccessible> {
        let names = lookup::list_contents(&self.data_dir)?;
        let own_names = ["member", FOLDER, GUARD];
        let is_shared = names.iter().any(|name| own_names.iter().all(|own| name != own));
        // Other programs must still reach their files in a shared directory.
        let folder = if is_shared { self.data_dir.join("member") } else { self.data_dir.clone() };
        let Some(found) = lookup::find(&folder)? else { return Ok(()) };
        let mode = found.permissions().mode();
        let private = mode & !0o077;
        if private == mode {
            return Ok(());
        }
        // A failure is no error, because only the owner can change the mode, and a volume of Kubernetes belongs to root.
        let has_changed = fs::set_permissions(&folder, Permissions::from_mode(private)).is_ok();
        // After an adoption by release 0.4, the node logs the same for its own folder.
        if has_changed && !self.is_complete {
            tracing::info!(target: LOG_TARGET, path = %folder.display(), "closed the directory of etcd to other users, with the mode 0700");
        }
        Ok(())
    }

    /// Checks that the swap can give the data directory its final name. Otherwise it would fail only at its very end.
    fn check_vacant(&self) -> Result<(), Failure> {
        lookup::check_access(&self.data_dir, Need::Write)?;
        let folder = self.data_dir.join(FOLDER);
        let name = self.quote(FOLDER);
        if self.is_link_or_mount(&folder)? {
            let cause = format!("{name} is a link or a mount point, which the swap cannot replace");
            return Err(self.refuse(cause).remedy("remove the link, or unmount the folder"));
        }
        if lookup::list(&folder)?.is_empty() {
            return Ok(());
        }
        if Contents::of(&folder)? == Contents::Node {
            let cause = format!("the folder {name} has the data of a node");
            return Err(self.refuse(cause).remedy(format!(
                "to continue with that node, use {DataDir} {name}; to continue with the data of \
                 etcd, move the folder away"
            )));
        }
        Err(self.refuse(format!("the folder {name} has other files")).remedy("move it away"))
    }

    fn is_link_or_mount(&self, folder: &Path) -> Result<bool, Failure> {
        if fs::read_link(folder).is_ok() {
            return Ok(true);
        }
        if !lookup::is_dir(folder)? {
            return Ok(false);
        }
        self.check_readable(folder)?;
        let is_same =
            mount::is_same(&self.data_dir, folder).map_err(|error| self.unreadable(error))?;
        Ok(!is_same)
    }

    /// Checks that the folder of Remex will be on the volume of etcd's files. Beside it, a container keeps nothing.
    fn check_volume(&self) -> Result<(), Failure> {
        let of_database = self.data_dir.join("member/snap");
        self.check_readable(&of_database)?;
        if mount::is_same(&self.data_dir, &of_database).map_err(|error| self.unreadable(error))? {
            return Ok(());
        }
        let cause = "member/snap is on another volume than the one to which Remex would write";
        Err(self.refuse(cause).remedy(
            "keep the files in a folder member on that volume, and use its parent there as --data-dir",
        ))
    }

    /// Checks the access to a file or a folder of etcd, so that a wrong owner is never reported as damage.
    fn check_readable(&self, path: &Path) -> Result<(), Inaccessible> {
        // `within` extends the remedy to the folder that contains the path, so that one command corrects all its files.
        lookup::check_access(path, Need::Read)
            .map_err(|error| error.within(&self.wal_dir).within(&self.data_dir.join("member")))
    }

    /// Returns the files `*.wal` of etcd, or none if their directory does not exist.
    fn list_log_files(&self) -> Result<Vec<PathBuf>, Inaccessible> {
        self.check_readable(&self.wal_dir)?;
        if !lookup::is_dir(&self.wal_dir)? {
            return Ok(Vec::new());
        }
        let names = lookup::list(&self.wal_dir)?;
        let mut files: Vec<PathBuf> = names.iter().map(|name| self.wal_dir.join(name)).collect();
        files.retain(|file| file.extension().is_some_and(|extension| extension == "wal"));
        Ok(files)
    }

    fn check_log_readable(&self) -> Result<(), Inaccessible> {
        for file in self.list_log_files()? {
            self.check_readable(&file)?;
        }
        Ok(())
    }

    /// Locks the database of etcd until the returned file is closed. Returns `None` if the database does not exist.
    fn lock(&self) -> Result<Option<File>, TryLockError> {
        let path = self.data_dir.join(DATABASE);
        let exists = lookup::is_file(&path).map_err(|error| TryLockError::Error(error.into()))?;
        // The operator may delete the files of etcd after the swap.
        if !exists {
            return Ok(None);
        }
        let file = File::open(path).map_err(TryLockError::Error)?;
        // etcd takes an exclusive lock. So this fails while etcd runs, and afterwards keeps it from starting.
        file.try_lock_shared()?;
        Ok(Some(file))
    }

    /// Checks that etcd's log exists and is readable.
    fn check_log(&self) -> Result<(), Failure> {
        self.check_log_readable()?;
        if self.list_log_files()?.is_empty() {
            let cause = format!("{} has no log of etcd", self.wal_dir.display());
            return Err(self.refuse(cause).remedy(SAME_DIRECTORIES));
        }
        Ok(())
    }

    /// Reads the files of a stopped etcd.
    fn read(&self) -> Result<Found, Failure> {
        self.check_log()?;
        let database = self.data_dir.join(DATABASE);
        let member =
            EtcdMember::read(&database, &self.wal_dir).map_err(|error| self.unreadable(error))?;
        self.examine(member)
    }

    /// Reads the keys of a member, and describes it for the agreement with the others.
    fn examine(&self, member: EtcdMember) -> Result<Found, Failure> {
        if member.is_removed() {
            return Err(self
                .refuse("this member was removed, or has not finished joining")
                .remedy(format!(
                    "start etcd on it again, or add it as a new member with {EmptyData}"
                )));
        }
        let has_old_keys = member.has_old_keys().map_err(|error| self.unreadable(error))?;
        let state = member.read_state().map_err(|error| match error.kind() {
            io::ErrorKind::Other => self.refuse(error).remedy(FLUSH),
            _ => self.unreadable(error),
        });
        let summary = state.as_ref().ok().map(|state| member.summarize(state));
        let EtcdMember { cluster, id, members, term, last, applied, has_peer_tls, .. } = member;
        // Directories that were restored from snapshots of etcd all have the same log, so only the revision distinguishes them.
        let revision = state.as_ref().map_or(0, EtcdSnapshot::revision);
        let (last_term, last_index) = last;
        // Later starts compare this text with a stored one to see whether etcd has run since, so its format must stay.
        let fingerprint = format!(
            "cluster {cluster}, member {id}, term {last_term}, entry {last_index}, revision {revision}\n"
        );
        let offer = Offer { last, applied, term };
        let mut origin = Origin { cluster, id, members, offer, fingerprint };
        if self.is_forced && !self.is_complete {
            keep_only_own(&mut origin);
        }
        let mut losses = Vec::new();
        if has_old_keys {
            losses.push(OLD_KEYS);
        }
        if state.as_ref().is_ok_and(|state| state.has_short_log) {
            losses.push(SHORT_LOG);
        }
        Ok(Found { origin, state, summary, losses, has_peer_tls })
    }

    /// Returns the path of a file in the directory of etcd, in a form that the operator can paste into a shell.
    fn quote(&self, name: &str) -> String {
        shell::quoted(&self.data_dir.join(name).to_string_lossy())
    }

    fn refuse(&self, cause: impl Display) -> Failure {
        let path = self.data_dir.display();
        Failure::Refused(format!("cannot adopt the data of etcd in {path}: {cause}"))
    }

    /// Explains an error of the conversion.
    fn not_converted(&self, error: &io::Error) -> Failure {
        if error.kind() == io::ErrorKind::StorageFull {
            return self
                .refuse("the free disk space is not enough for the converted data and the reserve")
                .remedy("free space, or keep running etcd; --check shows how much the swap needs");
        }
        self.refuse(error)
            .remedy("the files of etcd are unchanged, so try again, or keep running etcd")
    }

    /// Explains an error from reading the files of etcd.
    fn unreadable(&self, error: io::Error) -> Failure {
        self.refuse(&error).remedy(match error.kind() {
            io::ErrorKind::NotFound => SAME_DIRECTORIES,
            io::ErrorKind::Unsupported => "keep running etcd, and use a later release of Remex",
            io::ErrorKind::PermissionDenied => "run Remex as the same user as etcd",
            _ => "start etcd again on all members, and replace this one if it does not catch up",
        })
    }
}

/// Removes the other members from those of etcd, so that an adoption waits for none of them.
fn keep_only_own(origin: &mut Origin) {
    for (other, _) in origin.members.extract_if(.., |(member, _)| member.id != origin.id) {
        log_removal(&other);
    }
    for (_, role) in &mut origin.members {
        *role = MemberRole::Voter;
    }
}

/// Logs that `--force-new-cluster` has removed a member.
pub fn log_removal(member: &Member) {
    let Member { name, id, peer_address, .. } = member;
    tracing::info!(target: "remex::server::etcd::force", member = %name, %id, address = %peer_address, "removed a member by force");
}
