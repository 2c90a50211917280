//! The measured systems: nodes of Remex or etcd with default settings.
//!
//! The requests in this module use the JSON gateway of etcd, so that both systems have the same client.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_testkit::cluster::{Cluster, Deadline, Logs, Plan, Process, Signal, ports};
use remex_testkit::http::{Failure, HttpClient, Reply};

use crate::TIMEOUT;

/// Size of a value.
pub(crate) const VALUE_BYTES: usize = 256;

/// Number of keys in one request. This is the limit of etcd.
const BATCH_KEYS: usize = 128;

/// Returns the key with this number.
pub(crate) fn key(number: usize) -> String {
    format!("bench/{number:010}")
}

/// Returns the JSON of a put for the gateway of etcd.
fn etcd_put(key: &str) -> String {
    let (key, value) = (STANDARD.encode(key), STANDARD.encode([b'v'; VALUE_BYTES]));
    format!("{{\"key\":\"{key}\",\"value\":\"{value}\"}}")
}

/// The HTTP API that a measured system has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Remex,
    Etcd,
}

impl Dialect {
    /// Writes a key. Returns true if the write was acknowledged.
    pub(crate) fn put(self, client: &mut HttpClient, key: &str) -> Result<bool, Failure> {
        let reply = match self {
            Self::Remex => {
                let value = "v".repeat(VALUE_BYTES);
                client.request("PUT", &format!("/v1/kv/{key}"), &[], value.as_bytes())?
            }
            Self::Etcd => client.request("POST", "/v3/kv/put", &[], etcd_put(key).as_bytes())?,
        };
        Ok(matches!(reply.status, 200 | 201))
    }

    /// Writes the keys with the numbers below `keys`.
    pub(crate) fn fill(self, address: SocketAddr, keys: usize) -> anyhow::Result<()> {
        let mut client = HttpClient::new(address, TIMEOUT);
        for first in (0..keys).step_by(BATCH_KEYS) {
            let batch: Vec<String> = (first..keys).take(BATCH_KEYS).map(key).collect();
            self.put_all(&mut client, &batch)?;
        }
        Ok(())
    }

    /// Writes several keys in one request, which must succeed.
    fn put_all(self, client: &mut HttpClient, keys: &[String]) -> anyhow::Result<()> {
        let (target, body) = match self {
            Self::Remex => {
                let value = "v".repeat(VALUE_BYTES);
                let put = |key| format!("{{\"put\":{{\"key\":\"{key}\",\"text\":\"{value}\"}}}}");
                let puts: Vec<String> = keys.iter().map(put).collect();
                ("/v1/batch", format!("[{}]", puts.join(",")))
            }
            Self::Etcd => {
                let put = |key: &String| format!("{{\"requestPut\":{}}}", etcd_put(key));
                let puts: Vec<String> = keys.iter().map(put).collect();
                ("/v3/kv/txn", format!("{{\"success\":[{}]}}", puts.join(",")))
            }
        };
        let reply = client.request("POST", target, &[], body.as_bytes())?;
        ensure!(reply.status == 200, "{}: {}", reply.status, reply.text());
        Ok(())
    }
}

pub(crate) trait System {
    fn dialect(&self) -> Dialect;
    fn addresses(&self) -> Vec<SocketAddr>;
    /// Returns the node that is the leader.
    fn leader(&self) -> Option<usize>;
    /// Kills a node with SIGKILL.
    fn kill(&mut self, node: usize) -> anyhow::Result<()>;
    /// Pauses a node with SIGSTOP, so that its connections stay open.
    fn pause(&mut self, node: usize) -> anyhow::Result<()>;
    fn resume(&mut self, node: usize) -> anyhow::Result<()>;
    fn start(&mut self, node: usize) -> anyhow::Result<()>;
    /// Waits until every node accepts requests.
    fn wait_ready(&mut self) -> anyhow::Result<()>;
    fn process_id(&self, node: usize) -> Option<u32>;
}

impl System for Cluster {
    fn dialect(&self) -> Dialect {
        Dialect::Remex
    }

    fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes().iter().map(remex_testkit::cluster::Node::address).collect()
    }

    fn leader(&self) -> Option<usize> {
        Self::leader(self)
    }

    fn kill(&mut self, node: usize) -> anyhow::Result<()> {
        self.node(node).kill()
    }

    fn pause(&mut self, node: usize) -> anyhow::Result<()> {
        self.node(node).pause()
    }

    fn resume(&mut self, node: usize) -> anyhow::Result<()> {
        self.node(node).resume()
    }

    fn start(&mut self, node: usize) -> anyhow::Result<()> {
        self.node(node).start()
    }

    fn wait_ready(&mut self) -> anyhow::Result<()> {
        Self::wait_ready(self)
    }

    fn process_id(&self, node: usize) -> Option<u32> {
        self.nodes()[node].process_id()
    }
}

pub(crate) fn remex(binary: &Path, nodes: usize) -> anyhow::Result<Cluster> {
    Cluster::start(&Plan { binary: binary.to_owned(), nodes, arguments: Vec::new() })
}

/// Nodes of etcd with default settings, except for a storage limit that is large enough for a
/// million keys.
pub(crate) struct Etcd {
    binary: PathBuf,
    nodes: Vec<EtcdNode>,
    directory: tempfile::TempDir,
}

struct EtcdNode {
    client: SocketAddr,
    arguments: Vec<String>,
    process: Option<Process>,
}

impl Etcd {
    pub(crate) fn start(binary: &Path, nodes: usize) -> anyhow::Result<Self> {
        let directory = tempfile::tempdir()?;
        let mut addresses = Vec::new();
        for _ in 0..nodes {
            addresses.push((ports::free_address()?, ports::free_address()?));
        }
        let peers: Vec<String> = addresses
            .iter()
            .enumerate()
            .map(|(number, (_, peer))| format!("n{number}=http://{peer}"))
            .collect();
        let node = |(number, (client, peer)): (usize, &(SocketAddr, SocketAddr))| {
            let data = directory.path().join(format!("n{number}"));
            let arguments = [
                ("--name", format!("n{number}")),
                ("--data-dir", data.display().to_string()),
                ("--listen-client-urls", format!("http://{client}")),
                ("--advertise-client-urls", format!("http://{client}")),
                ("--listen-peer-urls", format!("http://{peer}")),
                ("--initial-advertise-peer-urls", format!("http://{peer}")),
                ("--initial-cluster", peers.join(",")),
                ("--quota-backend-bytes", "8589934592".to_owned()),
                ("--log-level", "warn".to_owned()),
            ];
            let arguments = arguments.map(|(flag, value)| [flag.to_owned(), value]).concat();
            EtcdNode { client: *client, arguments, process: None }
        };
        let nodes: Vec<EtcdNode> = addresses.iter().enumerate().map(node).collect();
        let mut etcd = Self { binary: binary.to_owned(), nodes, directory };
        for number in 0..addresses.len() {
            System::start(&mut etcd, number)?;
        }
        System::wait_ready(&mut etcd)?;
        Ok(etcd)
    }

    fn process(&self, node: usize) -> anyhow::Result<&Process> {
        self.nodes[node].process.as_ref().context("the node does not run")
    }

    fn request(&self, node: usize, target: &str, body: &str) -> Result<Reply, Failure> {
        let mut client = HttpClient::new(self.nodes[node].client, TIMEOUT);
        client.request("POST", target, &[], body.as_bytes())
    }
}

impl System for Etcd {
    fn dialect(&self) -> Dialect {
        Dialect::Etcd
    }

    fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(|node| node.client).collect()
    }

    fn leader(&self) -> Option<usize> {
        (0..self.nodes.len()).filter(|node| self.nodes[*node].process.is_some()).find(|node| {
            let status = self.request(*node, "/v3/maintenance/status", "{}");
            let status = status.ok().and_then(|reply| reply.json().ok());
            status.is_some_and(|status| {
                status["leader"].is_string() && status["leader"] == status["header"]["member_id"]
            })
        })
    }

    fn kill(&mut self, node: usize) -> anyhow::Result<()> {
        // Dropping the process handle kills the process.
        self.nodes[node].process.take().map(drop).context("the node does not run")
    }

    fn pause(&mut self, node: usize) -> anyhow::Result<()> {
        self.process(node)?.signal(Signal::STOP)
    }

    fn resume(&mut self, node: usize) -> anyhow::Result<()> {
        self.process(node)?.signal(Signal::CONT)
    }

    fn start(&mut self, node: usize) -> anyhow::Result<()> {
        let logs = Logs::new(self.directory.path(), &format!("log{node}"));
        let process = Process::start(&self.binary, &self.nodes[node].arguments, &logs)?;
        self.nodes[node].process = Some(process);
        Ok(())
    }

    fn wait_ready(&mut self) -> anyhow::Result<()> {
        let mut deadline = Deadline::default();
        for node in 0..self.nodes.len() {
            // This request is a linearizable read.
            while !self
                .request(node, "/v3/kv/range", "{\"key\":\"AAAA\"}")
                .is_ok_and(|r| r.status == 200)
            {
                ensure!(deadline.pause(), "etcd is not ready");
            }
        }
        Ok(())
    }

    fn process_id(&self, node: usize) -> Option<u32> {
        self.nodes[node].process.as_ref().map(Process::id)
    }
}
