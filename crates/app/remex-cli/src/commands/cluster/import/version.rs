//! The cluster version that the import of a whole etcd needs.

use remex_client::{Call, Cluster};
use remex_model::{ClusterId, ClusterVersion};

use crate::options::Globals;
use crate::requester::{Requester, show_notice};
use crate::terminal::exit::{Exit, Failure};

/// Fails if a member is too old for the accounts. Prints a notice if the import ends the way back to an earlier release.
pub(super) async fn check(needed: ClusterVersion, globals: &Globals) -> Result<(), Failure> {
    // The import itself reports a cluster that it cannot use.
    let Some(cluster) = read_cluster(globals).await else { return Ok(()) };
    if cluster.cluster_version >= needed.0 {
        return Ok(());
    }
    let release = needed.first_release();
    // The cluster checks the version for keys before their first write, but that for accounts only after the last one.
    if needed >= ClusterVersion::WIDE_ACCOUNTS {
        check_members(&cluster, needed, "the users and roles of etcd")?;
    }
    if may_predate(&cluster, needed) {
        show_notice(&format!(
            "an import raises the cluster version to {needed}, after which a downgrade to a release \
             before {release} is no longer possible"
        ));
    }
    Ok(())
}

/// Returns whether the release that has created the cluster may lack the version.
fn may_predate(cluster: &Cluster, version: ClusterVersion) -> bool {
    let id = cluster.id.as_deref().unwrap_or_default();
    match u64::from_str_radix(id, 16) {
        Ok(id) => ClusterId(id).may_predate(version),
        Err(_unknown) => true,
    }
}

/// Returns false if a member is known to be too old to store the position of an import.
pub(super) async fn allows_mirror(globals: &Globals) -> bool {
    let cluster = read_cluster(globals).await;
    cluster.is_none_or(|it| check_members(&it, ClusterVersion::MIRRORS, "").is_ok())
}

/// Like [`check`], for a mirror.
pub(super) async fn check_mirror(globals: &Globals) -> Result<(), Failure> {
    if let Some(cluster) = read_cluster(globals).await {
        check_members(&cluster, ClusterVersion::MIRRORS, "mirrors")?;
    }
    check(ClusterVersion::MIRRORS, globals).await
}

async fn read_cluster(globals: &Globals) -> Option<Cluster> {
    Requester::open(globals).ok()?.send(&Call::read("/v1/cluster")).await.ok()?.json().ok()
}

/// `features` is what needs the version, in the plural.
fn check_members(cluster: &Cluster, needed: ClusterVersion, features: &str) -> Result<(), Failure> {
    if cluster.cluster_version >= needed.0 {
        return Ok(());
    }
    let release = needed.first_release();
    for member in cluster.members.iter().filter(|member| !member.pending) {
        let version = member.version.as_deref().unwrap_or("an unknown release");
        if parse_release(version) < parse_release(release) {
            let name = &member.name;
            let message = format!(
                "{features} need Remex {release}, but {name} runs {version}; nothing was changed"
            );
            return Err(Failure::new(Exit::Protected, message)
                .hint("upgrade and start all members, and repeat the command"));
        }
    }
    Ok(())
}

fn parse_release(text: &str) -> Vec<u64> {
    text.split('.').map_while(|number| number.parse().ok()).collect()
}
