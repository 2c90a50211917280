//! The error for requests that need a leader while the cluster has no leader.

use remex_model::{Error, ErrorCode, NodeId};

use crate::config::timeouts::ELECTION_MAX;
use crate::peers::cluster::Cluster;
use crate::shared::status::PublishedStatus;

/// Returns whether the node has had no leader for so long that a request should not wait for one.
pub(crate) fn has_no_leader_for_long(status: &PublishedStatus) -> bool {
    let since = status.values().leaderless_since;
    since.is_some_and(|since| since.elapsed() > ELECTION_MAX)
}

/// Returns an error that tells how long there has been no leader, and which voters are missing.
pub(crate) fn no_leader(cluster: &Cluster) -> Error {
    let status = &cluster.status;
    let snapshot = status.values();
    let seconds = snapshot.leaderless_since.map_or(0, |since| since.elapsed().as_secs());
    let (local, term) = (&cluster.local_member.name, snapshot.leadership.term);
    let membership = status.membership();
    let view = cluster.quorum(&membership);
    let state = format!("{} of {} voters are reachable", view.reachable, view.voters);
    let (detail, hint) = if view.is_lost() {
        let peers = cluster.peers();
        let has_lost_data =
            |id: NodeId| peers.get(&id).is_some_and(|peer| peer.sender.has_lost_data());
        let missing = |lost: bool| {
            let missing = membership.voters().filter(|&id| !cluster.is_reachable(id));
            let mut names: Vec<String> = missing
                .filter(|&id| has_lost_data(id) == lost)
                .map(|id| cluster.name(id))
                .collect();
            names.sort_unstable();
            names
        };
        let (down, empty) = (missing(false), missing(true));
        let names = [&down[..], &empty[..]].concat().join(", ");
        let start = match view.needed - view.reachable {
            count if count > down.len() => {
                let down = down.iter().map(|name| format!("start {name}; ")).collect::<String>();
                let empty = empty.join(", ");
                format!(
                    "{down}{empty}: running without data; start with the data directory of this \
                     cluster"
                )
            }
            count if count == down.len() => format!("start {}", down.join(" and ")),
            1 => format!("start {}", down.join(" or ")),
            count => format!("start {count} of these nodes: {}", down.join(", ")),
        };
        (
            format!("quorum lost: {state}, {} are needed; {names} cannot be reached", view.needed),
            format!("{start}; if they are lost permanently, run: remex cluster recover --help"),
        )
    } else {
        (state, "an election is in progress: retry in a moment".to_owned())
    };
    let detail = format!("{local} has had no leader for {seconds} s (term {term}); {detail}");
    Error::new(ErrorCode::NoLeader, detail).hint(hint).retry_after(1000)
}
