//! `remex get`: reads a key.

use clap::Args;
use remex_client::{Get as GetOptions, Response};

use crate::options::Globals;
use crate::session::Session;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Read a key
#[derive(Debug, Args)]
#[command(after_help = "\
Prints exactly the stored bytes. On a terminal, control characters are escaped, and a line break
follows if the value has none at its end.

Exit code 3 if the key does not exist. Then nothing is printed on standard output.
Output formats: value (default), json (the object of the API).
With --meta: table on a terminal, otherwise json.

Examples:
  remex get app/config
  remex get app/config --meta
  remex get app/config --rev 41
  remex get app/config -o json | jq .value
  remex get app/logo > logo.png")]
pub(crate) struct Get {
    /// The key
    key: String,
    /// Read the value that the key had at this revision
    #[arg(long, value_name = "R", value_parser = crate::options::revision)]
    rev: Option<u64>,
    /// Also print revision, version, type and size
    #[arg(long)]
    meta: bool,
}

impl Get {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let first = if self.meta { Format::Table } else { Format::Value };
        let format = output::choose(globals.output, &[first, Format::Json])?;
        let session = Session::open(globals)?;
        let get = GetOptions {
            consistency: globals.consistency,
            min_revision: None,
            revision: self.rev,
            meta: format == Format::Json,
        };
        let response = session.send(&get.call(&self.key)?).await?;
        if format == Format::Json {
            return output::document(&response.body);
        }
        if format == Format::Table {
            return output::write(table(&self.key, &response).as_bytes());
        }
        output::write(&response.body)?;
        if output::is_terminal() && !response.body.ends_with(b"\n") {
            output::write(b"\n")?;
        }
        Ok(())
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
