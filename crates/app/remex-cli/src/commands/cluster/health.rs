//! `remex health`: checks whether nodes accept requests.

use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use remex_client::{Call, Client, Endpoint};
use tokio::time::{Instant, sleep};

use super::mixed_clusters;
use crate::options::Globals;
use crate::requester::look_up;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Time limit of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit of `--wait`, if `--timeout` is not given.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// With `--wait`: pause before all nodes are checked again.
const WAIT_PAUSE: Duration = Duration::from_millis(100);

const MIXED: &str = "the endpoints belong to different clusters";

/// Check whether nodes accept requests
#[derive(Debug, Args)]
#[command(after_help = "\
Checks every endpoint. A node is ready if it knows a leader, is up to date, and is neither starting
nor stopping. It is not ready if its disk hangs, or is too full for puts that the leader accepts.

Exit code 0 if all nodes are ready and belong to the same cluster, 8 if not.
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
    #[serde(skip)]
    cluster: Option<String>,
}

impl Health {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let endpoints = globals.endpoints()?;
        let deadline = Instant::now() + globals.timeout.unwrap_or(WAIT_MAX);
        let (reports, mixed) = loop {
            let checks = endpoints.iter().map(|it| check(it, deadline, endpoints.len() > 1));
            let mut reports = join_all(checks).await;
            let mixed = compare_clusters(&endpoints, &mut reports);
            let is_done = !self.wait || reports.iter().all(|report| report.ready);
            if is_done || Instant::now() + WAIT_PAUSE >= deadline {
                break (reports, mixed);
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
        if let Some(clusters) = mixed {
            let message = format!("{MIXED}: {}", output::on_a_line(&clusters, 1000));
            return Err(Failure::new(Exit::CheckFailed, message)
                .hint(format!("for the next steps, run: {}", globals.suggest("doctor"))));
        }
        if failed == 0 {
            return Ok(());
        }
        let message = format!("{failed} of {} nodes not ready", reports.len());
        Err(Failure::new(Exit::CheckFailed, message)
            .hint(format!("to see the reason, run: {}", globals.suggest("status"))))
    }
}

async fn check(endpoint: &Endpoint, deadline: Instant, needs_cluster: bool) -> Report {
    let left = || deadline.saturating_duration_since(Instant::now());
    look_up(endpoint, left()).await;
    let client = Client::for_node(endpoint.clone(), left().min(REQUEST_TIMEOUT));
    let mut error = client.send(&Call::read("/readyz")).await.err();
    let mut cluster = None;
    if needs_cluster && error.as_ref().is_none_or(|error| error.status.is_some()) {
        match client.node().await {
            Ok(node) => cluster = node.cluster_id,
            Err(failure) if failure.is_transient() => error = error.or(Some(failure)),
            // A proxy or a port for monitoring may serve only the health checks.
            Err(_) => {}
        }
    }
    let ready = error.is_none();
    let detail = error.map_or(String::new(), |error| error.problem.detail);
    Report { endpoint: endpoint.to_string(), ready, detail, cluster }
}

/// Describes the clusters if there are several. No node is ready then, because only the user knows the right cluster.
fn compare_clusters(endpoints: &[Endpoint], reports: &mut [Report]) -> Option<String> {
    let clusters = reports.iter().map(|report| report.cluster.as_deref());
    let mixed = mixed_clusters::describe(endpoints.iter().zip(clusters))?;
    for report in reports.iter_mut().filter(|report| report.ready) {
        let cluster = report.cluster.as_deref().unwrap_or("an unknown one");
        report.ready = false;
        report.detail = format!("{MIXED}, and this one to {cluster}");
    }
    Some(mixed)
}
