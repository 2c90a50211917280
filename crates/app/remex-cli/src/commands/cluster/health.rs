//! `remex health`: checks whether nodes accept requests.

use std::time::Duration;

use clap::Args;
use remex_client::{Call, Client, Endpoint};
use tokio::time::{Instant, sleep};

use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Time limit of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit of `--wait`, if `--timeout` is not given.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// With `--wait`: pause before all nodes are checked again.
const WAIT_PAUSE: Duration = Duration::from_millis(100);

/// Check whether nodes accept requests
#[derive(Debug, Args)]
#[command(after_help = "\
Checks every endpoint. A node is ready if it knows a leader, is up to date, and is neither starting
nor stopping. It is not ready if its disk hangs, or is too full for puts that the leader accepts.

Exit code 0 if all nodes are ready, 8 if not.
Output formats: value (default), json (one array for all endpoints).

Examples:
  remex health
  remex health --wait && remex put app/deployed true
  remex health --wait --timeout 30s -e http://10.0.0.1:7480,http://10.0.0.2:7480
  remex health -o json | jq '.[] | select(.ready | not)'")]
pub(crate) struct Health {
    /// Wait until all nodes are ready, for at most --timeout (default: 1m)
    #[arg(long)]
    wait: bool,
}

/// Whether a node accepts requests.
#[derive(Debug, PartialEq, Eq, serde::Serialize)]
struct Report {
    endpoint: String,
    ready: bool,
    /// Why the node is not ready. Empty for a ready node.
    detail: String,
}

impl Health {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let endpoints = globals.endpoints()?;
        let deadline = Instant::now() + globals.timeout.unwrap_or(WAIT_MAX);
        let reports = loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let reports = check(&endpoints, left.min(REQUEST_TIMEOUT)).await;
            let is_done = !self.wait || reports.iter().all(|report| report.ready);
            if is_done || Instant::now() + WAIT_PAUSE >= deadline {
                break reports;
            }
            sleep(WAIT_PAUSE).await;
        };
        if format == Format::Json {
            output::json(&reports)?;
        } else {
            for report in &reports {
                let state = if report.ready { "ready" } else { "not ready" };
                let detail = output::on_a_line(&report.detail, 300);
                output::line(format!("{} {state} {detail}", report.endpoint).trim_end())?;
            }
        }
        let failed = reports.iter().filter(|report| !report.ready).count();
        if failed == 0 {
            return Ok(());
        }
        let message = format!("{failed} of {} nodes not ready", reports.len());
        Err(Failure::new(Exit::CheckFailed, message)
            .hint(format!("to see the reason, run: {}", globals.suggest("status"))))
    }
}

/// Checks all endpoints at the same time.
async fn check(endpoints: &[Endpoint], timeout: Duration) -> Vec<Report> {
    let start = |endpoint: &Endpoint| {
        let client = Client::for_node(endpoint.clone(), timeout);
        tokio::spawn(async move { client.send(&Call::read("/readyz")).await })
    };
    let requests: Vec<_> = endpoints.iter().map(start).collect();
    let mut reports = Vec::with_capacity(endpoints.len());
    for (endpoint, request) in endpoints.iter().zip(requests) {
        let result = request.await.expect("a request does not panic");
        let ready = result.is_ok();
        let detail = result.err().map_or(String::new(), |error| error.problem.detail);
        reports.push(Report { endpoint: endpoint.to_string(), ready, detail });
    }
    reports
}
