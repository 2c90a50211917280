//! Clients that each send their next request after the last response. All clients share one thread.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::protocols::{Grpc, Http, Operation, Protocol};
use crate::TIMEOUT;
use crate::systems::{Dialect, key};

/// The clients of etcd share at least this many connections, like the goroutines of a few programs.
const GRPC_CONNECTIONS_MIN: usize = 6;

/// What the clients send.
#[derive(Clone, Debug)]
pub(crate) struct Load {
    pub(crate) dialect: Dialect,
    pub(crate) operation: Operation,
    pub(crate) clients: usize,
    /// Number of keys, from which each request chooses one at random.
    pub(crate) keys: usize,
    /// Responses count if they arrive during this time. The clients start at once.
    pub(crate) measured: Range<Instant>,
}

/// A successful request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    pub(crate) end: Instant,
    pub(crate) latency: Duration,
}

impl Load {
    /// Returns the requests that ended during the measurement. Fails if any request fails.
    pub(crate) fn run(&self, addresses: &[SocketAddr]) -> anyhow::Result<Vec<Sample>> {
        let connections = match self.dialect {
            Dialect::Remex => self.clients,
            Dialect::Etcd => {
                let needed = self.clients.div_ceil(Grpc::REQUESTS_MAX);
                needed.max(GRPC_CONNECTIONS_MIN).min(self.clients)
            }
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let mut tasks = JoinSet::new();
            for (number, address) in (0..connections).zip(addresses.iter().cycle()) {
                let clients = (number..self.clients).step_by(connections).count();
                tasks.spawn(self.clone().run_connection(*address, clients));
            }
            let ended =
                tokio::time::timeout_at((self.measured.end + TIMEOUT).into(), tasks.join_all());
            let samples = ended.await.context("a request got no response")?;
            Ok(samples.into_iter().collect::<anyhow::Result<Vec<_>>>()?.concat())
        })
    }

    async fn run_connection(
        self,
        address: SocketAddr,
        clients: usize,
    ) -> anyhow::Result<Vec<Sample>> {
        let mut stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (mut input, mut output) = (Vec::with_capacity(clients * 4096), Vec::new());
        let mut protocol: Box<dyn Protocol> = match self.dialect {
            Dialect::Remex => Box::new(Http(self.operation)),
            Dialect::Etcd => Box::new(Grpc::new(self.operation, &mut output)),
        };
        let (mut sent, mut samples, mut now) = (BTreeMap::new(), Vec::new(), Instant::now());
        loop {
            while sent.len() < clients && now < self.measured.end {
                let key = key(fastrand::usize(..self.keys));
                sent.insert(protocol.request(&key, &mut output), now);
            }
            if sent.is_empty() {
                return Ok(samples);
            }
            stream.write_all(&output).await?;
            output.clear();
            ensure!(stream.read_buf(&mut input).await? > 0, "{address} closed the connection");
            now = Instant::now();
            let mut handled = 0;
            while let Some(message) = protocol.receive(&input[handled..], &mut output)? {
                handled += message.bytes;
                if let Some(begin) = message.completes.and_then(|id| sent.remove(&id))
                    && self.measured.contains(&now)
                {
                    samples.push(Sample { end: now, latency: now - begin });
                }
            }
            input.drain(..handled);
        }
    }
}
