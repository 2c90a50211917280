//! Serves the API of another store in a program that embeds Remex.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use remex_http::{Listener, ServerConfig, serve};
use remex_model::{Admin, Service};
use tokio::net::{TcpListener, ToSocketAddrs};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::Dialect;

/// An HTTP server in the background of a program. [`Server::stop`] waits for running requests; dropping
/// the server closes all connections immediately.
///
/// Example for a `remex::Store` in the variable `store`:
///
/// ```text
/// let http = Server::start("127.0.0.1:8731", "hraftd".parse()?, store.service(), store.admin()).await?;
/// ```
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    stop: Option<oneshot::Sender<()>>,
    serving: JoinHandle<io::Result<()>>,
}

impl Server {
    /// Serves the API of another store, such as hraftd, at an address. The server uses the current tokio runtime.
    /// `hraftd` also selects the API of the Go package huffleraft.
    ///
    /// # Errors
    /// Returns an error if the server cannot listen on the address.
    pub async fn start(
        address: impl ToSocketAddrs,
        dialect: Dialect,
        service: Arc<dyn Service>,
        admin: Arc<dyn Admin>,
    ) -> io::Result<Self> {
        let socket = TcpListener::bind(address).await?;
        let address = socket.local_addr()?;
        let (stop, stopped) = oneshot::channel::<()>();
        let listener = Listener { socket, protocol: Some(dialect.protocol()) };
        let serving = serve([listener], ServerConfig::new(service, admin), async {
            // The wait ends when `Server::stop` drops the sender of this channel.
            stopped.await.ok();
        });
        Ok(Self { address, stop: Some(stop), serving: tokio::spawn(serving) })
    }

    /// Returns the address of the server.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops accepting requests, and waits for the running requests.
    pub async fn stop(mut self) {
        self.stop.take();
        if let Err(error) = (&mut self.serving).await {
            tracing::error!(%error, "HTTP server of the embedded store failed; HTTP requests are no longer served");
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.serving.abort();
    }
}
