//! Moves the data of etcd into Remex ([guide](../../../../../docs/how-to/import-from-etcd.md)).
//!
//! An import for a move begins with a snapshot of etcd, because only a snapshot has the keys, the leases and the password hashes at
//! one revision. The import from a running etcd then follows its changes.
//!
//! - `bolt`, `snapshot`, `accounts`: read a file of etcd. `member` and `directory` read a whole data directory, with its log.
//! - `kept`: which users, roles and permissions Remex can keep.
//! - `link`: the connections. `target`, `steps`, `users`: the writes to Remex. `source`: the requests to a running etcd.
//! - `follower`: repeats its changes. `mirror`: a target that stores its position, and so continues after any failure.
//!
//! Missing: the history before the snapshot.

pub(crate) mod accounts;
pub(crate) mod bolt;
pub(crate) mod directory;
mod follower;
mod kept;
mod link;
mod member;
mod mirror;
pub(crate) mod snapshot;
mod source;
mod steps;
mod target;
mod users;

use std::io::{self, Write};

use remex_etcd::proto::method::{AUTH_ENABLE, PREPARE_IMPORT, SNAPSHOT};
use remex_etcd::proto::{Empty, PrepareImportRequest};
use remex_etcd::{Code, Status};

use self::accounts::{Accounts, ROOT};
pub use self::directory::read_with_log;
use self::follower::Follower;
pub use self::kept::KeptAccounts;
pub use self::link::{Credentials, Link};
use self::link::{RETRY_PAUSE, in_time};
pub use self::member::EtcdMember;
pub(crate) use self::member::{DataSummary, SHORT_LOG};
pub use self::mirror::in_node::{NodeImporter, ProgressLog};
pub use self::mirror::{Mirror, Start};
pub use self::snapshot::EtcdSnapshot;
pub use self::snapshot::{EtcdVersions, KeyOutline};
use self::target::Target;
pub use self::users::ImportedAccounts;

/// Number of revisions that Remex skips at the end, because etcd may have used them after the last copied one.
const REVISION_MARGIN: i64 = remex_model::Import::REVISION_MARGIN.cast_signed();

/// etcd cannot continue a snapshot, so each attempt transfers all of it.
const DOWNLOAD_ATTEMPTS: usize = 4;

/// Why an import has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A request to etcd has failed.
    #[error("cannot read from etcd: {}", .0.message())]
    Source(Status),
    /// A request to Remex has failed. [`Code::AlreadyExists`] means that it has keys.
    #[error("cannot import into Remex: {}", .0.message())]
    Target(Status),
    /// The snapshot is invalid, or its file does not work.
    #[error("cannot use the snapshot of etcd: {0}")]
    File(io::Error),
    /// A copy cannot use its temporary file.
    #[error("cannot keep the changed keys in {dir} (TMPDIR): {0}", dir = std::env::temp_dir().display())]
    TemporaryFile(io::Error),
    /// Remex reserves negative ids for client sessions.
    #[error("the lease {0} has a negative id, which Remex does not support")]
    NegativeLease(i64),
    /// The URLs lead to different clusters, or etcd was restored.
    #[error("etcd responded with another cluster id, an older revision or other keys than before")]
    OtherCluster,
    /// The import could not extend the leases in time.
    #[error("the import has paused so long that leases may have expired in Remex")]
    Stalled,
    /// etcd has another history than its mirror, for this reason.
    #[error("{0}")]
    Diverged(String),
    /// The target has used the revisions that the import needs.
    #[error(
        "Remex is at revision {revision}, so it cannot repeat those of etcd, which is at {etcd}"
    )]
    #[non_exhaustive]
    Ahead {
        /// The revision of Remex.
        revision: i64,
        /// The revision of etcd.
        etcd: i64,
    },
    /// The mirror was ended, or another client has written to a target that is not read-only.
    #[error("Remex no longer follows etcd, and is at revision {revision} of its own")]
    #[non_exhaustive]
    Ended {
        /// The revision of Remex.
        revision: i64,
    },
    /// A later importer has taken the mirror over.
    #[error("another importer has taken over, so this one stops")]
    OtherImporter,
}

/// What an import is doing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the descriptions of the variants explain the fields")]
pub enum Progress {
    /// It has received some bytes of the snapshot.
    Downloading { bytes: u64, total: u64 },
    /// It has written some keys of the snapshot.
    Copying { keys: u64, total: u64 },
    /// It has repeated etcd's changes up to a revision, which is some revisions behind etcd.
    Following { revision: i64, behind: i64 },
    /// It copies all keys again, because etcd has compacted the next changes.
    Compacted,
    /// It copies all keys again, because etcd would have to load too many missed changes.
    FarBehind,
    /// It has read some keys of etcd, to copy them or to compare them with those of Remex.
    Reading { keys: u64, total: u64 },
    /// It has copied all keys again, and the revisions between these two are missing.
    Gap { last: i64, next: i64 },
    /// It has repeated etcd's changes up to a revision, but under other numbers.
    WithoutHistory { revision: i64 },
    /// etcd has changed keys after the last revision that the import copies.
    LaterWrites { after: i64 },
    /// It cannot continue for this reason, and retries.
    Waiting(String),
}

/// The result of an import.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Summary {
    /// Number of keys at the end.
    pub keys: u64,
    /// Number of leases at the end.
    pub leases: u64,
    /// The revision of the snapshot whose keys were copied last.
    pub snapshot_revision: i64,
    /// The last revision of etcd that Remex has.
    pub etcd_revision: i64,
    /// The revision of Remex.
    pub revision: i64,
    /// The users and roles.
    pub accounts: ImportedAccounts,
    /// The result of enabling users. `None` if etcd had not enabled them.
    pub authentication: Option<Result<(), Status>>,
    /// Why etcd did not confirm that `etcd_revision` is its last revision.
    pub unconfirmed: Option<Status>,
}

/// An import that has copied a snapshot. Until [`Importer::finish`], no lease expires in Remex.
#[derive(Debug)]
pub struct Importer {
    target: Target,
    summary: Summary,
    accounts: Accounts,
    replace: bool,
}

impl Importer {
    /// Copies the keys and leases of a snapshot. With `replace`, first deletes all keys of the target, and
    /// [`Importer::finish`] replaces its users and roles.
    ///
    /// # Errors
    /// Fails before the first write if the target has keys or too low limits.
    pub async fn copy(
        snapshot: EtcdSnapshot,
        target: Link,
        replace: bool,
        progress: &dyn Fn(Progress),
    ) -> Result<Self, Error> {
        let mut target = Target::new(target);
        target.copy(&snapshot, replace, progress).await?;
        let summary = Summary { etcd_revision: snapshot.revision, ..Summary::default() };
        Ok(Self { target, summary, accounts: snapshot.accounts, replace })
    }

    /// Returns whether [`Importer::finish`] will enable users.
    pub fn needs_authentication(&self) -> bool {
        self.accounts.is_enabled
    }

    /// Repeats the changes of etcd until `should_stop`, and then up to etcd's revision at that time.
    ///
    /// # Errors
    /// A lost connection to etcd is no error: see [`Summary::unconfirmed`].
    pub async fn follow(
        self,
        source: Link,
        should_stop: &dyn Fn() -> bool,
        progress: &dyn Fn(Progress),
    ) -> Result<Self, Error> {
        let Self { target, mut summary, accounts, replace } = self;
        let mut follower = Follower::new(source, target, progress);
        follower.accounts = Some(accounts);
        summary.unconfirmed = match Box::pin(follower.run(should_stop)).await {
            // The remedies for a mirror do not apply, because this target has no position.
            Err(Error::Diverged(_)) => return Err(Error::OtherCluster),
            result => result?,
        };
        let target = follower.destination;
        summary.etcd_revision = target.position;
        Ok(Self { target, summary, accounts: follower.accounts.unwrap_or_default(), replace })
    }

    /// Makes the revisions continue above those of etcd, copies the users and roles, lets the leases expire again, and
    /// enables users if etcd had.
    ///
    /// # Errors
    /// Fails if Remex is unavailable.
    pub async fn finish(mut self) -> Result<Summary, Error> {
        let revision = self.summary.etcd_revision;
        self.target.skip_to(revision + REVISION_MARGIN, revision).await?;
        self.finish_without_gap().await
    }

    /// Like [`Importer::finish`], but skips no revisions. etcd must never have used a later one.
    ///
    /// # Errors
    /// Fails if Remex is unavailable.
    pub async fn finish_without_gap(self) -> Result<Summary, Error> {
        let Self { mut target, mut summary, accounts, replace } = self;
        summary.accounts = Box::pin(users::import(&accounts, &mut target, replace)).await?;
        target.release_leases().await?;
        if accounts.is_enabled {
            summary.authentication = Some(target.link.call(AUTH_ENABLE, &Empty {}).await.map(drop));
        }
        let Target { keys, leases, snapshot_revision, revision, .. } = target;
        Ok(Summary { keys, leases: leases.len() as u64, snapshot_revision, revision, ..summary })
    }
}

impl EtcdSnapshot {
    /// Returns what the operator must know about an import of this data.
    pub fn list_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some((term, index)) = self.uncompared_log_end {
            warnings.push(format!("the log of this member ends in term {term} at index {index}; its data is outdated or wrong if another member has a higher term, or the same term and a higher index"));
        }
        if self.has_short_log {
            warnings.push(SHORT_LOG.to_owned());
        }
        // This is no error, because a snapshot of a healthy member is the remedy for the alarm.
        if self.has_corruption_alarm {
            warnings.push(
                "etcd has raised the alarm CORRUPT, so this data is wrong if it comes from the \
                 member that `etcdctl alarm list` names"
                    .to_owned(),
            );
        }
        let users = self.accounts.users.iter();
        let mut roots = users.filter(|user| user.roles.iter().any(|role| role == ROOT.as_bytes()));
        if self.accounts.is_enabled && roots.all(|user| user.password.is_empty()) {
            warnings.push(
                "no user of etcd with the role root has a password; without a client certificate, \
                 get a token with `remex auth recover`"
                    .to_owned(),
            );
        }
        warnings
    }

    /// Returns whether etcd has enabled users.
    pub fn needs_authentication(&self) -> bool {
        self.accounts.is_enabled
    }
}

/// Checks that a cluster, or without one a new directory, can store the keys and leases of a snapshot. It changes no key.
///
/// # Errors
/// Fails if the cluster is read-only, if its limits are too low, or if a lease has a negative id.
pub async fn check_target(
    snapshot: &EtcdSnapshot,
    cluster: Option<&mut Link>,
    dry_run: bool,
) -> Result<(), Error> {
    if let Some(id) = snapshot.find_negative_lease() {
        return Err(Error::NegativeLease(id));
    }
    let Some(cluster) = cluster else { return Ok(()) };
    match cluster.call(PREPARE_IMPORT, &PrepareImportRequest { dry_run, ..snapshot.needs() }).await
    {
        Err(status) if status.code() != Code::AlreadyExists => Err(Error::Target(status)),
        _ => Ok(()),
    }
}

/// Saves a snapshot of a running etcd in a temporary file without a name, and checks it.
///
/// # Errors
/// Fails if the user of the link is not root, or if the temporary directory is full.
pub async fn download(
    source: &mut Link,
    progress: &dyn Fn(Progress),
) -> Result<EtcdSnapshot, Error> {
    for _ in 1..DOWNLOAD_ATTEMPTS {
        let before = source.traffic.received_bytes();
        match download_once(source, progress).await {
            // A server that has sent nothing is probably no etcd.
            Err(Error::Source(status))
                if source.is_temporary(&status) && source.traffic.received_bytes() > before =>
            {
                progress(Progress::Waiting(status.message().to_owned()))
            }
            result => return result,
        }
        source.disconnect();
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    download_once(source, progress).await
}

async fn download_once(
    source: &mut Link,
    progress: &dyn Fn(Progress),
) -> Result<EtcdSnapshot, Error> {
    let unwritable = |error: io::Error| {
        let folder = std::env::temp_dir();
        let text = format!("cannot store it in {} (TMPDIR): {error}", folder.display());
        Error::File(io::Error::other(text))
    };
    let mut file = tempfile::tempfile().map_err(unwritable)?;
    let (mut sender, mut parts) = source.open(SNAPSHOT, &Empty {}).await.map_err(Error::Source)?;
    // Newer releases of etcd respond only after the end of the requests. If the stream has ended, `parts` has the reason.
    sender.send_bytes(bytes::Bytes::new(), true).ok();
    let mut bytes = 0;
    while let Some(part) = in_time(&source.traffic, parts.next()).await.map_err(Error::Source)? {
        file.write_all(&part.blob).map_err(unwritable)?;
        bytes += part.blob.len() as u64;
        progress(Progress::Downloading {
            bytes,
            total: bytes.saturating_add(part.remaining_bytes),
        });
    }
    let reading = tokio::task::spawn_blocking(|| EtcdSnapshot::read(file));
    reading.await.unwrap_or_else(|error| Err(error.into())).map_err(Error::File)
}
