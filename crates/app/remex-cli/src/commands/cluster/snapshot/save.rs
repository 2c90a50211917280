//! `remex snapshot save`: downloads a snapshot, and replaces the file only if the snapshot is complete.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use remex_client::{Call, Consistency, SavedSnapshot, Snapshot};
use remex_daemon::writable::check_writable;
use remex_input::lookup;
use remex_input::temporary::Temporary;
use tempfile::NamedTempFile;
use tokio::io::AsyncWrite;
use tokio::time::timeout;

use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Save the whole store to a file
#[derive(Debug, Args)]
#[command(after_help = "\
Clients can write during the download. The file is replaced only after the whole snapshot has
arrived, matches its checksum and is synced to disk.

The snapshot contains every acknowledged write, which requires a leader. After the loss of the
quorum, --consistency stale saves the data of one node. The latest writes can be missing.

Output formats: value (default): SHA-256 and file name, in the format of sha256sum; json. With -,
standard output is the snapshot.

Examples:
  remex snapshot save backup.snapshot
  remex snapshot save /var/backups/
  remex snapshot save - | zstd > backup.snapshot.zst
  remex snapshot save backup.snapshot -e http://10.0.0.2:7480")]
pub(crate) struct Save {
    /// File name, a directory (the node chooses the file name), or - for standard output
    file: String,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Save {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        check_replaceable(&self.file, globals)?;
        let requester = Requester::open(globals)?;
        if self.dry_run.is_on {
            return self.preview(&requester).await;
        }
        self.save(&requester, format).await
    }

    async fn preview(&self, requester: &Requester<'_>) -> Result<(), Failure> {
        let mut call = Call::read("/v1/snapshot");
        if requester.globals.consistency == Consistency::Stale {
            call = call.query("consistency", "stale");
        }
        dry_run::ask(requester, call, Failure::from).await?;
        let (file, path) = (&self.file, Path::new(&self.file));
        let (action, directory) = match lookup::find(path) {
            _ if file == "-" => ("write a snapshot to standard output".to_owned(), None),
            Ok(Some(found)) if found.is_dir() => (format!("save a snapshot in {file}"), Some(path)),
            Ok(Some(found)) => {
                let size = output::size(found.len());
                (format!("replace {file} ({size}) with a snapshot"), Some(directory_of(path)))
            }
            Err(error) => return Err(error.into()),
            Ok(None) => (format!("save a snapshot as {file}"), Some(directory_of(path))),
        };
        if let Some(directory) = directory {
            directory.metadata().map_err(|error| not_written(path, &error))?;
            check_writable(directory)?;
        }
        dry_run::print(requester.globals, &[action])
    }

    async fn save(&self, requester: &Requester<'_>, format: Format) -> Result<(), Failure> {
        let globals = requester.globals;
        let limit = requester.time_left(Snapshot::BEGIN_TIMEOUT);
        let snapshot = requester.client.snapshot_within(globals.consistency, limit).await;
        let snapshot = snapshot.map_err(|error| {
            let is_leaderless = error.code == "no_leader";
            let failure = Failure::from(error);
            match failure.hint.clone().filter(|_| is_leaderless) {
                Some(hint) => failure.hint(format!(
                    "{hint}; to save the data of this node, add --consistency stale"
                )),
                None => failure,
            }
        })?;
        let revision = snapshot.revision;
        let path = path(&self.file, &snapshot)?;
        let download = async {
            match self.file.as_str() {
                "-" => receive(snapshot, &mut tokio::io::stdout(), globals).await,
                _ => save(snapshot, &path, globals).await,
            }
        };
        // This timer begins only now, because it would race with that of the request, whose error names the cause.
        let downloaded = timeout(requester.time_left(Duration::MAX), download).await;
        let saved = downloaded.map_err(|_elapsed| {
            let limit = remex_input::time::format(globals.timeout.unwrap_or_default());
            let message = format!("the snapshot did not arrive within {limit}");
            Failure::new(Exit::Unavailable, message)
                .hint("raise or omit --timeout; the default has no limit for the whole download")
        })??;
        let sha256: String = saved.sha256.iter().map(|byte| format!("{byte:02x}")).collect();
        let at = revision.map_or(String::new(), |revision| format!("revision {revision}, "));
        globals.note(&format!("saved {at}{}, sha256 {sha256}", output::size(saved.bytes)));
        let file = path.display().to_string();
        match format {
            _ if self.file == "-" => Ok(()),
            Format::Json => output::json(&serde_json::json!({
                "file": file, "bytes": saved.bytes, "revision": revision, "sha256": sha256,
            })),
            Format::Value | Format::Table | Format::Ndjson | Format::Yaml | Format::Name => {
                output::line(&format!("{sha256}  {file}"))
            }
        }
    }
}

/// Refuses a device or a pipe, because the rename would replace it by a regular file.
fn check_replaceable(file: &str, globals: &Globals) -> Result<(), Failure> {
    if file != "-" && is_special(Path::new(file)) {
        let hint = format!("to write to standard output: {}", globals.suggest("snapshot save -"));
        return Err(Failure::usage(format!("{file} is not a regular file")).hint(hint));
    }
    Ok(())
}

/// Returns whether a path is a device or a pipe.
pub(super) fn is_special(path: &Path) -> bool {
    // `/dev/stdout` is a link, which can lead to a regular file.
    let is_in_dev = directory_of(path) == Path::new("/dev");
    path.metadata().is_ok_and(|it| !it.is_dir() && (is_in_dev || !it.is_file()))
}

/// Returns the path of the new file.
fn path(file: &str, snapshot: &Snapshot) -> Result<PathBuf, Failure> {
    let path = PathBuf::from(file);
    if !lookup::is_dir(&path)? {
        return Ok(path);
    }
    let name = snapshot.file_name.as_ref().ok_or_else(|| {
        Failure::usage(format!("{file} is a directory"))
            .hint("add a file name after the directory, because the node did not suggest a name")
    })?;
    Ok(path.join(name))
}

/// Writes the snapshot to a temporary file and renames it.
async fn save(
    snapshot: Snapshot,
    path: &Path,
    globals: &Globals,
) -> Result<SavedSnapshot, Failure> {
    let (failed, directory) = (|error| not_written(path, &error), directory_of(path));
    let (file, temporary) = temporary_file(directory).map_err(failed)?;
    let mut file = tokio::fs::File::from_std(file);
    let saved = receive(snapshot, &mut file, globals).await?;
    finish(&file.into_std().await, temporary, path, directory).map_err(failed)?;
    Ok(saved)
}

/// Creates a file that is deleted after any error, also after a signal. It must be in the directory of its final name, because
/// a file cannot be renamed to another disk.
pub(super) fn temporary_file(directory: &Path) -> io::Result<(File, Temporary<NamedTempFile>)> {
    let mut builder = tempfile::Builder::new();
    builder.prefix(".remex-").suffix(".part");
    let temporary = Temporary::create(|| builder.tempfile_in(directory))?;
    Ok((temporary.as_file().try_clone()?, temporary))
}

pub(super) fn not_written(path: &Path, error: &io::Error) -> Failure {
    Failure::new(Exit::Failure, format!("cannot write {}: {error}", path.display()))
        .hint("name a file in a directory that is writable and has enough disk space")
}

pub(super) fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Syncs the file, renames it, and syncs the directory.
pub(super) fn finish(
    file: &File,
    temporary: Temporary<NamedTempFile>,
    path: &Path,
    directory: &Path,
) -> io::Result<()> {
    file.sync_all()?;
    temporary.finish(|file| file.persist(path)).map_err(|error| error.error)?;
    File::open(directory)?.sync_all()
}

/// Writes the snapshot to `out`, with a progress bar on a terminal.
async fn receive(
    snapshot: Snapshot,
    out: &mut (impl AsyncWrite + Unpin),
    globals: &Globals,
) -> Result<SavedSnapshot, Failure> {
    let bar = if globals.quiet || !io::stderr().is_terminal() {
        ProgressBar::hidden()
    } else {
        let template = "{bar:30} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left";
        let style = ProgressStyle::with_template(template).expect("the template is valid");
        ProgressBar::new(snapshot.bytes).with_style(style)
    };
    let saved = snapshot.write_to(out, |bytes| bar.set_position(bytes)).await;
    bar.finish_and_clear();
    Ok(saved?)
}
