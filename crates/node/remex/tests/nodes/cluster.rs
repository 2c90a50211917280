//! A cluster of named nodes that tests can start and stop.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex::{Config, Node, OpenError};
use remex_model::{
    ClusterVersion, ClusterView, Error, Limits, MemberAction, MemberRequest, MemberRole,
    MemberView, Service,
};

use super::{TIMEOUT, config, context, free_addresses, put};

/// Nodes with small logs. A node that misses a few writes needs a snapshot.
pub(crate) struct TestCluster {
    folder: tempfile::TempDir,
    addresses: BTreeMap<&'static str, String>,
    nodes: BTreeMap<&'static str, Node>,
}

impl TestCluster {
    pub(crate) fn new(names: &[&'static str]) -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let addresses = names.iter().copied().zip(free_addresses(names.len())).collect();
        Self { folder, addresses, nodes: BTreeMap::new() }
    }

    /// Starts nodes that create a cluster together.
    pub(crate) async fn founded(names: &[&'static str]) -> Self {
        let mut cluster = Self::new(names);
        for &name in names {
            cluster.start(name).await;
        }
        for name in names {
            put(&cluster.service(name), &format!("hello-{name}"), "x").await;
        }
        cluster
    }

    /// Returns a cluster that keeps version 1 until a request needs more. A new cluster soon stores its first settings, which
    /// raises the version, but a restarted one does not.
    pub(crate) async fn at_first_version(names: &[&'static str]) -> Self {
        loop {
            let mut cluster = Self::founded(names).await;
            for &name in names {
                put(&cluster.service(name), "restarts", name).await;
                cluster.stop(name).await;
                cluster.start(name).await;
            }
            put(&cluster.service(names[0]), "restarts", "done").await;
            if cluster.view(names[0]).version == ClusterVersion::FIRST {
                return cluster;
            }
        }
    }

    pub(crate) fn directory(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn address(&self, name: &str) -> String {
        self.addresses[name].clone()
    }

    /// Swaps the addresses of two stopped nodes.
    pub(crate) fn swap_addresses(&mut self, one: &'static str, other: &'static str) {
        let (first, second) = (self.address(one), self.address(other));
        self.addresses.extend([(one, second), (other, first)]);
    }

    /// Gives all nodes new addresses for their next start.
    pub(crate) fn renew_addresses(&mut self) {
        let new = free_addresses(self.addresses.len());
        self.addresses.values_mut().zip(new).for_each(|(address, new)| *address = new);
    }

    /// Returns the settings of a node that creates a cluster together with all others.
    pub(crate) fn config(&self, name: &'static str) -> Config {
        Config {
            name: Some(name.to_owned()),
            peer_listen: self.addresses[name].parse().expect("an address"),
            join: self.addresses.values().cloned().collect(),
            expect: Some(self.addresses.len()),
            segment_bytes: 1024 * 1024,
            limits: Limits {
                request_bytes_max: 64 * 1024,
                batch_writes_max: 64,
                ..Limits::default()
            },
            log_keep_bytes: 0,
            buffer_bytes: 256 * 1024,
            ..config(&self.directory(name))
        }
    }

    pub(crate) async fn start(&mut self, name: &'static str) {
        self.start_with(self.config(name)).await;
    }

    pub(crate) async fn start_with(&mut self, config: Config) {
        let name = config.name.clone().expect("every node has a name");
        let node = self.try_start(config).await.expect("the node opens");
        let name = self.addresses.keys().find(|known| **known == name).expect("a known name");
        self.nodes.insert(name, node);
    }

    /// Starts a node. Retries while a node that was dropped still uses its port or its directory.
    pub(crate) async fn try_start(&self, config: Config) -> Result<Node, OpenError> {
        let begin = Instant::now();
        loop {
            match Node::open(config.clone()).await {
                Err(OpenError::Listen { .. } | OpenError::Locked { .. })
                    if begin.elapsed() < TIMEOUT =>
                {
                    tokio::task::yield_now().await;
                }
                opened => return opened,
            }
        }
    }

    /// Drops the node, which has the effect of a crash.
    pub(crate) fn kill(&mut self, name: &str) {
        drop(self.nodes.remove(name).expect("the node runs"));
    }

    pub(crate) async fn stop(&mut self, name: &str) {
        self.nodes
            .remove(name)
            .expect("the node runs")
            .shutdown()
            .await
            .expect("the shutdown succeeds");
    }

    pub(crate) fn node(&self, name: &str) -> &Node {
        &self.nodes[name]
    }

    pub(crate) fn service(&self, name: &str) -> Arc<dyn Service> {
        self.nodes[name].service()
    }

    pub(crate) fn view(&self, name: &str) -> ClusterView {
        self.nodes[name].admin().cluster()
    }

    /// Changes the membership through a node.
    pub(crate) async fn change(
        &self,
        name: &str,
        action: MemberAction,
    ) -> Result<MemberView, Error> {
        let request = MemberRequest { action, force: false };
        self.nodes[name].admin().change_members(&context(), request).await
    }

    pub(crate) fn leader(&self) -> Option<&'static str> {
        self.nodes
            .iter()
            .find(|(_, node)| {
                let admin = node.admin();
                admin.leader() == Some(admin.node().id)
            })
            .map(|(name, _)| *name)
    }

    /// Waits until the cluster is as expected from the view of one node.
    pub(crate) async fn until(&self, name: &str, what: &str, so: impl Fn(&ClusterView) -> bool) {
        let begin = Instant::now();
        loop {
            let view = self.view(name);
            if so(&view) {
                return;
            }
            assert!(begin.elapsed() < TIMEOUT, "never {what}: {view:#?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until a node sees exactly these members, all of them as voters.
    pub(crate) async fn until_voters(&self, name: &str, voters: &[&str]) {
        let what = format!("voters {voters:?}");
        self.until(name, &what, |view| {
            let names: Vec<_> = view.members.iter().map(|member| member.name.as_str()).collect();
            let all_vote = view.members.iter().all(|member| member.role == MemberRole::Voter);
            names == voters && all_vote && !view.changing
        })
        .await;
    }

    /// Writes until the log is trimmed.
    pub(crate) async fn write_much(&self, name: &str) {
        let service = self.service(name);
        let value = "v".repeat(15_000);
        for number in 0..600 {
            put(&service, &format!("much/{number:04}"), &value).await;
        }
        let begin = Instant::now();
        loop {
            let log = self.nodes[name].admin().status().log;
            if log.first_index.get() > 2 {
                return;
            }
            assert!(begin.elapsed() < TIMEOUT, "the log was never trimmed: {log:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}
