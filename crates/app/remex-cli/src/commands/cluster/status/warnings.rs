//! The lines of `remex status` about problems that only each member itself knows: its refusals and its certificate.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use remex_client::{Call, Cluster, Finding, Member, Response};
use serde::Deserialize;

use super::{TEXT_MAX, expiry};
use crate::requester::{Requester, look_up};
use crate::terminal::output;

/// Time limit of the request to each member.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Enough for one silent name server. The warnings are not worth a longer wait.
const LOOKUP_MAX: Duration = Duration::from_secs(7);

#[derive(Default, Deserialize)]
struct Refusals {
    refusals: Vec<Finding>,
}

/// Asks the members, and returns each line once. `first` is the response of the endpoint, whose advertised URL may be
/// unreachable from here.
pub(super) async fn collect(
    cluster: &Cluster,
    first: &Response,
    requester: &Requester<'_>,
) -> Vec<String> {
    let doctor = requester.globals.suggest("doctor");
    let line = |title: &str| format!("{}; see: {doctor}", output::on_a_line(title, TEXT_MAX));
    let refusals = |response: &Response| -> Vec<String> {
        let Refusals { refusals } = response.json().unwrap_or_default();
        refusals.iter().map(|finding| line(&finding.title)).collect()
    };
    let ask = async |member: &Member| {
        let endpoint = member.client_url.parse().ok()?;
        look_up(&endpoint, requester.time_left(LOOKUP_MAX).min(LOOKUP_MAX)).await;
        let node = requester.elsewhere(endpoint).ok()?;
        let call = Call::read("/v1/cluster");
        let response = tokio::time::timeout(TIMEOUT, node.client.once(&call)).await.ok()?.ok()?;
        let known = response.json::<Cluster>().ok().filter(|known| known.id == cluster.id)?;
        let mut lines = refusals(&response);
        lines.extend(known.certificate.and_then(|it| expiry::warning(member, &it)));
        Some(lines)
    };
    let others = join_all(cluster.members.iter().map(ask)).await.into_iter().flatten().flatten();
    let mut seen = BTreeSet::new();
    refusals(first).into_iter().chain(others).filter(|line| seen.insert(line.clone())).collect()
}
