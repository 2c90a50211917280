//! Accepts the connections of other nodes on the port of another server, such as the HTTP server.
//!
//! The HTTP server detects other nodes by the first bytes of a connection, and passes their connections to
//! the node.

use tokio::net::TcpStream;
use tokio::sync::mpsc;

use super::frame::{HANDSHAKE_BYTES_MAX, HEADER_BYTES};
use super::handshake::MAGIC;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::peer_protocol::port";

/// Maximum number of connections that wait until the node accepts them.
const WAITING_MAX: usize = 64;

/// Accepts peer connections from another listener, for example from the HTTP server of the same process. See
/// `Config::single_port`. Clones belong to the same node.
#[derive(Clone, Debug)]
pub struct PeerPort {
    waiting: mpsc::Sender<TcpStream>,
}

impl PeerPort {
    /// Number of bytes that [`PeerPort::is_peer`] needs in every case.
    pub const PREFIX_LEN: usize = HEADER_BYTES + size_of::<u32>();

    /// Returns the port, and the receiver of its connections.
    pub(crate) fn new() -> (Self, mpsc::Receiver<TcpStream>) {
        let (waiting, come) = mpsc::channel(WAITING_MAX);
        (Self { waiting }, come)
    }

    /// Detects whether a connection with these first bytes comes from a peer. Returns `None` if more bytes
    /// are necessary, up to [`PeerPort::PREFIX_LEN`].
    ///
    /// A peer sends a handshake of at most 64 KiB in a frame, so the fourth byte of the length is 0. The
    /// payload begins with `RMXP`. The first four bytes of HTTP/1 and HTTP/2 contain no 0. A TLS client can
    /// send a 0 there, but not `RMXP`.
    pub fn is_peer(first_bytes: &[u8]) -> Option<bool> {
        let length = first_bytes.first_chunk().map(|length| u32::from_le_bytes(*length));
        if length.is_some_and(|length| length as usize > HANDSHAKE_BYTES_MAX) {
            return Some(false);
        }
        let magic = first_bytes.get(HEADER_BYTES..)?.first_chunk()?;
        Some(u32::from_le_bytes(*magic) == MAGIC)
    }

    /// Passes a connection to the node. The caller must not have read any bytes from it. The connection is
    /// closed if the node has stopped or too many connections wait. The peer then retries.
    pub fn accept(&self, stream: TcpStream) {
        if let Err(error) = self.waiting.try_send(stream) {
            tracing::debug!(
                target: LOG_TARGET,
                reason = %error, "rejected a connection from another node, which retries"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{Incarnation, Member, NodeId, SupportedVersions};

    use super::*;
    use crate::peers::protocol::frame;
    use crate::peers::protocol::handshake::{Format, Handshake, Purpose};

    fn greeting(purpose: Purpose, name: String) -> Vec<u8> {
        let node = Member {
            id: NodeId(1),
            incarnation: Incarnation(101),
            name,
            peer_address: "127.0.0.1:1".to_owned(),
            client_url: String::new(),
            promote: true,
        };
        let handshake = Handshake {
            purpose,
            cluster: None,
            node,
            run_id: 5,
            position: remex_consensus::Mark::default(),
            version: "0.1.0".to_owned(),
            program_commit: None,
            supports: SupportedVersions::OWN,
            reads_reports: true,
            is_observable: true,
            expected_name: None,
            exemptions: remex_tls::Exemptions::default(),
            has_protocol_0_6: true,
            front_end: remex_input::hint::FrontEnd::Serve,
        };
        let mut out = Vec::new();
        frame::append(&mut out, |out| handshake.encode(Format::Extensible, out));
        out
    }

    #[test]
    fn peer_is_detected_by_first_bytes() {
        for purpose in [Purpose::Replicate, Purpose::Ask, Purpose::Fetch] {
            for name in ["n1".to_owned(), "n".repeat(60_000)] {
                let bytes = greeting(purpose, name);
                assert_eq!(PeerPort::is_peer(&bytes), Some(true));
                for length in 0..PeerPort::PREFIX_LEN {
                    assert_eq!(PeerPort::is_peer(&bytes[..length]), None, "{length} bytes");
                }
                assert_eq!(PeerPort::is_peer(&bytes[..PeerPort::PREFIX_LEN]), Some(true));
            }
        }
    }

    #[test]
    fn clients_of_other_protocols_are_not_peers() {
        let tls = [0x16, 3, 1, 0, 0xf8, 1, 0, 0, 0xf4, 3, 3, 0xaa, 0xbb];
        assert_eq!(PeerPort::is_peer(&tls), Some(false));
        for http in
            ["GET / HTTP/1.1\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "M-SEARCH * HTTP/1.1"]
        {
            assert_eq!(PeerPort::is_peer(http.as_bytes()), Some(false), "{http}");
            assert_eq!(PeerPort::is_peer(&http.as_bytes()[..4]), Some(false), "at once");
        }
        assert_eq!(PeerPort::is_peer(b"\r\n\r\nGET / HTTP/1.1"), Some(false));
        assert_eq!(PeerPort::is_peer(&[0; PeerPort::PREFIX_LEN]), Some(false));
    }
}
