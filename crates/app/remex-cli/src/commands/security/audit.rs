//! `remex audit`: prints the audit log.

use std::time::Duration;

use clap::Args;
use remex_client::{Call, Code, Error, Outcome, Response};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::options::Globals;
use crate::requester::{Requester, request_timeout};
use crate::terminal::exit::Failure;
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

/// A response with records.
struct Page {
    records: Vec<Record>,
    response: Response,
}

impl Audit {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let requester = Requester::open(globals)?;
        let mut from = self.from;
        let mut page = match self.follow {
            true => requester.begin(|| self.read(&requester, from)).await?,
            false => self.read(&requester, from).await?,
        };
        let end = page.newest();
        if from > end.saturating_add(1) {
            globals.note(&format!("--from takes the number of a record, and the newest is {end}"));
        }
        loop {
            let newest = page.newest();
            from = from.max(page.print(format)?.unwrap_or(newest).saturating_add(1));
            if from > end && (!self.follow || requester.time_left(Duration::MAX) < 2 * PAUSE) {
                return Ok(());
            }
            if from > newest {
                tokio::time::sleep(PAUSE).await;
            }
            let Some(next) = self.read_next(&requester, from).await? else { return Ok(()) };
            page = next;
        }
    }

    /// Reads a page. With `--follow`, retries during an outage, and returns `None` at the end of `--timeout`.
    async fn read_next(&self, requester: &Requester<'_>, from: u64) -> Result<Option<Page>, Error> {
        let mut is_failing = false;
        loop {
            let error = match self.read(requester, from).await {
                Err(error) if self.follow && requester.client.is_interruption(&error) => error,
                page => return page.map(Some),
            };
            if requester.time_left(PAUSE).is_zero() {
                return if is_failing { Err(error) } else { Ok(None) };
            }
            if !std::mem::replace(&mut is_failing, true) {
                let note = format!("cannot read the audit log, still retrying: {error}");
                requester.globals.note(&note);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn read(&self, requester: &Requester<'_>, from: u64) -> Result<Page, Error> {
        let call = Call::read("/v1/audit?page").query("from", &from.to_string());
        requester.print_verbose(&call);
        // With `--follow`, a request on a dead connection must not use up a long `--timeout`.
        let limit = if self.follow { request_timeout() } else { Duration::MAX };
        let timeout = requester.time_left(request_timeout()).min(limit);
        let response = requester.client.send_within(&call, timeout).await?;
        let records: Result<Vec<Record>, _> =
            serde_json::Deserializer::from_slice(&response.body).into_iter().collect();
        let records = records.map_err(|error| {
            let detail = format!("the node sent an invalid audit record: {error}");
            Error::new(Code::BAD_RESPONSE, Outcome::NotApplied, detail)
        })?;
        Ok(Page { records, response })
    }
}

impl Page {
    /// Returns the sequence number of the newest record of the cluster.
    fn newest(&self) -> u64 {
        self.response.number("remex-audit-sequence").unwrap_or_default()
    }

    /// Prints the records. Returns the sequence number of the last one.
    fn print(self, format: Format) -> Result<Option<u64>, Failure> {
        let last = self.records.last().map(|record| record.sequence);
        match format {
            Format::Json => output::write(&self.response.body)?,
            _ => self.records.into_iter().try_for_each(|it| output::line(&describe(it)))?,
        }
        Ok(last)
    }
}

fn describe(record: Record) -> String {
    let Record { sequence, action, credential, .. } = record;
    let reason = match (action.as_str(), &record.detail) {
        ("key.put" | "key.delete", Some(reason)) => format!("  ({reason})"),
        _ => String::new(),
    };
    let [time, address, request, subject] = [
        record.time,
        record.address,
        record.request_id,
        record.key.map(|key| key.to_string()).or(record.detail),
    ]
    .map(|text| text.unwrap_or_else(|| "-".to_owned()));
    let user = match &record.user {
        Some(name) => output::account_name(name),
        None => format!("({credential})"),
    };
    let value = record.value.map(|value| format!(" = {value}")).unwrap_or_default();
    output::on_a_line(
        &format!(
            "{sequence}  {time}  {user}  {address}  {request}  {action}  {subject}{reason}{value}"
        ),
        8192,
    )
}
