//! Puts a port of this machine at a distance. The proxy knows no protocol, so it treats both stores alike.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use remex_testkit::cluster::DelayLine;

use crate::process::quantile;

const READ_BYTES_MAX: usize = 256 << 10;

/// The time that the proxy itself adds in each direction: Linux extends a sleep by 50 µs, and the threads must wake up.
const OVERHEAD: Duration = Duration::from_micros(100);

const PROBES: usize = 50;

/// Accepts connections until it is dropped. Each connection lasts until one of its ends closes it.
#[derive(Debug)]
pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    is_closed: Arc<AtomicBool>,
}

impl Proxy {
    pub(crate) fn start(target: SocketAddr, round_trip: Duration) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let proxy = Self { address: listener.local_addr()?, is_closed: Arc::default() };
        let delay = (round_trip / 2).saturating_sub(OVERHEAD);
        let is_closed = Arc::clone(&proxy.is_closed);
        thread::spawn(move || {
            for client in listener.incoming().take_while(|_| !is_closed.load(Ordering::SeqCst)) {
                // The target may not have started yet. The client then sees a closed connection, and retries.
                client.and_then(|client| connect(client, target, delay)).ok();
            }
        });
        Ok(proxy)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::SeqCst);
        // The connection ends the thread that waits in `accept`.
        TcpStream::connect(self.address).ok();
    }
}

fn connect(client: TcpStream, target: SocketAddr, delay: Duration) -> io::Result<()> {
    let server = TcpStream::connect(target)?;
    forward(client.try_clone()?, server.try_clone()?, delay)?;
    forward(server, client, delay)
}

fn forward(mut source: TcpStream, target: TcpStream, delay: Duration) -> io::Result<()> {
    target.set_nodelay(true)?;
    let line = DelayLine::new(target);
    thread::spawn(move || {
        let mut buffer = vec![0; READ_BYTES_MAX];
        while let Ok(length @ 1..) = source.read(&mut buffer) {
            if line.send(&buffer[..length], delay).is_err() {
                break;
            }
        }
    });
    Ok(())
}

/// Returns the median time in which one byte really passes such a proxy and returns.
pub(crate) fn probe(round_trip: Duration) -> anyhow::Result<Duration> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let proxy = Proxy::start(listener.local_addr()?, round_trip)?;
    let mut client = TcpStream::connect(proxy.address)?;
    let (mut server, _) = listener.accept()?;
    let mut times = Vec::new();
    for _ in 0..PROBES {
        let begin = Instant::now();
        client.write_all(&[0])?;
        server.read_exact(&mut [0])?;
        server.write_all(&[0])?;
        client.read_exact(&mut [0])?;
        times.push(begin.elapsed());
    }
    quantile(&mut times, 50).context("the probe has no round trips")
}
