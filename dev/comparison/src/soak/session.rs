//! Runs the load on a cluster, takes the samples, and checks the final state.

use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use std::{array, fs, mem, thread};

use anyhow::Context;
use remex_testkit::http::HttpClient;

use super::kills::Kills;
use super::load::{LISTING_KEYS, Load, WATCHERS};
use super::record::{FIGURES, Record, Sample};
use crate::cluster::{Cluster, NODES};
use crate::process::{allocated_bytes, milliseconds, quantile, size_mb};
use crate::run::Run;
use crate::tables::number;
use crate::wait;

/// An hour has a sample every ten seconds.
const SAMPLES_MAX: f64 = 360.0;
const COMPACTIONS_PER_KILL: u32 = 5;
const TICK: Duration = Duration::from_millis(100);
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Session<'a> {
    pub(super) run: &'a Run,
    pub(super) cluster: &'a mut Cluster,
    pub(super) record: &'a mut Record,
    pub(super) folder: &'a Path,
}

impl Session<'_> {
    /// Fills the record, and stops the nodes. The load continues after a finding, but not after the exit of a node.
    pub(super) fn run(mut self, kill_interval: Duration) {
        let (load, rate) =
            (&Load::new(self.cluster.addresses(), self.record.keys), self.record.rate);
        let mut kills = Kills::new(kill_interval);
        thread::scope(|scope| {
            for watcher in 0..WATCHERS {
                scope.spawn(move || load.watch(watcher));
            }
            let clients =
                scope.spawn(move || load.send(rate, kill_interval / COMPACTIONS_PER_KILL));
            let result = self.observe(load, &mut kills);
            load.is_sending.store(false, Relaxed);
            let result = result.and_then(|()| {
                clients.join().ok().context("a client has panicked")?;
                kills.end(self.cluster)?;
                self.check_end(load)
            });
            self.copy_observations(load);
            self.record.is_complete = result.is_ok();
            self.record.findings.extend(result.err().map(|error| format!("{error:#}")));
            load.is_watching.store(false, Relaxed);
            // This wakes the clients that wait for a response.
            for node in self.cluster.processes.nodes_mut() {
                node.kill().ok();
            }
        });
    }

    fn observe(&mut self, load: &Load, kills: &mut Kills) -> anyhow::Result<()> {
        let (end, mut seconds) = (self.record.seconds, 0.0);
        let interval = (end / SAMPLES_MAX).max(1.0);
        while seconds < end {
            let due = end.min(((seconds / interval).floor() + 1.0) * interval);
            while seconds < due {
                kills.advance(self.run, self.cluster, load)?;
                wait::sleep(TICK)?;
                self.cluster.check_running()?;
                seconds = load.begin.elapsed().as_secs_f64();
            }
            self.record.kills.clone_from(&kills.done);
            self.take_sample(load, seconds);
            if let Err(error) = super::save(self.record, self.folder) {
                self.run.show(&format!("{error:#}; trying again after the next sample"));
            }
        }
        Ok(())
    }

    fn take_sample(&mut self, load: &Load, seconds: f64) {
        let (times, error) = {
            let it = &mut *load.observations();
            ([&mut it.put_times, &mut it.get_times].map(mem::take), it.last_error.take())
        };
        let interval = seconds - self.record.samples.last().map_or(0.0, |last| last.seconds);
        let rate = number(Some(times[0].len() as f64 / interval));
        let nodes = self.cluster.processes.nodes();
        let path = |node: usize, name| Some(format!("/proc/{}/{name}", nodes[node].process_id()?));
        let sample = Sample {
            seconds,
            memory_mb: array::from_fn(|it| size_mb(&path(it, "status")?, "VmRSS").ok()),
            disk_mb: array::from_fn(|it| {
                Some(allocated_bytes(nodes[it].data_directory()) as f64 / 1e6)
            }),
            open_files: array::from_fn(|it| {
                Some(fs::read_dir(path(it, "fd")?).ok()?.count() as f64)
            }),
            p99_ms: times.map(|mut times| quantile(&mut times, 99).map(milliseconds)),
        };
        let [memory, disk, files, p99] = FIGURES.map(|it| number(it.highest(&sample)));
        self.run.show(&format!(
            "{:3.0}%  {rate} puts/s, p99 {p99} ms, memory {memory} MB, disk {disk} MB, {files} files{}",
            seconds / self.record.seconds * 100.0,
            error.map(|it| format!("; last error: {it}")).unwrap_or_default(),
        ));
        self.record.samples.push(sample);
        if self.record.history_full_seconds.is_none() && self.is_history_full() {
            self.run.show("the history is full");
            self.record.history_full_seconds = Some(seconds);
        }
        self.copy_observations(load);
    }

    /// `Compact` does not move the oldest revision of the native API, so only the limits of the history do.
    fn is_history_full(&self) -> bool {
        self.cluster.addresses().into_iter().all(|address| {
            let reply = HttpClient::new(address, STATUS_TIMEOUT).get("/v1/status").ok();
            reply.and_then(|it| it.json().ok()?["oldest_revision"].as_u64()) > Some(1)
        })
    }

    fn copy_observations(&mut self, load: &Load) {
        let observations = load.observations();
        self.record.counts = observations.counts;
        for finding in &observations.ledger.findings[self.record.findings.len()..] {
            self.run.show(&format!("FAILED: {finding}"));
            self.record.findings.push(finding.clone());
        }
    }

    fn check_end(&mut self, load: &Load) -> anyhow::Result<()> {
        self.run.show("comparing all keys of each node with the puts and the events");
        let caught_up = wait::until("the last events of the watchers", CATCH_UP_TIMEOUT, || {
            Ok(load.observations().ledger.have_watchers_caught_up().then_some(()))
        });
        if let Err(error) = caught_up {
            load.observations().ledger.report(format!("{error:#}"));
        }
        // Leases still expire, so the hashes need a fixed revision.
        let revision = load.connect(0)?.put("end", "", 0).context("writing the last key")?;
        let mut hashes = Vec::new();
        for node in 0..NODES {
            let name = format!("n{}", node + 1);
            let (mut client, mut stored) = (load.connect(node)?, Vec::new());
            for first in (0..load.keys).step_by(LISTING_KEYS) {
                wait::check_interrupt()?;
                let page = client.read(&(first..first + LISTING_KEYS));
                stored.extend(page.with_context(|| format!("listing the keys of {name}"))?);
            }
            load.observations().ledger.check_end(&name, &stored);
            hashes.push(client.hash_keys(revision).with_context(|| format!("HashKV of {name}"))?);
        }
        if hashes.iter().any(|hash| *hash != hashes[0]) {
            load.observations()
                .ledger
                .report(format!("the hashes of the nodes differ: {hashes:?}"));
        }
        self.cluster.check_running()
    }
}
