//! [`FirstLeader`]: keeps a starting node from telling clients that it has no leader.
//!
//! Clients end their watches after that error. etcd never sends it at a start, because it serves only after its first
//! election. Remex opens its ports earlier, so that an operator can ask a waiting node for the reason.

use std::sync::Weak;
use std::time::Duration;

use tokio::sync::watch;

use crate::api::Api;
use crate::status::{Code, Status};

/// Pause between two checks for a leader.
const PAUSE: Duration = Duration::from_millis(20);

/// Clients retry after this status, also on another member, and resume their watches.
const STARTING: Status =
    Status::fixed(Code::Unavailable, "the node is starting, and waits for its cluster");

/// Whether the node has had both its data and a leader since its start.
#[derive(Debug, Default)]
pub(crate) struct FirstLeader {
    is_found: watch::Sender<bool>,
}

impl FirstLeader {
    /// Runs until the node has its first leader, or stops.
    pub(crate) async fn find(api: Weak<Api>) {
        while let Some(api) = api.upgrade() {
            if api.admin().leader().is_some() && api.admin().served_cluster().is_some() {
                api.first_leader.is_found.send_replace(true);
                return;
            }
            // The task must not keep a stopped node in memory.
            drop(api);
            tokio::time::sleep(PAUSE).await;
        }
    }

    pub(crate) fn is_found(&self) -> bool {
        *self.is_found.borrow()
    }

    /// Waits only for a limited time, because the client may know a member that works.
    pub(crate) async fn wait(&self, limit: Duration) -> Result<(), Status> {
        let mut receiver = self.is_found.subscribe();
        let finding = receiver.wait_for(|is_found| *is_found);
        tokio::time::timeout(limit, finding).await.map(drop).map_err(|_| STARTING)
    }
}
