//! Finds out whether the cluster of a node is *pristine*: it has one member, and nothing was ever written to
//! it.
//!
//! Every node that starts alone creates a cluster of one node without data. The node can leave this cluster
//! and join another one without losing data.

use std::time::Duration;

use remex_consensus::Role;
use remex_model::Revision;

use crate::shared::status::PublishedStatus;

/// A node that has just started needs a moment to apply its log. This is the longest time to wait for that.
const WAIT_MAX: Duration = Duration::from_secs(1);

const PAUSE: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pristine {
    Yes,
    No,
    /// The log may contain writes that this node has not applied yet.
    Unknown,
}

impl Pristine {
    pub(super) fn of(status: &PublishedStatus) -> Self {
        if status.membership().len() != 1 || status.revision() != Revision(1) {
            return Self::No;
        }
        let snapshot = status.values();
        // The only voter of a cluster becomes the leader. Once it has applied its whole log, the revision
        // shows whether anything was written.
        match snapshot.leadership.role == Role::Leader && snapshot.applied == snapshot.last {
            true => Self::Yes,
            false => Self::Unknown,
        }
    }

    /// Like [`Pristine::of`], but waits up to one second for a result other than [`Pristine::Unknown`].
    pub(super) async fn find(status: &PublishedStatus) -> Self {
        let known = async {
            loop {
                match Self::of(status) {
                    Self::Unknown => tokio::time::sleep(PAUSE).await,
                    known => return known,
                }
            }
        };
        tokio::time::timeout(WAIT_MAX, known).await.unwrap_or(Self::Unknown)
    }
}
