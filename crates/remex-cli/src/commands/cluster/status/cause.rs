//! Finds out why a cluster is unavailable, if the list of members does not show the reason.

use std::time::Duration;

use remex_client::{Call, Client, Cluster, Member};

use crate::session::Session;
use crate::terminal::output;

/// Time limit of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a cluster is unavailable.
#[derive(Debug, Default)]
pub(crate) struct Cause {
    /// What the contacted node waits for, if it belongs to no cluster.
    pub(super) waits_for: Option<String>,
    /// Names of the voters whose nodes run without the data of the cluster.
    pub(super) without_data: Vec<String>,
}

impl Cause {
    /// Contacts the node at `endpoint` if it belongs to no cluster. Contacts the voters if the quorum is
    /// lost.
    pub(super) async fn find(cluster: &Cluster, endpoint: &str, session: &Session<'_>) -> Self {
        if cluster.id.is_none() {
            return Self { waits_for: waits_for(endpoint, session).await, ..Self::default() };
        }
        let mut cause = Self::default();
        if cluster.quorum.reachable < cluster.quorum.needed {
            for member in cluster.members.iter().filter(|member| member.role == "voter") {
                if has_lost_data(member, session).await {
                    cause.without_data.push(output::on_a_line(&member.name, 80));
                }
            }
        }
        cause
    }
}

fn client(url: &str, session: &Session<'_>) -> Option<Client> {
    Some(Client::for_node(session.secured(url.parse().ok()?), REQUEST_TIMEOUT))
}

async fn waits_for(url: &str, session: &Session<'_>) -> Option<String> {
    let error = client(url, session)?.send(&Call::read("/readyz")).await.err()?;
    let check = error.problem.checks.into_iter().find(|check| check.name == "join")?;
    Some(output::on_a_line(&check.detail, 1000))
}

/// Returns whether a node outside of a cluster responds at the URL of a member.
async fn has_lost_data(member: &Member, session: &Session<'_>) -> bool {
    let Some(client) = client(&member.client_url, session) else { return false };
    client.node().await.is_ok_and(|node| node.id != member.id && node.cluster_id.is_none())
}
