//! A lease that is renewed in the background.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::{Client, Deleted, Error, GrantLease, Lease, Loss};

/// The task renews a lease after its time to live divided by this number.
const RENEWAL_PART: u32 = 3;
/// Until a renewal is confirmed, another one starts after the time to live divided by this number.
const RETRY_PART: u32 = 12;
/// Maximum pause after a failed renewal.
const FAILURE_PAUSE_MAX: Duration = Duration::from_secs(1);

/// A lease that a background task renews until this value is dropped. Then the lease ends after its time to
/// live. [`KeptLease::revoke`] ends it at once.
#[derive(Debug)]
pub struct KeptLease {
    client: Client,
    id: String,
    ttl: Duration,
    state: watch::Receiver<State>,
    renewal: AbortHandle,
}

#[derive(Debug)]
struct State {
    /// The time until which the lease exists at least, or the reason why it is lost.
    end: Result<Instant, Loss>,
    /// The last error since the last confirmed renewal.
    problem: Option<Arc<Error>>,
}

impl KeptLease {
    /// Returns the id, for [`KeyLease::Id`](crate::KeyLease::Id).
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns whether the lease is lost: see [`KeptLease::lost`].
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.loss().is_some()
    }

    /// Returns why the last renewal failed. `None` if it was confirmed.
    #[must_use]
    pub fn problem(&self) -> Option<Arc<Error>> {
        self.state.borrow().problem.clone()
    }

    pub(crate) fn loss(&self) -> Option<Loss> {
        match self.state.borrow().end {
            // After a pause of the process, the background task may not have run yet.
            Ok(end) => (end <= Instant::now()).then_some(Loss::NotRenewed),
            Err(loss) => Some(loss),
        }
    }

    /// Returns the time from a renewal to the end of the lease.
    #[must_use]
    pub fn ttl(&self) -> Duration {
        self.ttl
    }

    /// Waits until the lease is lost: it has ended, or no node has confirmed a renewal within the time to live.
    /// In the second case, the lease may still exist for a while.
    pub async fn lost(&self) {
        self.ends_within(Duration::ZERO).await;
    }

    /// Waits until the lease is lost, or will be lost within `margin` unless a node confirms a renewal. A program
    /// that needs the lease can use this time to stop its work.
    pub async fn ends_within(&self, margin: Duration) {
        self.wait_for_loss(margin).await;
    }

    /// Waits like [`KeptLease::ends_within`], and returns the reason.
    pub(crate) async fn wait_for_loss(&self, margin: Duration) -> Loss {
        let mut state = self.state.clone();
        loop {
            let time = match state.borrow_and_update().end {
                Ok(end) => end.checked_sub(margin),
                Err(loss) => return loss,
            };
            let Some(time) = time else { return Loss::NotRenewed };
            // The channel closes without a loss only if the task has panicked. Then nothing renews the lease.
            let Ok(Ok(())) = timeout_at(time, state.changed()).await else {
                return Loss::NotRenewed;
            };
        }
    }

    /// Waits until at least half of the time to live is left. Never returns if the lease is lost.
    pub(crate) async fn wait_until_fresh(&self) {
        let is_fresh = |it: &State| it.end.is_ok_and(|end| end >= Instant::now() + self.ttl / 2);
        if self.state.clone().wait_for(is_fresh).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Takes up a lease again that was not renewed in time. It may still exist, because no lease ends without a leader.
    /// Grants a new lease otherwise.
    pub(crate) async fn resume(&self) -> Result<Self, Error> {
        let asked_at = Instant::now();
        match self.client.renew_lease(&self.id).await {
            Ok(lease) => Ok(Self::start(self.client.clone(), lease, asked_at)),
            Err(error) if error.code == "lease_not_found" => self.client.keep_lease(self.ttl).await,
            Err(error) => Err(error),
        }
    }

    /// Starts the renewals of a lease. `asked_at` is the time before the request that has returned it.
    fn start(client: Client, lease: Lease, asked_at: Instant) -> Self {
        let (id, ttl) = (lease.id, Duration::from_millis(lease.ttl_ms));
        let (sender, state) = watch::channel(State { end: Ok(asked_at + ttl), problem: None });
        let renewer = Renewer { client: client.clone(), id: id.clone(), ttl, sender };
        let renewal = tokio::spawn(renewer.run(asked_at)).abort_handle();
        Self { client, id, ttl, state, renewal }
    }

    /// Ends the lease, and deletes its keys.
    ///
    /// # Errors
    /// See [`Client::revoke_lease`].
    pub async fn revoke(self) -> Result<Deleted, Error> {
        self.renewal.abort();
        self.client.revoke_lease(&self.id).await
    }
}

impl Drop for KeptLease {
    fn drop(&mut self) {
        self.renewal.abort();
    }
}

impl Client {
    /// Grants a lease, and renews it in the background.
    ///
    /// # Errors
    /// See [`Client::grant_lease`].
    ///
    /// # Panics
    /// Panics if it is called outside of a tokio runtime.
    pub async fn keep_lease(&self, ttl: Duration) -> Result<KeptLease, Error> {
        // A slow lookup must not count as a part of the time to live.
        self.wait_for_lookup(self.options().timeout).await?;
        let asked_at = Instant::now();
        let grant = GrantLease { ttl, ..GrantLease::default() };
        Ok(KeptLease::start(self.clone(), self.grant_lease(&grant).await?, asked_at))
    }
}

/// The background task of a [`KeptLease`].
struct Renewer {
    client: Client,
    id: String,
    ttl: Duration,
    sender: watch::Sender<State>,
}

impl Renewer {
    /// Renews the lease until it is lost. `asked_at` is the time before the last confirmed renewal was sent. The
    /// server cannot end the lease earlier than `ttl` after this time.
    async fn run(self, mut asked_at: Instant) {
        let loss = loop {
            sleep_until(asked_at + self.ttl / RENEWAL_PART).await;
            let end = asked_at + self.ttl;
            let renewed = timeout_at(end, self.renew()).await;
            // A loss is final, also if a response arrives while the process is paused.
            asked_at = match renewed.ok().filter(|_| Instant::now() < end) {
                Some(Some(asked_at)) => asked_at,
                Some(None) => break Loss::Removed,
                None => break Loss::NotRenewed,
            };
            self.sender.send_replace(State { end: Ok(asked_at + self.ttl), problem: None });
        };
        self.sender.send_modify(|state| state.end = Err(loss));
    }

    /// Sends renewals until one is confirmed, and returns the time before it was sent. Returns `None` if the lease has ended.
    ///
    /// A connection that has died silently looks like a slow cluster. So a renewal without a response continues, and
    /// another one starts on a new connection.
    async fn renew(&self) -> Option<Instant> {
        let (call, pause) = (Lease::renew_call(&self.id), self.ttl / RETRY_PART);
        let send = || async {
            let asked_at = Instant::now();
            let sent = self.client.send_within(&call, self.ttl / RENEWAL_PART).await;
            // A proxy can send its maintenance page with status 200, which confirms nothing.
            sent?.json::<Lease>().map(|_lease| asked_at)
        };
        let mut renewals = FuturesUnordered::new();
        renewals.push(send());
        let mut next = Instant::now() + pause;
        loop {
            tokio::select! {
                biased;
                Some(result) = renewals.next() => match result {
                    Ok(asked_at) => return Some(asked_at),
                    Err(error) if error.code == "lease_not_found" => return None,
                    Err(error) => {
                        self.sender.send_modify(|state| state.problem = Some(Arc::new(error)));
                        if renewals.is_empty() {
                            next = next.min(Instant::now() + FAILURE_PAUSE_MAX);
                        }
                    }
                },
                () = sleep_until(next) => {
                    self.client.close_idle_connections();
                    renewals.push(send());
                    next = Instant::now() + pause;
                }
            }
        }
    }
}
