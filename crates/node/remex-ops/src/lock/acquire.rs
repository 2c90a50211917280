//! Takes a lock on behalf of a client.

use std::future::pending;
use std::pin::{Pin, pin};
use std::time::{Duration, Instant};

use remex_input::hint;
use remex_model::{
    Caller, Command, Error, ErrorCode, ErrorKind, Predicate, Revision, Value, Write, WriteResult,
    Written, new_lease_id,
};
use tokio::sync::oneshot;

use super::LockName;
use super::queue::{LockKey, Place, Queue, QueueReader};
use super::wait::wait_for_turn;
use crate::Call;
use crate::deadline::{now, within};
use crate::lease::Renewal;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex_http::native::lock::acquire";

/// Time in which a node tries to remove the key of a client that no longer waits.
const REMOVE_MAX: Duration = Duration::from_secs(60);

/// Pause between two attempts to remove a key.
const REMOVE_PAUSE: Duration = Duration::from_secs(1);

/// A request of a client for a lock.
#[derive(Clone, Debug)]
pub struct Request {
    name: LockName,
    lease: Lease,
    wait: Duration,
    value: Value,
}

impl Request {
    /// The client waits for the time `wait` if another client holds the lock. Its key gets the value `value`.
    pub fn new(name: LockName, lease: Lease, wait: Duration, value: Value) -> Self {
        Self { name, lease, wait, value }
    }
}

/// The lease of the lock key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Lease {
    /// A lease of the client. The client renews it, also while it waits.
    Existing(u64),
    /// A new lease with this time to live. The node renews it until the client has the lock.
    New(Duration),
}

/// How a request for a lock has ended. Each API describes the refusals in its own words.
// Exhaustive: the key of the client is first in the queue, later in the queue, or not in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Acquisition {
    /// The client holds the lock.
    Granted {
        /// The key of the client.
        key: LockKey,
        /// The revision of the store.
        revision: Revision,
    },
    /// Another client holds the lock at the end of the wait.
    Held {
        /// The key of the other client.
        holder: LockKey,
        /// Its value. Empty if the key was deleted just now.
        value: Value,
    },
    /// The key of the client has left the queue, for example because its lease has ended.
    KeyLost {
        /// The lease of the key.
        lease: u64,
    },
}

/// Takes a lock. Clients get it in the order in which they began to wait.
///
/// If the lock is not granted or the future is dropped, a task removes a new key and a new lease. The task keeps `permit`
/// until it has finished, so that an API can limit the number of these tasks.
///
/// # Errors
/// Returns the error of `shutdown` if that future ends during the wait. See also [`Call::write`], [`Call::list`] and
/// [`Call::watch`].
///
/// # Panics
/// Panics if it is called outside of a tokio runtime.
pub async fn acquire(
    call: &Call,
    reader: &QueueReader,
    request: Request,
    shutdown: impl Future<Output = Error> + Send + 'static,
    permit: impl Send + 'static,
) -> Result<Acquisition, Error> {
    let lease = match request.lease {
        Lease::Existing(lease) => lease,
        Lease::New(_) => new_lease_id(None),
    };
    let attempt = Attempt {
        end: call.deadline_in(request.wait),
        call: call.restarted().with_follow_up(true),
        reader: reader.clone(),
        request,
        lease,
        removal: None,
    };
    let (client, result) = oneshot::channel();
    let running = Box::pin(async move {
        attempt.run(client, shutdown).await;
        drop(permit);
    });
    tokio::spawn(hint::Reader::current().scope(running));
    result.await.unwrap_or_else(|_closed| {
        Err(Error::new(ErrorCode::Internal, "the task that takes the lock has failed"))
    })
}

/// The channel to the future of [`acquire`]. It closes when the client no longer waits.
type Client = oneshot::Sender<Result<Acquisition, Error>>;

/// One attempt to take a lock.
#[derive(Debug)]
struct Attempt {
    call: Call,
    reader: QueueReader,
    request: Request,
    /// The end of the wait.
    end: Instant,
    lease: u64,
    /// The command that removes the key of an existing lease. Other requests with this lease have the same key, and may
    /// have granted the lock. The conditions of the command exclude this case. `None` if the key must remain.
    removal: Option<Command>,
}

impl Attempt {
    async fn run(mut self, mut client: Client, shutdown: impl Future<Output = Error>) {
        let result = self.take(&mut client, pin!(shutdown)).await;
        let needs_removal = if let Ok(Acquisition::Granted { .. }) = result {
            client.send(result).is_err()
        } else {
            let removed = self.try_remove().await;
            // The client may have disconnected. It then needs no result.
            client.send(result).ok();
            removed.is_err()
        };
        if needs_removal {
            self.remove().await;
        }
    }

    async fn take(
        &mut self,
        client: &mut Client,
        shutdown: Pin<&mut impl Future<Output = Error>>,
    ) -> Result<Acquisition, Error> {
        let asked_at = now();
        let written = self.write_key().await?;
        let Some(&WriteResult::Put { create_revision: revision, .. }) = written.results.last()
        else {
            let detail = "the result of the write does not match its operation";
            return Err(Error::new(ErrorCode::Internal, detail));
        };
        let name = &self.request.name;
        let key = name.key(self.lease);
        let delete = Command::delete(key.clone())
            .only_if(key.clone(), Predicate::Revision(written.revision));
        self.removal = (revision == written.revision).then(|| delete.clone());
        let place = Place { after: Revision(revision.get() - 1), key: Some(&key) };
        let queue = tokio::select! {
            queue = wait_for_turn(&self.call, &self.reader, name, place, self.end, shutdown) => queue?,
            error = self.keep_alive(&written, asked_at) => return Err(error),
            () = client.closed() => {
                return Err(Error::new(ErrorCode::Timeout, "the client has disconnected"));
            }
        };
        match queue.holder() {
            Some(holder) if holder.key == key => self.grant(&queue, holder).await,
            Some(holder) if holder.revision <= place.after && now() >= self.end => {
                // While the earlier holder exists, no request can have granted the lock to this lease.
                let is_unchanged = Predicate::Revision(holder.mod_revision);
                self.removal.get_or_insert(delete.only_if(holder.key.clone(), is_unchanged));
                let (record, _) = holder.read(&self.call, queue.revision).await?;
                let value = record.map(|record| record.value).unwrap_or_default();
                Ok(Acquisition::Held { holder: holder.clone(), value })
            }
            Some(_) | None => Ok(Acquisition::KeyLost { lease: self.lease }),
        }
    }

    /// Joins the queue. Only this write counts for the rate of a quota.
    async fn write_key(&self) -> Result<Written, Error> {
        let (key, value) = (self.request.name.key(self.lease), self.request.value.clone());
        let mut writes = vec![Write::Put { key, value, lease: self.lease }];
        if let Lease::New(ttl) = self.request.lease {
            writes.insert(0, Write::grant_lease(self.lease, ttl)?);
        }
        self.call.clone().with_follow_up(false).write_all(writes).await
    }

    /// Renews a new lease until it has ended. Never returns for an existing lease.
    async fn keep_alive(&self, written: &Written, asked_at: Instant) -> Error {
        let [WriteResult::Lease { ttl_ms, .. }, ..] = written.results[..] else {
            return pending().await;
        };
        let ttl = Duration::from_millis(ttl_ms);
        Renewal::new(&self.call, self.lease, ttl, asked_at).until_ended().await
    }

    async fn grant(&self, queue: &Queue, key: &LockKey) -> Result<Acquisition, Error> {
        if let Lease::New(_) = self.request.lease {
            // The client gets the full time to live.
            self.call.write_all(vec![Write::RenewLease { lease: self.lease }]).await?;
        }
        Ok(Acquisition::Granted { key: key.clone(), revision: queue.revision })
    }

    /// Removes the key and a new lease from the store. Repeats the attempt after an error.
    async fn remove(&self) {
        let end = now() + REMOVE_MAX;
        while let Err(error) = self.try_remove().await {
            if error.code == ErrorCode::Draining || now() >= end {
                let code = error.code.as_str();
                tracing::info!(
                    target: LOG_TARGET,
                    code,
                    "could not remove the key of a client that no longer waits for a lock; the key \
                     remains until its lease ends"
                );
                return;
            }
            tokio::time::sleep(REMOVE_PAUSE).await;
        }
    }

    async fn try_remove(&self) -> Result<(), Error> {
        let command = match (self.request.lease, &self.removal) {
            (Lease::New(_), _) => {
                let writes = vec![Write::RevokeLease { lease: self.lease }];
                Command { writes, ..Command::default() }
            }
            (Lease::Existing(_), Some(removal)) => removal.clone(),
            (Lease::Existing(_), None) => return Ok(()),
        };
        // This revoke needs no steps, so an attempt without a response must leave time for the next one.
        match within(self.call.deadline(), self.call.write(command), || self.call.late_write())
            .await
        {
            Err(error) if error.code.kind() == ErrorKind::Denied => {
                // The client has lost its access while it waited. Its key must not block the other clients.
                let Some(removal) = self.removal.clone() else { return Ok(()) };
                self.call.clone().with_caller(Caller::Node).write(removal).await.map(drop)
            }
            removed => removed.map(drop),
        }
    }
}
