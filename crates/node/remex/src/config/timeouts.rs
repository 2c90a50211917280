//! All timeouts between members.

use std::time::Duration;

use crate::Config;

/// Interval at which members send each other their status.
pub(crate) const VITALS_INTERVAL: Duration = Duration::from_secs(1);

/// A member counts as alive for this long after its last message. That is three times the interval at which
/// members send their status. An open connection proves nothing, because a machine without power does not
/// close it.
pub(crate) const ALIVE: Duration = VITALS_INTERVAL.saturating_mul(3);

/// A disk or a member that makes no progress for this long is stuck, and not only slow.
pub(crate) const STUCK: Duration = Duration::from_secs(3);

/// Longest time after its start for which a node delays stale reads, until a leader confirms the end of its log.
pub(crate) const CONFIRM_LOG_MAX: Duration = Duration::from_secs(2);

/// If a member sends nothing for this long, the leader checks whether it has lost its disk. The time is
/// longer than a restart. So an operator who starts a node with the wrong data directory can correct that,
/// before the leader replaces the member.
pub(crate) const GONE: Duration = Duration::from_secs(10);

/// Time for which a new node without `--join` waits for former peers, which by default retry every second.
pub(crate) const FORMER_PEERS_WAIT: Duration = Duration::from_secs(2);

/// Longest normal duration of a start or restart. Before that, an unreachable member causes no warning.
pub(crate) const START_MAX: Duration = Duration::from_secs(10);

/// If a node has known no leader for this long, it rejects changes of the membership at once.
pub(crate) const ELECTION_MAX: Duration = Duration::from_secs(5);

/// Longest time that the leader spends on a request to join.
pub(crate) const JOIN_MAX: Duration = Duration::from_secs(10);

/// Longest time that a node waits for the response to its request to join. It is longer than the time that
/// the leader spends on it.
pub(crate) const JOIN_RESPONSE_MAX: Duration = JOIN_MAX.saturating_add(Duration::from_secs(5));

/// Time in which a new node retries although a running member has its name. A node that lost its disk gets
/// this error for a few seconds, because its previous process still counts as alive.
pub(crate) const NAME_TAKEN_MAX: Duration = Duration::from_secs(10);

/// Longest silence of a node that sends a snapshot. It sends empty frames while it prepares the snapshot.
pub(crate) const SNAPSHOT_SILENCE_MAX: Duration = Duration::from_secs(10);

/// Longest time in which a node that fetches a snapshot must accept the next frame.
pub(crate) const SNAPSHOT_PEER_MAX: Duration = Duration::from_secs(30);

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Timeouts for connections between nodes. They depend on the settings of the node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerTimeouts {
    /// Longest time for connecting and exchanging handshakes. Also the longest time until sent bytes are
    /// acknowledged.
    pub(crate) handshake: Duration,
    /// Longest time for a request that needs no other node and no disk. It is shorter than `handshake`,
    /// because a node sends such requests to several addresses in turn.
    pub(crate) request: Duration,
    /// Longest time for an invitation. The invited node may have to stop its replica first.
    pub(crate) invitation: Duration,
    /// A peer that sends nothing for this long is disconnected.
    pub(crate) silence: Duration,
    /// Number of consecutive failed attempts after which a peer counts as unreachable.
    pub(crate) attempts: u32,
    /// Pause after the first failed attempt to connect. Each further failure doubles it.
    pub(crate) pause_min: Duration,
    /// Longest pause between two attempts to connect.
    pub(crate) pause_max: Duration,
}

impl PeerTimeouts {
    pub(crate) fn of(config: &Config) -> Self {
        let handshake = Duration::from_millis(config.peer_timeout_ms);
        Self {
            handshake,
            request: handshake * 2 / 5,
            invitation: handshake * 2,
            silence: (handshake * 3).max(ALIVE),
            attempts: config.connect_retries,
            pause_min: Duration::from_millis(config.connect_pause_ms),
            pause_max: Duration::from_millis(config.connect_pause_max_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_follow_from_peer_timeout() {
        let mut config = Config::new("unused");
        let usual = PeerTimeouts::of(&config);
        assert_eq!(usual.request, Duration::from_secs(2));
        assert_eq!(usual.invitation, Duration::from_secs(10));
        assert_eq!(usual.silence, Duration::from_secs(15));
        config.peer_timeout_ms = 500;
        let short = PeerTimeouts::of(&config);
        assert_eq!(short.request, Duration::from_millis(200));
        assert_eq!(short.silence, ALIVE, "vitals arrive once per second");
    }
}
