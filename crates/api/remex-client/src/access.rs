//! Decides whether a refusal of the client's credentials is temporary.
//!
//! During a rotation, the old token can be revoked before its file has the new one, and a node can have a new
//! certificate before the client has its CA. So a client that the cluster has accepted before keeps retrying for a
//! while. A client that was never accepted fails at once.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use crate::{Call, Code, Error, Token};

/// Time for which refusals are temporary errors, counted from the first refusal after a success or a new token.
const ROTATION_TIME: Duration = Duration::from_secs(15);

/// What the cluster has last said about the credentials of a client.
#[derive(Debug, Default)]
pub(crate) struct Access(Mutex<State>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    NeverAccepted,
    Accepted,
    RefusedSince(Instant),
}

impl Access {
    pub(crate) fn record_success(&self, call: &Call) {
        if call.needs_credentials() {
            *self.lock() = State::Accepted;
        }
    }

    /// Returns whether a call has ever succeeded, which shows that the endpoints belong to a cluster.
    pub(crate) fn was_accepted(&self) -> bool {
        *self.lock() != State::NeverAccepted
    }

    /// Returns whether `error` is a refusal of credentials after which a retry can succeed. `sent` has the token of the
    /// endpoint and the header of the attempt. Refreshes a refused token, but waits for that only until `deadline`.
    pub(crate) async fn is_temporary_refusal(
        &self,
        error: &Error,
        sent: Option<(&Token, &str)>,
        deadline: Instant,
    ) -> bool {
        if error.code == Code::CERTIFICATE_REFUSED {
            return self.record_refusal(Instant::now());
        }
        let (Some(status @ (401 | 403)), Some((token, header))) = (error.status, sent) else {
            return false;
        };
        let refreshed = token.clone();
        timeout_at(deadline, spawn_blocking(move || refreshed.refresh())).await.ok();
        if *token.current() != *header {
            self.record_new_token();
            return true;
        }
        status == 401 && self.record_refusal(Instant::now())
    }

    /// Gives the next rotation its full time. A request that waits for a lock may not succeed before then.
    fn record_new_token(&self) {
        let mut state = self.lock();
        if let State::RefusedSince(_) = *state {
            *state = State::Accepted;
        }
    }

    /// Returns whether a rotation can still explain the refusal.
    fn record_refusal(&self, now: Instant) -> bool {
        let mut state = self.lock();
        match *state {
            State::NeverAccepted => false,
            State::Accepted => {
                *state = State::RefusedSince(now);
                true
            }
            State::RefusedSince(first) => now < first + ROTATION_TIME,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no thread panics while it holds the lock")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_temporary_for_a_limited_time_after_a_success() {
        let (access, start) = (Access::default(), Instant::now());
        access.record_success(&Call::read("/version"));
        assert!(!access.record_refusal(start));
        access.record_success(&Call::read("/v1/kv/a"));
        assert!(access.record_refusal(start));
        assert!(access.record_refusal(start + ROTATION_TIME / 2));
        access.record_success(&Call::read("/v1/node"));
        assert!(!access.record_refusal(start + ROTATION_TIME));
        access.record_success(&Call::read("/v1/kv/a"));
        assert!(access.record_refusal(start + ROTATION_TIME * 2));
        access.record_new_token();
        assert!(access.record_refusal(start + ROTATION_TIME * 4));
    }
}
