//! The shared state of a node. It exists as long as the node, even while the replica restarts.

use std::sync::Arc;
use std::time::Instant;

use remex_engine::Engine;
use remex_model::{KeyRange, NodeId, Revision};

use crate::disk::data_directory::Directory;
use crate::disk::replica_storage::SnapshotDir;
use crate::membership::local::LocalNode;
use crate::membership::parts::MembershipParts;
use crate::peers::connections::SearchList;
use crate::requests::handler::RequestHandler;
use crate::requests::watcher::{Sources, Watcher};
use crate::shared::measurements::Measurements;
use crate::shared::status::PublishedStatus;
use crate::shared::watch_hub::Hub;
use crate::{Config, SecurityOptions, SpaceOptions};

#[derive(Debug)]
pub(crate) struct NodeContext {
    pub(crate) config: Config,
    pub(crate) directory: Arc<Directory>,
    pub(crate) snapshot_dir: SnapshotDir,
    pub(crate) local: Arc<LocalNode>,
    pub(crate) membership: Arc<MembershipParts>,
    pub(crate) requests: Arc<RequestHandler>,
    pub(crate) status: Arc<PublishedStatus>,
    pub(crate) hub: Arc<Hub>,
    pub(crate) measurements: Arc<Measurements>,
    pub(crate) search_list: Arc<SearchList>,
    pub(crate) started: Instant,
    pub(crate) security_options: SecurityOptions,
    pub(crate) space_options: SpaceOptions,
}

impl NodeContext {
    pub(crate) fn id(&self) -> NodeId {
        let running = self.requests.replica().map(|replica| replica.cluster.local_member.id);
        running.unwrap_or_else(|| self.local.member().id)
    }

    pub(crate) fn is_learner(&self) -> bool {
        self.status.is_learner(self.id())
    }

    /// See [`remex_model::Admin::stored_bytes`].
    pub(crate) fn stored_bytes(&self) -> u64 {
        if let Some((live, history)) = self.requests.maintenance.load().sizes() {
            return live + history;
        }
        let engine_bytes = self.requests.replica().map_or(0, |replica| replica.engine.disk_bytes());
        engine_bytes + self.status.read(|values| values.buffer_bytes)
    }

    /// Returns a watcher for these ranges that starts with a revision.
    pub(crate) fn watch_ranges(&self, ranges: Vec<KeyRange>, from: Revision) -> Watcher {
        let (hub, requests) = (Arc::clone(&self.hub), Arc::clone(&self.requests));
        let sources = Sources { hub, requests, status: Arc::clone(&self.status) };
        Watcher::new(sources, ranges, from)
    }
}
