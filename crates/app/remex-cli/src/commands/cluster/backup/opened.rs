//! [`OpenedBackup`]: a backup whose keys a command reads without restoring it.

use std::time::{SystemTime, UNIX_EPOCH};

use remex::offline::SnapshotReader;
use remex_kube::undo::Backup;
use remex_model::{Error, ErrorCode, KeyRange, List, ListResponse, Moment, Revision};
use tempfile::TempDir;

use super::report::{api_time, local_time};
use super::restore::split_at_moment;
use super::source::{Source, in_thread, no_temporary_space, temporary_directory};
use crate::commands::dry_run::refused;
use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;

pub(crate) struct OpenedBackup {
    reader: SnapshotReader,
    /// The revision of the requested moment, or else the last one.
    pub(crate) revision: Revision,
    /// The files of the reader, which is dropped first.
    _temporary: TempDir,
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
        let (temporary, location) = (temporary_directory()?, found.location(file));
        let path = found.fetch(file, &temporary, globals).await?;
        let engine = temporary.path().join("engine");
        let open = move || SnapshotReader::open(&path, &engine);
        let reader = match in_thread(format!("reading {}", file.name), globals, open).await {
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
        Ok(Self { reader, revision, _temporary: temporary })
    }
}

impl Backup for OpenedBackup {
    fn list(&self, list: &List) -> Result<ListResponse, Error> {
        self.reader.list(list)
    }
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
