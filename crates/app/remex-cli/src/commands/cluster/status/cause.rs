//! Finds out why a cluster is unavailable, if the list of members does not show the reason.

use std::time::Duration;

use remex_client::{Call, Client, Cluster, Member, Response};
use serde::Deserialize;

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
    /// The problems that the node reports. Earlier releases report none.
    pub(super) problems: Vec<Problem>,
}

/// An item of `problems` in the response to `GET /v1/cluster`.
#[derive(Debug, Deserialize)]
pub(super) struct Problem {
    /// Id of the member. `None` for a problem of the whole cluster or of the responding node.
    pub(super) member: Option<String>,
    pub(super) code: String,
    pub(super) detail: String,
    pub(super) hint: String,
}

impl Problem {
    /// Returns whether the member takes no entries although its node responds.
    pub(super) fn is_of_running_member(&self) -> bool {
        self.member.is_some() && self.code != "unreachable"
    }
}

#[derive(Default, Deserialize)]
struct Problems {
    problems: Vec<Problem>,
}

impl Cause {
    /// Reads the problems in `response`. Contacts its node if it belongs to no cluster, and the voters if the
    /// quorum is lost.
    pub(super) async fn find(
        cluster: &Cluster,
        response: &Response,
        session: &Session<'_>,
    ) -> Self {
        if cluster.id.is_none() {
            return Self {
                waits_for: waits_for(&response.endpoint, session).await,
                ..Self::default()
            };
        }
        let Problems { problems } = response.json().unwrap_or_default();
        let mut cause = Self { problems, ..Self::default() };
        if cluster.quorum.reachable < cluster.quorum.needed {
            for member in cluster.members.iter().filter(|member| member.role == "voter") {
                if has_lost_data(member, session).await {
                    cause.without_data.push(output::on_a_line(&member.name, 80));
                }
            }
        }
        cause
    }

    /// Returns what the responding node does and a hint, if it is a member but cannot see its cluster.
    pub(super) fn not_ready(&self) -> Option<(String, String)> {
        let problem = self.problem(None).filter(|problem| problem.code == "not_ready")?;
        let line = |text| output::on_a_line(text, super::TEXT_MAX);
        Some((line(&problem.detail), line(&problem.hint)))
    }

    /// Returns the problem of the member with this id, or with `None` that of the whole cluster.
    pub(super) fn problem(&self, member: Option<&str>) -> Option<&Problem> {
        self.problems.iter().find(|problem| problem.member.as_deref() == member)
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
