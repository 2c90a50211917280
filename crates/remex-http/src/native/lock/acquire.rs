//! Takes a lock on behalf of a client.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_model::{
    Caller, Command, Error, ErrorCode, ErrorKind, Predicate, Revision, Value, Write, WriteResult,
    Written, new_lease_id,
};
use tokio::sync::oneshot;

use super::{LockKey, LockName, Queue, holder_value, wait_for_holder};
use crate::layers::{self, CurrentRequest, limit_deadline};
use crate::native::lease;
use crate::state::ServerState;
use crate::streams::Stream;

/// Time in which a node tries to remove the key of a client that no longer waits.
const REMOVE_MAX: Duration = Duration::from_secs(60);

/// Pause between two attempts to remove a key.
const REMOVE_PAUSE: Duration = Duration::from_secs(1);

/// Maximum number of characters of the holder's value in an error message.
const VALUE_CHARS_MAX: usize = 100;

/// A request of a client for a lock.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) name: LockName,
    pub(crate) lease: Lease,
    /// How long to wait if another client holds the lock.
    pub(crate) wait: Duration,
    /// The value of the lock key.
    pub(crate) value: Value,
}

/// The lease of the lock key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lease {
    /// A lease of the client. The client renews it, also while it waits.
    Existing(u64),
    /// A new lease with this time to live. The node renews it until the client has the lock.
    New { ttl: Duration },
}

/// The result for the client: its key, and the revision of the store.
type Acquired = Result<(LockKey, Revision), Error>;

/// Takes a lock. If the client gets an error or disconnects, a new key and a new lease are removed.
pub(crate) async fn acquire(
    shared: &Arc<ServerState>,
    request: Request,
    stream: Stream,
) -> Acquired {
    let (client, result) = oneshot::channel();
    let lease = match request.lease {
        Lease::Existing(lease) => lease,
        Lease::New { .. } => new_lease_id(None),
    };
    let shared = Arc::clone(shared);
    let attempt = Attempt { shared, request, lease, removal: None, _stream: stream };
    // The server drops this function if the client disconnects. The task still removes the key.
    tokio::spawn(CurrentRequest::get().with_follow_up(true).run(attempt.run(client)));
    result.await.unwrap_or_else(|_closed| {
        Err(Error::new(ErrorCode::Internal, "the task that takes the lock has failed"))
    })
}

/// One attempt to take a lock.
#[derive(Debug)]
struct Attempt {
    shared: Arc<ServerState>,
    request: Request,
    lease: u64,
    /// The command that removes the key of an existing lease. Other requests with this lease have the same key, and may
    /// have granted the lock. The conditions of the command exclude this case. `None` if the key must remain.
    removal: Option<Command>,
    /// The limit for streams also limits the number of attempts, until their keys are removed.
    _stream: Stream,
}

impl Attempt {
    async fn run(mut self, mut client: oneshot::Sender<Acquired>) {
        match self.take(&mut client).await {
            Ok(acquired) => {
                if client.send(Ok(acquired)).is_err() {
                    self.remove().await;
                }
            }
            Err(error) => {
                let removed = self.try_remove().await;
                // The client may have disconnected. It then needs no error.
                client.send(Err(error)).ok();
                if removed.is_err() {
                    self.remove().await;
                }
            }
        }
    }

    async fn take(&mut self, client: &mut oneshot::Sender<Acquired>) -> Acquired {
        let Request { name, wait, value, .. } = self.request.clone();
        let end = limit_deadline(Instant::now() + wait);
        let key = name.key(self.lease);
        let mut writes = vec![Write::Put { key: key.clone(), value, lease: self.lease }];
        if let Lease::New { ttl } = self.request.lease {
            writes.insert(0, Write::grant_lease(self.lease, ttl)?);
        }
        let written = CurrentRequest::get().with_follow_up(false).run(self.write(writes)).await?;
        let Some(&WriteResult::Put { create_revision: revision, .. }) = written.results.last()
        else {
            let detail = "the result of the write does not match its operation";
            return Err(Error::new(ErrorCode::Internal, detail));
        };
        let delete = Command::delete(key.clone())
            .only_if(key.clone(), Predicate::Revision(written.revision));
        self.removal = (revision == written.revision).then(|| delete.clone());
        let after = Revision(revision.get() - 1);
        let queue = tokio::select! {
            queue = wait_for_holder(&self.shared, &name, after, end) => queue?,
            error = self.keep_alive(&written) => return Err(error),
            () = client.closed() => {
                return Err(Error::new(ErrorCode::Timeout, "the client has disconnected"));
            }
        };
        match queue.holder() {
            Some(holder) if holder.key == key => {
                if self.request.lease != Lease::Existing(self.lease) {
                    // The client gets the full time to live.
                    self.write(vec![Write::RenewLease { lease: self.lease }]).await?;
                }
                Ok((holder.clone(), queue.revision))
            }
            Some(holder) if holder.revision <= after => {
                // While the earlier holder exists, no request can have granted the lock to this lease.
                let is_unchanged = Predicate::Revision(holder.mod_revision);
                self.removal.get_or_insert(delete.only_if(holder.key.clone(), is_unchanged));
                Err(self.held(&queue, holder).await?)
            }
            _ => {
                let detail =
                    format!("the key of the lease {} was deleted", lease::text(self.lease));
                Err(Error::new(ErrorCode::LeaseNotFound, detail)
                    .hint("the lease may have expired: renew it while you wait for the lock"))
            }
        }
    }

    /// Renews a new lease forever. Returns an error if the lease no longer exists.
    async fn keep_alive(&self, written: &Written) -> Error {
        // The granted time to live can be longer than the requested time.
        let [WriteResult::Lease { ttl_ms, .. }, ..] = written.results[..] else {
            return std::future::pending().await;
        };
        loop {
            tokio::time::sleep(Duration::from_millis(ttl_ms) / 3).await;
            match self.write(vec![Write::RenewLease { lease: self.lease }]).await {
                Err(error) if error.code == ErrorCode::LeaseNotFound => return error,
                Err(error) if error.code.kind() == ErrorKind::Denied => return error,
                // After another error, the lease may still exist. The next renewal shows whether it does.
                Ok(_) | Err(_) => {}
            }
        }
    }

    /// Executes writes with a time limit that begins now.
    async fn write(&self, writes: Vec<Write>) -> Result<Written, Error> {
        let written = layers::write_all(&self.shared, writes);
        CurrentRequest::get().restarted().run(written).await
    }

    /// Returns the error for a lock that another client holds.
    async fn held(&self, queue: &Queue, holder: &LockKey) -> Result<Error, Error> {
        let value = holder_value(&self.shared, queue).await?.unwrap_or_default();
        let value: String =
            String::from_utf8_lossy(&value.bytes).chars().take(VALUE_CHARS_MAX).collect();
        let by = if value.is_empty() { String::new() } else { format!("`{value}` with ") };
        let name = self.request.name.as_str();
        let detail =
            format!("the lock `{name}` is held by {by}the lease {}", lease::text(holder.lease));
        Ok(Error::new(ErrorCode::LockHeld, detail))
    }

    /// Removes the key and a new lease from the store. Repeats the attempt after an error.
    async fn remove(&self) {
        let end = Instant::now() + REMOVE_MAX;
        while let Err(error) = self.try_remove().await {
            if Instant::now() >= end {
                let code = error.code.as_str();
                tracing::info!(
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
            (Lease::New { .. }, _) => {
                let writes = vec![Write::RevokeLease { lease: self.lease }];
                Command { writes, ..Command::default() }
            }
            (Lease::Existing(_), Some(removal)) => removal.clone(),
            (Lease::Existing(_), None) => return Ok(()),
        };
        let request = CurrentRequest::get().restarted();
        match request.clone().run(layers::write(&self.shared, command)).await {
            Err(error) if error.code.kind() == ErrorKind::Denied => {
                // The client has lost its access while it waited. Its key must not block the other clients.
                let Some(removal) = self.removal.clone() else { return Ok(()) };
                request
                    .with_caller(Caller::Node)
                    .run(layers::write(&self.shared, removal))
                    .await
                    .map(drop)
            }
            removed => removed.map(drop),
        }
    }
}
