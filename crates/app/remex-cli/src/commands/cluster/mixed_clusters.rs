//! Detects endpoints of different clusters. Each of them can be healthy, but clients get different data from them.

use std::collections::BTreeMap;

use remex_client::Endpoint;

/// Lists the endpoints by the id of their cluster. Returns `None` unless there are several clusters.
pub(super) fn describe<'a>(
    nodes: impl Iterator<Item = (&'a Endpoint, Option<&'a str>)>,
) -> Option<String> {
    let mut clusters = BTreeMap::<_, Vec<String>>::new();
    for (endpoint, cluster) in nodes {
        let Some(cluster) = cluster else { continue };
        clusters.entry(cluster).or_default().push(endpoint.to_string());
    }
    let parts: Vec<String> =
        clusters.iter().map(|(id, urls)| format!("cluster {id} at {}", urls.join(", "))).collect();
    (parts.len() > 1).then(|| parts.join("; "))
}
