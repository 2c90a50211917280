//! `remex search`: finds keys by a text in their names or values.

use std::time::{Duration, Instant};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use remex_client::{Browse, ExactItem, Excerpt, Moment};
use serde_json::json;

use super::browsing::Browsing;
use crate::commands::selection;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format, on_a_line};

/// Time without a result after which a search shows that it still runs.
const NOTE_INTERVAL: Duration = Duration::from_secs(5);

/// Find keys by a text in their names or values
#[derive(Debug, Args)]
#[command(after_help = "\
Searches all keys that you may read, at one revision. The text has no wildcards, and case does not
matter. For a value, the output has the first place: KEY:LINE:COLUMN: and the text around it.
Built-in objects of Kubernetes are searched as YAML.

Exit code 3 if nothing matches. Output formats: value (default, one line per key), ndjson, json
(one object of the API per page).

Examples:
  remex search timeout
  remex search db1.example.com --values
  remex search 8080 --prefix app/ --values --keys")]
pub(crate) struct Search {
    /// The text to find
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    text: String,
    /// Search only keys that start with P
    #[arg(long, value_name = "P")]
    prefix: Option<String>,
    /// Search the keys at a revision, an age such as 10m, or a time
    #[arg(long, alias = "rev", value_name = "TIME", value_parser = crate::options::moment)]
    at: Option<Moment>,
    /// Search the values too
    #[arg(long)]
    values: bool,
    /// Also search the values of Secrets of Kubernetes
    #[arg(long, requires = "values")]
    show_secrets: bool,
    /// Print only the keys, one per line
    #[arg(long, alias = "keys-only")]
    keys: bool,
    /// Stop after N keys
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
}

impl Search {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format =
            output::choose(globals.output, &[Format::Value, Format::Ndjson, Format::Json])?;
        let requester = Requester::open(globals)?;
        let prefix = self.prefix.as_deref().unwrap_or("");
        let mut browse = Browse::search(&self.text);
        (browse.in_values, browse.show_secrets) = (self.values, self.show_secrets);
        let mut pages = Browsing::new(prefix, browse, self.at, true, self.limit);
        let mut quiet_since = Instant::now();
        while let Some((page, response)) = pages.next(&requester).await? {
            let lines = page.items.iter().flat_map(|(item, excerpt)| {
                line(item, excerpt.as_ref().filter(|_| !self.keys), format)
            });
            match format {
                Format::Json => output::document(&response.body)?,
                _ => output::write(&lines.collect::<Vec<u8>>())?,
            }
            if !page.items.is_empty() {
                quiet_since = Instant::now();
            } else if pages.has_more() && quiet_since.elapsed() > NOTE_INTERVAL {
                globals.note("still searching; --prefix makes the search shorter");
                quiet_since = Instant::now();
            }
        }
        if pages.has_more() {
            globals.note(&format!("stopped at --limit {}; there may be more", pages.count));
        }
        if pages.count > 0 {
            return Ok(());
        }
        selection::note_wildcard_in_option(prefix, globals);
        Err(self.not_found(prefix))
    }

    fn not_found(&self, prefix: &str) -> Failure {
        let what = if self.values { "key or value" } else { "key" };
        let place = if prefix.is_empty() { String::new() } else { format!(" under '{prefix}'") };
        let failure =
            Failure::new(Exit::NotFound, format!("no {what}{place} contains '{}'", self.text));
        match (self.text.contains('*'), self.values) {
            (true, _) => failure.hint("the text has no wildcards, so * matches only itself"),
            (false, false) => failure.hint("add --values to search the values too"),
            (false, true) => failure,
        }
    }
}

fn line(item: &ExactItem, excerpt: Option<&Excerpt>, format: Format) -> Vec<u8> {
    if format == Format::Ndjson {
        let (key, revision) = (json!(item.key.to_string()), item.revision);
        let found = excerpt.map(|Excerpt { line, column, before, text, after, .. }| {
            let fields = json!({
                "line": line, "column": column, "before": before, "text": text, "after": after,
            });
            format!(",\"match\":{fields}")
        });
        let found = found.unwrap_or_default();
        return format!("{{\"key\":{key},\"revision\":{revision}{found}}}\n").into_bytes();
    }
    let Some(Excerpt { line, column, before, text, after, .. }) = excerpt else {
        return output::record(item.key.to_string().as_bytes());
    };
    let cut = if *column > before.chars().count() + 1 { "…" } else { "" };
    let place = format!("{}:{line}:{column}: {cut}{}{text}{after}", item.key, before.trim_start());
    (on_a_line(&place, usize::MAX) + "\n").into_bytes()
}
