//! `remex ls`: lists keys.

use clap::Args;
use remex_client::{ExactItem, ExactPage, List, Moment};
use serde_json::json;

use crate::commands::selection::{self, Selection};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Maximum number of keys that `remex ls` reads with one request.
const PAGE_KEYS_MAX: usize = 1000;
/// Maximum number of characters that a table shows of a value.
pub(super) const VALUE_CHARS_MAX: usize = 60;

/// List keys
#[derive(Debug, Args)]
#[command(after_help = "\
Lists all keys at one revision. Later writes do not change the list.

Output formats: table (default on a terminal), ndjson (default otherwise), json (one object of the
API per 1000 keys), value (one key per line).

Examples:
  remex ls
  remex ls app/ --limit 20
  remex ls --prefix app/
  remex ls app/ --at 10m
  remex ls app/ --keys | wc -l
  remex ls app/ -o ndjson | jq -r .key")]
pub(crate) struct Ls {
    /// List only keys that start with this prefix
    prefix: Option<String>,
    /// The same as PREFIX
    #[arg(long = "prefix", value_name = "P", num_args = 0..=1, default_missing_value = selection::NO_VALUE)]
    prefix_option: Option<String>,
    /// Print only the keys, one per line
    #[arg(long, alias = "keys-only")]
    keys: bool,
    /// Stop after N keys
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// List the keys that existed at this revision
    #[arg(long, value_name = "R", value_parser = crate::options::revision)]
    rev: Option<u64>,
    /// List the keys at this time, such as 14:05 or 2026-12-24T18:00, or this long ago, such as 10m
    #[arg(long, value_name = "TIME", conflicts_with = "rev", value_parser = crate::options::moment)]
    at: Option<Moment>,
}

impl Ls {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let offered: &[Format] = if self.keys {
            &[Format::Value, Format::Ndjson, Format::Json]
        } else {
            &[Format::Table, Format::Ndjson, Format::Json, Format::Value]
        };
        let format = output::choose(globals.output, offered)?;
        let (Selection::Key(prefix) | Selection::Prefix(prefix)) =
            Selection::new(self.prefix, self.prefix_option)?;
        let (keys_only, limit, lines) = (self.keys, self.limit, Lines::Keys);
        let (revision, at) = (self.rev, self.at);
        Listing { prefix, keys_only, limit, revision, at, lines }.print(format, globals).await
    }
}

/// What the output format `value` prints for each key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lines {
    Keys,
    Values,
    KeysAndValues,
}

/// The keys that `remex ls` or `remex get --prefix` prints.
#[derive(Debug)]
pub(super) struct Listing {
    pub(super) prefix: String,
    pub(super) keys_only: bool,
    pub(super) limit: Option<u64>,
    pub(super) revision: Option<u64>,
    pub(super) at: Option<Moment>,
    pub(super) lines: Lines,
}

impl Listing {
    pub(super) async fn print(self, format: Format, globals: &Globals) -> Result<(), Failure> {
        let requester = Requester::open(globals)?;
        let mut rows = Vec::new();
        let mut is_empty = true;
        let mut cursor = None;
        let mut left = self.limit.map_or(usize::MAX, |n| usize::try_from(n).unwrap_or(usize::MAX));
        while left > 0 {
            let list = List {
                limit: Some(left.min(PAGE_KEYS_MAX)),
                cursor,
                keys_only: self.keys_only || (format == Format::Value && self.lines == Lines::Keys),
                without_count: format != Format::Json,
                revision: self.revision,
                consistency: globals.consistency,
            };
            let response = requester.send(&list.call(&self.prefix).as_of(self.at)).await?;
            let page: ExactPage = response.json()?;
            match format {
                Format::Json => output::document(&response.body)?,
                Format::Value | Format::Yaml | Format::Name => {
                    output::write(&plain(&page.items, self.lines))?
                }
                Format::Ndjson => output::write(lines(&page.items).as_bytes())?,
                Format::Table => rows.extend(page.items.iter().map(row)),
            }
            is_empty &= page.items.is_empty();
            left = left.saturating_sub(page.items.len());
            cursor = page.next;
            if cursor.is_none() {
                break;
            }
        }
        if format == Format::Table {
            let count = rows.len();
            let table = output::table(&["KEY", "REVISION", "VERSION", "VALUE"], rows);
            output::write(table.as_bytes())?;
            if cursor.is_some() {
                globals.note(&format!("stopped after {count} keys (--limit); there are more"));
            }
        }
        if is_empty {
            selection::note_wildcard(&self.prefix, "ls", globals);
        }
        Ok(())
    }
}

fn row(item: &ExactItem) -> Vec<String> {
    let value = item.value.as_ref().map_or("", |value| value.get());
    vec![
        item.key.to_string(),
        item.revision.to_string(),
        item.version.to_string(),
        output::on_a_line(value, VALUE_CHARS_MAX),
    ]
}

fn plain(items: &[ExactItem], lines: Lines) -> Vec<u8> {
    let mut text = Vec::new();
    for item in items {
        if lines != Lines::Values {
            text.extend(output::record(item.key.to_string().as_bytes()));
        }
        if let Some(value) = item.exact_value().filter(|_| lines != Lines::Keys) {
            text.extend(output::record(value.bytes()));
        }
    }
    text
}

/// Returns one JSON object per line. Values are copied, not parsed, so that numbers keep their digits.
pub(super) fn lines(items: &[ExactItem]) -> String {
    let line = |item: &ExactItem| {
        let key = json!(item.key.to_string());
        let value = item.value.as_ref().map_or(String::new(), |value| {
            // Valid JSON has line breaks only between tokens, never inside a string.
            format!("\"value\":{},", value.get().replace(['\n', '\r'], " "))
        });
        let is_json = item.json.map(|json| format!("\"json\":{json},")).unwrap_or_default();
        let text = item.text.as_ref().map(|text| format!("\"text\":{},", json!(text)));
        let value = value + &is_json + &text.unwrap_or_default();
        let (revision, version) = (item.revision, item.version);
        format!("{{\"key\":{key},{value}\"revision\":{revision},\"version\":{version}}}\n")
    };
    items.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_keep_digits_and_remove_line_breaks() {
        let text = "{\"revision\":5,\"items\":[{\"key\":\"a\\n\\\"\",\"value\":{\n\"n\": 1.50},\
                    \"revision\":4,\"version\":2},{\"key\":\"b\",\"revision\":5,\"version\":1}]}";
        let page: ExactPage = serde_json::from_str(text).unwrap();
        assert_eq!(
            lines(&page.items),
            "{\"key\":\"a\\n\\\"\",\"value\":{ \"n\": 1.50},\"revision\":4,\"version\":2}\n\
             {\"key\":\"b\",\"revision\":5,\"version\":1}\n"
        );
    }
}
