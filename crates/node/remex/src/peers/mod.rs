//! The network between nodes.
//!
//! The [`protocol`] defines the bytes on the wire, [`cluster`] keeps what this node knows about each peer, and
//! [`connections`] keeps a connection to each of them open.

pub(crate) mod cluster;
pub(crate) mod connections;
pub(crate) mod no_leader;
pub(crate) mod protocol;
