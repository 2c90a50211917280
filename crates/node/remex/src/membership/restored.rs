//! Keeps nodes that were restored from the same snapshot from accepting writes as separate clusters.
//!
//! Each restore creates a cluster of one node. If the settings of that node name other nodes, it accepts writes only after
//! a majority of them have become its voters. A node joins only one cluster, so only one restored node gets a majority.
//! The file `restored` marks the data directory until then.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use remex_model::{Error, ErrorCode, Membership};

use crate::Config;
use crate::disk::data_directory::Directory;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_service";

/// Tells how to restore a cluster of several nodes.
const RESTORE_ON_ONE_NODE: &str = "restore a snapshot on one node only, and start the \
    other nodes with empty data directories, so that they join it and copy its data";

/// The condition for the first write of a restored node.
#[derive(Debug)]
pub(crate) struct Restored {
    directory: Arc<Directory>,
    is_waiting: AtomicBool,
    voters_min: usize,
}

impl Restored {
    pub(super) fn new(directory: Arc<Directory>, config: &Config, peer_address: &str) -> Self {
        let voters_min = voters_min(config, peer_address);
        let restored = Self { is_waiting: directory.is_restored().into(), directory, voters_min };
        if voters_min == 1 {
            restored.finish();
        } else if restored.is_waiting() {
            tracing::info!(
                target: LOG_TARGET,
                voters = voters_min,
                "this node was restored from a snapshot, and accepts writes once its cluster has \
                 enough voters; {RESTORE_ON_ONE_NODE}"
            );
        }
        restored
    }

    /// Returns whether this node was restored, and may still have too few voters for a write.
    pub(crate) fn is_waiting(&self) -> bool {
        self.is_waiting.load(Ordering::Relaxed)
    }

    /// Returns an error if this node was restored, and too few nodes have joined it so far.
    pub(crate) fn check(&self, membership: &Membership) -> Result<(), Error> {
        let started = membership.members().filter(|(it, role)| role.is_voter() && !it.is_pending());
        let (voters, needed) = (started.count(), self.voters_min);
        if !self.is_waiting() || voters >= needed {
            self.finish();
            return Ok(());
        }
        let detail = format!(
            "this node was restored from a snapshot, and accepts writes once its cluster has \
             {needed} voters, but it has {voters}"
        );
        let hint = format!(
            "{RESTORE_ON_ONE_NODE}; for a cluster of one node, delete the file `restored` in its \
             data directory, and restart the node"
        );
        Err(Error::new(ErrorCode::NotReady, detail).hint(hint).retry_after(1000))
    }

    fn finish(&self) {
        if self.is_waiting.swap(false, Ordering::Relaxed)
            && let Err(error) = self.directory.unmark_restored()
        {
            tracing::warn!(
                target: LOG_TARGET,
                reason = %error, "cannot delete the file `restored` in the data directory; delete this file"
            );
        }
    }
}

/// Returns how many voters a restored node with these settings needs.
fn voters_min(config: &Config, peer_address: &str) -> usize {
    let majority = config.join.len().max(config.expect.unwrap_or(0)) / 2 + 1;
    let joins = config.wait || config.join.iter().any(|address| address != peer_address);
    if joins && config.expected().is_none() { majority.max(2) } else { majority }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_node_needs_a_majority_of_the_nodes_in_its_settings() {
        for (join, expect, first_start, wait, voters) in [
            ("", None, false, false, 1),
            ("own", None, false, false, 1),
            ("alias", Some(1), false, false, 1),
            ("", None, false, true, 2),
            ("b", None, false, false, 2),
            ("own b c", None, false, false, 2),
            ("own b c", None, true, false, 2),
            ("own b c", Some(3), false, false, 2),
            ("b c d e", Some(5), false, false, 3),
        ] {
            let join = join.split_whitespace().map(str::to_owned).collect();
            let config = Config { join, expect, first_start, wait, ..Config::new("unused") };
            assert_eq!(voters_min(&config, "own"), voters, "{config:?}");
        }
    }
}
