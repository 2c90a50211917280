//! [`OpenedBackup`]: a backup of Remex or a snapshot of etcd, whose keys a command reads without restoring it.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use remex::offline::SnapshotReader;
use remex_input::temporary::Temporary;
use remex_kube::undo::Backup;
use remex_migrate::import::EtcdVersions;
use remex_model::{Error, ErrorCode, KeyRange, List, ListResponse, Moment, Revision};
use tempfile::TempDir;

use super::report::{api_time, local_time};
use super::restore::split_at_moment;
use super::source::{Source, in_thread, no_temporary_space, temporary_directory};
use crate::commands::cluster::snapshot::verify::{check_file, is_of_etcd};
use crate::commands::dry_run::refused;
use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;

pub(crate) struct OpenedBackup {
    reader: Reader,
    /// The revision of the requested moment, or else the last one.
    pub(crate) revision: Revision,
    /// The files of the reader, which is dropped first.
    _temporary: Temporary<TempDir>,
}

enum Reader {
    Remex(Box<SnapshotReader>),
    Etcd(EtcdVersions),
}

/// A backup on this machine.
struct LocalFile {
    path: PathBuf,
    /// The path or the URL for messages.
    location: String,
    temporary: Temporary<TempDir>,
}

impl OpenedBackup {
    /// Opens a file, or the backup of a destination that is closest to the moment. A time must be in the history of `range`.
    pub(crate) async fn open(
        place: &str,
        mut moment: Option<Moment>,
        range: &KeyRange,
        globals: &Globals,
    ) -> Result<Self, Failure> {
        if let Some(Moment::Ago(age)) = moment {
            moment = Some(Moment::Time(SystemTime::now().checked_sub(age).unwrap_or(UNIX_EPOCH)));
        }
        let found = Source::at(place).find(globals).await?;
        found.check_one_cluster().map_err(|failure| match failure.exit {
            Exit::Usage => failure.hint("name the file of one backup"),
            _ => failure,
        })?;
        let next = moment.and_then(|it| split_at_moment(&found.files, it).1.first().copied());
        let file = next.or(found.files.last()).expect("a backup exists");
        let temporary = temporary_directory()?;
        let path = found.fetch_any(file, &temporary, globals).await?;
        let file = LocalFile { path, location: found.location(file), temporary };
        if is_of_etcd(&file.path)? {
            Self::open_etcd(file, moment, globals).await
        } else {
            Self::open_remex(file, moment, range, globals).await
        }
    }

    async fn open_remex(
        LocalFile { path, location, temporary }: LocalFile,
        moment: Option<Moment>,
        range: &KeyRange,
        globals: &Globals,
    ) -> Result<Self, Failure> {
        check_file(&path)?;
        let engine = temporary.path().join("engine");
        let open = move || SnapshotReader::open(&path, &engine);
        let reader = match in_thread(format!("reading {location}"), globals, open).await {
            Ok(reader) => reader,
            Err(error) if error.is_full() => return Err(no_temporary_space(error)),
            Err(error) => {
                let message = format!("{location} is not a valid backup: {error}");
                return Err(Failure::new(Exit::CheckFailed, message).hint("use another backup"));
            }
        };
        let (last, last_ms) = reader.end();
        let revision = match moment {
            Some(Moment::Revision(revision)) => Revision(revision).min(last),
            Some(Moment::Time(time)) => {
                let time_ms = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
                reader
                    .revision_at(range, time_ms.try_into().unwrap_or(u64::MAX))
                    .map_err(unreadable)?
            }
            _ => last,
        };
        if !globals.quiet {
            let end = local_time(&api_time(last_ms));
            output::note_line(&format!(
                "using revision {revision} of {location}, which ends at {end}"
            ));
        }
        Ok(Self { reader: Reader::Remex(Box::new(reader)), revision, _temporary: temporary })
    }

    async fn open_etcd(
        LocalFile { path, location, temporary }: LocalFile,
        moment: Option<Moment>,
        globals: &Globals,
    ) -> Result<Self, Failure> {
        let open = move || File::open(path).and_then(EtcdVersions::read);
        let versions = in_thread(format!("reading {location}"), globals, open).await;
        let versions = versions.map_err(|error| {
            let message = format!("{location} is not a valid snapshot of etcd: {error}");
            Failure::new(Exit::CheckFailed, message).hint(
                "use another snapshot; a copy of member/snap/db is only safe from a stopped etcd",
            )
        })?;
        let oldest = versions.oldest();
        let newest = versions.newest();
        let hint =
            format!("omit --to for its last state, or give a revision from {oldest} to {newest}");
        let revision = match moment {
            None => newest,
            Some(Moment::Revision(revision)) => Revision(revision),
            Some(_) => {
                let message = format!("{location} is a snapshot of etcd, which records no times");
                return Err(Failure::usage(message).hint(hint));
            }
        };
        if revision < oldest || revision > newest {
            let message = format!("{location} does not have revision {revision}");
            return Err(Failure::new(Exit::NotFound, message).hint(hint));
        }
        globals.note(&format!(
            "using revision {revision} of {location}, a snapshot of etcd with the revisions {oldest} to {newest}"
        ));
        Ok(Self { reader: Reader::Etcd(versions), revision, _temporary: temporary })
    }
}

impl Backup for OpenedBackup {
    fn list(&self, list: &List) -> Result<ListResponse, Error> {
        match &self.reader {
            Reader::Remex(reader) => reader.list(list),
            Reader::Etcd(versions) => {
                let page = versions.list(list).map_err(|error| damaged(&error))?;
                page.ok_or_else(|| compacted(versions))
            }
        }
    }
}

fn damaged(error: &io::Error) -> Error {
    Error::new(ErrorCode::Internal, format!("cannot read the snapshot of etcd: {error}"))
        .hint("use a file that no running etcd writes")
}

fn compacted(versions: &EtcdVersions) -> Error {
    let detail = format!("the snapshot of etcd begins at revision {}", versions.oldest());
    Error::new(ErrorCode::Compacted, detail).hint("use an earlier snapshot")
}

/// Converts the error of a read from a backup.
pub(crate) fn unreadable(error: Error) -> Failure {
    match error.code {
        ErrorCode::Compacted | ErrorCode::KeyNotFound => {
            Failure { exit: Exit::NotFound, ..refused(error) }
        }
        _ => refused(error),
    }
}
