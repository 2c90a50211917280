//! A running server for one test.

use std::sync::Arc;

use remex_http::ServerConfig;
use remex_model::Limits;
use remex_testkit::fake::Fake;
use remex_testkit::wait::{self, TEST_TIMEOUT};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::client::Client;

/// Returns a fake node with small limits, and the configuration of a server for it.
pub(crate) fn fake_node() -> (Arc<Fake>, ServerConfig) {
    let fake = Arc::new(Fake::with_limits(Limits {
        key_chars_max: 128,
        value_bytes_max: 16 * 1024,
        request_bytes_max: 64 * 1024,
        ..Limits::default()
    }));
    let mut config = ServerConfig::new(fake.clone(), fake.clone());
    config.options.request_timeout_ms = TEST_TIMEOUT.as_secs() * 1000;
    (fake, config)
}

#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) fake: Arc<Fake>,
    pub(crate) port: u16,
    shutdown: Option<oneshot::Sender<()>>,
    task: JoinHandle<std::io::Result<()>>,
}

impl Server {
    pub(crate) async fn start() -> Self {
        Self::start_with(|_| ()).await
    }

    /// Starts a server with a changed configuration.
    pub(crate) async fn start_with(change: impl FnOnce(&mut ServerConfig)) -> Self {
        let (fake, mut config) = fake_node();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("there is a free port");
        let port = listener.local_addr().expect("a bound socket has an address").port();
        let (shutdown, stopped) = oneshot::channel();
        change(&mut config);
        let stopped = async move { drop(stopped.await) };
        let task = tokio::spawn(remex_http::serve([listener.into()], config, stopped));
        Self { fake, port, shutdown: Some(shutdown), task }
    }

    pub(crate) async fn connect(&self) -> Client {
        Client::connect(self.port).await
    }

    /// Waits until the store has received this number of calls.
    pub(crate) async fn wait_for_calls(&self, calls: usize) {
        wait::until_async("calls of the node", async || self.fake.calls() >= calls).await;
    }

    /// Starts the shutdown.
    pub(crate) fn begin_shutdown(&mut self) {
        drop(self.shutdown.take());
    }

    /// Waits until `serve` returns.
    pub(crate) async fn ended(self) {
        self.task
            .await
            .expect("the server does not panic")
            .expect("the server ends without an error");
    }
}
