//! Locks and elections. They have the same keys as the locks of the HTTP API, so both kinds exclude each other.

use std::time::Duration;

use remex_model::{Error, ErrorCode, Key, Revision, Value, is_lock_key, lock_key, lock_prefix};
use tokio::time::timeout_at;

use super::entry::quoted;
use super::handle::after;
use super::{Batch, Change, Entry, KeptLease, Listing, Store};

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
    key: Key,
    revision: Revision,
    lease: KeptLease,
}

impl Store {
    /// Takes a lock. Callers get the lock in the order in which they began to wait. If the future is dropped, its place in
    /// the queue remains until [`Lock::ttl`] has passed.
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
        let (store, key) = (self.linearizable(), lock_key(name, lease.id()));
        let taken = tokio::select! {
            taken = store.take_lock(name, lock, lease.id()) => taken,
            () = lease.lost() => Err(left_queue(name)),
        };
        match taken {
            Ok(revision) => Ok(LockGuard { store, key, revision, lease }),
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
        Ok(self.lock_queue(name).await?.entries.into_iter().next())
    }

    /// Writes the key of a lease, and waits until the key holds the lock. Returns the fencing revision.
    async fn take_lock(&self, name: &str, lock: Lock, lease: u64) -> Result<Revision, Error> {
        let end = after(lock.wait).into();
        self.batch(Batch::new().put_leased(lock_key(name, lease), lock.value, lease)).await?;
        loop {
            // After this read, the local state is current. So no caller waits for a quorum while it has the permit.
            self.get(lock_key(name, lease)).await?;
            let permit = self.shared.lock_reads.acquire().await;
            let Listing { revision, entries } = self.stale().lock_queue(name).await?;
            let previous = match entries.iter().position(|entry| entry.lease == lease) {
                None => return Err(left_queue(name)),
                Some(0) => return Ok(entries[0].create_revision),
                Some(position) => entries[position - 1].key.clone(),
            };
            let holder = quoted(&entries[0].key);
            drop((entries, permit));
            if timeout_at(end, self.wait_for_delete(&previous, revision)).await.is_err() {
                let detail = format!("the lock `{name}` is held by {holder}");
                return Err(Error::new(ErrorCode::LockHeld, detail));
            }
        }
    }

    /// Returns the keys of a lock, in the order in which they get the lock.
    async fn lock_queue(&self, name: &str) -> Result<Listing, Error> {
        let mut queue = self.list(lock_prefix(name)).await?;
        queue.entries.retain(|entry| is_lock_key(name, &entry.key, entry.lease));
        queue.entries.sort_by_key(|entry| entry.create_revision);
        Ok(queue)
    }

    /// Waits until a key is deleted after a revision. Also returns if the stream of changes ends.
    async fn wait_for_delete(&self, key: &Key, revision: Revision) {
        let mut stream = self.changes(revision.next()).of_key(key.clone());
        while let Some(Ok(set)) = stream.next().await {
            if let [Change::Delete { .. }] = set.changes[..] {
                return;
            }
        }
    }
}

impl LockGuard {
    /// Returns the key that holds the lock. A write that requires this key changes nothing after the lock is lost.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// Returns the fencing revision, which is higher than that of every earlier holder.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Waits until the lock is lost: its key was deleted, or the cluster has confirmed no renewal within [`Lock::ttl`].
    pub async fn lost(&self) {
        let deleted = async {
            // The fencing revision may no longer be in the history, so the stream begins at the current revision.
            let store = self.store.stale();
            loop {
                let revision = store.revision();
                match store.get(self.key.clone()).await {
                    Ok(Some(_)) => store.wait_for_delete(&self.key, revision).await,
                    Ok(None) | Err(_) => return,
                }
            }
        };
        tokio::select! {
            () = self.lease.lost() => {}
            () = deleted => {}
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
