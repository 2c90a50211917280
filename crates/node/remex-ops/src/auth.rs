//! Logins, tokens, and changes of users and roles. Every change is a command, so the state machine checks the caller.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use remex_model::auth::{Name, RuleChange, Secret, TokenHash, Users};
use remex_model::{Caller, Error, Write};

use crate::Call;

/// Makes one change of the rules.
///
/// # Errors
/// See [`Call::write_all`] and [`Rules::with_change`](remex_model::auth::Rules::with_change).
pub async fn change(call: &Call, change: RuleChange) -> Result<(), Error> {
    Box::pin(call.write_all(vec![Write::Auth(Box::new(change))])).await.map(drop)
}

/// Checks a password, and makes a new `token` valid for `ttl_ms`.
///
/// # Errors
/// [`ErrorCode::Unauthenticated`](remex_model::ErrorCode::Unauthenticated) if the name or the password is wrong.
pub async fn login(
    call: &Call,
    users: &dyn Users,
    (user, password): (Name, Secret),
    token: &Secret,
    ttl_ms: u64,
) -> Result<(), Error> {
    let caller = users.check_password(&call.context(), user, password).await?;
    let hash = TokenHash::of(token.0.as_bytes());
    let login = RuleChange::AddToken { user, hash, ttl_ms, is_login: true };
    change(&call.clone().with_caller(caller), login).await
}

/// Logins that expire only if they are not used.
///
/// A token is stored with a quarter more than the idle time, and a use renews it after this quarter has passed. So most
/// requests write nothing, and all nodes agree on the expiry.
#[derive(Debug)]
pub struct SlidingLogins {
    idle: Duration,
    /// The tokens that this node is renewing, or has just tried to renew.
    renewing: Mutex<BTreeSet<TokenHash>>,
}

impl SlidingLogins {
    /// Creates logins that stay valid for at least `idle` after each use.
    pub fn new(idle: Duration) -> Arc<Self> {
        Arc::new(Self { idle, renewing: Mutex::default() })
    }

    /// Returns a new sliding token.
    ///
    /// # Errors
    /// See [`login`].
    pub async fn login(
        &self,
        call: &Call,
        users: &dyn Users,
        credentials: (Name, Secret),
    ) -> Result<Secret, Error> {
        let token = users.new_token()?.into_sliding();
        login(call, users, credentials, &token, self.ttl_ms()).await.map(|()| token)
    }

    /// Counts a use of the caller's token. The renewal runs in the background, because the request may need no quorum.
    pub fn touch(self: &Arc<Self>, call: &Call, users: &dyn Users) {
        let Some(hash) = sliding_token(call) else { return };
        let rules = users.rules();
        let Some(token) = rules.tokens.get(&hash) else { return };
        let left = token.expires().since(call.service().log_time());
        if left.is_zero() || left >= self.idle || !self.renewing().insert(hash) {
            return;
        }
        let renewal =
            RuleChange::AddToken { user: token.user, hash, ttl_ms: self.ttl_ms(), is_login: true };
        let (logins, call) = (Arc::clone(self), call.restarted().with_follow_up(true));
        tokio::spawn(async move {
            if let Err(error) = change(&call, renewal).await {
                tracing::debug!(token = ?hash, %error, "cannot renew a login; its next use tries again");
            }
            drop(call);
            // The pause limits the attempts after a failure.
            tokio::time::sleep(logins.pause()).await;
            logins.renewing().remove(&hash);
        });
    }

    /// Counts the caller's token as used until the future is dropped. A stream or a wait needs this.
    pub async fn hold(self: &Arc<Self>, call: &Call, users: Option<&dyn Users>) -> Infallible {
        let (Some(users), Some(_)) = (users, sliding_token(call)) else { return pending().await };
        loop {
            self.touch(call, users);
            tokio::time::sleep(self.pause()).await;
        }
    }

    fn ttl_ms(&self) -> u64 {
        u64::try_from(self.idle.as_millis() * 5 / 4).unwrap_or(u64::MAX)
    }

    fn pause(&self) -> Duration {
        (self.idle / 8).max(Duration::from_millis(10))
    }

    fn renewing(&self) -> MutexGuard<'_, BTreeSet<TokenHash>> {
        self.renewing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn sliding_token(call: &Call) -> Option<TokenHash> {
    if let Caller::Token(hash) = call.context().caller {
        hash.is_sliding().then_some(hash)
    } else {
        None
    }
}
