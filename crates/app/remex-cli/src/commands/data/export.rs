//! `remex export`: writes keys as lines of JSON, or as files.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use remex_client::{Export as ExportOptions, ExportStream, Moment};
use remex_input::path::expand_home;
use remex_ops::export::{DirectoryExport, DirectoryPlan, FileChange};
use remex_ops::import::Entry;
use remex_ops::side_effects::{SideEffects, ends_within_name};

use crate::commands::transfer::{Progress, blocking, confirm_prune, counted, local_failure};
use crate::commands::{selection, warnings};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Number of files that a question or a note names.
const EXAMPLES_MAX: usize = 10;

/// Write keys as lines of JSON, or as files
#[derive(Debug, Args)]
#[command(after_help = "\
All keys have the same revision. Each line is one key with its value, lease and metadata, and
remex import restores any key and value exactly, except for locks and elections.

With --dir, each key without the prefix is the name of a file, and the value is its content. The
command writes nothing if a key cannot be a file. Files without a key stay, unless you add --prune.
Names that begin with a dot, such as .git, are never written or deleted.

Exit code 2 if a key cannot be a file, 9 if something is in the way of a file.
Output formats: ndjson; with --dir: table (default), json.

Examples:
  remex export > all.ndjson
  remex export app/ --at 10m > before.ndjson
  remex export app/ --dir conf/ --prune")]
pub(crate) struct Export {
    /// Export only the keys that start with this text
    #[arg(value_name = "PREFIX")]
    start: Option<String>,
    /// The same as PREFIX
    #[arg(long, value_name = "P", conflicts_with = "start")]
    prefix: Option<String>,
    /// Write each key as a file in this directory
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Export the keys as they were at a revision, an age such as 10m, or a time
    #[arg(long, alias = "rev", value_name = "TIME", value_parser = crate::options::moment)]
    at: Option<Moment>,
    /// Delete the files that have no key; needs a confirmation or --yes
    #[arg(long, requires = "dir")]
    prune: bool,
    /// List the files that would change, and write nothing
    #[arg(long, requires = "dir")]
    dry_run: bool,
}

impl Export {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let prefix = self.start.as_deref().or(self.prefix.as_deref()).unwrap_or_default();
        let progress = Progress::new(globals);
        if let Some(directory) = &self.dir {
            let directory = expand_home(directory).map_err(Failure::usage)?;
            return self.write_files(prefix, &directory, &progress, globals).await;
        }
        output::choose(globals.output, &[Format::Ndjson])?;
        let progress = (!output::is_terminal()).then_some(&progress);
        let export = self.receive(prefix, progress, globals, output::write).await?;
        globals.note(&format!(
            "exported {} at revision {}",
            counted(export.count(), "key"),
            export.revision
        ));
        Ok(())
    }

    /// Passes all lines to `write`, and returns the ended stream.
    async fn receive(
        &self,
        prefix: &str,
        progress: Option<&Progress>,
        globals: &Globals,
        mut write: impl FnMut(&[u8]) -> Result<(), Failure>,
    ) -> Result<ExportStream, Failure> {
        let requester = Requester::open(globals)?;
        let mut options = ExportOptions::default();
        (options.at, options.consistency) = (self.at, globals.consistency);
        requester.print_verbose(&options.call(prefix));
        let mut export = requester.client.export(prefix, &options).await?;
        progress.inspect(|progress| progress.begin("Reading", None));
        let mut effects = SideEffects::default();
        loop {
            let lines = tokio::select! {
                biased;
                () = requester.timed_out() => {
                    return Err(Failure::new(Exit::Unavailable, "the export is incomplete, because --timeout has passed")
                        .hint("raise or omit --timeout"));
                }
                lines = export.next() => lines?,
            };
            let Some(lines) = lines else { break };
            write(&lines)?;
            // Parsing would slow down the export of a folder, which has no siblings.
            if ends_within_name(prefix.as_bytes()) {
                for line in lines.split_inclusive(|byte| *byte == b'\n') {
                    let key = Entry::parse_key(line).map_err(local_failure)?;
                    effects.check_sibling(prefix.as_bytes(), &key);
                }
            }
            progress.inspect(|progress| progress.bar.set_position(export.count()));
        }
        progress.inspect(|progress| progress.clear());
        warnings::print(&effects.warnings());
        if export.count() == 0 {
            selection::note_wildcard(prefix, "export", globals);
        }
        Ok(export)
    }

    async fn write_files(
        &self,
        prefix: &str,
        directory: &Path,
        progress: &Progress,
        globals: &Globals,
    ) -> Result<(), Failure> {
        let format =
            output::choose(globals.output.or(Some(Format::Table)), &[Format::Table, Format::Json])?;
        let mut files = DirectoryExport::new(directory, prefix.into()).map_err(local_failure)?;
        let add = |lines: &[u8]| files.add(lines).map_err(local_failure);
        let revision = self.receive(prefix, Some(progress), globals, add).await?.revision;
        warnings::print(&files.warnings());
        let prune = self.prune;
        let plan = Arc::new(blocking(move || files.plan(prune)).await?);
        let [added, changed, stale] =
            [FileChange::Added, FileChange::Changed, FileChange::Stale].map(|it| plan.count(it));
        let first_stale: Result<Vec<_>, _> =
            plan.names(FileChange::Stale).and_then(|names| names.take(EXAMPLES_MAX).collect());
        let first_stale = first_stale.map_err(local_failure)?;
        let removed = if prune { stale } else { 0 };
        if !self.dry_run {
            let what = format!("{} in {}", counted(removed, "file"), directory.display());
            confirm_prune(&what, removed, &first_stale, globals).await?;
            progress.begin("Writing", Some(added + changed));
            let (plan, bar) = (Arc::clone(&plan), progress.bar.clone());
            blocking(move || plan.write(|| bar.inc(1))).await?;
            progress.clear();
        } else if format == Format::Table {
            list_changes(&plan, prune)?;
        }
        let unchanged = plan.keys() - added - changed;
        if format == Format::Json {
            output::json(&serde_json::json!({
                "revision": revision, "dry_run": self.dry_run, "added": added, "changed": changed,
                "removed": removed, "unchanged": unchanged, "without_key": stale - removed,
            }))?;
        } else {
            let start = if self.dry_run { "dry run at" } else { "files at" };
            output::line(&format!(
                "{start} revision {revision}: {added} added, {changed} changed, {removed} removed, {unchanged} unchanged"
            ))?;
        }
        if let Some(name) = first_stale.first().filter(|_| !prune) {
            output::note_line(&format!(
                "kept {} without a key, such as {}; an import would create these keys; to delete the files, add --prune",
                counted(stale, "file"),
                String::from_utf8_lossy(name.as_bytes())
            ));
        }
        Ok(())
    }
}

fn list_changes(plan: &DirectoryPlan, prune: bool) -> Result<(), Failure> {
    let removed = prune.then_some((FileChange::Stale, "removed  "));
    let written = [(FileChange::Added, "added    "), (FileChange::Changed, "changed  ")];
    for (change, word) in written.into_iter().chain(removed) {
        for name in plan.names(change).map_err(local_failure)? {
            let name = name.map_err(local_failure)?;
            output::write(&output::record(&[word.as_bytes(), name.as_bytes()].concat()))?;
        }
    }
    Ok(())
}
