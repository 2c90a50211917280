//! `remex snapshot verify`: checks a snapshot.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use clap::Args;
use remex::offline;
use remex_input::text;
use remex_migrate::export;
use remex_migrate::import::EtcdSnapshot;

use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

const FILE_HINT: &str =
    "use the file of a saved snapshot; for examples, run: remex snapshot verify --help";

/// Check the whole file for damage
#[derive(Debug, Args)]
#[command(after_help = "\
Reads the whole file and checks all checksums. No server is needed. For a file of
`etcdctl snapshot save`, warnings name what would not work after a restore in etcd.

Exit code 8 if the file is damaged, incomplete or not a snapshot.
Output formats: table (default), json.

Examples:
  remex snapshot verify backup.snapshot
  remex snapshot verify backup.snapshot -o json | jq .revision")]
pub(crate) struct Verify {
    /// The snapshot
    file: PathBuf,
}

impl Verify {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        // Other commands print JSON if the output is a pipe. This command prints its table in that case, too.
        let option = globals.output.or(Some(Format::Table));
        let format = output::choose(option, &[Format::Table, Format::Json])?;
        check_file(&self.file)?;
        let summary = summary(&self.file)?;
        let warnings = File::open(&self.file).ok().and_then(|it| export::stored_warnings(&it));
        warn(&warnings.unwrap_or_default());
        let header = &summary.header;
        let members = header.membership.members();
        let members: Vec<&str> = members.map(|(member, _)| member.name.as_str()).collect();
        if format == Format::Json {
            return output::json(&serde_json::json!({
                "cluster_id": header.cluster.to_string(),
                "revision": header.revision.get(),
                "index": header.index.get(),
                "term": header.term.get(),
                "members": members,
                "rows": summary.rows,
                "bytes": summary.bytes,
            }));
        }
        let table = output::fields([
            ("valid", "yes, all checksums match".to_owned()),
            ("cluster", header.cluster.to_string()),
            ("revision", header.revision.to_string()),
            ("last entry", format!("{} of term {}", header.index, header.term)),
            ("members", members.join(", ")),
            ("rows", summary.rows.to_string()),
            ("size", output::size(summary.bytes)),
        ]);
        output::write(table.as_bytes())
    }
}

/// Reads a whole snapshot, and checks its checksums.
pub(super) fn summary(file: &Path) -> Result<offline::Summary, Failure> {
    offline::verify(file).map_err(|error| invalid(file, &error))
}

pub(super) fn invalid(file: &Path, error: &offline::SnapshotError) -> Failure {
    let message = format!("{} is not a valid snapshot: {error}", file.display());
    Failure::new(Exit::CheckFailed, message).hint("save another snapshot: remex snapshot save FILE")
}

/// Prints what cannot go back to etcd.
pub(super) fn warn(warnings: &[String]) {
    for warning in warnings {
        output::note_line(&format!("warning: {warning}"));
    }
}

/// Checks that a file can be read, and has no other known format than that of a snapshot.
pub(crate) fn check_file(file: &Path) -> Result<(), Failure> {
    let start = read_start(file, FILE_HINT)?;
    let name = file.display().to_string();
    let (message, remedy) = if let Some(encoding) = text::marked_encoding(&start) {
        let message = format!("{name} is {encoding} text, not a snapshot");
        (message, "save without an editor or the > of PowerShell: remex snapshot save FILE".into())
    } else if is_of_etcd(file)?
        && let Ok(database) = File::open(file)
    {
        let command = format!("remex import --from etcd-snapshot {}", shell::quoted(&name));
        let message = match export::stored_warnings(&database) {
            Some(_) => format!("{name} comes from Remex, but etcd has changed it since"),
            None => format!("{name} is a snapshot of etcd, not of Remex"),
        };
        (message, format!("to create a data directory from it: {command} --data-dir DIR"))
    } else {
        return Ok(());
    };
    Err(Failure::new(Exit::CheckFailed, message).hint(remedy))
}

/// Returns whether a file is a database of etcd that does not also contain a snapshot of Remex.
pub(crate) fn is_of_etcd(file: &Path) -> Result<bool, Failure> {
    let is_database = EtcdSnapshot::is_start(&read_start(file, FILE_HINT)?);
    Ok(is_database && File::open(file).is_ok_and(|database| !export::has_snapshot(&database)))
}

/// Returns the first bytes of an uncompressed snapshot. A missing file is a usage error with this hint, not a damaged
/// snapshot. A snapshot is read several times, so it cannot be a pipe.
pub(crate) fn read_start(file: &Path, hint: &str) -> Result<Vec<u8>, Failure> {
    let (mut start, bytes) = (Vec::new(), EtcdSnapshot::START_BYTES as u64);
    let opened = match std::fs::metadata(file) {
        Ok(found) if !found.is_file() => Err(io::Error::other("a snapshot must be a regular file")),
        Ok(_) => File::open(file).and_then(|file| file.take(bytes).read_to_end(&mut start)),
        Err(error) => Err(error),
    };
    opened.map_err(|error| {
        Failure::usage(format!("cannot read {}: {error}", file.display())).hint(hint)
    })?;
    match text::compression(&start).map(|compressed| compressed.of(file.display())) {
        Some(error) => Err(Failure::new(Exit::CheckFailed, error.message()).hint(error.remedy())),
        None => Ok(start),
    }
}
