//! Locks and elections. They have the same keys as the locks of the HTTP API, so both kinds exclude each other.

use std::future::pending;
use std::time::Duration;

use remex_model::{Error, ErrorCode, Key, Revision, Value};
use remex_ops::lock::{self, Acquisition, Lease, LockKey, LockName, Request};

use super::entry::quoted;
use super::{Entry, KeptLease, Store};

/// Options for taking a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    /// How long to wait if the lock is held. The default is not to wait. Longer times than a year count as a year.
    pub wait: Duration,
    /// Time after which the lock is released if this program fails. The default is 30 seconds.
    pub ttl: Duration,
    /// A value for [`Store::lock_holder`]. In an election, the value names the leader.
    pub value: Value,
}

impl Default for Lock {
    fn default() -> Self {
        Self { wait: Duration::ZERO, ttl: Duration::from_secs(30), value: Value::default() }
    }
}

/// A lock that this program holds. If the guard is dropped, the lock is released after [`Lock::ttl`].
///
/// A program that pauses for longer than the time to live loses the lock without noticing it. So protect data with
/// [`LockGuard::key`] or [`LockGuard::revision`].
#[derive(Debug)]
pub struct LockGuard {
    store: Store,
    key: LockKey,
    lease: KeptLease,
}

impl Store {
    /// Takes a lock. Callers get the lock in the order in which they began to wait. If the future is dropped, the caller
    /// leaves the queue.
    ///
    /// # Errors
    /// - [`ErrorCode::LockHeld`] if the lock is still held after [`Lock::wait`].
    /// - [`ErrorCode::LeaseNotFound`] if the caller has lost its place in the queue.
    /// - All errors of [`Store::put`].
    pub async fn lock(&self, name: &str, lock: Lock) -> Result<LockGuard, Error> {
        if name.is_empty() {
            return Err(Error::new(ErrorCode::InvalidKey, "the name of the lock is empty"));
        }
        let lease = self.keep_lease(lock.ttl).await?;
        let taken = tokio::select! {
            taken = self.take_lock(name, lock, lease.id()) => taken,
            () = lease.lost() => Err(left_queue(name)),
        };
        match taken {
            Ok(key) => Ok(LockGuard { store: self.clone(), key, lease }),
            Err(error) => {
                // The first error is more useful. Without renewals, the lease ends after its time to live.
                lease.revoke().await.ok();
                Err(error)
            }
        }
    }

    /// Returns the key that holds a lock, with [`Lock::value`]. Its create revision is the fencing revision.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::list`].
    pub async fn lock_holder(&self, name: &str) -> Result<Option<Entry>, Error> {
        let (call, name) = (self.call(), LockName::new(name));
        let holder = lock::holder(&call, &self.shared.lock_queues, &name, self.consistency).await?;
        Ok(holder.map(|item| Entry::new(item.key, item.record)))
    }

    async fn take_lock(&self, name: &str, lock: Lock, lease: u64) -> Result<LockKey, Error> {
        let request =
            Request::new(LockName::new(name), Lease::Existing(lease), lock.wait, lock.value);
        // The wait needs no signal for the shutdown, because its watch ends when the store closes.
        match lock::acquire(&self.call(), &self.shared.lock_queues, request, pending(), ()).await? {
            Acquisition::Granted { key, .. } => Ok(key),
            Acquisition::Held { holder, .. } => {
                let detail = format!("the lock `{name}` is held by {}", quoted(&holder.key));
                Err(Error::new(ErrorCode::LockHeld, detail))
            }
            Acquisition::KeyLost { .. } => Err(left_queue(name)),
        }
    }
}

impl LockGuard {
    /// Returns the key that holds the lock. A write that requires this key changes nothing after the lock is lost.
    pub fn key(&self) -> &Key {
        &self.key.key
    }

    /// Returns the fencing revision, which is higher than that of every earlier holder.
    pub fn revision(&self) -> Revision {
        self.key.revision
    }

    /// Waits until the lock is lost: its key was deleted or detached from its lease, or the cluster has confirmed no renewal
    /// within [`Lock::ttl`].
    pub async fn lost(&self) {
        let call = self.store.call();
        tokio::select! {
            () = self.lease.lost() => {}
            // After an error, the program can no longer rely on the lock.
            _ = lock::wait_for_loss(&call, &self.key) => {}
        }
    }

    /// Releases the lock. The lock may have been lost before.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::put`]. The lock is then released after [`Lock::ttl`].
    pub async fn release(self) -> Result<(), Error> {
        match self.lease.revoke().await {
            Err(error) if error.code == ErrorCode::LeaseNotFound => Ok(()),
            released => released,
        }
    }
}

fn left_queue(name: &str) -> Error {
    let detail = format!("the lease or the key was lost during the wait for the lock `{name}`");
    Error::new(ErrorCode::LeaseNotFound, detail).hint("take the lock again")
}
