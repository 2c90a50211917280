//! `remex audit`: prints the audit log.

use std::time::Duration;

use clap::Args;
use remex_client::Call;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::options::Globals;
use crate::session::Session;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Interval at which `--follow` asks for new records.
const PAUSE: Duration = Duration::from_millis(200);

/// Show who changed what, and when
#[derive(Debug, Args)]
#[command(after_help = "\
The cluster always records administration. It records changes of keys for each prefix with the
setting audit-keys, and their values only with audit-values. The settings audit-age and audit-bytes
limit the log. With users, this command needs the role root.

With --follow, the command continues on another endpoint if a node fails. It runs until Ctrl-C or
the end of --timeout.

Output formats: table (default on a terminal), json (one record per line).

Examples:
  remex audit
  remex settings audit-keys on --prefix app/
  remex audit --follow --from 1200 -o json")]
pub(crate) struct Audit {
    /// Also print new records as they are added
    #[arg(short, long)]
    follow: bool,
    /// Start at the record with this sequence number
    #[arg(long, value_name = "N", default_value_t = 1)]
    from: u64,
}

#[derive(Debug, Deserialize)]
struct Record {
    sequence: u64,
    time: Option<String>,
    action: String,
    user: Option<String>,
    credential: String,
    address: Option<String>,
    request_id: Option<String>,
    detail: Option<String>,
    key: Option<Box<RawValue>>,
    value: Option<Box<RawValue>>,
}

impl Audit {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let session = Session::open(globals)?;
        let (mut from, mut first_newest, mut is_failing) = (self.from, None, false);
        loop {
            let call = Call::read("/v1/audit?page").query("from", &from.to_string());
            let response = match session.send(&call).await {
                Err(error) if self.follow && first_newest.is_some() && error.is_transient() => {
                    if session.time_left(PAUSE).is_zero() {
                        return if is_failing { Err(error.into()) } else { Ok(()) };
                    }
                    if !std::mem::replace(&mut is_failing, true) {
                        globals
                            .note(&format!("cannot read the audit log, still retrying: {error}"));
                    }
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
                response => response?,
            };
            is_failing = false;
            let newest = response.number("remex-audit-sequence").unwrap_or_default();
            from = from.max(print(&response.body, format)?.unwrap_or(newest).saturating_add(1));
            let end = *first_newest.get_or_insert(newest);
            if from > end && (!self.follow || session.time_left(Duration::MAX) < 2 * PAUSE) {
                return Ok(());
            }
            if from > newest {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Prints a page. Returns the sequence number of its last record.
fn print(page: &[u8], format: Format) -> Result<Option<u64>, Failure> {
    let records: Result<Vec<Record>, _> =
        serde_json::Deserializer::from_slice(page).into_iter().collect();
    let records = records.map_err(|error| {
        Failure::new(Exit::Failure, format!("the node sent an invalid audit record: {error}"))
    })?;
    let last = records.last().map(|record| record.sequence);
    match format {
        Format::Json => output::write(page)?,
        _ => records.into_iter().try_for_each(|record| output::line(&describe(record)))?,
    }
    Ok(last)
}

fn describe(record: Record) -> String {
    let Record { sequence, action, credential, .. } = record;
    let [time, address, request, subject] = [
        record.time,
        record.address,
        record.request_id,
        record.key.map(|key| key.to_string()).or(record.detail),
    ]
    .map(|text| text.unwrap_or_else(|| "-".to_owned()));
    let user = record.user.unwrap_or_else(|| format!("({credential})"));
    let value = record.value.map(|value| format!(" = {value}")).unwrap_or_default();
    output::on_a_line(
        &format!("{sequence}  {time}  {user}  {address}  {request}  {action}  {subject}{value}"),
        8192,
    )
}
