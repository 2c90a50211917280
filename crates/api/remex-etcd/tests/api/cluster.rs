//! [`Cluster`]: servers of the native API and etcd's API on the nodes of [`embedded::Cluster`].

use std::future::pending;
use std::net::SocketAddr;
use std::time::Instant;

use bytes::Bytes;
use remex::{Config, Node, SpaceOptions};
use remex_etcd::Options;
use remex_etcd::client::Client;
use remex_http::ServerConfig;
use remex_model::{Command, Context, Get, ReadOptions, Value};
use remex_testkit::cluster::ports::free_address;
use remex_testkit::embedded;
use remex_testkit::http::{HttpClient, Reply};
use remex_testkit::wait::{self, TEST_TIMEOUT};
use tokio::net::TcpListener;

const NAMES: [&str; 3] = ["n0", "n1", "n2"];

pub(crate) fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

/// The settings of one node.
#[derive(Clone)]
pub(crate) struct Settings {
    pub(crate) node: Config,
    pub(crate) http: remex_http::Options,
    pub(crate) etcd: Options,
    pub(crate) space: SpaceOptions,
}

/// The nodes `n0`, `n1`, and so on. Methods take the number of a node.
pub(crate) struct Cluster {
    nodes: embedded::Cluster,
    settings: Vec<(SocketAddr, Settings)>,
}

impl Cluster {
    /// Starts a cluster with an empty store, and waits until every node serves reads.
    pub(crate) async fn start(size: usize) -> Self {
        Self::start_with(size, |_| {}).await
    }

    pub(crate) async fn start_with(size: usize, change: impl Fn(&mut Settings)) -> Self {
        let nodes = embedded::Cluster::new(&NAMES);
        let peers = NAMES.map(|name| nodes.default_config(name).peer_listen.to_string());
        let settings = NAMES[..size].iter().map(|name| {
            let address = free_address().expect("a free port");
            let mut node = nodes.default_config(name);
            (node.client_url, node.segment_bytes) = (format!("http://{address}"), 16 * 1024 * 1024);
            (node.join, node.expect) = match size {
                1 => (Vec::new(), None),
                _ => (peers[..size].to_vec(), Some(size)),
            };
            let mut settings = Settings {
                node,
                http: remex_http::Options::default(),
                etcd: Options::default(),
                space: SpaceOptions::default(),
            };
            settings.http.request_timeout_ms = TEST_TIMEOUT.as_secs() * 1000;
            change(&mut settings);
            (address, settings)
        });
        let mut cluster = Self { settings: settings.collect(), nodes };
        for number in 0..size {
            cluster.restart(number).await;
        }
        for number in 0..size {
            cluster.wait_until_ready(number).await;
        }
        cluster
    }

    /// Adds the settings of a node that joins through the first one. Returns its peer URL. [`Self::restart`] starts it.
    pub(crate) fn plan_node(&mut self) -> String {
        let mut node = self.nodes.default_config(NAMES[self.settings.len()]);
        (node.join, node.expect) = (vec![self.node(0).peer_address().to_string()], None);
        let (address, peer_listen) = (free_address().expect("a free port"), node.peer_listen);
        self.settings.push((address, Settings { node, ..self.settings[0].1.clone() }));
        format!("http://{peer_listen}")
    }

    /// Returns the settings for the next start of a node.
    pub(crate) fn config(&mut self, number: usize) -> &mut Config {
        &mut self.settings[number].1.node
    }

    /// Returns the options of the HTTP server for the next start of a node.
    pub(crate) fn http_options(&mut self, number: usize) -> &mut remex_http::Options {
        &mut self.settings[number].1.http
    }

    /// Starts a node that does not run.
    pub(crate) async fn restart(&mut self, number: usize) {
        let (address, Settings { node, http, mut etcd, space }) = self.settings[number].clone();
        etcd.quota_bytes = space.quota_bytes;
        self.nodes.start_with_space(node, space).await;
        let node = self.node(number);
        let listener = TcpListener::bind(address).await.expect("the port is free");
        let config =
            ServerConfig { options: http, ..ServerConfig::new(node.service(), node.admin()) };
        let protocols = move |server: &_| {
            remex_etcd::protocols(server, etcd, remex_migrate::export::write_on_node)
        };
        let server = remex_http::serve_with([listener.into()], config, protocols, pending());
        self.nodes.attach(NAMES[number], server);
    }

    /// Stops a node, and starts it with other settings.
    pub(crate) async fn reconfigure(&mut self, number: usize, change: impl FnOnce(&mut Settings)) {
        self.stop(number).await;
        change(&mut self.settings[number].1);
        self.restart(number).await;
        self.wait_until_ready(number).await;
    }

    /// Closes the connections of a node, and stops it.
    pub(crate) async fn stop(&mut self, number: usize) {
        self.nodes.stop(NAMES[number]).await;
    }

    pub(crate) async fn wait_until_ready(&self, number: usize) {
        let (service, context) =
            (self.node(number).service(), Context::of_node(Instant::now() + TEST_TIMEOUT));
        let get = Get { key: "ready".into(), options: ReadOptions::default() };
        let read = async || service.get(&context, get.clone()).await;
        wait::until_async("a read", read).await;
    }

    pub(crate) fn node(&self, number: usize) -> &Node {
        self.nodes.node(NAMES[number])
    }

    pub(crate) fn address(&self, number: usize) -> SocketAddr {
        self.settings[number].0
    }

    /// Returns a new gRPC connection.
    pub(crate) async fn client(&self, number: usize) -> Client {
        Client::connect(&self.address(number).to_string(), None)
            .await
            .expect("the node accepts the connection")
    }

    /// Writes a key on the first node that runs, without etcd's API.
    pub(crate) async fn put(&self, key: &str, value: impl Into<Bytes>) {
        let service = self.nodes.running().next().expect("a node runs").service();
        let (context, command) = (
            Context::of_node(Instant::now() + TEST_TIMEOUT),
            Command::put(key.into(), Value::raw(value)),
        );
        service.write(&context, command).await.expect("the write succeeds");
    }

    /// Sends a request to the native API or to the gateway.
    pub(crate) async fn http(
        &self,
        number: usize,
        method: &str,
        target: &str,
        body: &str,
    ) -> Reply {
        let mut connection = HttpClient::new(self.address(number), TEST_TIMEOUT);
        let [method, target, body] = [method, target, body].map(str::to_owned);
        let request = tokio::task::spawn_blocking(move || {
            connection.request(&method, &target, &[], body.as_bytes())
        });
        request.await.expect("the thread ends").expect("the node responds")
    }
}
