//! `remex import --split`: reads a file of configuration as one key for each value.

use std::io;
use std::path::Path;

use remex_document::{DOCUMENT_BYTES_MAX, Format, Leaf};
use remex_input::path::expand_home;
use remex_input::text;
use remex_model::{Key, Value};
use remex_ops::import::{ImportOptions, Source};

use crate::commands::transfer::{counted, local_failure};
use crate::commands::warnings;
use crate::terminal::exit::Failure;

const FROM: &str = "--from env, json, yaml, toml or properties";

/// Returns the format that the name of the source shows. The content cannot, because `a=1` is valid in three formats.
pub(super) fn format_of(source: &str) -> Result<Format, Failure> {
    Format::of_name(source).ok_or_else(|| {
        Failure::usage(format!("the format of {} is unknown", name_of(source)))
            .hint(format!("--split reads one file; name its format with {FROM}"))
    })
}

/// Reads a file, or standard input for `-`. Blocks.
pub(super) fn read(
    source: &str,
    format: Format,
    options: &ImportOptions,
) -> Result<Source, Failure> {
    let name = name_of(source);
    let bytes_max = DOCUMENT_BYTES_MAX as u64;
    let file = match source {
        "-" => text::take_bytes(io::stdin().lock(), bytes_max).map_err(|cause| cause.of(name))?,
        path => {
            text::read_bytes(&expand_home(Path::new(path)).map_err(Failure::usage)?, bytes_max)?
        }
    };
    let leaves = remex_document::split(format, &file).map_err(|error| {
        let usual = format!("correct the {format} syntax, or name another format with --from");
        Failure::usage(format!("{name}: {error}")).hint(error.hint().unwrap_or(&usual))
    })?;
    if format == Format::Env {
        warn_about_references(&leaves);
    }
    let values = leaves.into_iter().map(|Leaf { path, value, is_json }| {
        (Key::from(path), Value { bytes: value.into(), json: is_json })
    });
    Source::values(name, values, options).map_err(local_failure)
}

/// Compose and most libraries for `.env` expand `${NAME}`. A lone `$` is more often a part of a password.
fn warn_about_references(leaves: &[Leaf]) {
    let mut found = leaves.iter().filter(|leaf| leaf.value.windows(2).any(|pair| pair == b"${"));
    let Some(first) = found.next() else { return };
    let values = counted(1 + found.count() as u64, "value");
    warnings::print(&[format!(
        "${{...}} is not expanded, and stays as text in {values}, such as {}; if it is a reference, replace it in the file",
        first.path
    )]);
}

/// Adds `--split` to the hint for a source that does not begin like an export.
pub(super) fn suggest_split(failure: Failure, source: &str) -> Failure {
    let advice = "to import each value of a configuration file as a key, add --split";
    let for_export = failure.hint.as_ref().map_or(String::new(), |hint| format!("{hint}; "));
    failure.hint(match Format::of_name(source) {
        // These can also be damaged exports.
        None => format!("{for_export}{advice} and {FROM}"),
        Some(Format::Json) => format!("{for_export}{advice}"),
        Some(_) => format!("{advice}; to store it as one value, use: remex put KEY @FILE"),
    })
}

fn name_of(source: &str) -> &str {
    if source == "-" { "standard input" } else { source }
}
