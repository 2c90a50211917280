//! Reads why a cluster is unavailable. The node decides which members have a problem.

use std::time::Duration;

use remex_client::{Call, Client, Cluster, Response};
use serde::Deserialize;

use crate::requester::Requester;
use crate::terminal::output;

/// Time limit of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a cluster is unavailable.
#[derive(Debug, Default)]
pub(crate) struct Cause {
    /// What the contacted node waits for, if it belongs to no cluster.
    pub(super) waits_for: Option<String>,
    /// The problems that the node reports. Releases before 0.3 report none.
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
    /// Reads the problems in a response to `GET /v1/cluster`.
    pub(crate) fn read(response: &Response) -> Self {
        let Problems { problems } = response.json().unwrap_or_default();
        Self { problems, waits_for: None }
    }

    /// Like [`Cause::read`], but asks a node that belongs to no cluster what it waits for.
    pub(super) async fn find(
        cluster: &Cluster,
        response: &Response,
        requester: &Requester<'_>,
    ) -> Self {
        if cluster.id.is_none() {
            return Self {
                waits_for: waits_for(&response.endpoint, requester).await,
                ..Self::default()
            };
        }
        Self::read(response)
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

async fn waits_for(url: &str, requester: &Requester<'_>) -> Option<String> {
    let client = Client::for_node(requester.secured(url.parse().ok()?), REQUEST_TIMEOUT);
    let error = client.send(&Call::read("/readyz")).await.err()?;
    let check = error.problem.checks.into_iter().find(|check| check.name == "join")?;
    Some(output::on_a_line(&check.detail, 1000))
}
