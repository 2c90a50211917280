//! `remex incr`: adds to a number.

use clap::Args;
use remex_client::Patch;
use remex_ops::json::Json;

use crate::options::Globals;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Add to a number, and print the sum
#[derive(Debug, Args)]
#[command(after_help = "\
The increment is atomic, and is applied once even if a node fails. A missing key or field starts at
0. The sum is exact: it has up to 1000 digits, and is never rounded. The key keeps its lease.

Exit code 4 if the value is not a number.
Output formats: value (default), json (the object of the API).

Examples:
  remex incr builds/next
  remex incr stock/chairs -4
  remex incr app/config 2 --path /replicas")]
pub(crate) struct Incr {
    /// The key
    key: String,
    /// The amount, such as 5, -1 or 0.25
    #[arg(value_name = "N", default_value = "1", allow_negative_numbers = true, value_parser = amount)]
    amount: String,
    /// Add to this part of a JSON value, such as /stats/hits
    #[arg(long, value_name = "POINTER", value_parser = crate::options::pointer)]
    path: Option<String>,
}

impl Incr {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let patch = Patch::increment(&self.path.unwrap_or_default(), self.amount);
        let result = super::patch::send(&self.key, &patch, format, globals).await?;
        result.number.filter(|_| format == Format::Value).map_or(Ok(()), |sum| output::line(&sum))
    }
}

fn amount(text: &str) -> Result<String, &'static str> {
    let number = text.strip_prefix('+').unwrap_or(text);
    let is_number = number.starts_with(|first: char| first == '-' || first.is_ascii_digit())
        && Json::parse(number.as_bytes()).is_ok();
    is_number.then(|| text.to_owned()).ok_or("use a number such as 1, -5 or 0.25")
}
