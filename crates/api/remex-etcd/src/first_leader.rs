//! [`FirstLeader`]: keeps a starting node from telling clients that it has no leader.
//!
//! Clients end their watches after that error. etcd never sends it at a start, because it serves only after its first
//! election. Remex opens its ports earlier, so that an operator can ask a waiting node for the reason.

use std::time::Duration;

use tokio::sync::watch;

use crate::status::{Code, Status};

/// Clients retry after this status, also on another member, and resume their watches.
const STARTING: Status =
    Status::fixed(Code::Unavailable, "the node is starting, and waits for its cluster");

/// Whether the node has had both its data and a leader since its start.
#[derive(Debug, Default)]
pub(crate) struct FirstLeader {
    is_found: watch::Sender<bool>,
}

impl FirstLeader {
    pub(crate) fn set_found(&self) {
        self.is_found.send_replace(true);
    }

    pub(crate) fn is_found(&self) -> bool {
        *self.is_found.borrow()
    }

    /// Replaces an error that says that the starting node has no leader or no quorum.
    pub(crate) fn hide_absence(&self, status: Status) -> Status {
        if status.code() == Code::Unavailable && !self.is_found() { STARTING } else { status }
    }

    /// Waits only for a limited time, because the client may know a member that works.
    pub(crate) async fn wait(&self, limit: Duration) -> Result<(), Status> {
        let mut receiver = self.is_found.subscribe();
        let finding = receiver.wait_for(|is_found| *is_found);
        tokio::time::timeout(limit, finding).await.map(drop).or(Err(STARTING))
    }
}
