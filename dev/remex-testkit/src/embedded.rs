//! [`Cluster`]: named nodes in the process of the test, with real sockets and files.
//!
//! Unless a function returns a `Result`, it panics if its operation fails.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use remex::{Config, Node, OpenError, SecurityOptions, SpaceOptions};
use remex_model::{
    ClusterView, Command, Context, Error, MemberAction, MemberRequest, MemberRole, MemberView,
    Outcome, Revision, Service, Value,
};
use tokio::task::JoinSet;

use crate::cluster::free_address;
use crate::wait::{self, TEST_TIMEOUT};

/// Nodes that a test starts and stops. Dropping the cluster ends them and removes their data.
#[derive(Debug)]
pub struct Cluster {
    servers: BTreeMap<&'static str, JoinSet<()>>,
    nodes: BTreeMap<&'static str, Node>,
    addresses: BTreeMap<&'static str, String>,
    folder: tempfile::TempDir,
}

impl Cluster {
    /// Assigns addresses to the nodes, but starts none of them.
    pub fn new(names: &[&'static str]) -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let addresses = names.iter().copied().zip(free_addresses(names.len())).collect();
        Self { folder, addresses, nodes: BTreeMap::new(), servers: BTreeMap::new() }
    }

    /// Starts nodes that create a cluster together.
    pub async fn founded(names: &[&'static str]) -> Self {
        let mut cluster = Self::new(names);
        for &name in names {
            cluster.start(name).await;
        }
        for name in names {
            put(&cluster.service(name), &format!("hello-{name}"), "x").await;
        }
        cluster
    }

    /// Returns the data directory for this name.
    pub fn directory(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Returns the address of a node for its peers.
    pub fn address(&self, name: &str) -> String {
        self.addresses[name].clone()
    }

    /// Swaps the addresses of two stopped nodes.
    pub fn swap_addresses(&mut self, one: &'static str, other: &'static str) {
        let (first, second) = (self.address(one), self.address(other));
        self.addresses.extend([(one, second), (other, first)]);
    }

    /// Gives all nodes new addresses for their next start.
    pub fn renew_addresses(&mut self) {
        let new = free_addresses(self.addresses.len());
        self.addresses.values_mut().zip(new).for_each(|(address, new)| *address = new);
    }

    /// Returns the settings of a node that creates a cluster together with all others. It has the default limits.
    pub fn default_config(&self, name: &str) -> Config {
        Config {
            name: Some(name.to_owned()),
            peer_listen: self.addresses[name].parse().expect("an address"),
            join: self.addresses.values().cloned().collect(),
            expect: Some(self.addresses.len()),
            ..config(&self.directory(name))
        }
    }

    /// Returns [`Cluster::default_config`] after [`shrink`].
    pub fn config(&self, name: &str) -> Config {
        let mut config = self.default_config(name);
        shrink(&mut config);
        config
    }

    /// Starts a node with [`Cluster::config`].
    pub async fn start(&mut self, name: &'static str) {
        self.start_with(self.config(name)).await;
    }

    /// Starts the node that the settings name.
    pub async fn start_with(&mut self, config: Config) {
        self.start_with_space(config, SpaceOptions::default()).await;
    }

    /// Like [`Cluster::start_with`], with a quota or automatic compaction.
    pub async fn start_with_space(&mut self, config: Config, space: SpaceOptions) {
        let name = config.name.clone().expect("every node has a name");
        let node = open(config, space).await.expect("the node opens");
        let name = self.addresses.keys().find(|known| **known == name).expect("a known name");
        self.nodes.insert(name, node);
    }

    /// Starts a node that the caller owns.
    ///
    /// # Errors
    /// Fails if the node refuses to start.
    pub async fn try_start(&self, config: Config) -> Result<Node, OpenError> {
        open(config, SpaceOptions::default()).await
    }

    /// Runs a server until its node is stopped or killed.
    pub fn attach(&mut self, name: &'static str, server: impl Future + Send + 'static) {
        self.servers.entry(name).or_default().spawn(async { drop(server.await) });
    }

    /// Returns the nodes that run, in the order of their names.
    pub fn running(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values()
    }

    /// Drops the node, which has the effect of a crash.
    pub fn kill(&mut self, name: &str) {
        self.servers.remove(name);
        drop(self.nodes.remove(name).expect("the node runs"));
    }

    /// Closes the servers of a node, and shuts it down.
    pub async fn stop(&mut self, name: &str) {
        self.servers.remove(name).unwrap_or_default().shutdown().await;
        let node = self.nodes.remove(name).expect("the node runs");
        node.shutdown().await.expect("the shutdown succeeds");
    }

    /// Returns a node, which must run.
    pub fn node(&self, name: &str) -> &Node {
        &self.nodes[name]
    }

    /// Returns the `Service` of a running node.
    pub fn service(&self, name: &str) -> Arc<dyn Service> {
        self.nodes[name].service()
    }

    /// Returns the cluster as a node sees it.
    pub fn view(&self, name: &str) -> ClusterView {
        self.nodes[name].admin().cluster()
    }

    /// Changes the membership through a node.
    pub async fn change(&self, name: &str, action: MemberAction) -> Result<MemberView, Error> {
        let request = MemberRequest { action, force: false };
        self.nodes[name].admin().change_members(&context(), request).await
    }

    /// Returns a node that considers itself the leader.
    pub fn leader(&self) -> Option<&'static str> {
        self.nodes
            .iter()
            .find(|(_, node)| {
                let admin = node.admin();
                admin.leader() == Some(admin.node().id)
            })
            .map(|(name, _)| *name)
    }

    /// Waits until the cluster is as expected from the view of one node.
    pub async fn until(&self, name: &str, what: &str, so: impl Fn(&ClusterView) -> bool) {
        wait::until_async(what, async || {
            let view = self.view(name);
            so(&view).then_some(()).ok_or_else(|| format!("{view:#?}"))
        })
        .await;
    }

    /// Waits until a node sees exactly these members, all of them as voters.
    pub async fn until_voters(&self, name: &str, voters: &[&str]) {
        let what = format!("voters {voters:?}");
        self.until(name, &what, |view| {
            let names: Vec<_> = view.members.iter().map(|member| member.name.as_str()).collect();
            let all_vote = view.members.iter().all(|member| member.role == MemberRole::Voter);
            names == voters && all_vote && !view.changing
        })
        .await;
    }
}

/// Retries while a node that was dropped still uses the port or the directory.
async fn open(config: Config, space: SpaceOptions) -> Result<Node, OpenError> {
    let security = SecurityOptions::default();
    let attempt = async || match Node::open_with_space(config.clone(), &security, space).await {
        Err(busy @ (OpenError::Listen { .. } | OpenError::Locked { .. })) => Err(busy),
        opened => Ok(opened),
    };
    Box::pin(wait::until_async("a free port and directory", attempt)).await
}

/// Makes the log and the buffers so small that a node needs a snapshot if it misses a few writes.
pub fn shrink(config: &mut Config) {
    config.limits.request_bytes_max = 64 * 1024;
    config.limits.batch_writes_max = 64;
    config.segment_bytes = 1024 * 1024;
    config.log_keep_bytes = 0;
    config.buffer_bytes = 256 * 1024;
}

/// Returns the settings of a single node with small log segments.
pub fn config(dir: &Path) -> Config {
    Config { segment_bytes: 4 * 1024 * 1024, ..Config::new(dir) }
}

/// Returns the context of an anonymous call that ends after [`TEST_TIMEOUT`].
pub fn context() -> Context<'static> {
    Context::until(Instant::now() + TEST_TIMEOUT)
}

/// Writes a text, and returns its revision.
pub async fn put(service: &Arc<dyn Service>, key: &str, value: &str) -> Revision {
    let command = Command::put(key.into(), Value::raw(value.to_owned()));
    match service.write(&context(), command).await.expect("the write succeeds") {
        Outcome::Written(written) => written.revision,
        refused => panic!("refused: {refused:?}"),
    }
}

/// Returns free addresses of the loopback interface. The system does not use them for outgoing connections.
pub fn free_addresses(count: usize) -> Vec<String> {
    (0..count).map(|_| free_address().expect("a free port").to_string()).collect()
}
