//! The members of one store on [`Machines`]. Their clients are programs, because this process is outside of their network.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use remex_testkit::cluster::{Logs, Process};
use serde_json::Value;

use super::machines::{CLIENTS, Machines, host};
use crate::cluster::{NODES, Store};
use crate::process::output;
use crate::run::Run;
use crate::wait;

const TIMEOUT: Duration = Duration::from_secs(1800);

#[derive(Debug)]
pub(super) struct Members {
    store: Store,
    program: PathBuf,
    /// Dropping a process kills it, which must happen before its machine is removed.
    pub(super) processes: [Option<Process>; NODES],
    pub(super) machines: Machines,
}

impl Members {
    pub(super) fn create(run: &Run, store: Store) -> anyhow::Result<Self> {
        let machines = Machines::create(run.directory.path())?;
        Ok(Self { store, program: run.program(store)?, processes: Default::default(), machines })
    }

    /// Starts members, and waits until each one accepts a put.
    pub(super) fn start(&mut self, members: &[usize]) -> anyhow::Result<()> {
        let directory = self.machines.directory.path();
        let peers = Vec::from_iter((0..NODES).map(|it| format!("n{it}=http://{}:2380", host(it))));
        for &member in members {
            let mut command = Machines::command(member, &self.program);
            if self.store == Store::Remex {
                command.args(["as", "etcd"]);
            }
            let options = format!(
                "--name n{member} --initial-cluster {} --quota-backend-bytes 8589934592 --snapshot-count 10000 \
                 --listen-client-urls {url}:2379 --advertise-client-urls {url}:2379 \
                 --listen-peer-urls {url}:2380 --initial-advertise-peer-urls {url}:2380 --data-dir",
                peers.join(","),
                url = format_args!("http://{}", host(member)),
            );
            command.args(options.split(' ')).arg(directory.join(format!("{member}/data")));
            command.env_remove("REMEX_SEGMENT_BYTES");
            let logs = Logs::new(directory, &format!("n{member}"));
            self.processes[member] = Some(Process::launch(command, &logs)?);
        }
        for &member in members {
            wait::until("the first put", TIMEOUT, || {
                wait::sleep(Duration::from_millis(100))?;
                Ok(call(member, "kv/put", r#"{"key":"eA=="}"#).ok())
            })?;
        }
        Ok(())
    }

    /// Makes the call of `etcdctl snapshot save`.
    pub(super) fn back_up(&self, member: usize) -> anyhow::Result<()> {
        let empty_message = self.machines.directory.path().join("request");
        std::fs::write(&empty_message, [0; 5])?;
        let mut command = curl(member, "etcdserverpb.Maintenance/Snapshot", TIMEOUT);
        command.args(
            "--http2-prior-knowledge -H content-type:application/grpc -D - -o /dev/null".split(' '),
        );
        let headers =
            output(command.arg("--data-binary").arg(format!("@{}", empty_message.display())))?;
        ensure!(headers.contains("grpc-status: 0"), "the backup has failed: {headers}");
        Ok(())
    }
}

pub(super) fn leader() -> anyhow::Result<usize> {
    let leads =
        |member: &usize| status(*member).is_ok_and(|it| it["leader"] == it["header"]["member_id"]);
    wait::until("a leader", TIMEOUT, || Ok((0..NODES).find(leads)))
}

pub(super) fn term(member: usize) -> anyhow::Result<f64> {
    Ok(status(member)?["raftTerm"].as_str().context("the status has no term")?.parse()?)
}

fn status(member: usize) -> anyhow::Result<Value> {
    call(member, "maintenance/status", "{}")
}

fn call(member: usize, method: &str, body: &str) -> anyhow::Result<Value> {
    let mut command = curl(member, &format!("v3/{method}"), Duration::from_secs(10));
    Ok(serde_json::from_str(&output(command.args(["--data", body]))?)?)
}

fn curl(member: usize, path: &str, timeout: Duration) -> Command {
    let mut command = Machines::command(CLIENTS, Path::new("curl"));
    command.args(["-fsS", "--noproxy", "*", "--max-time", &timeout.as_secs().to_string()]);
    command.arg(format!("http://{}:2379/{path}", host(member)));
    command
}
