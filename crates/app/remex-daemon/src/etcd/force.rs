//! `--force-new-cluster`: a member continues alone with its data, after its cluster has lost the quorum.
//!
//! As in etcd, the option acts at every start, and has no effect on a directory without data.

use remex::{Config, offline};
use remex_migrate::adopt::log_removal;

use crate::failure::Failure;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::server::etcd::force";

/// The warning of a start, and the finding of a check.
pub(crate) const EFFECT: &str = "--force-new-cluster removes all other members at each start, and \
    the writes that only they have are lost; restart without this option before you add members";

/// Removes the other members from the data directory of the node.
pub(crate) async fn remove_other_members(config: &Config) -> Result<(), Failure> {
    tracing::warn!(target: LOG_TARGET, "{EFFECT}");
    let config = config.clone();
    let task = tokio::task::spawn_blocking(move || offline::remove_other_members(&config));
    let removed = task.await.map_err(Failure::other)?;
    removed?.iter().for_each(log_removal);
    Ok(())
}
