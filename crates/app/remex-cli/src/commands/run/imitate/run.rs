//! Runs a node that was started with the command line of another store (`remex as`). Uses the
//! server of `remex serve`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use remex::{Node, offline};
use remex_client::{Call, Client, Method};
use remex_daemon::foreign_files;
use remex_daemon::settings::Flags;
use remex_dialects::{JoinRequest, Plan, RunMode};
use remex_input::lookup;
use remex_input::path::expand_home;
use tokio::runtime::Builder;
use tokio::time::sleep;

use super::native;
use super::serve_options::ServeOptions;
use crate::options::Globals;
use crate::process;
use crate::runtime;
use crate::stop::Input;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::commands::imitate::run";

/// Time limit of one request to join a cluster: the same as for a membership change.
const JOIN_TIMEOUT: Duration = Duration::from_secs(35);
/// Interval of checks whether the node has become a member.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Number of checks whether the node has become a member, between two join requests.
const CHECKS: u32 = 10;

/// Runs the node that a command line of another store describes. Returns when the node stops.
pub(super) fn run(plan: Plan, options: &ServeOptions, globals: &Globals) -> Result<(), Failure> {
    for folder in &plan.folders {
        lookup::find(folder)?;
        fs::create_dir_all(folder).map_err(|error| {
            Failure::new(Exit::Failure, format!("cannot create {}: {error}", folder.display()))
                .remedy("name a writable directory, or create the directory yourself")
        })?;
    }
    let mut run = process::RunOptions {
        config: options.config.clone(),
        input: if options.exit_with_parent { Input::EndStops } else { Input::Ignored },
        notes: native::notes(&plan, globals.quiet),
        ..process::RunOptions::default()
    };
    let flags = Flags(plan.settings.clone());
    let data_dir = Path::new(plan.setting("data-dir").unwrap_or_default());
    let data_dir = expand_home(data_dir).map_err(Failure::usage)?;
    match plan.run_mode {
        RunMode::Serve => {}
        RunMode::ServeUntilEnter { ready } => {
            run.input = Input::EnterStops;
            run.greeting = Some(format!("{ready}\n"));
            if !globals.quiet && !offline::is_member(&data_dir) {
                run.notes.extend(native::invitation_notes(&plan));
            }
        }
        RunMode::ServeAndJoin(request) => run.background = Some(Box::pin(join(request, data_dir))),
        RunMode::CreateCluster { done } => {
            run.notes.iter().for_each(|line| output::note(line));
            create_cluster(flags, run.config.as_deref())?;
            return output::line(done);
        }
    }
    process::run(flags, run, globals)
}

/// Creates a cluster of one node in the data directory, and stops the node. Does not change the data
/// directory of a member.
fn create_cluster(flags: Flags, config: Option<&Path>) -> Result<(), Failure> {
    let (layers, server) = remex_daemon::settings::read(flags, config)?;
    let mut config = server.node;
    config.client_url = server.advertise.unwrap_or_default();
    if offline::is_member(&config.data_dir) {
        return Ok(());
    }
    foreign_files::check(&config, &layers.files())?;
    runtime::build(Builder::new_multi_thread().worker_threads(1).enable_all())?.block_on(async {
        let node = Box::pin(Node::open(config)).await.map_err(remex_daemon::Failure::from)?;
        node.shutdown().await.map_err(remex_daemon::Failure::from)?;
        Ok(())
    })
}

/// Sends join requests to another node until this node is a member of the same cluster. A member sends
/// them too, because it may have created a cluster of its own at an earlier start. The same problem is
/// logged only once.
///
/// # Errors
/// Returns an error if this node already has the data of another cluster than the one to join.
async fn join(request: JoinRequest, data_dir: PathBuf) -> Result<(), Failure> {
    let JoinRequest { node, path, body } = request;
    let token = crate::options::credentials::token_of_variables()?;
    let client = Client::for_node(node.clone().with_token(token), JOIN_TIMEOUT);
    let call = Call::write(Method::POST, path)
        .header("content-type", "application/json")
        .body(body.into_bytes());
    let mut logged = String::new();
    loop {
        let sent = client.send(&call).await;
        let is_accepted = sent.is_ok();
        if let Err(error) = sent {
            let has_other_data = error.code == "other_cluster";
            let problem = error.problem.text.unwrap_or(error.problem.detail);
            let is_member = offline::is_member(&data_dir);
            if is_member && has_other_data {
                return Err(Failure::new(Exit::Protected, problem));
            }
            if problem != logged && is_member {
                tracing::info!(
                    target: LOG_TARGET,
                    %node, problem, "this node already belongs to a cluster, but the other node did not confirm that it is the same one, still retrying"
                );
            } else if problem != logged {
                tracing::warn!(
                    target: LOG_TARGET,
                    %node, problem, "request to join the cluster failed, still retrying"
                );
            }
            logged = problem;
        }
        for _ in 0..CHECKS {
            if is_accepted && offline::is_member(&data_dir) {
                return Ok(());
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}
