//! `remex txn`: executes a transaction.

mod deletes;
mod lines;
mod words;

use clap::Args;
use remex_client::{ExactItem, OperationResult, Transaction, TransactionResult};
use remex_input::text::{self, Cause};
use remex_model::Limits;

use self::deletes::Deletes;
use super::ls;
use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Maximum size of a transaction.
const BYTES_MAX: u64 = Limits::HUGE_REQUEST_BYTES_MAX as u64;

/// Write and read several keys at once, depending on conditions
#[derive(Debug, Args)]
#[command(after_help = "\
Reads the transaction from FILE or from standard input. This transaction takes a lock if it is free,
and otherwise prints its owner:

    if
      lock absent
    then
      put lock me
    else
      get lock

`then` is applied if all conditions after `if` hold, otherwise `else`. Each section can be omitted.
All writes are applied together or not at all, and each key can be written only once.

Conditions, one per line:
  KEY exists                      also: KEY absent
  KEY = VALUE                     also: != < >
  KEY /replicas > 3               a part of a JSON value (JSON Pointer)
  KEY revision = 42               also: create_revision, version, lease
  --prefix P absent               no key starts with P; other conditions must hold for each key
Operations, one per line:
  put KEY VALUE                   VALUE is the rest of the line: JSON or text, as in remex put
  del KEY                         also: del --prefix P
  get KEY
  ls PREFIX
Keys and values can be in quotes: \"my key\" has the escapes of JSON, and 'my key' has none. A value in
double quotes is a JSON string. Single quotes are removed, as in a shell.
Lines that start with # are comments. For nested transactions, use the JSON format of the HTTP API.

Exit code 4 if a condition does not hold. Prints the revision on standard error.
Exit code 1 if `then` was applied, but the response with the values that were read is lost.
Output formats: value (default; the values that were read, one per line), ndjson (the keys that were
read, one JSON object per line), json (the object of the API).

Examples:
  remex txn take-lock.txt
  remex txn take-lock.txt --dry-run
  printf 'if lock = me\\nthen del lock\\n' | remex txn
  remex txn -o json < transaction.json")]
pub(crate) struct Txn {
    /// The file with the transaction; - is standard input
    #[arg(default_value = "-")]
    file: String,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Txn {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format =
            output::choose(globals.output, &[Format::Value, Format::Ndjson, Format::Json])?;
        let transaction = parse(&read(self.file).await?)?;
        let requester = Requester::open(globals)?;
        let deletes = Deletes::check(&requester, &transaction).await?;
        if self.dry_run.is_on {
            let answer = dry_run::ask(&requester, transaction.call(), Failure::from).await?;
            answer.print(globals, &["succeeded", "revision"])?;
            let succeeded = answer.fields["succeeded"] == true;
            deletes.warn(succeeded);
            return if succeeded { Ok(()) } else { Err(Failure::silent(Exit::ConditionFailed)) };
        }
        let response = requester.send(&transaction.call()).await?;
        let result = TransactionResult::from_response(&response)?;
        deletes.warn(result.succeeded);
        let (revision, items) = (result.revision, ExactItem::of_transaction(&response)?);
        let is_complete = is_complete(&result.results);
        match format {
            Format::Json => output::document(&response.body)?,
            Format::Ndjson => output::write(ls::lines(&items).as_bytes())?,
            Format::Value | Format::Table | Format::Yaml | Format::Name => {
                output::write(&values(&items))?
            }
        }
        if !is_complete && result.repeated {
            let (exit, section) = match result.succeeded {
                true => (Exit::Failure, "then"),
                false => (Exit::ConditionFailed, "else"),
            };
            let message = format!(
                "`{section}` was applied at revision {revision}, but its reads are lost, \
                 because the request was retried"
            );
            return Err(Failure::new(exit, message).hint(
                "do not repeat the transaction; for previous values, use remex get with --rev",
            ));
        }
        if !is_complete {
            globals
                .note("the output is incomplete, because the transaction has read too many keys");
        }
        if result.succeeded {
            globals.note(&format!("revision {revision}"));
            return Ok(());
        }
        globals.note(&format!("a condition does not hold; revision {revision}"));
        Err(Failure::silent(Exit::ConditionFailed))
    }
}

/// Reads the file, or standard input for `-`. A separate thread reads, so that Ctrl-C works.
async fn read(file: String) -> Result<String, Failure> {
    let reading = tokio::task::spawn_blocking(move || match file.as_str() {
        "-" => text::take_text(std::io::stdin().lock(), BYTES_MAX)
            .map_err(|cause| cause.of("standard input")),
        file => text::read(file.as_ref(), BYTES_MAX),
    });
    reading.await.expect("reading does not panic").map_err(|error| match error.cause() {
        Cause::TooLarge { .. } => Failure::from(error).hint("split the transaction"),
        Cause::Empty => Failure::from(error).hint("for an example, run: remex txn --help"),
        _ => error.into(),
    })
}

/// Parses a transaction in the format of the API, or in lines.
fn parse(text: &str) -> Result<Transaction, Failure> {
    let hint = "repeat the command with --help to see an example";
    if text.trim_start().starts_with('{') {
        return serde_json::from_str(text).map_err(|error| {
            let cause = text::explain_syntax(text, error.line());
            Failure::usage(format!("the transaction is invalid: {error}{cause}")).hint(hint)
        });
    }
    lines::parse(text).map_err(|error| Failure::usage(error).hint(hint))
}

/// Returns whether the reads have returned all their keys.
fn is_complete(results: &[OperationResult]) -> bool {
    results.iter().all(|result| match result {
        OperationResult::Get { more, .. } => !more,
        OperationResult::Txn { results, .. } => is_complete(results),
        OperationResult::Put { .. } | OperationResult::Delete { .. } => true,
    })
}

/// Returns the stored bytes of each value, and a line break after each.
fn values(items: &[ExactItem]) -> Vec<u8> {
    let values = items.iter().filter_map(ExactItem::exact_value);
    values.flat_map(|value| output::record(value.bytes())).collect()
}
