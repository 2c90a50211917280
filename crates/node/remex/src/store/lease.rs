//! Leases: keys that are attached to a lease are deleted when its time to live has passed.

use std::time::Duration;

use remex_model::{
    Command, Error, ErrorCode, Key, Lease, ReadLeases, Service, Value, Write, WriteResult,
    new_lease_id,
};
use remex_ops::lease::Renewal;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::{Batch, Receipt, Store};

/// Maximum number of keys that [`Store::lease`] returns.
const KEYS_MAX: usize = 1000;

/// A lease that a background task renews until this value is dropped. Then the lease ends after its time to
/// live. [`KeptLease::revoke`] ends it at once.
#[derive(Debug)]
pub struct KeptLease {
    store: Store,
    id: u64,
    is_lost: watch::Receiver<bool>,
    renewal: AbortHandle,
}

impl KeptLease {
    /// Returns the id, for [`Batch::put_leased`].
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns whether the lease is lost: see [`KeptLease::lost`].
    #[must_use]
    pub fn is_lost(&self) -> bool {
        *self.is_lost.borrow()
    }

    /// Waits until the lease is lost: it has ended, or the cluster has confirmed no renewal within the time to
    /// live. In the second case, the lease may still exist for a while.
    pub async fn lost(&self) {
        // The channel closes only if the task has panicked. Then nothing renews the lease.
        drop(self.is_lost.clone().wait_for(|is_lost| *is_lost).await);
    }

    /// Ends the lease, and deletes its keys.
    ///
    /// # Errors
    /// See [`Store::revoke_lease`].
    pub async fn revoke(self) -> Result<(), Error> {
        self.renewal.abort();
        self.store.revoke_lease(self.id).await
    }
}

impl Drop for KeptLease {
    fn drop(&mut self) {
        self.renewal.abort();
    }
}

impl Store {
    /// Sets a key that is deleted after `ttl`, or after 2 seconds if `ttl` is shorter. A later put without a
    /// time to live removes the time limit.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::put`].
    pub async fn put_with_ttl(
        &self,
        key: impl Into<Key>,
        value: impl Into<Value>,
        ttl: Duration,
    ) -> Result<Receipt, Error> {
        let lease = new_lease_id(None);
        let mut batch = Batch::new();
        batch.command.writes.push(Write::grant_lease(lease, ttl)?);
        self.write_one(batch.put_leased(key, value, lease)).await
    }

    /// Grants a lease and returns its id. [`Store::keep_lease`] also renews the lease in the background.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::put`].
    pub async fn grant_lease(&self, ttl: Duration) -> Result<u64, Error> {
        let grant = Write::grant_lease(new_lease_id(None), ttl)?;
        self.start_lease(grant).await.map(|(id, _)| id)
    }

    /// Starts the time to live of a lease again.
    ///
    /// # Errors
    /// Returns [`ErrorCode::LeaseNotFound`] if the lease has ended, and all errors of [`Store::put`].
    pub async fn renew_lease(&self, id: u64) -> Result<(), Error> {
        self.start_lease(Write::RenewLease { lease: id }).await.map(drop)
    }

    /// Ends a lease, and deletes its keys.
    ///
    /// # Errors
    /// Returns [`ErrorCode::LeaseNotFound`] if the lease has ended, and all errors of [`Store::put`].
    pub async fn revoke_lease(&self, id: u64) -> Result<(), Error> {
        let writes = vec![Write::RevokeLease { lease: id }];
        self.write(Command { writes, ..Command::default() }).await.map(drop)
    }

    /// Returns a lease with its remaining time and its first 1000 keys. `None` if it does not exist.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::get`].
    pub async fn lease(&self, id: u64) -> Result<Option<Lease>, Error> {
        let read = ReadLeases::One { lease: id, after: None, limit: KEYS_MAX };
        let mut page = self.shared.node_context.leases(&self.context(), read).await?;
        Ok(page.leases.pop())
    }

    /// Grants a lease, and renews it in the background.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::put`].
    pub async fn keep_lease(&self, ttl: Duration) -> Result<KeptLease, Error> {
        let asked_at = Instant::now();
        let grant = Write::grant_lease(new_lease_id(None), ttl)?;
        let (id, ttl) = self.start_lease(grant).await?;
        let (lost, is_lost) = watch::channel(false);
        let renewal = Renewal::new(&self.call(), id, ttl, asked_at.into_std());
        let renewal = tokio::spawn(async move {
            renewal.until_lost().await;
            lost.send_replace(true);
        });
        let renewal = renewal.abort_handle();
        Ok(KeptLease { store: self.clone(), id, is_lost, renewal })
    }

    /// Grants or renews a lease. Returns its id and its time to live.
    async fn start_lease(&self, write: Write) -> Result<(u64, Duration), Error> {
        let written = self.write(Command { writes: vec![write], ..Command::default() }).await?;
        match written.results[..] {
            [WriteResult::Lease { lease, ttl_ms }] => Ok((lease, Duration::from_millis(ttl_ms))),
            _ => {
                let detail = "the result of a write to a lease has another type";
                Err(Error::new(ErrorCode::Internal, detail).effect_unknown())
            }
        }
    }
}
