//! A network between the nodes of a cluster that a test can cut or delay, also in one direction, or make narrow.
//!
//! Each node advertises the address of a proxy, which passes the connections on to the node. The proxy knows which node has
//! opened a connection, because the first message contains the advertised address of that node.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::Context;

use super::{Cluster, DelayLine};

/// Length of the header of a message. The header starts with the length of the rest, as a little-endian `u32`.
const HEADER_BYTES: usize = 8;

/// Maximum length of the first message.
const FIRST_MESSAGE_BYTES_MAX: usize = 64 * 1024;

/// The proxy reads at most this much at once. Only log entries fill such a part.
const PART_BYTES: usize = 16 * 1024;

/// The connections between all nodes of a cluster.
#[derive(Debug)]
pub struct PeerNetwork {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// The addresses of the proxies, by node.
    advertised: Vec<SocketAddr>,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Pairs of nodes. The connections from the first to the second node pass no data on.
    cuts: BTreeSet<(usize, usize)>,
    /// The connections of this node stop at the first long message.
    blocks_long_messages_of: Option<usize>,
    /// The time that each connection needs for a full part.
    part_delay: Duration,
    /// The time that data needs from the first to the second node.
    delays: BTreeMap<(usize, usize), Duration>,
    closed: bool,
}

impl PeerNetwork {
    /// Creates the network of a cluster whose nodes have not started yet. Replaces the flags of the nodes.
    ///
    /// # Errors
    /// Fails if no port is free.
    pub fn attach(cluster: &mut Cluster) -> anyhow::Result<Self> {
        let mut listeners = Vec::new();
        let mut advertised = Vec::new();
        for _ in cluster.nodes() {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("binding a port")?;
            advertised.push(listener.local_addr().context("asking for the address")?);
            listeners.push(listener);
        }
        let join = advertised.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(",");
        let expect = advertised.len().to_string();
        let shared =
            Arc::new(Shared { advertised, state: Mutex::default(), changed: Condvar::new() });
        for (node, listener) in listeners.into_iter().enumerate() {
            let address = shared.advertised[node].to_string();
            let flags = ["--peer-advertise", &address, "--join", &join, "--expect", &expect];
            let running = cluster.node(node);
            running.set_flags(&flags.map(str::to_owned));
            let (shared, target) = (Arc::clone(&shared), (node, running.peer_address()));
            thread::spawn(move || shared.accept(&listener, target));
        }
        Ok(Self { shared })
    }

    /// Stops all data on the connections that the node `from` opens to the node `to`. The connections stay open.
    ///
    /// A node sends the messages of the Raft protocol only on connections that it has opened itself.
    pub fn cut(&self, from: usize, to: usize) {
        self.shared.change(|state| state.cuts.insert((from, to)));
    }

    /// Delays the data from one node to another, whichever of them has opened the connection.
    pub fn delay(&self, from: usize, to: usize, delay: Duration) {
        self.shared.change(|state| state.delays.insert((from, to), delay));
    }

    /// Stops each connection that a node has opened at its first long message, like a network that loses large packets.
    pub fn block_long_messages(&self, from: usize) {
        self.shared.change(|state| state.blocks_long_messages_of = Some(from));
    }

    /// Limits the speed of long messages on each connection.
    pub fn limit_bandwidth(&self, bytes_per_second: u32) {
        let part_delay = Duration::from_secs(PART_BYTES as u64) / bytes_per_second;
        self.shared.change(|state| state.part_delay = part_delay);
    }

    /// Ends all faults and delays. The connections continue with the data that has waited.
    pub fn heal(&self) {
        self.shared.change(|state| *state = State::default());
    }
}

impl Drop for PeerNetwork {
    fn drop(&mut self) {
        self.shared.change(|state| state.closed = true);
        for address in &self.shared.advertised {
            // The connection ends the thread that waits in `accept`. If it fails, the thread has already ended.
            TcpStream::connect(address).ok();
        }
    }
}

impl Shared {
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) {
        change(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner));
        self.changed.notify_all();
    }

    /// Waits while the connection from one node to another is cut. Returns false if the network was dropped.
    fn wait_open(&self, link: (usize, usize)) -> bool {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let is_cut = |state: &mut State| !state.closed && state.cuts.contains(&link);
        let state = self.changed.wait_while(state, is_cut).unwrap_or_else(PoisonError::into_inner);
        !state.closed
    }

    /// Waits until a part of a long message from a node may pass.
    fn delay_part(&self, from: usize) {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let is_blocked =
            |state: &mut State| !state.closed && state.blocks_long_messages_of == Some(from);
        let state =
            self.changed.wait_while(state, is_blocked).unwrap_or_else(PoisonError::into_inner);
        let delay = state.part_delay;
        drop(state);
        thread::sleep(delay);
    }

    fn delay(&self, direction: (usize, usize)) -> Duration {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.delays.get(&direction).copied().unwrap_or_default()
    }

    /// Accepts connections to a node.
    fn accept(self: Arc<Self>, listener: &TcpListener, target: (usize, SocketAddr)) {
        for stream in listener.incoming() {
            if self.state.lock().unwrap_or_else(PoisonError::into_inner).closed {
                return;
            }
            let shared = Arc::clone(&self);
            // A connection can break at any time. The nodes notice that themselves.
            thread::spawn(move || stream.and_then(|stream| shared.connect(stream, target)).ok());
        }
    }

    /// Passes a connection on to a node.
    fn connect(
        self: Arc<Self>,
        mut client: TcpStream,
        (to, address): (usize, SocketAddr),
    ) -> io::Result<()> {
        let first = read_message(&mut client)?;
        let contains = |text: &str| first.windows(text.len()).any(|part| part == text.as_bytes());
        let from = self.advertised.iter().position(|address| contains(&address.to_string()));
        let from =
            from.ok_or_else(|| io::Error::other("the first message has no known address"))?;
        let link = (from, to);
        if !self.wait_open(link) {
            return Ok(());
        }
        let mut server = TcpStream::connect(address)?;
        server.set_nodelay(true)?;
        client.set_nodelay(true)?;
        server.write_all(&first)?;
        let back = (server.try_clone()?, client.try_clone()?);
        let shared = Arc::clone(&self);
        thread::spawn(move || shared.copy(back, link, (to, from)));
        self.copy((client, server), link, (from, to));
        Ok(())
    }

    /// Passes data on until one side closes the connection. Then closes both sides.
    ///
    /// `link` begins with the node that has opened the connection, and `direction` with the node that sends this data.
    fn copy(
        &self,
        (mut from, to): (TcpStream, TcpStream),
        link: (usize, usize),
        direction: (usize, usize),
    ) {
        let line = DelayLine::new(to);
        let mut buffer = [0; PART_BYTES];
        while let Ok(bytes @ 1..) = from.read(&mut buffer) {
            if bytes == PART_BYTES {
                self.delay_part(link.0);
            }
            if !self.wait_open(link) || line.send(&buffer[..bytes], self.delay(direction)).is_err()
            {
                break;
            }
        }
        // The line closes the other side. An error means that the connection is closed already.
        from.shutdown(Shutdown::Both).ok();
    }
}

/// Reads the first message of a connection, with its header.
fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; HEADER_BYTES];
    stream.read_exact(&mut message)?;
    let length = u32::from_le_bytes([message[0], message[1], message[2], message[3]]) as usize;
    if length > FIRST_MESSAGE_BYTES_MAX {
        return Err(io::Error::other("the first message is too long"));
    }
    message.resize(HEADER_BYTES + length, 0);
    stream.read_exact(&mut message[HEADER_BYTES..])?;
    Ok(message)
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::cluster::Plan;

    fn message(text: &str) -> Vec<u8> {
        let length = u32::try_from(text.len()).unwrap().to_le_bytes();
        [&length[..], &[0; 4], text.as_bytes()].concat()
    }

    #[test]
    fn cut_stops_one_direction_until_it_is_healed() {
        let plan = Plan { binary: PathBuf::new(), nodes: 2, arguments: Vec::new() };
        let mut cluster = Cluster::prepare(&plan).unwrap();
        let network = PeerNetwork::attach(&mut cluster).unwrap();
        let advertised = &network.shared.advertised;
        let [first, second] =
            [0, 1].map(|node| TcpListener::bind(cluster.nodes()[node].peer_address()).unwrap());
        network.cut(0, 1);
        let mut open = TcpStream::connect(advertised[0]).unwrap();
        open.write_all(&message(&format!("from {}", advertised[1]))).unwrap();
        let mut cut = TcpStream::connect(advertised[1]).unwrap();
        cut.write_all(&message(&format!("from {}", advertised[0]))).unwrap();

        let (mut accepted, _) = first.accept().unwrap();
        read_message(&mut accepted).unwrap();
        accepted.write_all(b"x").unwrap();
        open.read_exact(&mut [0]).unwrap();
        second.set_nonblocking(true).unwrap();
        assert_eq!(second.accept().unwrap_err().kind(), io::ErrorKind::WouldBlock);

        network.heal();
        second.set_nonblocking(false).unwrap();
        let (mut accepted, _) = second.accept().unwrap();
        read_message(&mut accepted).unwrap();
        network.cut(0, 1);
        cut.write_all(b"y").unwrap();
        accepted.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
        accepted.read_exact(&mut [0]).unwrap_err();
        drop(open);
    }
}
