//! Raises the cluster version when a client request needs a feature of a newer version.

use remex_model::{
    ClusterVersion, Context, Error, ErrorCode, MemberChange, Membership, SupportedVersions,
};

use super::propose::{LeaderError, Proposer};
use super::unexpected;
use crate::membership::service::MembershipService;
use crate::peers::cluster::Cluster;
use crate::peers::protocol::request::{LeaderRequest, PeerResponse};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_changes::version";

impl MembershipService {
    /// Returns whether all members are known to support every cluster version of this node.
    pub(crate) fn supports_all_versions(&self) -> bool {
        self.require_replica().is_ok_and(|it| {
            check_support(&it.cluster, &it.cluster.membership(), SupportedVersions::OWN.newest)
                .is_ok()
        })
    }

    /// Waits until the cluster version is at least `version`.
    ///
    /// # Errors
    /// Returns an error if a member does not support this cluster version, or if the leader did not confirm
    /// it in time.
    pub(crate) async fn require_version(
        &self,
        version: ClusterVersion,
        context: &Context<'_>,
    ) -> Result<(), Error> {
        let replica = self.require_replica()?;
        let membership = replica.cluster.membership();
        if membership.version() >= version {
            return Ok(());
        }
        // A leader with an old version of Remex would not understand the request. So this node first checks
        // that all members, including the leader, support the cluster version.
        check_support(&replica.cluster, &membership, version)?;
        let request = LeaderRequest::RaiseVersion(version);
        match self.request_leader(context, request, &mut false).await? {
            PeerResponse::Accepted if context.caller.is_node() => Ok(()),
            PeerResponse::Accepted => {
                replica.cluster.status.set_raised_version(version);
                Ok(())
            }
            other => Err(unexpected(&other)),
        }
    }
}

pub(super) async fn raise_version(
    proposer: &Proposer<'_>,
    version: ClusterVersion,
) -> Result<(), LeaderError> {
    let cluster = &proposer.replica.cluster;
    let membership = cluster.membership();
    if membership.version() < version {
        check_support(cluster, &membership, version)?;
        proposer.propose(vec![MemberChange::RaiseVersion(version)]).await?;
        tracing::info!(
            target: LOG_TARGET,
            %version, "raised the cluster version; older versions of Remex can no longer join"
        );
    }
    Ok(())
}

/// Checks that all members support a version. Members whose nodes have not started yet are checked when they
/// connect.
fn check_support(
    cluster: &Cluster,
    membership: &Membership,
    version: ClusterVersion,
) -> Result<(), Error> {
    let peers = cluster.peers();
    for (member, _) in membership.members() {
        if member.id == cluster.local_member.id || member.is_pending() {
            continue;
        }
        let known = peers.get(&member.id).map(|peer| peer.info());
        let Some((supports, program)) = known.and_then(|it| it.supports.zip(it.version)) else {
            let detail = format!(
                "the request needs cluster version {version}, but {} has not reported yet whether \
                 it supports this version",
                member.name
            );
            return Err(Error::new(ErrorCode::NotReady, detail)
                .hint(format!(
                    "start this member, or remove it: remex cluster remove {}",
                    member.name
                ))
                .retry_after(1000));
        };
        if supports.newest < version {
            let detail = format!(
                "the request needs cluster version {version}, and {} runs Remex {program}, which \
                 supports only {supports}",
                member.name
            );
            return Err(Error::new(ErrorCode::NotReady, detail)
                .hint(format!("upgrade {} and send the request again", member.name))
                .retry_after(1000));
        }
    }
    Ok(())
}
