//! Watches as the APIs need them.
//!
//! - [`WatchSet`]: many watches of one client, with progress notifications.
//! - [`Pacing`]: limits how often all watches write to their connections.

mod pacing;
mod set;

use std::time::Duration;

pub use pacing::Pacing;
pub use set::{Update, WatchSet};

use crate::Call;

/// Waits until this node has applied all acknowledged writes, but at most for `limit`. A watch works without a quorum, so a
/// failure only means that the node may lag.
pub async fn catch_up(call: &Call, limit: Duration) {
    // This is the cheapest linearizable read.
    drop(call.restarted_with(limit).settings().await);
}
