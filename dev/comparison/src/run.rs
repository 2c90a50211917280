//! The state of one run: its programs, its scale and its results. It starts the clusters and the loads of all parts.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use remex_testkit::cluster::{Logs, Process};
use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::{Cluster, Store, Target};
use crate::process::sync_file_system;
use crate::results::Results;
use crate::slow_disk::SlowDisk;
use crate::wait;

/// `--quick` divides the numbers of keys and the rates by this number.
const QUICK_DIVISOR: u64 = 100;

/// Rates, heartbeats and failovers are measured this many times.
const ROUNDS: usize = 5;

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
    /// Contains all data of the run.
    pub(crate) directory: TempDir,
    pub(crate) begin: Instant,
    pub(crate) results: Results,
}

/// The output of `remex bench`.
#[derive(Debug)]
pub(crate) struct Report {
    json: Value,
    /// Processor time of all nodes during the measurement.
    pub(crate) processor_time: Duration,
}

impl Report {
    pub(crate) fn figure(&self, pointer: &str) -> anyhow::Result<f64> {
        let figure = self.json.pointer(pointer).and_then(Value::as_f64);
        figure.with_context(|| format!("the report has no {pointer}"))
    }

    /// Fails unless all requests have succeeded, and have found their keys.
    pub(crate) fn check(&self) -> anyhow::Result<()> {
        let Self { json, .. } = self;
        let missing = json["heartbeats"]["missing_events"].as_u64().unwrap_or(0);
        anyhow::ensure!(json["errors"] == serde_json::json!({}), "errors: {}", json["errors"]);
        anyhow::ensure!(json["ops"] != 0, "no request has ended");
        anyhow::ensure!(json["not_found"] == 0, "{} reads have missed keys", json["not_found"]);
        anyhow::ensure!(missing == 0, "the watcher has missed {missing} events");
        Ok(())
    }
}

impl Run {
    pub(crate) fn stores(&self) -> Vec<Store> {
        [Store::Remex].into_iter().chain(self.etcd.as_ref().map(|_| Store::Etcd)).collect()
    }

    /// Scales a number of keys, watchers or requests per second.
    pub(crate) fn scale(&self, count: u64) -> u64 {
        if self.is_quick { count.div_ceil(QUICK_DIVISOR) } else { count }
    }

    pub(crate) fn rounds(&self) -> usize {
        if self.is_quick { 1 } else { ROUNDS }
    }

    pub(crate) fn time(&self, seconds: u64) -> Duration {
        Duration::from_secs(seconds) / if self.is_quick { 5 } else { 1 }
    }

    pub(crate) fn show(&self, text: &str) {
        let seconds = self.begin.elapsed().as_secs();
        eprintln!("{:2}:{:02} {text}", seconds / 60, seconds % 60);
    }

    pub(crate) fn record(&mut self, figure: &str, target: Target, value: f64) {
        self.show(&format!("  {figure}, {}: {value:.1}", target.name()));
        self.results.add(figure, target, value);
    }

    /// Reports the failure of a step, so that the run can continue without its figures.
    pub(crate) fn attempt(
        &mut self,
        what: &str,
        step: impl FnOnce(&mut Self) -> anyhow::Result<()>,
    ) {
        if let Err(error) = wait::check_interrupt().and_then(|()| step(self)) {
            self.show(&format!("  FAILED: {what}: {error:#}"));
            self.results.add_failure(what);
        }
    }

    /// Runs a step on a new cluster of each store.
    pub(crate) fn on_each_store(
        &mut self,
        step: impl Fn(&mut Self, &mut Cluster) -> anyhow::Result<()>,
    ) {
        for store in self.stores() {
            self.on_store(store, &step);
        }
    }

    pub(crate) fn on_store(
        &mut self,
        store: Store,
        step: impl FnOnce(&mut Self, &mut Cluster) -> anyhow::Result<()>,
    ) {
        self.attempt(&format!("{store:?}"), |run| {
            let mut cluster = run.start(store, None)?;
            let result = step(run, &mut cluster);
            cluster.check_running().and(result)
        });
    }

    pub(crate) fn start(&self, store: Store, disk: Option<&SlowDisk>) -> anyhow::Result<Cluster> {
        let program = match store {
            Store::Remex => self.remex.clone(),
            Store::Etcd => self.etcd.clone().context("the run has no etcd")?,
        };
        // The disk must first finish the removal of the last cluster.
        sync_file_system(self.directory.path())?;
        Cluster::start(store, program, disk.cloned(), self.directory.path())
    }

    /// Writes the keys in the largest batches that the store accepts, and waits until it is quiet.
    pub(crate) fn fill(&self, cluster: &Cluster, keys: &str) -> anyhow::Result<()> {
        let target = if cluster.store == Store::Remex { Target::Http } else { Target::Etcd };
        self.write_keys(cluster, target, keys)?;
        cluster.settle()
    }

    pub(crate) fn write_keys(
        &self,
        cluster: &Cluster,
        target: Target,
        keys: &str,
    ) -> anyhow::Result<()> {
        self.show(&format!("  filling {:?}: {keys}", cluster.store));
        // `remex bench` prints no report if it cannot write all keys.
        let load = format!("get --fill {keys}");
        self.bench(cluster, target, &load, Duration::ZERO, Duration::from_millis(1)).map(drop)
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
        let mut endpoints: Vec<_> = cluster.addresses().iter().map(ToString::to_string).collect();
        endpoints.rotate_left(cluster.wait_leader()?);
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
        let before = wait::sleep(warmup).and_then(|()| cluster.processor_time())?;
        let after = wait::sleep(duration).and_then(|()| cluster.processor_time())?;
        let status = wait::until(&format!("`{line}`"), LOAD_TIMEOUT, || bench.exit_status())?;
        let errors = logs.stderr()?;
        let json = serde_json::from_str(&logs.stdout()?).ok();
        let json = json.with_context(|| format!("`{line}`: {status}: {}", errors.trim()))?;
        Ok(Report { json, processor_time: after - before })
    }
}
