//! Imports the keys of a file or a directory.

use std::cell::Cell;
use std::io::{self, Read};
use std::path::Path;

use remex_input::path::expand_home;
use remex_input::text::Cause;
use remex_model::Key;
use remex_ops::import::{ImportCounts, ImportOptions, ImportSummary, Plan, Source};

use super::document;
use super::remote::Remote;
use crate::commands::transfer::{Progress, blocking, confirm_prune, counted, local_failure};
use crate::commands::warnings;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::diff::Printer;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

const REPEAT: &str = "some keys may be written; repeat the command to write the rest";

/// What the command reads.
#[derive(Clone, Copy)]
pub(super) struct Input<'a> {
    /// A path, or `-` for standard input.
    pub(super) name: &'a str,
    /// The format of the document for `--split`.
    pub(super) split: Option<remex_document::Format>,
}

pub(super) async fn import(
    input: Input<'_>,
    options: ImportOptions,
    format: Format,
    globals: &Globals,
) -> Result<(), Failure> {
    if options.prune && options.prefix.is_none() {
        return Err(Failure::usage("--prune needs --prefix")
            .hint("write --prefix app/, or --prefix '' to prune the whole store"));
    }
    let (progress, is_writing) = (Progress::new(globals), Cell::new(false));
    let result = tokio::select! {
        result = Box::pin(run(input, options, format, (&progress, &is_writing), globals)) => result,
        _ = tokio::signal::ctrl_c() => Err(match is_writing.get() {
            true => Failure::new(Exit::Interrupted, "the import is incomplete").hint(REPEAT),
            false => Failure::new(Exit::Interrupted, "interrupted; nothing was written"),
        }),
    };
    progress.clear();
    result
}

async fn run(
    input: Input<'_>,
    options: ImportOptions,
    format: Format,
    (progress, is_writing): (&Progress, &Cell<bool>),
    globals: &Globals,
) -> Result<(), Failure> {
    let source = read(input, options.clone(), progress).await?;
    progress.clear();
    warnings::print(source.warnings());
    let noted = source.warnings().len();
    let printer = (options.dry_run && format == Format::Table).then(|| Printer::new(globals.color));
    let mut remote =
        Remote { requester: Requester::open(globals)?, progress: progress.clone(), printer };
    let plan = Plan::new(source, &mut remote).await.map_err(|error| error.failure)?;
    progress.clear();
    warnings::print(&plan.summary.warnings[noted..]);
    if options.dry_run {
        return print(&plan.summary, true, None, format, globals);
    }
    let (removed, compared) = (plan.summary.counts.removed, plan.summary.revision.get());
    let what = match options.prefix.as_ref().and_then(Key::as_text).unwrap_or_default() {
        "" => format!("{} of the store", counted(removed, "key")),
        prefix => format!("{} under '{prefix}'", counted(removed, "key")),
    };
    confirm_prune(&what, removed, &plan.first_removed, globals).await?;
    // The time that the user needs to confirm must not count for `--timeout`.
    if removed > 0 && !globals.yes {
        remote.requester = Requester::open(globals)?;
    }
    let selection = plan.bounds.as_ref().map(revert_selection);
    is_writing.set(true);
    let summary = plan.write(&mut remote).await.map_err(|error| {
        let hint = error.failure.hint.as_ref().filter(|_| error.failure.exit != Exit::Unknown);
        let hint = hint.map_or(REPEAT.to_owned(), |hint| format!("{hint}; {REPEAT}"));
        error.failure.hint(hint)
    })?;
    progress.clear();
    remote.requester.client.close_sessions().await;
    // After a lost response, the second attempt of the write finds equal keys, and does not learn its revision.
    let before =
        if summary.writes == 1 { summary.revision.get().saturating_sub(1) } else { compared };
    let undo = selection.filter(|_| summary.writes <= 1);
    let undo = undo.map(|selection| globals.suggest(&format!("revert {selection} --to {before}")));
    print(&summary, false, undo, format, globals)
}

async fn read(
    input: Input<'_>,
    options: ImportOptions,
    progress: &Progress,
) -> Result<Source, Failure> {
    let name = input.name.to_owned();
    if let Some(format) = input.split {
        return blocking(move || Ok(document::read(&name, format, &options))).await?;
    }
    if name == "-" {
        // The bar would disturb a user who types, or a command that asks for a password.
        return blocking(move || {
            Ok(read_export("standard input", io::stdin().lock(), &options, |_| ()))
        })
        .await?;
    }
    let bar = progress.bar.clone();
    let count = move |keys| bar.set_position(keys);
    progress.begin("Reading", None);
    let path = expand_home(Path::new(&name)).map_err(Failure::usage)?;
    #[expect(clippy::disallowed_methods, reason = "opening the path as a file reports the error")]
    if path.is_dir() && options.format.is_none() {
        return blocking(move || Source::directory(&path, &options, count)).await;
    }
    let file = tokio::fs::File::open(&path).await.map_err(|error| Cause::from(error).of(&name))?;
    let file = file.into_std().await;
    blocking(move || Ok(read_export(&name, file, &options, count))).await?
}

/// Reads the export of any store. Blocks, and calls `count` with the number of keys so far.
fn read_export(
    name: &str,
    input: impl Read,
    options: &ImportOptions,
    count: impl Fn(u64),
) -> Result<Source, Failure> {
    let mut is_export = options.format.is_some();
    let source = Source::read(name, input, options, |keys| {
        is_export = true;
        count(keys);
    });
    source.map_err(local_failure).map_err(|failure| match failure.exit {
        Exit::Usage if !is_export => document::suggest_split(failure, name),
        _ => failure,
    })
}

/// Returns the arguments of `remex revert` for the smallest folder that has the first and the last changed key.
fn revert_selection((first, last): &(Key, Key)) -> String {
    let is_plain = |text: &&str| !text.starts_with('-') && !text.contains(char::is_control);
    if let Some(key) = first.as_text().filter(is_plain).filter(|_| first == last) {
        return shell::quoted(key);
    }
    let text = first.as_bytes().utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let text = text.split(char::is_control).next().unwrap_or_default();
    let ends = text.char_indices().map(|(start, character)| start + character.len_utf8());
    let mut starts = ends.map(|end| &text[..end]);
    let common =
        starts.rfind(|start| last.as_bytes().starts_with(start.as_bytes())).unwrap_or_default();
    let folder = common.rfind('/').map_or(common, |slash| &common[..=slash]);
    format!("--prefix{}{}", if folder.starts_with('-') { '=' } else { ' ' }, shell::quoted(folder))
}

fn print(
    summary: &ImportSummary,
    dry_run: bool,
    undo: Option<String>,
    format: Format,
    globals: &Globals,
) -> Result<(), Failure> {
    let ImportCounts { added, changed, removed, unchanged, .. } = summary.counts;
    let (revision, writes) = (summary.revision.get(), summary.writes);
    if format == Format::Json {
        return output::json(&serde_json::json!({
            "revision": revision, "writes": writes, "dry_run": dry_run, "added": added, "changed": changed,
            "removed": removed, "unchanged": unchanged, "warnings": summary.warnings, "undo": undo,
        }));
    }
    let counts =
        format!("{added} added, {changed} changed, {removed} removed, {unchanged} unchanged");
    output::line(&match writes {
        _ if added + changed + removed == 0 => format!("nothing to change: {counts}"),
        _ if dry_run => format!("\ndry run, nothing was written: {counts}"),
        0 | 1 => format!("revision {revision}: {counts}"),
        _ => format!("{writes} revisions up to {revision}: {counts}"),
    })?;
    if let Some(undo) = undo {
        globals.note(&format!("to undo the import: {undo}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revert_selection_covers_all_changed_keys() {
        for (first, last, selection) in [
            (&b"app/a b"[..], &b"app/a b"[..], "'app/a b'"),
            (b"app/db/host", b"app/dns", "--prefix app/"),
            (b"a", b"b", "--prefix ''"),
            (b"app/\xff/a", b"app/\xff/a", "--prefix app/"),
            ("ä1".as_bytes(), "ö1".as_bytes(), "--prefix ''"),
            (b"-a", b"-a", "--prefix=-a"),
        ] {
            assert_eq!(revert_selection(&(Key::new(first), Key::new(last))), selection);
        }
    }
}
