//! `remex watch`: prints the changes of keys, or runs a command for each change.

use std::io::ErrorKind;
use std::process::Stdio;
use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use remex_client::{
    Call, Change, ChangeKind, Moment, Page, Watch as WatchOptions, WatchEvent, WatchStream,
};
use remex_input::unix_time::UnixTime;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, timeout_at};

use super::known_keys::KnownKeys;
use crate::commands::selection;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Print the changes of keys, or run a command for each change
#[derive(Debug, Args)]
#[command(after_help = "\
Prints each change once and in order until you press Ctrl-C, or until --timeout. If the connection
is lost, the watch continues on any node of --endpoint.

With --exec, a shell runs CMD for each change, one at a time. Its standard input is the new value,
byte for byte. Its variables are REMEX_WATCH_TYPE (put, delete or expire), REMEX_WATCH_KEY,
REMEX_WATCH_REVISION and REMEX_WATCH_JSON (true or false). If CMD fails, the watch ends with exit code 1.
To keep the files or variables of an application current, use --follow of remex export or remex run.

Exit code 3 if the changes since --from are no longer stored, 6 if no node can be reached.
Output formats: table (default on a terminal), ndjson or json (one event of the API per line).

Examples:
  remex watch app/config
  remex watch --prefix app/ --initial
  remex watch --prefix app/ --from 42 -o json | jq -r .key
  remex watch --prefix app/ --exec 'logger \"changed: $REMEX_WATCH_KEY\"'")]
pub(crate) struct Watch {
    /// The keys
    #[arg(required_unless_present_any = ["prefix", "start"])]
    key: Vec<String>,
    /// Watch all keys that start with this prefix; can be repeated
    #[arg(long, value_name = "P", num_args = 0..=1, default_missing_value = selection::NO_VALUE)]
    prefix: Vec<String>,
    /// Watch the range of keys that begins with this key
    #[arg(long, value_name = "KEY", requires = "end")]
    start: Option<String>,
    /// End of the range; this key is excluded
    #[arg(long, value_name = "KEY", requires = "start")]
    end: Option<String>,
    /// Report only these kinds of changes: put, delete, expire
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = change_kind)]
    types: Vec<ChangeKind>,
    /// Also print the previous value of each key
    #[arg(long, conflicts_with = "exec")]
    prev: bool,
    /// Start with the changes of this revision, or since an age such as 10m or a time
    #[arg(long, alias = "since", value_name = "WHEN", value_parser = crate::options::moment)]
    from: Option<Moment>,
    /// Start with the existing keys, and load them again if changes are missing, as after a restore
    #[arg(long, conflicts_with = "from")]
    initial: bool,
    /// Run this shell command for each change
    #[arg(long, value_name = "CMD")]
    exec: Option<String>,
}

impl Watch {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format =
            output::choose(globals.output, &[Format::Table, Format::Ndjson, Format::Json])?;
        if let (Some(start), Some(end)) = (&self.start, &self.end)
            && start >= end
        {
            return Err(Failure::usage(format!(
                "--end '{end}' must be greater than --start '{start}'"
            )));
        }
        let requester = Requester::open_long(globals)?;
        let mut known = KnownKeys::new(&self.types).filter(|_| self.initial);
        let (keys, prefixes) = selection::resolve_for_watch(self.key, self.prefix, globals)?;
        let mut watch = WatchOptions {
            keys,
            prefixes,
            range: self.start.zip(self.end).map(|(start, end)| start..end),
            kinds: self.types,
            from: None,
            initial: self.initial,
            previous: self.prev,
        };
        let failure = |error| failure(error, self.from.is_some());
        if let Some(from) = self.from {
            watch.from = Some(first_revision(&requester, &watch, from).await.map_err(failure)?);
        }
        requester.print_verbose(&watch.call());
        let end = globals.timeout.map(|timeout| Instant::now() + timeout);
        let mut stream =
            requester.begin(|| requester.client.watch(watch.clone())).await.map_err(failure)?;
        while let Some(mut event) =
            next(&mut stream, self.initial, end, globals).await.map_err(failure)?
        {
            if let Some(known) = &mut known {
                known.update(&mut event);
            }
            match &self.exec {
                Some(command) => execute(command, &event).await?,
                None => print(&event, format)?,
            }
            // With a backlog of changes, `next` never waits.
            if requester.time_left(Duration::MAX).is_zero() {
                break;
            }
        }
        Ok(())
    }
}

/// Returns the first revision to print. A listing of watched keys resolves the moment, so it needs no further permission.
async fn first_revision(
    requester: &Requester<'_>,
    watch: &WatchOptions,
    from: Moment,
) -> Result<u64, remex_client::Error> {
    let listing = Call::read("/v1/kv?keys&limit=1&count=false");
    let key = watch.keys.first().map(|key| key.clone()..format!("{key}\0"));
    let listing = match key.as_ref().or(watch.range.as_ref()) {
        Some(range) => listing.query("start", &range.start).query("end", &range.end),
        None => listing.query("prefix", watch.prefixes.first().map_or("", String::as_str)),
    };
    let listing_then = listing.clone().as_of(Some(from));
    let Moment::Revision(revision) = from else {
        return Ok(requester.send(&listing_then).await?.json::<Page>()?.revision.saturating_add(1));
    };
    // A watch may wait for a future revision, unless the number is a Unix time that lacks its `@`.
    let Some(time) = UnixTime::recognize(revision, Timestamp::now().into()) else {
        return Ok(revision);
    };
    let newest = requester.send(&listing).await?.json::<Page>()?.revision;
    if time.is_no_revision(newest) {
        // The node refuses this listing, and its error shows how to write the time.
        requester.send(&listing_then).await?;
    }
    Ok(revision)
}

fn change_kind(text: &str) -> Result<ChangeKind, &'static str> {
    let mut kinds = [ChangeKind::Put, ChangeKind::Delete, ChangeKind::Expire].into_iter();
    kinds.find(|kind| kind.to_string() == text).ok_or("it must be put, delete or expire")
}

/// Waits for the next event. Returns `None` at `end`. While no node can continue the watch, prints the reason and retries.
/// If changes are missing, a watch that `reloads` continues with the existing keys.
async fn next(
    stream: &mut WatchStream,
    reloads: bool,
    end: Option<Instant>,
    globals: &Globals,
) -> Result<Option<WatchEvent>, remex_client::Error> {
    /// Longer than any process runs.
    const FOREVER: Duration = Duration::from_secs(100 * 365 * 86_400);
    let end = end.unwrap_or_else(|| Instant::now() + FOREVER);
    let mut last_error = None;
    loop {
        match timeout_at(end, stream.next()).await {
            Ok(Ok(event)) => return Ok(Some(event)),
            Ok(Err(error)) if error.is_transient() => {
                globals
                    .note(&format!("the watch is interrupted, retrying: {}", error.problem.detail));
                last_error = Some(error);
            }
            Ok(Err(error)) if reloads && error.code == "compacted" => {
                globals.note(&format!("loading the existing keys again: {}", error.problem.detail));
                stream.reload();
            }
            Ok(Err(error)) => return Err(error),
            Err(_elapsed) => {
                let error = last_error.filter(|_| stream.endpoint().is_none());
                return error.map_or(Ok(None), Err);
            }
        }
    }
}

fn failure(error: remex_client::Error, has_from: bool) -> Failure {
    let is_compacted = error.code == "compacted";
    let failure = Failure::from(error);
    match (is_compacted, has_from) {
        (true, true) => {
            failure.hint("to start with the existing keys, use --initial instead of --from")
        }
        (true, false) => {
            failure.hint("to load the keys again and continue in this case, add --initial")
        }
        (false, _) => failure,
    }
}

fn print(event: &WatchEvent, format: Format) -> Result<(), Failure> {
    let line = |change: &Change| match format {
        Format::Table => row(change),
        Format::Json | Format::Ndjson | Format::Value | Format::Yaml | Format::Name => {
            format!("{}\n", change.json)
        }
    };
    output::write(event.changes.iter().map(line).collect::<String>().as_bytes())
}

fn row(change: &Change) -> String {
    let Change { revision, kind, key, value, previous, .. } = change;
    let value = value.as_ref().map_or("", |value| value.get());
    let previous = previous.as_ref().and_then(|item| item.value.as_ref());
    let previous = previous.map(|value| format!("  (was {value})")).unwrap_or_default();
    let row = format!("{revision:<8}  {kind:<6}  {key}  {value}{previous}");
    format!("{}\n", output::on_a_line(row.trim_end(), usize::MAX))
}

/// Runs a shell command for each change of an event.
async fn execute(command: &str, event: &WatchEvent) -> Result<(), Failure> {
    for change in &event.changes {
        let (key, revision) = (change.key.to_string(), change.revision);
        let failed = |reason: String| {
            let message =
                format!("the command for the change of {key} at revision {revision} {reason}");
            // Existing keys are not in the order of their revisions, so `--from` would skip some of them.
            let option = if event.is_initial {
                "--initial".to_owned()
            } else {
                format!("--from {revision}")
            };
            Failure::new(Exit::Failure, message)
                .hint(format!("to repeat this change, run the watch again with {option}"))
        };
        let cannot_run = |error| failed(format!("cannot run: {error}"));
        let is_json = change.exact_value().is_some_and(|value| value.is_json());
        let mut child = tokio::process::Command::new("/bin/sh")
            .args(["-c", command])
            .env("REMEX_WATCH_TYPE", change.kind.to_string())
            .env("REMEX_WATCH_KEY", &key)
            .env("REMEX_WATCH_REVISION", revision.to_string())
            .env("REMEX_WATCH_JSON", is_json.to_string())
            .stdin(Stdio::piped())
            .spawn()
            .map_err(cannot_run)?;
        let mut input = child.stdin.take().expect("standard input is a pipe");
        match input.write_all(&change.value_bytes()).await {
            // A command does not have to read its input.
            Err(error) if error.kind() != ErrorKind::BrokenPipe => return Err(cannot_run(error)),
            Ok(()) | Err(_) => drop(input),
        }
        let status = child.wait().await.map_err(cannot_run)?;
        if !status.success() {
            return Err(failed(format!("failed ({status})")));
        }
    }
    Ok(())
}
