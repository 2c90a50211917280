//! `remex put`: writes a key.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use remex_client::{Error, KeyLease, Put as PutOptions, PutResult};
use remex_input::path::expand_home;
use remex_input::text::{self, Cause};
use remex_model::{Limits, units};
use serde::de::IgnoredAny;

use super::type_change;
use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Write a key
#[derive(Debug, Args)]
#[command(after_help = "\
A value that is valid JSON is stored as JSON, byte for byte. Any other value is stored as text or
bytes. Two values are refused, because they are usually mistakes:
- a value that starts like JSON but is neither JSON nor JSON Lines; --raw stores it as text
- an empty file or empty standard input; --allow-empty stores the empty value

Prints the new revision on standard error. Exit code 4 if a condition is not met, 9 if the input is
empty.

With --ttl, the key gets a lease of its own and is deleted when the time has passed. To keep the key
for longer: remex touch. A later put without --ttl or --lease removes the time limit.

Output formats: value (default, prints nothing on standard output), json (the object of the API).

Examples:
  remex put app/config '{\"replicas\": 3}'
  remex put app/logo @logo.png
  date | remex put app/deployed -
  remex put app/config '{\"replicas\": 5}' --if-rev 42
  remex put lock/job mine --if-absent
  remex put sessions/7 active --ttl 30s
  remex put app/version 1.10 --raw")]
pub(crate) struct Put {
    /// The key
    key: String,
    /// The value, or @FILE to read a file, or - to read standard input
    #[arg(allow_hyphen_values = true)]
    value: String,
    /// Write only if the last write of the key has this revision
    #[arg(long, value_name = "R", value_parser = crate::options::revision, conflicts_with = "if_absent")]
    if_rev: Option<u64>,
    /// Write only if the key does not exist
    #[arg(long)]
    if_absent: bool,
    /// Delete the key after this time, at least 2s
    #[arg(long, value_name = "TIME", value_parser = units::positive_duration, conflicts_with = "lease")]
    ttl: Option<Duration>,
    /// Delete the key when this lease ends; see: remex lease --help
    #[arg(long, value_name = "ID")]
    lease: Option<String>,
    /// Store the value as text or bytes, even if it is JSON
    #[arg(long)]
    raw: bool,
    /// Accept an empty file or empty standard input
    #[arg(long)]
    allow_empty: bool,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Put {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let put = PutOptions {
            if_revision: self.if_rev,
            if_absent: self.if_absent,
            lease: self.ttl.map(KeyLease::Ttl).or(self.lease.clone().map(KeyLease::Id)),
            content_type: self.raw.then(|| "application/octet-stream".to_owned()),
            idempotency_key: None,
        };
        let value = read_value(&self.value, self.allow_empty).await?;
        let note = encoding_note(&value, &self.key, &self.value, globals).filter(|_| !self.raw);
        let requester = Requester::open(globals)?;
        let call = put.call(&self.key, value.clone())?;
        if self.dry_run.is_on {
            return dry_run::ask(&requester, call, explain).await?.print(globals, &[]);
        }
        let response = requester.send(&call).await.map_err(explain)?;
        if let Some(note) = note {
            globals.note(&note);
        }
        if format == Format::Json {
            return output::document(&response.body);
        }
        let result: PutResult = response.json()?;
        globals.note(&format!("revision {}", result.revision));
        if !self.raw {
            type_change::warn(&requester, &result, &value).await;
        }
        Ok(())
    }
}

fn explain(error: Error) -> Failure {
    match error.code == "invalid_json" {
        // The hint in the server's response mentions an HTTP header, so a command line option replaces it.
        true => Failure::from(error).hint("correct the value, or add --raw to store it as text"),
        false => error.into(),
    }
}

/// Returns the value that `remex put` writes: `text`, the file in `@FILE`, or standard input for `-`. A separate thread
/// reads standard input, so that Ctrl-C works.
async fn read_value(text: &str, allow_empty: bool) -> Result<Vec<u8>, Failure> {
    let (value, source) = if text == "-" {
        let read = || read(std::io::stdin().lock(), "standard input");
        let value = tokio::task::spawn_blocking(read).await;
        (value.expect("`read` does not panic")?, "standard input")
    } else if let Some(path) = text.strip_prefix('@') {
        let file = expand_home(Path::new(path)).map_err(Failure::usage)?;
        let file = File::open(file).map_err(|error| {
            Failure::usage(format!("cannot read {path}: {error}"))
                .hint("to store a value that starts with @, write it to a file or standard input")
        })?;
        (read(file, path)?, path)
    } else {
        return Ok(text.into());
    };
    if value.is_empty() && !allow_empty {
        let message = format!("{source} is empty; nothing was written");
        return Err(Failure::new(Exit::Protected, message)
            .hint("check why the input is empty, or add --allow-empty to store an empty value"));
    }
    Ok(value)
}

fn read(source: impl Read, name: &str) -> Result<Vec<u8>, Failure> {
    text::take_bytes(source, Limits::HUGE_VALUE_BYTES_MAX as u64).map_err(|cause| {
        let is_too_large = matches!(cause, Cause::TooLarge { .. });
        let failure = Failure { exit: Exit::Failure, ..cause.of(name).into() };
        match is_too_large {
            true => {
                failure.hint("no server accepts longer values; split the value into several keys")
            }
            false => failure,
        }
    })
}

/// Returns a note if the encoding of a value keeps conditions from seeing its JSON or its text. `argument` is the
/// argument that names the value.
fn encoding_note(value: &[u8], key: &str, argument: &str, globals: &Globals) -> Option<String> {
    let text = text::decode(value).ok().filter(|text| text.as_bytes() != value)?;
    let is_json = serde_json::from_str::<IgnoredAny>(&text).is_ok();
    let (cause, convert) = match text::marked_encoding(value) {
        Some("UTF-8") => ("starts with a byte-order mark (BOM)", "tail -c +4"),
        Some(_) => ("is UTF-16 with a byte-order mark (BOM)", "iconv -f UTF-16 -t UTF-8"),
        // Binary data can look like UTF-16.
        None if !is_json || value.len() <= 2 => return None,
        None if value.starts_with(&[0]) => ("is UTF-16", "iconv -f UTF-16BE -t UTF-8"),
        None => ("is UTF-16", "iconv -f UTF-16LE -t UTF-8"),
    };
    let effect = match is_json {
        true => "it is not stored as JSON, and conditions on its fields are false",
        false => "it differs from the same text without this mark",
    };
    let file = argument.strip_prefix('@').map_or("FILE".to_owned(), shell::quoted);
    let put = globals.suggest(&format!("put {} -", shell::quoted(key)));
    Some(format!(
        "the value {cause}, and its bytes are kept, so {effect}; to store it as plain UTF-8: \
         {convert} {file} | {put}"
    ))
}
