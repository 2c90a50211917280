//! Raises the cluster version when a client request needs a feature of a newer version.

use remex_model::{ClusterVersion, Error, ErrorCode, MemberChange, Membership};

use super::propose::{LeaderError, Proposer};
use crate::peers::cluster::Cluster;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_changes::version";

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
pub(super) fn check_support(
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
