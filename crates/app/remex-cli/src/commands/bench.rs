//! `remex bench`: measures the speed of a cluster.

use std::io::IsTerminal;
use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use remex_bench::{Failed, Operation, Plan, Protocol};
use remex_client::{Call, Consistency, Method};
use serde_json::{Value, json};

use super::cluster::status::{self, Cause};
use crate::commands::dry_run::{self, DryRun};
use crate::commands::transfer::counted;
use crate::options::Globals;
use crate::requester::{Requester, look_up, request_timeout};
use crate::runtime;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::version::DEBUG_BUILD_REMEDY;

/// Time limit for requesting the state of the cluster after a benchmark without results.
const STATE_TIMEOUT: Duration = Duration::from_secs(1);

const NO_RESPONSE: &str = "no node responded during the measurement";

/// Measure the speed of a cluster
#[derive(Debug, Args)]
#[command(after_help = "\
Without --rate, each client sends its next request after the last response (closed loop). With
--rate, requests are due at that rate, and their latency includes the time that they wait for a
client (open loop). The keys are the prefix and eight digits, chosen at random. Writes and --fill
replace such keys, and leave them in the store.

heartbeat first writes its keys under bench/registry/leases/kube-node-lease/. Its defaults are
gRPC, 512 clients, one watcher and values of 500 bytes. With --prefix / it writes among the
leases of a real Kubernetes, so use that only on a test store.

Exit code 6 if no request succeeded, 1 if the server rejected the requests or a watcher missed
a heartbeat.
Output formats: table (default on a terminal), json (default otherwise).

Examples:
  remex bench put
  remex bench get --fill --clients 128
  remex bench put --clients 1 --watchers 1000
  remex bench list --fill --list-keys 500 --value-bytes 4KiB --keys 10000
  remex bench heartbeat --rate 10000
  remex bench cas --protocol grpc -e http://127.0.0.1:2379
  remex bench mixed --rate 5000 --read-ratio 0.8 --duration 1m
  remex bench put -e http://127.0.0.1:7480,http://127.0.0.1:7490,http://127.0.0.1:7500
  remex del --prefix bench/ --yes")]
pub(crate) struct Bench {
    #[command(flatten)]
    plan: Plan,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Bench {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let plan = Plan {
            endpoints: crate::options::without_prefix(globals.endpoints()?)?,
            stale: globals.consistency == Consistency::Stale,
            timeout: globals.timeout.unwrap_or_else(request_timeout),
            ..self.plan
        };
        let plan = plan
            .complete()
            .map_err(|(problem, hint)| Failure::new(Exit::Usage, problem).hint(hint))?;
        if self.dry_run.is_on {
            return preview(&Requester::open(globals)?, &plan).await;
        }
        // The first lookup of a host name is no part of the measurement.
        let limit = globals.timeout.unwrap_or(std::time::Duration::MAX);
        join_all(plan.endpoints.iter().map(|endpoint| look_up(endpoint, limit))).await;
        runtime::raise_open_files_limit();
        let show_progress = !globals.quiet && std::io::stderr().is_terminal();
        let protocol = plan.protocol;
        let report = remex_bench::run(plan, show_progress)
            .await
            .map_err(|failed| failure(failed, globals))?;
        if format == Format::Json {
            output::json(&report)?;
        } else {
            output::write(report.table(output::table).as_bytes())?;
        }
        if let Some(warning) =
            debug_warning(cfg!(debug_assertions), report.has_debug_node).filter(|_| report.ops > 0)
        {
            output::note_line(&warning);
        }
        if let Some(error) = report.warmup_error.as_ref().filter(|_| report.ops > 0) {
            output::note_line(&format!("warning: a request failed during the warm-up: {error}"));
        }
        if report.ops == 0 && protocol == Protocol::Grpc {
            // The server can be etcd, which has no native API that could explain the reason.
            return Err(no_success(report.last_error.as_deref(), &check_endpoints(globals)));
        }
        if report.ops == 0 {
            return Err(no_result(globals, report.last_error.as_deref()).await);
        }
        if let Some(missing) = report.heartbeats.map(|it| it.missing_events).filter(|it| *it > 0) {
            let cause = report.last_error.map(|error| format!(": {error}")).unwrap_or_default();
            let message =
                format!("the watchers did not receive {}{cause}", counted(missing, "update"));
            return Err(Failure::new(Exit::Failure, message).hint(
                "if the cluster is overloaded, lower --rate, or wait longer with --timeout",
            ));
        }
        Ok(())
    }
}

fn debug_warning(is_debug_build: bool, has_debug_node: bool) -> Option<String> {
    let cause = match (is_debug_build, has_debug_node) {
        (true, true) => "this program and a node are debug builds",
        (true, false) => "this program is a debug build",
        (false, true) => "a node runs a debug build",
        (false, false) => return None,
    };
    Some(format!("warning: the rates are too low, because {cause}; {DEBUG_BUILD_REMEDY}"))
}

async fn preview(requester: &Requester<'_>, plan: &Plan) -> Result<(), Failure> {
    let (verb, word) = match plan.operation {
        Operation::Get | Operation::List if !plan.fill => ("read", "read"),
        _ => ("write", "create or replace"),
    };
    let ask = async |call| requester.send(&call).await?.json::<Value>();
    if ask(Call::read("/v1/auth/status")).await?["enabled"] == true {
        let caller = ask(Call::read("/v1/auth/whoami")).await?;
        let access = json!({ "user": caller["user"], "verb": verb, "prefix": plan.prefix });
        let decision =
            ask(Call::write(Method::POST, "/v1/auth/check").body(access.to_string())).await?;
        if decision["allowed"] != true {
            return Err(Failure::new(
                Exit::Denied,
                decision["reason"].as_str().unwrap_or_default(),
            ));
        }
    }
    let keys = counted(plan.keys, "key");
    dry_run::print(requester.globals, &[format!("{word} up to {keys} under '{}'", plan.prefix)])
}

/// Returns the hint for a server that may be etcd. With a wrong port or without TLS, gRPC only reports a broken connection.
fn check_endpoints(globals: &Globals) -> String {
    let status = globals.suggest("status");
    format!("check --endpoints, TLS, and that the cluster has a leader; for Remex, run: {status}")
}

/// Returns the error for a request that ends the benchmark.
fn failure(failed: Failed, globals: &Globals) -> Failure {
    let Some(hint) = failed.hint else {
        return Failure::new(Exit::Unavailable, failed.detail).hint(check_endpoints(globals));
    };
    let message = format!("the server rejected the requests: {}", failed.detail);
    if ["unauthenticated", "denied"].contains(&failed.code.as_str()) {
        return Failure::new(Exit::Denied, message).token_hint(
            "use --token-file with a token that may read and write the keys of --prefix",
        );
    }
    Failure::new(Exit::Failure, message).hint(hint)
}

/// Returns the error for a benchmark without any successful request. If none has failed either, the measurement may be too short.
fn no_success(cause: Option<&str>, hint: &str) -> Failure {
    let message = format!("no request succeeded: {}", cause.unwrap_or(NO_RESPONSE));
    let longer = if cause.is_none() { "raise --duration, or " } else { "" };
    Failure::new(Exit::Unavailable, message).hint(format!("{longer}{hint}"))
}

/// Like [`no_success`], but the state of the cluster explains the reason better than a timeout does.
async fn no_result(globals: &Globals, last_error: Option<&str>) -> Failure {
    let hint = format!("check the cluster: {}", globals.suggest("status"));
    let cluster = match Requester::open(globals) {
        Ok(requester) => {
            requester.client.send_within(&Call::read("/v1/cluster"), STATE_TIMEOUT).await
        }
        Err(failure) => return failure,
    };
    match cluster.and_then(|it| Ok(status::check(&it.json()?, &Cause::read(&it), globals))) {
        Ok(Ok(())) => no_success(last_error, &hint),
        Ok(Err(state)) => Failure { hint: state.hint, ..no_success(Some(&state.message), &hint) },
        Err(error) => no_success(Some(&error.problem.detail), &hint),
    }
}
