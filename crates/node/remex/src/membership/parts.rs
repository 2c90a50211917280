//! Builds the parts of this layer, and gives each one the others that it needs.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use remex_model::ResultFuture;
use remex_ops::refused_connections::RefusedConnections;

use super::certificates::CertificateIssuer;
use super::changes::client::LeaderClient;
use super::conflict::ConflictDetector;
use super::former_cluster::FormerCluster;
use super::joining::claim::Claims;
use super::joining::invitation::Invitations;
use super::joining::joiner::Joiner;
use super::local::LocalNode;
use super::replacement::ReplacementReporter;
use super::restored::Restored;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::renewals::Renewed;
use crate::shared::measurements::Measurements;
use crate::shared::rules::NodeRules;
use crate::{Config, SecurityOptions};

/// Creates the reports that other members request.
pub(crate) trait ReportSource: Send + Sync {
    /// Returns the encoded report with the load from the second `since` on, or `None` if `from` is no member.
    fn report_for(&self, from: &Handshake, since: u64) -> Option<Bytes>;
}

/// Carries out the renewals that other members relay.
pub(crate) trait Renewer: Send + Sync {
    /// Returns one result for each encoded proposal. Fails if `from` is no member.
    fn renew_for<'a>(
        &'a self,
        from: &'a Handshake,
        proposals: Vec<Bytes>,
    ) -> ResultFuture<'a, Vec<Renewed>>;
}

/// The parts exist as long as the node, even while the replica restarts.
#[derive(Debug)]
pub(crate) struct MembershipParts {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) joiner: Joiner,
    pub(crate) leader: LeaderClient,
    pub(crate) certificates: CertificateIssuer,
    pub(crate) conflicts: Arc<ConflictDetector>,
    pub(crate) restored: Arc<Restored>,
    pub(super) former_cluster: FormerCluster,
    pub(super) claims: Arc<Claims>,
    pub(super) invitations: Arc<Invitations>,
    pub(super) replacement: ReplacementReporter,
    pub(super) refuses_removed_members: bool,
    pub(crate) logs_etcd_phrases: bool,
    pub(crate) refused_connections: RefusedConnections,
    pub(crate) report_source: OnceLock<Weak<dyn ReportSource>>,
    pub(crate) renewer: OnceLock<Weak<dyn Renewer>>,
}

impl MembershipParts {
    pub(crate) fn new(
        local: Arc<LocalNode>,
        config: &Config,
        options: &SecurityOptions,
        rules: Arc<NodeRules>,
        measurements: Arc<Measurements>,
    ) -> Self {
        let SecurityOptions { refuses_removed_members, .. } = *options;
        let node = || Arc::clone(&local);
        let restored =
            Arc::new(Restored::new(Arc::clone(&local.directory), config, &local.peer_address));
        let claims = Arc::new(Claims::new(node()));
        let invitations = Arc::new(Invitations::new(node()));
        let join = config.join.clone();
        let conflicts =
            ConflictDetector::new(node(), Arc::clone(&invitations), Arc::clone(&restored), join);
        let joiner = Joiner::new(node(), Arc::clone(&invitations), Arc::clone(&claims), config);
        let former_cluster =
            FormerCluster::new(node(), Arc::clone(&invitations), Arc::clone(&measurements), config);
        Self {
            joiner,
            leader: LeaderClient::new(node()),
            certificates: CertificateIssuer::new(node(), rules),
            conflicts: Arc::new(conflicts),
            restored,
            former_cluster,
            claims,
            invitations,
            replacement: ReplacementReporter::new(node(), measurements),
            refuses_removed_members,
            logs_etcd_phrases: options.logs_etcd_phrases,
            refused_connections: RefusedConnections::default(),
            report_source: OnceLock::new(),
            renewer: OnceLock::new(),
            local,
        }
    }
}
