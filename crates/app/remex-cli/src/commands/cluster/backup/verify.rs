//! `remex backup verify`: proves a backup with a restore into a temporary directory.

use clap::Args;
use remex::backup::BackupFile;
use remex::offline::{self, TestedRestore};
use remex_model::Moment;
use serde_json::json;

use super::report::{api_time, describe_coverage};
use super::source::{Found, Source, in_thread, no_temporary_space, temporary_directory};
use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Restore a backup into a temporary directory, and compare the hashes
#[derive(Debug, Args)]
#[command(after_help = "\
Verifies the newest backup, and shows the moments that `remex backup restore --at` can restore from
it. With PLACE, no cluster is needed. The directory TMPDIR needs twice the space of the backup.

Exit code 8 if a backup is damaged, 3 if none exists.
Output formats: table (default), json (one object for each backup).

Examples:
  remex backup verify
  remex backup verify s3://backups/remex --all")]
pub(crate) struct Verify {
    #[command(flatten)]
    source: Source,
    /// Verify all backups, not only the newest
    #[arg(long)]
    all: bool,
}

impl Verify {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let option = globals.output.or(Some(Format::Table));
        let format = output::choose(option, &[Format::Table, Format::Json])?;
        let found = self.source.find(globals).await?;
        if !self.all || found.files.is_empty() {
            found.check_one_cluster()?;
        }
        let files = &found.files[if self.all { 0 } else { found.files.len() - 1 }..];
        let mut damaged = 0;
        for (position, file) in files.iter().enumerate() {
            match test(&found, file, None, globals).await {
                Ok(tested) => print(&found.location(file), &tested, format, position > 0)?,
                Err(failure) if failure.exit == Exit::CheckFailed && self.all => {
                    output::note_line(&failure.message);
                    damaged += 1;
                }
                Err(failure) => return Err(failure),
            }
        }
        let message = format!("{damaged} of {} backups are damaged", files.len());
        if damaged == 0 { Ok(()) } else { Err(Failure::new(Exit::CheckFailed, message)) }
    }
}

/// Restores a backup into a temporary directory. The exit code for a damaged backup is [`Exit::CheckFailed`].
pub(super) async fn test(
    found: &Found,
    file: &BackupFile,
    moment: Option<Moment>,
    globals: &Globals,
) -> Result<TestedRestore, Failure> {
    let temporary = temporary_directory()?;
    let (path, engine) =
        (found.fetch(file, &temporary, globals).await?, temporary.path().join("engine"));
    let work = move || offline::test_restore(&path, &engine, moment);
    let cause = match in_thread(format!("verifying {}", file.name), globals, work).await {
        Ok(tested) => {
            let named = (tested.header.cluster, tested.header.revision);
            if file.job == 0 || named == (file.cluster, file.revision) {
                return Ok(tested);
            }
            format!("it contains revision {} of the cluster {}", named.1, named.0)
        }
        Err(error) if error.is_full() => return Err(no_temporary_space(error)),
        Err(error) => error.to_string(),
    };
    let message = format!("{} is not a valid backup: {cause}", found.location(file));
    Err(Failure::new(Exit::CheckFailed, message)
        .hint("to verify the other backups, add --all; to make a new one: remex backup create"))
}

fn print(
    location: &str,
    tested: &TestedRestore,
    format: Format,
    is_later: bool,
) -> Result<(), Failure> {
    let TestedRestore { header, rows_sha256, coverage, .. } = tested;
    let sha256: String = rows_sha256.iter().map(|byte| format!("{byte:02x}")).collect();
    if format == Format::Json {
        return output::json(&json!({
            "backup": location,
            "cluster_id": header.cluster.to_string(),
            "revision": header.revision.get(),
            "rows_sha256": sha256,
            "oldest_revision": coverage.first.revision.get(),
            "covers_from": coverage.first.time_ms.map(api_time),
            "covers_until": api_time(coverage.last_ms),
        }));
    }
    let fields = output::fields([
        ("backup", output::on_a_line(location, usize::MAX)),
        ("valid", "yes, the restored store has the hashes of the backup".to_owned()),
        ("rows", format!("sha256 {sha256}")),
        ("covers", describe_coverage(coverage)),
    ]);
    output::write(format!("{}{fields}", if is_later { "\n" } else { "" }).as_bytes())
}
