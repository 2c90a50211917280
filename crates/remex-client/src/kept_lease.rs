//! A lease that is renewed in the background.

use std::time::Duration;

use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::{Client, Deleted, Error, GrantLease, Lease, Loss};

/// The task renews a lease after its time to live divided by this number.
const RENEWAL_PART: u32 = 3;

/// A lease that a background task renews until this value is dropped. Then the lease ends after its time to
/// live. [`KeptLease::revoke`] ends it at once.
#[derive(Debug)]
pub struct KeptLease {
    client: Client,
    id: String,
    ttl: Duration,
    /// The lease exists at least until this time. `None` if it is lost.
    end: watch::Receiver<Option<Instant>>,
    renewal: AbortHandle,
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
        self.end.borrow().is_none()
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
        let mut end = self.end.clone();
        loop {
            let time = end.borrow_and_update().and_then(|time| time.checked_sub(margin));
            let Some(time) = time else { return Loss::NotRenewed };
            // The channel closes only if the task has panicked. Then nothing renews the lease.
            let Ok(Ok(())) = timeout_at(time, end.changed()).await else { return Loss::NotRenewed };
            if self.is_lost() && Instant::now() < time {
                return Loss::Removed;
            }
        }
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
        let asked_at = Instant::now();
        let grant = GrantLease { ttl, ..GrantLease::default() };
        let Lease { id, ttl_ms, .. } = self.grant_lease(&grant).await?;
        let (client, ttl) = (self.clone(), Duration::from_millis(ttl_ms));
        let (sender, end) = watch::channel(Some(asked_at + ttl));
        let renewed = id.clone();
        let renewal = tokio::spawn(async move {
            keep(&client, &renewed, ttl, asked_at, &sender).await;
            sender.send_replace(None);
        });
        let renewal = renewal.abort_handle();
        Ok(KeptLease { client: self.clone(), id, ttl, end, renewal })
    }
}

/// Renews a lease until it is lost. `asked_at` is the time before the last confirmed renewal was sent. The
/// server cannot end the lease earlier than `ttl` after this time.
async fn keep(
    client: &Client,
    id: &str,
    ttl: Duration,
    mut asked_at: Instant,
    sender: &watch::Sender<Option<Instant>>,
) {
    let pause = ttl / RENEWAL_PART;
    let mut next = asked_at + pause;
    loop {
        let end = asked_at + ttl;
        sleep_until(next.min(end)).await;
        let now = Instant::now();
        if now >= end {
            return;
        }
        let call = Lease::renew_call(id);
        match timeout_at(end, client.send_within(&call, pause)).await {
            Ok(Ok(_)) => {
                (asked_at, next) = (now, now + pause);
                sender.send_replace(Some(now + ttl));
            }
            Ok(Err(error)) if error.code == "lease_not_found" => return,
            Ok(Err(_)) => next = Instant::now() + pause / RENEWAL_PART,
            Err(_elapsed) => return,
        }
    }
}
