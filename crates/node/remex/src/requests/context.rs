//! The shared state of a node. It exists as long as the node, even while the replica restarts.

use std::sync::{Arc, Mutex};
use std::time::Instant;

use remex_model::{KeyRange, Revision};
use remex_state::ShortHistory;

use crate::disk::data_directory::Directory;
use crate::disk::probe::DiskProbe;
use crate::disk::replica_storage::SnapshotDir;
use crate::membership::service::MembershipService;
use crate::peers::connections::SearchList;
use crate::requests::backups::access::BackupAccess;
use crate::requests::handler::RequestHandler;
use crate::requests::monitor::refusals::lasting::ReachedLimits;
use crate::requests::watcher::{Sources, Watcher};
use crate::shared::measurements::Measurements;
use crate::shared::observation::Observations;
use crate::shared::status::PublishedStatus;
use crate::shared::watch_hub::Hub;
use crate::{Config, SecurityOptions, SpaceOptions};

#[derive(Debug)]
pub(crate) struct NodeContext {
    pub(crate) config: Config,
    pub(crate) directory: Arc<Directory>,
    pub(crate) snapshot_dir: SnapshotDir,
    pub(crate) membership_service: Arc<MembershipService>,
    pub(crate) requests: Arc<RequestHandler>,
    pub(crate) status: Arc<PublishedStatus>,
    pub(crate) hub: Arc<Hub>,
    pub(crate) measurements: Arc<Measurements>,
    pub(crate) search_list: Arc<SearchList>,
    pub(crate) started: Instant,
    pub(crate) security_options: SecurityOptions,
    pub(crate) space_options: SpaceOptions,
    pub(crate) observations: Observations,
    pub(crate) disk_probe: DiskProbe,
    pub(crate) backup_access: BackupAccess,
    /// The last result of [`remex_state::State::short_histories`].
    pub(crate) short_histories: Mutex<Vec<ShortHistory>>,
    pub(crate) reached_limits: ReachedLimits,
}

impl NodeContext {
    /// Returns a watcher for these ranges that starts with a revision.
    pub(crate) fn watch_ranges(&self, ranges: Vec<KeyRange>, from: Revision) -> Watcher {
        let (hub, requests) = (Arc::clone(&self.hub), Arc::clone(&self.requests));
        let sources = Sources { hub, requests, status: Arc::clone(&self.status) };
        Watcher::new(sources, ranges, from)
    }
}
