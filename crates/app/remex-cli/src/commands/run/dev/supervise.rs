//! Runs the nodes as child processes.
//!
//! A node stops when its standard input ends. `remex dev` closes the input to stop a node. If `remex dev` is
//! killed, the system closes the input.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use clap::ColorChoice;
use remex_client::{Call, Client, Endpoint};
use remex_daemon::settings;
use remex_input::lookup;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::process::{Child, Command};
use tokio::runtime::Builder;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::launch::{self, Cluster};
use super::layout::Member;
use super::{banner, sample};
use crate::runtime;
use crate::stop::{Input, Stop};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Label};

/// Time limit for the shutdown of a node.
const STOP_MAX: Duration = Duration::from_secs(10);
/// Time limit of a check whether a node is ready.
const READY_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval of the checks whether a node is ready.
const READY_INTERVAL: Duration = Duration::from_millis(50);
/// ANSI codes that distinguish the nodes: cyan, yellow, green, magenta, blue.
const COLORS: [u8; 5] = [36, 33, 32, 35, 34];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    Run,
    Stop,
    Kill,
}

/// Runs the nodes until Ctrl-C, or until all nodes have exited. `data_note` tells the user what happens to the data.
pub(super) fn run(cluster: &Cluster, data_note: &str, color: ColorChoice) -> Result<(), Failure> {
    let members = &cluster.layout.members;
    let endpoints = cluster.endpoints()?;
    let runtime = runtime::build(Builder::new_current_thread().enable_all())?;
    runtime.block_on(async {
        let mut stop = Stop::listen(Input::Ignored)?.with_terminal();
        let (order, orders) = watch::channel(Order::Run);
        let (mut nodes, mut process_ids) = (JoinSet::new(), Vec::new());
        for (number, member) in members.iter().enumerate() {
            let child = start(member, cluster)?;
            process_ids.push(child.id().expect("the child was not awaited yet"));
            let code = COLORS[number % COLORS.len()];
            let label = Label::new(&format!("{} |", member.name), code, color);
            nodes.spawn(supervise(label, child, orders.clone()));
        }
        let serve = async {
            tokio::select! {
                ended = until_end(&mut stop, &mut nodes) => return ended,
                () = all_ready(&endpoints) => {}
            }
            // Ctrl-C waits for the sample, because the next start would not complete it.
            let sample = sample::add(cluster).await?;
            let banner = banner::describe(cluster, &process_ids, data_note, &sample);
            // Writing fails only if the parent process has closed standard output.
            output::write(banner.as_bytes()).ok();
            until_end(&mut stop, &mut nodes).await
        };
        let result = serve.await;
        order.send_replace(Order::Stop);
        tokio::select! {
            () = all_exited(&mut nodes) => {}
            () = stop.requested() => {
                order.send_replace(Order::Kill);
                all_exited(&mut nodes).await;
            }
        }
        result
    })
}

/// Waits for Ctrl-C. Returns an error if all nodes exit before.
async fn until_end(stop: &mut Stop, nodes: &mut JoinSet<()>) -> Result<(), Failure> {
    tokio::select! {
        () = stop.requested() => Ok(()),
        () = all_exited(nodes) => {
            Err(Failure::new(Exit::Failure, "all nodes have exited")
                .remedy("the log lines above show why the nodes exited"))
        }
    }
}

/// Waits until all nodes have exited.
async fn all_exited(nodes: &mut JoinSet<()>) {
    while nodes.join_next().await.is_some() {}
}

fn start(member: &Member, cluster: &Cluster) -> Result<Child, Failure> {
    let failed =
        |error| Failure::new(Exit::Failure, format!("cannot start {}: {error}", member.name));
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    command.args(launch::arguments(member, cluster)).args(["--quiet", "--exit-with-parent"]);
    // The nodes share the terminal with the banner, which the log of a normal start would push out of sight.
    if !has_chosen_log_level(member, cluster) {
        command.arg("--log-level=warn");
    }
    launch::variables_per_node().for_each(|variable| {
        command.env_remove(variable);
    });
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        // Each node has its own process group. Otherwise Ctrl-C would send SIGINT to the nodes, too.
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(failed)
}

/// Returns whether an option, a variable or a settings file decides how much the node logs.
fn has_chosen_log_level(member: &Member, cluster: &Cluster) -> bool {
    let setting = settings::find("log-level").expect("the setting exists");
    let has_variable = std::env::var_os(setting.variable()).is_some_and(|level| !level.is_empty());
    let settings_file = cluster.directory.settings_file(&member.name);
    cluster.log_level.is_some() || has_variable || lookup::may_exist(Path::new(&settings_file))
}

/// Prints the log of a node, and stops the node on request. Returns when the node has exited.
async fn supervise(label: Label, mut child: Child, mut orders: watch::Receiver<Order>) {
    let input = child.stdin.take();
    let log = child.stderr.take().map(|log| tokio::spawn(print_log(log, label.clone())));
    let exited = tokio::select! {
        exited = child.wait() => Some(exited),
        _ = orders.wait_for(|order| *order != Order::Run) => None,
    };
    match exited {
        Some(Ok(status)) => label
            .note(&format!("this node exited unexpectedly ({status}); the other nodes continue")),
        Some(Err(error)) => {
            label.note(&format!("cannot find out whether this node still runs: {error}"))
        }
        None => {
            drop(input);
            let has_exited = tokio::select! {
                exited = timeout(STOP_MAX, child.wait()) => exited.is_ok(),
                _ = orders.wait_for(|order| *order == Order::Kill) => false,
            };
            if !has_exited {
                label.note("this node did not stop in time and is killed");
                if let Err(error) = child.kill().await {
                    label.note(&format!("cannot kill this node: {error}"));
                }
            }
        }
    }
    if let Some(log) = log {
        // The last lines of the log may arrive after the exit.
        log.await.ok();
    }
}

async fn print_log(log: impl AsyncRead + Unpin, label: Label) {
    let mut lines = BufReader::new(log).lines();
    loop {
        match lines.next_line().await {
            Ok(Some(line)) => label.note(&line),
            Ok(None) => return,
            Err(error) => {
                label.note(&format!("cannot read the log of this node any more: {error}"));
                return;
            }
        }
    }
}

/// Returns once every node accepts requests.
async fn all_ready(endpoints: &[Endpoint]) {
    for endpoint in endpoints {
        let client = Client::for_node(endpoint.clone(), READY_TIMEOUT);
        while client.send(&Call::read("/readyz")).await.is_err() {
            sleep(READY_INTERVAL).await;
        }
    }
}
