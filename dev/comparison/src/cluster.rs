//! Nodes of Remex with default settings, or of etcd. Dropping the cluster kills them, and removes their data.

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_testkit::cluster::{self, Node, Plan};
use remex_testkit::http::HttpClient;
use serde_json::json;

use crate::grpc::Connection;
use crate::process::{allocated_bytes, files, processor_time, size_mb, sync_file_system};
use crate::proxy::Proxy;
use crate::slow_disk::SlowDisk;
use crate::wait;

/// The size of a cluster, unless a part chooses its own [`Layout`].
pub(crate) const NODES: usize = 3;

/// By default, etcd never drops its history, and refuses writes at 2 GiB. 8 GiB is its largest recommended quota.
pub(crate) const ETCD_OPTIONS: &str = "--auto-compaction-mode periodic --auto-compaction-retention 1m --quota-backend-bytes 8589934592";

const START_TIMEOUT: Duration = Duration::from_secs(90);
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// The nodes are quiet if they use less than a fifth of a core in this time.
const QUIET_INTERVAL: Duration = Duration::from_millis(400);

/// A quiet node of Remex flushes a write buffer of this size within seconds (`maintenance.rs` of `remex-replica`).
const FLUSH_BYTES_MIN: u64 = 4 << 20;

/// Keeps a store that never becomes quiet from delaying the run.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Store {
    Remex,
    Etcd,
}

/// A store and one of its APIs. Each one has a column in the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Etcd,
    Grpc,
    Http,
}

impl Store {
    /// Returns the APIs of the store, beginning with gRPC.
    pub(crate) fn targets(self) -> &'static [Target] {
        match self {
            Self::Remex => &[Target::Grpc, Target::Http],
            Self::Etcd => &[Target::Etcd],
        }
    }

    pub(crate) fn grpc(self) -> Target {
        self.targets()[0]
    }

    /// Writes a small key, and returns whether the write was acknowledged. For etcd, it uses the JSON gateway.
    pub(crate) fn put(self, client: &mut HttpClient, key: &str) -> bool {
        let reply = match self {
            Self::Remex => client.request("PUT", &format!("/v1/kv/{key}"), &[], key.as_bytes()),
            Self::Etcd => {
                let body = json!({"key": STANDARD.encode(key), "value": STANDARD.encode(key)});
                client.request("POST", "/v3/kv/put", &[], body.to_string().as_bytes())
            }
        };
        reply.is_ok_and(|reply| matches!(reply.status, 200 | 201))
    }
}

impl Target {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::Grpc => "Remex, gRPC",
            Self::Http => "Remex, HTTP",
        }
    }
}

/// The machines that a cluster simulates.
#[derive(Debug)]
pub(crate) struct Layout {
    pub(crate) nodes: usize,
    /// Between any two nodes. With `None`, they connect directly.
    pub(crate) round_trip: Option<Duration>,
    pub(crate) disk: Option<SlowDisk>,
}

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) store: Store,
    program: PathBuf,
    disk: Option<SlowDisk>,
    pub(crate) processes: cluster::Cluster,
    /// One for each node, or empty if the nodes connect directly.
    proxies: Vec<Proxy>,
}

impl Cluster {
    pub(crate) fn start(
        store: Store,
        program: PathBuf,
        layout: Layout,
        parent: &Path,
    ) -> anyhow::Result<Self> {
        let Layout { nodes, round_trip, disk } = layout;
        let processes = cluster::Cluster::prepare_in(&Plan::new(&program, nodes, &[]), parent)?;
        let mut proxies = Vec::new();
        if let Some(round_trip) = round_trip {
            for node in processes.nodes() {
                proxies.push(Proxy::start(node.peer_address(), round_trip)?);
            }
        }
        let mut cluster = Self { store, program, disk, processes, proxies };
        (0..nodes).try_for_each(|node| cluster.start_node(node))?;
        cluster.wait_ready()?;
        Ok(cluster)
    }

    pub(crate) fn start_node(&mut self, node: usize) -> anyhow::Result<()> {
        let own = &self.processes.nodes()[node];
        let (client, peer) = (own.address(), own.peer_address());
        let advertised = self.advertised(node);
        let peers = |format: fn(&str, SocketAddr) -> String| {
            let nodes = self.processes.nodes().iter().enumerate();
            let peers = nodes.map(|(index, it)| format(it.name(), self.advertised(index)));
            peers.collect::<Vec<_>>().join(",")
        };
        let options = match self.store {
            Store::Remex => format!(
                "serve --listen {client} --peer-listen {peer} --peer-advertise {advertised} --expect {} --join {}",
                self.size(),
                peers(|_, address| address.to_string())
            ),
            Store::Etcd => format!(
                "--listen-client-urls http://{client} --advertise-client-urls http://{client} \
                 --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{advertised} \
                 {ETCD_OPTIONS} --log-level error --initial-cluster {}",
                peers(|name, address| format!("{name}=http://{address}"))
            ),
        };
        let mut command = match &self.disk {
            Some(disk) => disk.command(&self.program),
            None => Command::new(&self.program),
        };
        command.args(options.split(' ')).args(["--name", own.name(), "--data-dir"]);
        // Nodes of tests get small log segments, but these nodes must have the default.
        command.arg(self.data(node)).env_remove("REMEX_SEGMENT_BYTES");
        self.processes.node(node).launch(command)
    }

    pub(crate) fn size(&self) -> usize {
        self.processes.nodes().len()
    }

    /// Returns the address at which the other nodes reach this one.
    fn advertised(&self, node: usize) -> SocketAddr {
        match self.proxies.get(node) {
            Some(proxy) => proxy.address,
            None => self.processes.nodes()[node].peer_address(),
        }
    }

    fn data(&self, node: usize) -> &Path {
        self.processes.nodes()[node].data_directory()
    }

    fn process_id(&self, node: usize) -> anyhow::Result<u32> {
        self.processes.nodes()[node].process_id().context("the node does not run")
    }

    /// Fails with the log of a node that has exited.
    pub(crate) fn check_running(&mut self) -> anyhow::Result<()> {
        for node in self.processes.nodes_mut() {
            if let Ok(status) = node.wait_exit(Duration::ZERO) {
                bail!("a node has exited ({status})\n{}", node.logs().tail());
            }
        }
        Ok(())
    }

    /// Waits until a write through each node succeeds.
    pub(crate) fn wait_ready(&mut self) -> anyhow::Result<()> {
        for address in self.addresses() {
            wait::until("the first write", START_TIMEOUT, || {
                self.check_running()?;
                let mut client = HttpClient::new(address, STATUS_TIMEOUT);
                Ok(self.store.put(&mut client, "ready").then_some(()))
            })?;
        }
        Ok(())
    }

    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.processes.nodes().iter().map(Node::address).collect()
    }

    pub(crate) fn wait_leader(&self) -> anyhow::Result<usize> {
        // Remex has the JSON gateway of etcd too.
        let leads = |node: &Node| {
            let mut client = HttpClient::new(node.address(), STATUS_TIMEOUT);
            let reply = client.request("POST", "/v3/maintenance/status", &[], b"{}");
            reply.ok().and_then(|reply| reply.json().ok()).is_some_and(|status| {
                status["leader"].is_string() && status["leader"] == status["header"]["member_id"]
            })
        };
        wait::until("a leader", START_TIMEOUT, || Ok(self.processes.nodes().iter().position(leads)))
    }

    pub(crate) fn connect_to_leader(&self) -> anyhow::Result<Connection> {
        Connection::open(self.addresses()[self.wait_leader()?])
    }

    /// Lets the work that earlier loads have caused end, so that it does not count for the next load.
    pub(crate) fn settle(&self) -> anyhow::Result<()> {
        let begin = Instant::now();
        while begin.elapsed() < SETTLE_TIME_MAX {
            let before = self.processor_time()?;
            wait::sleep(QUIET_INTERVAL)?;
            if self.processor_time()? - before < QUIET_INTERVAL / 5 && !self.will_flush()? {
                break;
            }
        }
        sync_file_system(self.processes.directory())
    }

    fn will_flush(&self) -> anyhow::Result<bool> {
        let mut nodes = self.processes.nodes().iter().filter(|_| self.store == Store::Remex);
        nodes.try_fold(false, |any, node| {
            let status =
                HttpClient::new(node.address(), START_TIMEOUT).get("/v1/status")?.json()?;
            Ok(any || status["engine"]["buffer_bytes"].as_u64() >= Some(FLUSH_BYTES_MIN))
        })
    }

    /// Some virtual machines remove idle files from the page cache, which would slow the cluster that has waited longest.
    pub(crate) fn fill_page_cache(&self) {
        for path in (0..self.size()).flat_map(|node| files(self.data(node))) {
            // The node may have deleted the file.
            File::open(path).and_then(|mut file| io::copy(&mut file, &mut io::sink())).ok();
        }
    }

    /// Returns the processor time of all nodes together.
    pub(crate) fn processor_time(&self) -> anyhow::Result<Duration> {
        (0..self.size()).map(|node| processor_time(self.process_id(node)?)).sum()
    }

    /// Returns the highest `VmRSS` (resident memory) or `VmHWM` (its peak) of a node.
    pub(crate) fn memory_mb(&self, name: &str) -> anyhow::Result<f64> {
        (0..self.size()).try_fold(0.0, |most: f64, node| {
            Ok(most.max(size_mb(&format!("/proc/{}/status", self.process_id(node)?), name)?))
        })
    }

    pub(crate) fn reset_peak_memory(&self) -> anyhow::Result<()> {
        for node in 0..self.size() {
            fs::write(format!("/proc/{}/clear_refs", self.process_id(node)?), "5")?;
        }
        Ok(())
    }

    /// Returns the highest disk space of a node.
    pub(crate) fn disk_mb(&self) -> f64 {
        (0..self.size()).map(|node| allocated_bytes(self.data(node))).fold(0, u64::max) as f64 / 1e6
    }

    /// Returns the mean time of the syncs of the log, as the leader has measured them since its start.
    pub(crate) fn sync_ms(&self) -> anyhow::Result<f64> {
        let name = match self.store {
            Store::Remex => "remex_log_sync_seconds",
            Store::Etcd => "etcd_disk_wal_fsync_duration_seconds",
        };
        let leader = self.processes.nodes()[self.wait_leader()?].address();
        let metrics = HttpClient::new(leader, START_TIMEOUT).get("/metrics")?.text();
        let value = |suffix| {
            let mut values = metrics.lines().filter_map(|line| line.strip_prefix(name));
            let value = values.find_map(|rest| rest.strip_prefix(suffix)?.parse::<f64>().ok());
            value.with_context(|| format!("the node has no metric {name}"))
        };
        Ok(value("_sum ")? / value("_count ")? * 1e3)
    }
}
