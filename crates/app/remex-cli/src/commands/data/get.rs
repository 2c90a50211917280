//! `remex get`: reads a key.

use clap::Args;
use remex_client::{
    ChangeKind, Consistency, Get as GetOptions, History, HistoryPage, Moment, Response,
};

use super::ls::{Lines, Listing};
use crate::commands::selection::{self, Selection};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Read a key
#[derive(Debug, Args)]
#[command(after_help = "\
Prints exactly the stored bytes. On a terminal, control characters are escaped, and a line break
follows if the value has none at its end.

Exit code 3 if the key or the path does not exist. Then nothing is printed on standard output.
Output formats: value (default), json (the object of the API).
With --meta: table on a terminal, otherwise json.

With --prefix, prints each key and then its value on separate lines, as etcdctl does. The formats
json, ndjson and table are those of remex ls.

Examples:
  remex get app/config
  remex get app/config --path /servers/0/port
  remex get app/config --meta
  remex get app/config --rev 41
  remex get app/config --at 10m
  remex get app/config -o json | jq .value
  remex get app/logo > logo.png
  remex get app/ --prefix")]
pub(crate) struct Get {
    /// The key
    #[arg(required_unless_present = "prefix")]
    key: Option<String>,
    /// Read the value that the key had at this revision
    #[arg(long, value_name = "R", value_parser = crate::options::revision)]
    rev: Option<u64>,
    /// Read the value at this time, such as 14:05 or 2026-12-24T18:00, or this long ago, such as 10m
    #[arg(long, value_name = "TIME", conflicts_with = "rev", value_parser = crate::options::moment)]
    at: Option<Moment>,
    /// Print only this part of a JSON value, such as /servers/0/port
    #[arg(long, value_name = "POINTER", conflicts_with = "prefix", value_parser = crate::options::pointer)]
    path: Option<String>,
    /// Also print revision, version, type and size
    #[arg(long, conflicts_with = "prefix")]
    meta: bool,
    /// Read all keys that start with P, or with KEY
    #[arg(long, value_name = "P", num_args = 0..=1, default_missing_value = selection::NO_VALUE)]
    prefix: Option<String>,
    /// With --prefix: print only the keys
    #[arg(long, requires = "prefix", conflicts_with = "print_value_only")]
    keys_only: bool,
    /// With --prefix: print only the values
    #[arg(long)]
    print_value_only: bool,
    /// With --prefix: stop after N keys
    #[arg(long, value_name = "N", requires = "prefix", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
}

impl Get {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        match Selection::new(self.key.clone(), self.prefix.clone())? {
            Selection::Key(key) => self.print_key(&key, globals).await,
            Selection::Prefix(prefix) => self.print_prefix(prefix, globals).await,
        }
    }

    async fn print_prefix(self, prefix: String, globals: &Globals) -> Result<(), Failure> {
        let offered = [Format::Value, Format::Json, Format::Ndjson, Format::Table];
        let format = output::choose(globals.output, &offered)?;
        let lines = if self.print_value_only { Lines::Values } else { Lines::KeysAndValues };
        let Self { keys_only, limit, rev: revision, at, .. } = self;
        Listing { prefix, keys_only, limit, revision, at, lines }.print(format, globals).await
    }

    async fn print_key(self, key: &str, globals: &Globals) -> Result<(), Failure> {
        let first = if self.meta { Format::Table } else { Format::Value };
        let format = output::choose(globals.output, &[first, Format::Json])?;
        let requester = Requester::open(globals)?;
        let get = GetOptions {
            consistency: globals.consistency,
            min_revision: None,
            revision: self.rev,
            meta: format == Format::Json,
        };
        let mut call = get.call(key)?.as_of(self.at);
        if let Some(path) = &self.path {
            call = call.query("path", path);
        }
        let response = match requester.send(&call).await {
            Err(error) if error.code == "key_not_found" => {
                let hint = self.hint_for_missing(key, &requester).await;
                return Err(hint.into_iter().fold(Failure::from(error), Failure::hint));
            }
            response => response?,
        };
        if format == Format::Json {
            return output::document(&response.body);
        }
        if format == Format::Table {
            return output::write(table(key, &response).as_bytes());
        }
        output::write(&response.body)?;
        if output::is_terminal() && !response.body.ends_with(b"\n") {
            output::write(b"\n")?;
        }
        Ok(())
    }

    async fn hint_for_missing(&self, key: &str, requester: &Requester<'_>) -> Option<String> {
        let globals = requester.globals;
        if let Some(command) = selection::command_for_folder(key, "ls", requester).await {
            return Some(format!("list the keys under it: {command}"));
        }
        let command = globals.suggest(&format!("history {}", shell::quoted(key)));
        if self.at.is_some() || self.rev.is_some() {
            return self.path.is_none().then(|| format!("to see when it existed: {command}"));
        }
        let mut history = History::key(key);
        (history.limit, history.keys_only, history.consistency) =
            (Some(1), true, Consistency::Stale);
        let page: HistoryPage = requester.send(&history.call()).await.ok()?.json().ok()?;
        let last = page.items.first()?;
        let event = match last.kind {
            ChangeKind::Delete => "it was deleted",
            ChangeKind::Expire => "its lease ended",
            _ => return None,
        };
        Some(format!("{event} at revision {}; for its earlier values: {command}", last.revision))
    }
}

/// Formats the metadata, and the value if it is text.
fn table(key: &str, response: &Response) -> String {
    let number = |header| response.number(header).map_or("?".to_owned(), |n| n.to_string());
    let mut text = output::fields([
        ("key", key.to_owned()),
        ("revision", number("etag")),
        ("create revision", number("remex-create-revision")),
        ("version", number("remex-version")),
        ("lease", response.text("remex-lease").unwrap_or("none").to_owned()),
        ("type", response.content_type().to_owned()),
        ("bytes", response.body.len().to_string()),
    ]);
    text.push('\n');
    match std::str::from_utf8(&response.body) {
        Ok(value) => {
            for line in value.lines() {
                text.push_str(&output::on_a_line(line, usize::MAX));
                text.push('\n');
            }
        }
        Err(_) => text.push_str("The value is not text. To save it: remex get KEY > FILE\n"),
    }
    text
}
