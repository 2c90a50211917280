//! Client sessions (Raft thesis, section 6.3): the cluster applies each numbered write of a session at most once.
//!
//! Like a connection, a session has one write at a time, and the client keeps idle sessions for later writes. So the cluster
//! stores only one outcome for each session, and other writes never displace the outcome of a slow write.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use http::Method;
use serde::Deserialize;
use tokio::time::Instant;

use crate::{Call, Client, Code, Error, Outcome, Response};

/// A session is not used again after this time without a confirmed write.
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);
/// A session must exist while the client retries a write. It allows [`crate::Options::timeout`] for retries, within these limits.
const RETRY_TIME: (Duration, Duration) = (Duration::from_secs(90), Duration::from_secs(3600));
/// Maximum number of idle sessions. Further sessions end after their time to live.
const IDLE_MAX: usize = 4096;
/// Time after which the client asks again for a session if the cluster has refused one.
const REFUSAL_TIME: Duration = Duration::from_secs(1);
/// Time limit for closing all sessions.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The sessions of a client that no write uses at the moment.
#[derive(Debug, Default)]
pub(crate) struct Sessions(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    idle: Vec<Session>,
    refused_at: Option<Instant>,
}

#[derive(Debug)]
struct Session {
    id: String,
    /// Number of the last write.
    number: u64,
    /// Time at which the client sent the last request that renewed the session.
    renewed_at: Instant,
}

impl Sessions {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no thread panics while it holds the lock")
    }

    fn take_idle(&self) -> Option<Session> {
        let idle = &mut self.lock().idle;
        std::iter::from_fn(|| idle.pop()).find(|it| it.renewed_at.elapsed() < IDLE_TIME_MAX)
    }

    fn keep_idle(&self, session: Session) {
        let idle = &mut self.lock().idle;
        if idle.len() < IDLE_MAX {
            idle.push(session);
        }
    }
}

impl Client {
    /// Closes the idle sessions of this client. A short-lived program should call this method before it exits. A later write
    /// opens a new session.
    ///
    /// Takes at most one second, and reports no errors. A session that stays open ends after its time to live.
    pub async fn close_sessions(&self) {
        let deadline = Instant::now() + CLOSE_TIMEOUT;
        let idle = std::mem::take(&mut self.sessions().lock().idle);
        for session in idle {
            let path = format!("/v1/sessions/{}", Call::text(&session.id));
            let call = Call::write(Method::DELETE, path).idempotent();
            if self.send_until(&call, deadline).await.is_err() {
                return;
            }
        }
    }

    /// Sends a write as the next request of a session. Uses a random idempotency key if the cluster has no sessions.
    ///
    /// An idle session can have ended, for example by a restore. If no attempt can have been applied, the write continues
    /// in a new session.
    pub(crate) async fn write_in_session(
        &self,
        call: &Call,
        deadline: Instant,
    ) -> Result<Response, Error> {
        loop {
            let Some(mut session) = self.take_session(deadline).await? else {
                // 128 random bits, from a different seed in each process, are practically unique.
                let key = format!("rx-{:032x}", fastrand::u128(..));
                return self.send_until(&call.clone().idempotency_key(&key), deadline).await;
            };
            session.number += 1;
            // Older nodes with cluster version 3 require the field `first`.
            let key = format!("session={0}; request={1}; first={1}", session.id, session.number);
            let (call, is_in_doubt) =
                (&call.clone().idempotency_key(&key), &AtomicBool::new(false));
            let attempt = |pool, deadline| async move {
                self.attempt(pool, call, deadline).await.inspect_err(|error| {
                    if error.outcome == Outcome::Unknown && error.code != Code::REQUEST_TOO_OLD {
                        is_in_doubt.store(true, Ordering::Relaxed);
                    }
                })
            };
            let sent_at = Instant::now();
            let left = deadline.saturating_duration_since(sent_at);
            let result = self.send_with_retries(call, left, attempt).await;
            match &result {
                Ok(_) => self.sessions().keep_idle(Session { renewed_at: sent_at, ..session }),
                Err(error) if error.code == Code::REQUEST_TOO_OLD => {
                    // The other sessions have probably ended too.
                    self.sessions().lock().idle.clear();
                    if session.number > 1 && !is_in_doubt.load(Ordering::Relaxed) {
                        continue;
                    }
                }
                Err(_) => self.sessions().keep_idle(session),
            }
            return result;
        }
    }

    /// Returns an idle session, or opens a new one. Returns `None` if the client or the cluster uses no sessions.
    async fn take_session(&self, deadline: Instant) -> Result<Option<Session>, Error> {
        #[derive(Deserialize)]
        struct Opened {
            id: String,
        }
        if let Some(session) = self.sessions().take_idle() {
            return Ok(Some(session));
        }
        let refused_at = self.sessions().lock().refused_at;
        if !self.options().sessions || refused_at.is_some_and(|at| at.elapsed() < REFUSAL_TIME) {
            return Ok(None);
        }
        let ttl = IDLE_TIME_MAX + self.options().timeout.clamp(RETRY_TIME.0, RETRY_TIME.1);
        // An ordinary write must not raise the cluster version, because that would prevent a downgrade.
        let call = Call::write(Method::POST, "/v1/sessions?keep_version")
            .body(format!(r#"{{"ttl":"{}s"}}"#, ttl.as_secs()))
            .without_effect();
        let renewed_at = Instant::now();
        match self.send_until(&call, deadline).await.and_then(|response| response.json()) {
            Ok(Opened { id }) => Ok(Some(Session { id, number: 0, renewed_at })),
            // The node does not know the path, the cluster version is too low, or the cluster has too many sessions.
            Err(error) if matches!(error.status, Some(404 | 409)) => {
                self.sessions().lock().refused_at = Some(Instant::now());
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
