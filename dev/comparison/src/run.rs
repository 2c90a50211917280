//! The state of one run: its programs, its scale and its results. It starts the clusters and the loads of all parts.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use remex_testkit::cluster::{Logs, Process};
use tempfile::TempDir;

use crate::cluster::{Cluster, Layout, NODES, Store, Target};
use crate::process::sync_file_system;
use crate::report::Report;
use crate::results::Results;
use crate::slow_disk::SlowDisk;
use crate::usage::Usage;
use crate::wait;

/// With `--quick`, no warm-up or measurement takes longer.
const QUICK_TIME_MAX: Duration = Duration::from_secs(1);

/// Short loads and failovers are measured this many times.
const ROUNDS: usize = 3;

/// Time limit for one request of a load.
const REQUEST_TIMEOUT: &str = "60s";

/// Time limit for a load, not counting its measurement. A fill of the largest store must fit into it.
const LOAD_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) remex: PathBuf,
    pub(crate) etcd: Option<PathBuf>,
    pub(crate) api_server: PathBuf,
    pub(crate) is_quick: bool,
    pub(crate) size_percent: u64,
    /// Contains all data of the run.
    pub(crate) directory: TempDir,
    pub(crate) begin: Instant,
    pub(crate) results: Results,
}

impl Run {
    pub(crate) fn stores(&self) -> Vec<Store> {
        [Store::Remex].into_iter().chain(self.etcd.as_ref().map(|_| Store::Etcd)).collect()
    }

    /// Scales a number of keys, watchers or requests per second.
    pub(crate) fn scale(&self, count: u64) -> u64 {
        (count * self.size_percent).div_ceil(100)
    }

    pub(crate) fn rounds(&self) -> usize {
        if self.is_quick { 1 } else { ROUNDS }
    }

    pub(crate) fn time(&self, seconds: u64) -> Duration {
        let time = Duration::from_secs(seconds);
        if self.is_quick { QUICK_TIME_MAX.min(time / 5) } else { time }
    }

    pub(crate) fn show(&self, text: &str) {
        let seconds = self.begin.elapsed().as_secs();
        eprintln!("{:2}:{:02} {text}", seconds / 60, seconds % 60);
    }

    pub(crate) fn record(&mut self, figure: &str, target: Target, value: f64) {
        self.show(&format!("  {figure}, {}: {value:.1}", target.name()));
        self.results.add(figure, target, value);
    }

    /// Adds a remark below the table of the current part.
    pub(crate) fn note(&mut self, target: Target, text: &str) {
        let note = format!("{}: {text}", target.name());
        self.show(&format!("  {note}"));
        self.results.add_note(note);
    }

    /// Records the rate, the latencies and the errors of a long load.
    pub(crate) fn record_requests(
        &mut self,
        name: &str,
        target: Target,
        report: &Report,
    ) -> anyhow::Result<()> {
        let errors: u64 = report.errors().map(|(_, count)| count).sum();
        self.record(&format!("{name}.errors"), target, errors as f64);
        report.problems().iter().for_each(|problem| self.note(target, problem));
        report.check()?;
        for (figure, pointer) in
            [("rate", "/ops_per_s"), ("p99", "/latency_ms/p99"), ("p99-9", "/latency_ms/p99_9")]
        {
            self.record(&format!("{name}.{figure}"), target, report.figure(pointer)?);
        }
        Ok(())
    }

    /// Reports the failure of a step, so that the run can continue without its figures.
    pub(crate) fn attempt(
        &mut self,
        what: &str,
        step: impl FnOnce(&mut Self) -> anyhow::Result<()>,
    ) {
        if let Err(error) = wait::check_interrupt().and_then(|()| step(self)) {
            let failure = format!("{what}: {error:#}");
            self.show(&format!("  FAILED: {failure}"));
            self.results.add_failure(failure.lines().next().unwrap_or(what));
        }
    }

    /// Runs a step on a new cluster of each store.
    pub(crate) fn on_each_store(
        &mut self,
        step: impl Fn(&mut Self, &mut Cluster) -> anyhow::Result<()>,
    ) {
        for store in self.stores() {
            self.attempt(&format!("{store:?}"), |run| {
                let mut cluster = run.start(store, None)?;
                let result = step(run, &mut cluster);
                cluster.check_running().and(result)
            });
        }
    }

    pub(crate) fn program(&self, store: Store) -> anyhow::Result<PathBuf> {
        match store {
            Store::Remex => Ok(self.remex.clone()),
            Store::Etcd => self.etcd.clone().context("the run has no etcd"),
        }
    }

    pub(crate) fn start(&self, store: Store, disk: Option<&SlowDisk>) -> anyhow::Result<Cluster> {
        self.start_with(store, Layout { nodes: NODES, round_trip: None, disk: disk.cloned() })
    }

    pub(crate) fn start_with(&self, store: Store, layout: Layout) -> anyhow::Result<Cluster> {
        let program = self.program(store)?;
        // The disk must first finish the removal of the last cluster.
        sync_file_system(self.directory.path())?;
        Cluster::start(store, program, layout, self.directory.path())
    }

    /// Writes the keys in the largest batches that the store accepts, and waits until it is quiet.
    pub(crate) fn fill(&self, cluster: &Cluster, keys: &str) -> anyhow::Result<()> {
        let target = if cluster.store == Store::Remex { Target::Http } else { Target::Etcd };
        self.show(&format!("  filling {:?}: {keys}", cluster.store));
        // `remex bench` prints no report if it cannot write all keys.
        let load = format!("get --fill {keys}");
        self.bench(cluster, target, &load, Duration::ZERO, Duration::from_millis(1))?;
        cluster.settle()
    }

    /// Runs `remex bench`. The leader is the first endpoint, so a single client uses it.
    pub(crate) fn bench(
        &self,
        cluster: &Cluster,
        target: Target,
        load: &str,
        warmup: Duration,
        duration: Duration,
    ) -> anyhow::Result<Report> {
        let mut endpoints = cluster.addresses();
        endpoints.rotate_left(cluster.wait_leader()?);
        self.bench_at(cluster, &endpoints, target, load, warmup, duration)
    }

    /// Runs `remex bench` on some nodes of the cluster.
    pub(crate) fn bench_at(
        &self,
        cluster: &Cluster,
        endpoints: &[SocketAddr],
        target: Target,
        load: &str,
        warmup: Duration,
        duration: Duration,
    ) -> anyhow::Result<Report> {
        let endpoints: Vec<_> = endpoints.iter().map(ToString::to_string).collect();
        let protocol = if target == Target::Http { "http" } else { "grpc" };
        let line = format!(
            "bench {load} --protocol {protocol} --warmup {}ms --duration {}ms --timeout {REQUEST_TIMEOUT} -o json -e {}",
            warmup.as_millis(),
            duration.as_millis(),
            endpoints.join(",")
        );
        let mut command = Command::new(&self.remex);
        command.args(line.split(' ')).stdin(Stdio::null());
        let directory = TempDir::new_in(&self.directory)?;
        let logs = Logs::new(directory.path(), "bench");
        let mut bench = Process::launch(command, &logs)?;
        wait::sleep(warmup)?;
        let usage = Usage::measure(cluster, duration)?;
        let status = wait::until(&format!("`{line}`"), LOAD_TIMEOUT, || bench.exit_status())?;
        let stderr = logs.stderr()?;
        let json = serde_json::from_str(&logs.stdout()?).ok();
        let json =
            json.with_context(|| format!("`remex bench {load}`: {status}: {}", stderr.trim()))?;
        Ok(Report { json, stderr, usage })
    }
}
