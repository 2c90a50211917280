//! Finds and fetches the backups that a command names.

use std::io::{self, BufWriter, Write};
use std::path::{self, Component, Path, PathBuf};
use std::time::Duration;

use clap::Args;
use remex::backup::{self, BackupFile, Destination};
use remex_client::{Backups, Call, Member, Response};
use remex_input::lookup;
use remex_input::path::expand_home;
use remex_input::private_file;
use remex_input::temporary::Temporary;
use tempfile::TempDir;

use super::report::{api_time, local_time, spinner};
use crate::commands::cluster::snapshot::verify::check_file;
use crate::commands::dry_run::refused;
use crate::options::Globals;
use crate::requester::Requester;
use crate::s3;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::shell;

/// Time limit of a request for which a member uses the destination.
pub(super) const DESTINATION_TIMEOUT: Duration = Duration::from_secs(30);
/// A member that does not respond within this time counts as down.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns a client for a member if it responds, so that requests are not retried while it is down.
pub(super) async fn contact<'a>(
    member: &Member,
    requester: &Requester<'a>,
) -> Option<Requester<'a>> {
    let endpoint = member.client_url.parse().ok()?;
    requester.look_up(&endpoint).await;
    let node = requester.elsewhere(endpoint).ok()?;
    let call = Call::read("/v1/node");
    tokio::time::timeout(CONTACT_TIMEOUT, node.client.once(&call)).await.ok()?.ok()?;
    Some(node)
}

/// Parses a destination as users type it. Clap must not do this, because its errors repeat the text, which may have a secret.
pub(super) fn destination(text: &str) -> Result<Destination, Failure> {
    if text.is_empty() || Destination::is_url(text) {
        return Destination::parse(text).map_err(refused);
    }
    let path = expand_home(Path::new(text)).map_err(Failure::usage)?;
    let mut normal = PathBuf::new();
    for part in path::absolute(path).map_err(Failure::usage)?.components() {
        match part {
            Component::ParentDir => drop(normal.pop()),
            part => normal.push(part),
        }
    }
    Destination::parse(&normal.to_string_lossy()).map_err(refused)
}

/// Reads the schedule and the jobs.
pub(super) async fn read_backups(
    requester: &Requester<'_>,
) -> Result<(Backups, Response), Failure> {
    match requester.send(&Call::backups()).await {
        Ok(response) => Ok((response.json()?, response)),
        Err(error) if error.code == "not_found" => {
            let message = format!("{} runs a release without backups", error.problem.endpoint);
            Err(Failure::new(Exit::Failure, message)
                .hint("upgrade all members; until then: remex snapshot save FILE"))
        }
        Err(error) => Err(error.into()),
    }
}

/// Runs work with files in another thread, so that Ctrl-C ends the command.
pub(crate) async fn in_thread<T: Send + 'static>(
    step: String,
    globals: &Globals,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let _spinner = spinner(step, globals);
    tokio::task::spawn_blocking(work).await.expect("the work does not panic")
}

/// Creates a private directory, in the system's directory for temporary files or else in the current one.
pub(super) fn temporary_directory() -> Result<Temporary<TempDir>, Failure> {
    let mut builder = tempfile::Builder::new();
    builder
        .prefix("remex-backup-")
        .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
    Temporary::create(|| builder.tempdir().or_else(|error| builder.tempdir_in(".").or(Err(error))))
        .map_err(no_temporary_space)
}

pub(super) fn no_temporary_space(error: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Failure, format!("cannot write temporary files: {error}"))
        .hint("set TMPDIR to a directory with twice the space of the backup")
}

// Clap would print a doc comment as the description of the command.
#[derive(Debug, Args)]
pub(super) struct Source {
    /// A directory, s3://BUCKET/PREFIX, or one backup [default: the destination of the schedule]
    #[arg(value_name = "PLACE")]
    place: Option<String>,
    /// The same as PLACE; then PLACE can be the name of one backup
    #[arg(long, visible_alias = "from", value_name = "PLACE")]
    to: Option<String>,
    /// Use only the backups of the cluster whose id starts with ID
    #[arg(long, value_name = "ID")]
    pub(super) cluster: Option<String>,
}

/// Backups in one destination, ordered by cluster and age.
pub(super) struct Found {
    pub(super) to: Destination,
    pub(super) files: Vec<BackupFile>,
}

impl Source {
    pub(super) fn at(place: &str) -> Self {
        Self { place: Some(place.to_owned()), to: None, cluster: None }
    }

    pub(super) fn is_default(&self) -> bool {
        self.place.is_none() && self.to.is_none()
    }

    /// Lists the backups with the files and the credentials of this machine.
    pub(super) async fn find(&self, globals: &Globals) -> Result<Found, Failure> {
        let (mut cluster, mut own) = (self.cluster.clone(), None);
        // After sudo, this user often cannot enter the working directory.
        let is_bare_name = |it: &&String| {
            backup::parse_name(it, 0).is_some() && !lookup::exists(Path::new(it)).unwrap_or(false)
        };
        let (to, name) = match (&self.to, &self.place) {
            (Some(to), Some(name)) => (destination(to)?, Some(name.clone())),
            (Some(place), None) => split_name(destination(place)?)?,
            (None, Some(place)) if !is_bare_name(&place) => split_name(destination(place)?)?,
            (None, name) => {
                let (to, id) = scheduled(globals).await?;
                own = Some(id);
                (to, name.clone())
            }
        };
        let (listed, step) = (to.clone(), format!("listing {to}"));
        let list = move || match (backup::open(&listed, s3::open)?, name) {
            (storage, None) => backup::list(&*storage),
            (storage, Some(name)) => {
                let found = storage.list()?.into_iter().filter(|(other, _)| *other == name);
                Ok(found.map(|(name, bytes)| describe(name, bytes)).collect())
            }
        };
        let mut files =
            in_thread(step, globals, list).await.map_err(|error| unreadable(&to, &error))?;
        let has = |id: &String| files.iter().any(|file| file.cluster.to_string() == *id);
        cluster = cluster.or(own.filter(has));
        files.retain(|file| {
            cluster.as_ref().is_none_or(|id| file.cluster.to_string().starts_with(id))
        });
        Ok(Found { to, files })
    }
}

/// Describes a file that the user has named. It may be any snapshot, and then has the job 0.
fn describe(name: String, bytes: u64) -> BackupFile {
    backup::parse_name(&name, bytes).unwrap_or_else(|| {
        let mut file = BackupFile::default();
        (file.name, file.bytes) = (name, bytes);
        file
    })
}

/// Separates the name of a file from its destination.
fn split_name(place: Destination) -> Result<(Destination, Option<String>), Failure> {
    let (text, path) = (place.as_str(), Path::new(place.as_str()));
    let found = if place.as_s3().is_some() { None } else { lookup::find(path)? };
    let is_file = match found {
        Some(found) => !found.is_dir(),
        None => text.ends_with(".snapshot"),
    };
    match text.rsplit_once('/').filter(|_| is_file) {
        Some((folder, name)) => Ok((destination(&format!("{folder}/"))?, Some(name.to_owned()))),
        None => Ok((place, None)),
    }
}

/// Returns the destination of the schedule, and the id of the cluster.
async fn scheduled(globals: &Globals) -> Result<(Destination, String), Failure> {
    let backups = read_backups(&Requester::open(globals)?).await.map_err(without_cluster)?.0;
    Ok((destination(&backups.schedule.ok_or_else(no_schedule)?.to)?, backups.cluster_id))
}

pub(super) fn without_cluster(failure: Failure) -> Failure {
    match failure.exit {
        Exit::Unavailable => {
            failure.hint("without a cluster, add --to DIR or --to s3://BUCKET/PREFIX")
        }
        _ => failure,
    }
}

pub(super) fn no_schedule() -> Failure {
    Failure::usage("the cluster has no backup schedule")
        .hint("add --to DIR or --to s3://BUCKET/PREFIX")
}

fn unreadable(to: &Destination, error: &io::Error) -> Failure {
    let failure = Failure::new(Exit::Failure, format!("cannot read {to}: {error}"));
    match to.as_s3() {
        Some(_) if cfg!(feature = "s3") => failure.hint(
            "this command uses the AWS_* variables of this shell, such as AWS_ENDPOINT and AWS_REGION",
        ),
        Some(_) => failure,
        None => failure.hint("run the command as the user of the node"),
    }
}

impl Found {
    /// Fails unless the backups belong to exactly one cluster.
    pub(super) fn check_one_cluster(&self) -> Result<(), Failure> {
        let clusters = self.files.chunk_by(|a, b| a.cluster == b.cluster).filter_map(<[_]>::last);
        let describe = |it: &BackupFile| {
            format!("{} (until {})", it.cluster, local_time(&api_time(it.time_ms)))
        };
        let (clusters, to) = (clusters.map(describe).collect::<Vec<_>>(), &self.to);
        match clusters.len() {
            0 => {
                let list = format!("remex backup ls {}", shell::quoted(to.as_str()));
                Err(Failure::new(Exit::NotFound, format!("found no such backup in {to}")).hint(
                    match to.as_s3() {
                        Some(_) => format!("list the backups: {list}"),
                        None => format!(
                            "a directory is on the member that made the backup; there, run: {list}"
                        ),
                    },
                ))
            }
            1 => Ok(()),
            _ => Err(Failure::usage(format!(
                "{to} has backups of several clusters: {}",
                clusters.join(", ")
            ))
            .hint("choose one with --cluster ID")),
        }
    }

    /// Returns the path or the URL of a backup.
    pub(super) fn location(&self, file: &BackupFile) -> String {
        format!("{}/{}", self.to.as_str().trim_end_matches('/'), file.name)
    }

    /// Like [`Found::fetch_any`], but refuses a local file that has another known format than that of Remex.
    pub(super) async fn fetch(
        &self,
        file: &BackupFile,
        temporary: &TempDir,
        globals: &Globals,
    ) -> Result<PathBuf, Failure> {
        let path = self.fetch_any(file, temporary, globals).await?;
        if self.to.as_s3().is_none() {
            check_file(&path)?;
        }
        Ok(path)
    }

    /// Returns the path of a backup. A backup in S3 is downloaded to `temporary`.
    pub(super) async fn fetch_any(
        &self,
        file: &BackupFile,
        temporary: &TempDir,
        globals: &Globals,
    ) -> Result<PathBuf, Failure> {
        if self.to.as_s3().is_none() {
            return Ok(PathBuf::from(self.location(file)));
        }
        let (to, name, path) =
            (self.to.clone(), file.name.clone(), temporary.path().join(&file.name));
        let mut out = BufWriter::new(private_file::create(&path).map_err(no_temporary_space)?);
        let download = move || {
            io::copy(&mut backup::open(&to, s3::open)?.read(&name)?, &mut out)?;
            out.flush()
        };
        match in_thread(format!("downloading {}", file.name), globals, download).await {
            Ok(()) => Ok(path),
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                Err(no_temporary_space(error))
            }
            Err(error) => Err(unreadable(&self.to, &error)),
        }
    }
}
