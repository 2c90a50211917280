//! The cluster version that the import of a whole etcd needs.

use remex_client::{Call, Cluster};
use remex_model::ClusterVersion;

use crate::options::Globals;
use crate::session::{Session, show_notice};
use crate::terminal::exit::{Exit, Failure};

/// Fails if a member is too old for the accounts. Prints a notice if the import will raise the cluster version.
pub(super) async fn check(needed: ClusterVersion, globals: &Globals) -> Result<(), Failure> {
    let response = Session::open(globals)?.send(&Call::read("/v1/cluster")).await;
    // The import itself reports a cluster that it cannot use.
    let Ok(cluster) = response.and_then(|it| it.json::<Cluster>()) else { return Ok(()) };
    if cluster.cluster_version >= needed.0 {
        return Ok(());
    }
    let release = needed.first_release();
    // The cluster checks the version for keys before their first write, but that for accounts only after the last one.
    if needed >= ClusterVersion::WIDE_ACCOUNTS {
        check_members(&cluster, release)?;
    }
    show_notice(&format!(
        "an import raises the cluster version to {needed}, after which a downgrade to a release \
         before {release} is no longer possible"
    ));
    Ok(())
}

fn check_members(cluster: &Cluster, release: &str) -> Result<(), Failure> {
    for member in cluster.members.iter().filter(|member| !member.pending) {
        let version = member.version.as_deref().unwrap_or("an unknown release");
        if parse_release(version) < parse_release(release) {
            let name = &member.name;
            let message = format!(
                "the users and roles of etcd need Remex {release}, but {name} runs {version}; \
                 nothing was changed"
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
