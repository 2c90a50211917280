//! Decides whether to retry a request, and after which pause.

use std::time::Duration;

use crate::{Code, Error};

/// First pause between two rounds over all endpoints. It doubles after each round.
const PAUSE_FIRST: Duration = Duration::from_millis(50);
/// Maximum pause, unless the server asks for a longer one.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Returns whether a retry can succeed. [`crate::Call::may_repeat`] returns whether a retry is safe.
pub(crate) fn is_transient(error: &Error) -> bool {
    let transient = [Code::UNREACHABLE, Code::CONNECTION_LOST, Code::TIMEOUT];
    if transient.contains(&error.code) {
        return true;
    }
    // Status 504 means that the node got no result in time. Another node may succeed, or the same node after an
    // election.
    error.problem.retryable || matches!(error.status, Some(429 | 503 | 504))
}

/// Returns whether the client should immediately send the request to the next endpoint.
///
/// - After status 429 (overload), another endpoint does not help, because all nodes forward writes to the same leader.
/// - A node whose disk was full stores fewer old revisions than the others (`compacted`).
/// - After status 421 (a port for other nodes) or the response of another program, the next endpoint may work.
pub(crate) fn should_try_next_endpoint(error: &Error) -> bool {
    (is_transient(error) && error.status != Some(429))
        || error.code == Code::BAD_RESPONSE
        || error.code == Code::CERTIFICATE_REFUSED
        || error.code == "compacted"
        || error.status == Some(421)
}

/// Returns the pause before retry number `round`, which starts at 1. It is at least `retry_after_s`, the
/// pause that the server asks for. `jitter` is a random number from 0 to 1. It keeps clients that failed
/// together from retrying together.
pub(crate) fn pause(round: u32, retry_after_s: Option<u64>, jitter: f64) -> Duration {
    let doubled = PAUSE_FIRST.saturating_mul(1 << round.saturating_sub(1).min(16));
    let default = doubled.min(PAUSE_MAX);
    match retry_after_s.map(Duration::from_secs) {
        Some(asked) if asked >= default => asked.saturating_add(PAUSE_FIRST.mul_f64(jitter)),
        _ => default.mul_f64(0.5 + jitter / 2.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_doubles_up_to_one_second_with_jitter() {
        assert_eq!(pause(1, None, 1.0), Duration::from_millis(50));
        assert_eq!(pause(1, None, 0.0), Duration::from_millis(25));
        assert_eq!(pause(3, None, 1.0), Duration::from_millis(200));
        assert_eq!(pause(60, None, 1.0), Duration::from_secs(1));
        assert_eq!(pause(u32::MAX, None, 0.0), Duration::from_millis(500));
    }

    #[test]
    fn pause_is_at_least_what_the_server_asks_for() {
        assert_eq!(pause(1, Some(3), 0.0), Duration::from_secs(3));
        assert_eq!(pause(1, Some(3), 1.0), Duration::from_millis(3050));
        assert_eq!(pause(1, Some(0), 1.0), Duration::from_millis(50));
        assert!(pause(1, Some(u64::MAX), 1.0) > Duration::from_secs(u64::MAX - 1));
    }
}
