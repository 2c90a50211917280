//! Names of the first release that have a newer name.

use std::time::Duration;

use tokio::net::TcpStream;

use super::{Builder, ChangeSet, ChangeStream, Status, Store};
use crate::{Node, PeerPort};

/// See [`ChangeSet`].
#[deprecated(note = "use `ChangeSet`")]
pub type Changed = ChangeSet;

/// See [`ChangeStream`].
#[deprecated(note = "use `ChangeStream`")]
pub type Changes = ChangeStream;

impl Builder {
    /// Sets the deadline of [`Store::join`], [`Store::leave`] and [`Store::remove`]. The default is 60 s.
    #[deprecated(note = "call `Store::with_timeout` before a change of the membership")]
    pub fn members_timeout(mut self, timeout: Duration) -> Self {
        self.deadlines.members = timeout;
        self
    }
}

impl Store {
    /// See [`Store::with_timeout`].
    #[deprecated(note = "use `with_timeout`")]
    #[must_use]
    pub fn within(&self, timeout: Duration) -> Self {
        self.with_timeout(timeout)
    }
}

impl Status {
    /// See [`Status::is_leader`].
    #[deprecated(note = "use `is_leader`")]
    pub fn leads(&self) -> bool {
        self.is_leader()
    }
}

impl Node {
    /// See [`Node::peer_port`].
    #[deprecated(note = "use `peer_port`")]
    pub fn peers(&self) -> PeerPort {
        self.peer_port()
    }
}

impl PeerPort {
    /// See [`PeerPort::accept`].
    #[deprecated(note = "use `accept`")]
    pub fn take(&self, stream: TcpStream) {
        self.accept(stream);
    }
}
