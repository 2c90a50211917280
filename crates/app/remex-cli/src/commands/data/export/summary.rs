//! Prints what `remex export --dir` has changed.

use remex_model::Key;
use remex_ops::export::{DirectoryPlan, FileChange};

use crate::commands::transfer::{counted, local_failure};
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Number of files that a question or a note names.
const EXAMPLES_MAX: usize = 10;

pub(super) fn first_stale(plan: &DirectoryPlan) -> Result<Vec<Key>, Failure> {
    let names = plan.names(FileChange::Stale).map_err(local_failure)?;
    names.take(EXAMPLES_MAX).collect::<Result<_, _>>().map_err(local_failure)
}

pub(super) fn print(
    plan: &DirectoryPlan,
    revision: u64,
    is_dry_run: bool,
    format: Format,
) -> Result<(), Failure> {
    let added = plan.count(FileChange::Added);
    let changed = plan.count(FileChange::Changed);
    let removed = plan.removed();
    let unchanged = plan.unchanged();
    if format == Format::Json {
        return output::json(&serde_json::json!({
            "revision": revision, "dry_run": is_dry_run, "added": added, "changed": changed,
            "removed": removed, "unchanged": unchanged, "without_key": plan.count(FileChange::Stale) - removed,
        }));
    }
    if is_dry_run {
        list_changes(plan)?;
    }
    let start = if is_dry_run { "dry run at" } else { "files at" };
    output::line(&format!(
        "{start} revision {revision}: {added} added, {changed} changed, {removed} removed, {unchanged} unchanged"
    ))
}

pub(super) fn note_kept_files(plan: &DirectoryPlan) -> Result<(), Failure> {
    if let Some(name) = first_stale(plan)?.first() {
        output::note_line(&format!(
            "kept {} without a key, such as {}; an import would create these keys; to delete the files, add --prune",
            counted(plan.count(FileChange::Stale), "file"),
            String::from_utf8_lossy(name.as_bytes())
        ));
    }
    Ok(())
}

fn list_changes(plan: &DirectoryPlan) -> Result<(), Failure> {
    let removed = (plan.removed() > 0).then_some((FileChange::Stale, "removed  "));
    let written = [(FileChange::Added, "added    "), (FileChange::Changed, "changed  ")];
    for (change, word) in written.into_iter().chain(removed) {
        for name in plan.names(change).map_err(local_failure)? {
            let name = name.map_err(local_failure)?;
            output::write(&output::record(&[word.as_bytes(), name.as_bytes()].concat()))?;
        }
    }
    Ok(())
}
