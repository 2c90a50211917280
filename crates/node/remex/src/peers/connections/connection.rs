//! The outgoing connections to one peer. A task opens them, and opens them again after a failure.
//!
//! This node sends its messages on these connections. The peer opens others for its own messages.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_replica::{Damage, Damaged, Ending};
use remex_tls::Verified;

use super::lanes::OpenLanes;
use super::locate::{SearchList, find_new_address};
use super::refusal;
use crate::config::timeouts::{PeerTimeouts, START_MAX};
use crate::peers::cluster::{Cluster, Peer};
use crate::peers::protocol::client;
use crate::peers::protocol::connect::{ConnectError, connect};
use crate::peers::protocol::refusal::{Refusal, RefusalCode};
use crate::shared::driver_inbox::{DriverInbox, Input};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::peer_connections::connection";

/// A connection that lasted this long was stable. If it breaks, the node reconnects without a pause.
const STABLE_AFTER: Duration = Duration::from_secs(1);

/// The failed attempts to connect to a peer since the last connection. It decides what to log.
#[derive(Debug, Default)]
struct FailureLog {
    /// Time of the first failed attempt since the last connection.
    since: Option<Instant>,
    /// Number of consecutive attempts without a response.
    failures: u32,
    /// Whether a warning about the unreachable peer was logged.
    unreachable: bool,
    /// Why this node or the peer refused the last connection. The same reason is logged only once.
    refusal: String,
    /// Whether a warning about the refused connection was logged.
    is_warned: bool,
    /// Whether the replica of this node was told that the process of the peer has ended.
    has_reported_gone: bool,
}

/// What to log about a failed attempt to connect.
#[derive(Debug, PartialEq, Eq)]
enum Report {
    /// The failure is normal during a start, or was logged before.
    None,
    Unreachable,
    /// One of the two nodes refuses the other for longer than a node needs to start.
    LastingRefusal,
}

impl FailureLog {
    /// Counts a failed attempt. Failures are normal while the nodes of a cluster start one after the other.
    fn record(&mut self, error: &ConnectError, attempts: u32, now: Instant) -> Report {
        let lasts = now.duration_since(*self.since.get_or_insert(now)) >= START_MAX;
        match error {
            ConnectError::Broken(_) | ConnectError::Silent => {
                self.failures = self.failures.saturating_add(1);
                let is_new = lasts && self.failures >= attempts && !self.unreachable;
                self.unreachable |= is_new;
                if is_new { Report::Unreachable } else { Report::None }
            }
            ConnectError::Refused(_) | ConnectError::Distrusted(_) => {
                self.failures = 0;
                let text = error.to_string();
                if text != self.refusal {
                    (self.refusal, self.is_warned) = (text, false);
                    return Report::None;
                }
                let is_new = lasts && !std::mem::replace(&mut self.is_warned, lasts);
                if is_new { Report::LastingRefusal } else { Report::None }
            }
        }
    }
}

/// Keeps a peer connected. Never returns.
pub(crate) async fn run(
    cluster: Arc<Cluster>,
    peer: Arc<Peer>,
    inbox: Arc<DriverInbox>,
    timeouts: PeerTimeouts,
    join: Arc<SearchList>,
    logs_etcd_phrases: bool,
) {
    let mut pause = timeouts.pause_min;
    let mut failure_log = FailureLog::default();
    loop {
        let connected = connect_to_peer(&cluster, &peer, timeouts.handshake).await;
        let (local, name) = (&cluster.local_member.name, cluster.name(peer.id));
        let error = connected.as_ref().err();
        peer.set_refusal(
            error.and_then(|it| refusal::describe(it, &cluster.security, local, &name)),
        );
        match connected {
            Ok(mut connected) => {
                let was_unreachable = std::mem::take(&mut failure_log).unreachable;
                log_connection(&name, was_unreachable, logs_etcd_phrases);
                let begun = Instant::now();
                cluster.vitals_due.notify_one();
                let distrusted = Verified::distrusted(connected.certificate.take());
                let ended = tokio::select! {
                    ended = connected.send_until_closed() => ended,
                    () = distrusted => Err("the certificate of the peer is no longer trusted".to_owned()),
                };
                drop(connected);
                peer.sender.record_failure();
                match ended {
                    Ok(()) => tracing::debug!(
                        target: LOG_TARGET,
                        peer = %name, "closed the connection to a peer"
                    ),
                    Err(reason) => tracing::info!(
                        target: LOG_TARGET,
                        peer = %name, reason, "peer disconnected"
                    ),
                }
                if begun.elapsed() >= STABLE_AFTER {
                    pause = timeouts.pause_min;
                    continue;
                }
            }
            Err(error) => {
                if let ConnectError::Broken(error) = &error
                    && error.kind() == io::ErrorKind::ConnectionRefused
                    && !std::mem::replace(&mut failure_log.has_reported_gone, true)
                {
                    inbox.push(Input::PeerExited(peer.id));
                }
                let report = failure_log.record(&error, timeouts.attempts, Instant::now());
                log_report(&cluster, &peer, &error, report);
                if let ConnectError::Refused(refusal) = error {
                    handle_refusal(&cluster, &peer, &inbox, refusal, timeouts).await;
                }
            }
        }
        tokio::time::sleep(timeouts.pause_min).await;
        // A peer that connects to this node runs, and has sent its address.
        tokio::select! {
            () = peer.has_connected.notified() => {}
            () = search_or_pause(&cluster, &peer, &join, timeouts, pause) => {}
        }
        pause = (pause * 2).min(timeouts.pause_max);
    }
}

/// Stores the new address of a peer, or waits for the rest of the pause if it has none.
async fn search_or_pause(
    cluster: &Arc<Cluster>,
    peer: &Peer,
    join: &SearchList,
    timeouts: PeerTimeouts,
    pause: Duration,
) {
    let Some(address) = find_new_address(cluster, peer, join, timeouts.request).await else {
        return tokio::time::sleep(pause.saturating_sub(timeouts.pause_min)).await;
    };
    tracing::info!(
        target: LOG_TARGET,
        peer = %cluster.name(peer.id), %address, "member has a new address"
    );
    peer.set_peer_address(address);
}

fn log_connection(name: &str, was_unreachable: bool, logs_etcd_phrases: bool) {
    match was_unreachable {
        true => tracing::info!(target: LOG_TARGET, peer = %name, "peer is reachable again"),
        false => tracing::info!(target: LOG_TARGET, peer = %name, "connected to peer"),
    }
    if logs_etcd_phrases {
        // The peer has accepted this node, so Bitnami's image may conclude that it is still a member.
        tracing::info!(
            target: LOG_TARGET,
            peer = %name, "established TCP streaming connection with remote peer"
        );
    }
}

/// Logs a failed attempt.
fn log_report(cluster: &Cluster, peer: &Peer, error: &ConnectError, report: Report) {
    let (name, address) = (cluster.name(peer.id), peer.info().member.peer_address);
    match report {
        Report::None => {
            tracing::debug!(
                target: LOG_TARGET,
                peer = %name, %address, reason = %error, "cannot connect to a peer, still retrying"
            )
        }
        Report::Unreachable => tracing::warn!(
            target: LOG_TARGET,
            peer = %name, %address, reason = %error,
            "member is unreachable, still retrying; until it responds, the cluster tolerates one \
             failure less"
        ),
        Report::LastingRefusal => {
            tracing::warn!(
                target: LOG_TARGET,
                peer = %name, %address, reason = %error,
                "cannot connect to a member, still retrying; the member takes no part in the \
                 cluster"
            );
        }
    }
}

/// Reacts to the reason for which a peer refused the connection of this node.
async fn handle_refusal(
    cluster: &Cluster,
    peer: &Peer,
    inbox: &DriverInbox,
    refusal: Refusal,
    timeouts: PeerTimeouts,
) {
    match refusal.code {
        RefusalCode::Removed if cluster.refused_by(peer.id).is_removed() => {
            inbox.end(Ending::Removed(refusal.reason));
        }
        // The peer compared the log position that this node had when it connected. This node may have
        // received the missing entries since.
        RefusalCode::RolledBack(mark) if cluster.refused_by(peer.id).has_lost(mark) => {
            let damage = Damage { part: Damaged::RolledBack, detail: refusal.reason };
            inbox.end(Ending::Damaged(damage));
        }
        RefusalCode::Waiting | RefusalCode::OtherCluster if !peer.is_provisional() => {
            // The node was added to the cluster while it could not be reached, so it does not know that it is
            // a member.
            let member = peer.info().member;
            let limit = timeouts.invitation;
            match client::invite(
                &cluster.security,
                &cluster.handshake(),
                cluster.id,
                &member,
                limit,
            )
            .await
            {
                Ok(()) => {
                    tracing::info!(
                        target: LOG_TARGET,
                        member = %member.name, "told a member again that it belongs to this cluster"
                    )
                }
                Err(error) => {
                    tracing::debug!(
                        target: LOG_TARGET,
                        member = %member.name, reason = %error, "node refused to join the cluster"
                    );
                }
            }
        }
        RefusalCode::Removed
        | RefusalCode::RolledBack(_)
        | RefusalCode::Waiting
        | RefusalCode::OtherCluster
        | RefusalCode::Other
        | RefusalCode::NotAMember
        | RefusalCode::Authentication
        | RefusalCode::Clone => {}
    }
}

/// Connects to a peer, and checks its identity.
async fn connect_to_peer<'a>(
    cluster: &Cluster,
    peer: &'a Peer,
    limit: Duration,
) -> Result<OpenLanes<'a>, ConnectError> {
    let (member, handshake) = (peer.info().member, cluster.handshake());
    let connection =
        connect(&cluster.security, &member.peer_address, Some(&member.name), &handshake, limit)
            .await?;
    let remote = &connection.remote;
    if remote.node.id != peer.id {
        let text = format!("{remote} responds at the address of node {}", peer.id);
        return Err(ConnectError::Distrusted(Refusal::new(RefusalCode::Other, text)));
    }
    cluster.admit(remote).map_err(|refusal| {
        // The peer has lost log entries, but was already connected. Closing its connection makes it
        // reconnect, and then it gets the reason for the refusal.
        if matches!(refusal.code, RefusalCode::RolledBack(_)) {
            peer.close_runs(|run_id| run_id == remote.run_id);
        }
        ConnectError::Distrusted(refusal)
    })?;
    peer.update_info(remote);
    OpenLanes::open(cluster, peer, connection, limit).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken() -> ConnectError {
        ConnectError::Broken(io::ErrorKind::ConnectionRefused.into())
    }

    fn refused(reason: &str) -> ConnectError {
        ConnectError::Refused(Refusal::new(RefusalCode::Other, reason))
    }

    #[test]
    fn unreachable_peer_is_reported_once_after_attempts_and_time() {
        let begin = Instant::now();
        let later = begin + START_MAX;
        let mut failure_log = FailureLog::default();
        for _ in 0..5 {
            assert_eq!(
                failure_log.record(&broken(), 3, begin),
                Report::None,
                "the peer may be starting"
            );
        }
        assert_eq!(failure_log.record(&ConnectError::Silent, 3, later), Report::Unreachable);
        for _ in 0..10 {
            assert_eq!(failure_log.record(&broken(), 3, later), Report::None);
        }
        assert!(std::mem::take(&mut failure_log).unreachable, "the recovery is logged");
        assert_eq!(failure_log.record(&broken(), 2, begin), Report::None);
        assert_eq!(failure_log.record(&broken(), 2, later), Report::Unreachable);
    }

    #[test]
    fn refusal_is_reported_at_once_and_again_if_it_lasts() {
        let begin = Instant::now();
        let later = begin + START_MAX;
        let mut failure_log = FailureLog::default();
        assert_eq!(failure_log.record(&refused("no"), 2, begin), Report::None);
        assert_eq!(failure_log.record(&refused("no"), 2, begin), Report::None);
        assert_eq!(failure_log.record(&refused("no"), 2, later), Report::LastingRefusal);
        assert_eq!(failure_log.record(&refused("no"), 2, later), Report::None);
        assert_eq!(failure_log.record(&refused("never"), 2, later), Report::None);
        assert_eq!(
            failure_log.record(&broken(), 2, later),
            Report::None,
            "first failure after a refusal"
        );
        assert_eq!(failure_log.record(&broken(), 2, later), Report::Unreachable);
    }
}
