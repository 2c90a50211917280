//! The timeout for requests that a follower forwards to the leader.
//!
//! If the leader does not respond, the request fails after the forward timeout, which is shorter than the
//! deadline of the request. The time counts only while a leader is known, and starts again when the leader or
//! the term changes.

use std::time::Duration;

use remex_consensus::{Leadership, Role};
use remex_input::hint::{NodeOption, for_http};
use remex_model::{Effect, Error, ErrorCode, NodeId, Term};

use crate::shared::status::PublishedStatus;

/// The timeout for forwarded requests. `None` means that only the deadline of the request applies.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ForwardTimeout {
    limit: Option<Duration>,
}

impl ForwardTimeout {
    pub(crate) fn new(limit_ms: Option<u64>) -> Self {
        Self { limit: limit_ms.map(Duration::from_millis) }
    }

    /// Waits until a request that starts now reaches the forward timeout. Returns the id of the leader that
    /// did not respond.
    pub(crate) async fn expired(self, status: &PublishedStatus, local: NodeId) -> NodeId {
        let Some(limit) = self.limit else { return std::future::pending().await };
        // Most nodes have no forward timeout. The box keeps the future of their requests small.
        Box::pin(Self::leader_stays(limit, status, local)).await
    }

    /// Waits until the same other node has been the leader for the time `limit`, and returns its id.
    async fn leader_stays(limit: Duration, status: &PublishedStatus, local: NodeId) -> NodeId {
        let mut leaderships = status.watch_values();
        loop {
            let led =
                leaderships.wait_for(|now| remote_leader(now.leadership, local).is_some()).await;
            let Some((term, leader)) =
                led.ok().and_then(|now| remote_leader(now.leadership, local))
            else {
                return std::future::pending().await;
            };
            let moved = leaderships
                .wait_for(|next| remote_leader(next.leadership, local) != Some((term, leader)));
            if tokio::time::timeout(limit, moved).await.is_err() {
                return leader;
            }
        }
    }

    /// Returns the error for a request that reached the forward timeout.
    pub(crate) fn timeout_error(self, leader: &str, effect: Effect) -> Error {
        let limit_ms = self.limit.unwrap_or_default().as_millis();
        let detail = format!(
            "the leader {leader} did not respond within the forward timeout of {limit_ms} ms"
        );
        let option = NodeOption::ForwardTimeout;
        let hint = match effect {
            Effect::None => format!("retry, use another node, or raise {option}"),
            Effect::Unknown => for_http(format!(
                "read the key to see whether the write was applied, or retry soon with the same \
                 Idempotency-Key. If this error is frequent, raise {option}"
            )),
        };
        let mut error = Error::new(ErrorCode::Timeout, detail).hint(hint).retry_after(1000);
        error.effect = effect;
        error
    }
}

/// Returns the term and the leader, if another node leads.
fn remote_leader(leadership: Leadership, local: NodeId) -> Option<(Term, NodeId)> {
    let leader = leadership.leader.filter(|leader| *leader != local)?;
    (leadership.role == Role::Follower).then_some((leadership.term, leader))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId(1);

    fn set(status: &PublishedStatus, role: Role, term: u64, leader: Option<u64>) {
        let leadership = Leadership { role, term: Term(term), leader: leader.map(NodeId) };
        status.update(|snapshot| snapshot.leadership = leadership);
    }

    /// Returns whether a forwarded request times out while the leadership does not change. The forward
    /// timeout is 0 ms.
    async fn ends(status: &PublishedStatus) -> bool {
        let expired = ForwardTimeout::new(Some(0)).expired(status, ME);
        let looks = async {
            for _ in 0..1000 {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            _ = expired => true,
            () = looks => false,
        }
    }

    #[tokio::test]
    async fn forward_timeout_counts_only_time_with_remote_leader() {
        let status = PublishedStatus::default();
        assert!(!ends(&status).await, "nobody leads");
        set(&status, Role::Leader, 3, Some(1));
        assert!(!ends(&status).await, "this node is the leader");
        set(&status, Role::Candidate, 4, Some(2));
        assert!(!ends(&status).await, "an election is under way");
        set(&status, Role::Follower, 4, None);
        let limited = ForwardTimeout::new(Some(1));
        let elected = async {
            tokio::task::yield_now().await;
            set(&status, Role::Follower, 5, Some(3));
        };
        let (leader, ()) = tokio::join!(limited.expired(&status, ME), elected);
        assert_eq!(leader, NodeId(3));
    }

    #[tokio::test]
    async fn request_without_forward_timeout_waits() {
        let status = PublishedStatus::default();
        set(&status, Role::Follower, 5, Some(3));
        let forever = ForwardTimeout::new(None);
        tokio::select! {
            biased;
            _ = forever.expired(&status, ME) => panic!("given up"),
            () = tokio::task::yield_now() => {}
        }
    }

    #[test]
    fn timeout_error_names_leader_and_setting() {
        let forwarding = ForwardTimeout::new(Some(250));
        for effect in [Effect::None, Effect::Unknown] {
            let error = forwarding.timeout_error("n3", effect);
            assert_eq!((error.code, error.effect), (ErrorCode::Timeout, effect));
            assert!(error.detail.contains("n3") && error.detail.contains("250 ms"), "{error}");
            assert!(error.hint.unwrap().contains("--forward-timeout"));
        }
    }
}
