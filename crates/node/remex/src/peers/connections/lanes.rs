//! The open connections to one peer, one for each [`Lane`](remex_consensus::Lane).
//!
//! TCP delivers bytes in their order, so on a single connection a heartbeat would wait behind every entry in the buffers.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use remex_tls::Verified;
use tokio::net::TcpStream;
use tokio::sync::Notify;

use crate::peers::cluster::{Cluster, Direction, Peer, PeerSender};
use crate::peers::protocol::connect::{ConnectError, Connection, connect};
use crate::peers::protocol::handshake::{Handshake, Purpose};

/// Dropping this value closes the connections.
pub(super) struct OpenLanes<'a> {
    peer: &'a Peer,
    control: Arc<TcpStream>,
    /// `None` if the peer has only one lane.
    data: Option<Arc<TcpStream>>,
    pub(super) certificate: Option<Verified>,
    close_signal: Arc<Notify>,
}

impl<'a> OpenLanes<'a> {
    /// Adds the data lane to the first connection with an admitted peer, and lets the senders of the peer use both.
    pub(super) async fn open(
        cluster: &Cluster,
        peer: &'a Peer,
        first: Connection,
        limit: Duration,
    ) -> Result<Self, ConnectError> {
        let Connection { stream, certificate, remote, .. } = first;
        let (control, encryptor) = stream.into_sender();
        let mut data = None;
        if remote.has_protocol_0_6 {
            // A name would need another lookup, and could lead to another machine.
            let address = control.peer_addr()?.to_string();
            let handshake = Handshake { purpose: Purpose::DataLane, ..cluster.handshake() };
            let name = Some(remote.node.name.as_str());
            let second = connect(&cluster.security, &address, name, &handshake, limit).await?;
            if second.remote.run_id != remote.run_id {
                let text = "two different processes have responded at the address";
                return Err(io::Error::other(text).into());
            }
            let (socket, encryptor) = second.stream.into_sender();
            let socket = Arc::new(socket);
            peer.data_sender.connect(Arc::clone(&socket), encryptor);
            data = Some(socket);
        }
        let control = Arc::new(control);
        peer.sender.connect(Arc::clone(&control), encryptor);
        let close_signal = peer.connect(Direction::Outbound, remote.run_id);
        Ok(Self { peer, control, data, certificate, close_signal })
    }

    /// Sends the messages that did not fit into the sockets at once, until this node closes the connections or one of them fails.
    pub(super) async fn send_until_closed(&self) -> Result<(), String> {
        let send_data = async {
            match &self.data {
                Some(stream) => send_queued(&self.peer.data_sender, stream).await,
                None => std::future::pending().await,
            }
        };
        let ended = tokio::select! {
            () = self.close_signal.notified() => Ok(()),
            failed = send_queued(&self.peer.sender, &self.control) => failed,
            failed = send_data => failed,
        };
        ended.map_err(|error| error.to_string())
    }
}

impl Drop for OpenLanes<'_> {
    fn drop(&mut self) {
        self.peer.sender.disconnect();
        self.peer.data_sender.disconnect();
        self.peer.disconnect(Direction::Outbound, &self.close_signal);
    }
}

/// Sends the queue of one lane until its connection fails. The peer never sends data on this connection.
async fn send_queued(sender: &PeerSender, stream: &TcpStream) -> io::Result<()> {
    let mut nothing = [0; 64];
    loop {
        tokio::select! {
            () = sender.queued() => sender.flush(stream).await?,
            ready = stream.readable() => {
                ready?;
                match stream.try_read(&mut nothing) {
                    Ok(0) => return Err(io::Error::other("the peer closed the connection")),
                    Ok(_) => return Err(io::Error::other("the peer sent data on a one-way connection")),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            }
        }
    }
}
