//! The protocol between nodes.
//!
//! - With TLS or a peer secret, both nodes first prove their identity ([`authenticate`]).
//! - Each connection begins with a handshake in both directions ([`handshake`]).
//! - Members send each other their [`Vitals`](remex_replica::Vitals) once per second: disk usage, state hash,
//!   and log positions.
//! - A short connection carries one [`request`] and its [`response`] ([`client`]). Nodes use requests to create
//!   and join clusters ([`crate::membership`]), to find members with new addresses, and to forward
//!   changes of the membership to the leader.
//! - Snapshots use separate connections, and so do the reports for [`crate::monitor`].
//! - If peers and clients share a port, another listener passes the peer connections to the node ([`port`]).
//!
//! Each node opens two connections to every other member, one for each [`Lane`](remex_consensus::Lane), and sends its messages
//! there ([`crate::peers::connections`]). A member of release 0.5 or earlier gets all messages on one connection.
//! [`crate::membership::listener`] accepts connections.
//!
//! Messages can be lost when a connection breaks. The consensus protocol sends important messages again. All
//! messages have a maximum size, and all exchanges have a timeout.

pub(crate) mod address;
pub(crate) mod authenticate;
pub(crate) mod ca_request;
pub(crate) mod client;
pub(crate) mod connect;
pub(crate) mod enroll;
mod error;
pub(crate) mod first_state;
pub(crate) mod frame;
pub(crate) mod handshake;
pub(crate) mod port;
pub(crate) mod refusal;
pub(crate) mod renewals;
pub(crate) mod request;
pub(crate) mod response;
