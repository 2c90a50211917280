//! Locks and elections: at most one client at a time holds a lock.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use tokio::time::{Instant, sleep};

use crate::list::present;
use crate::{Call, Client, Code, Error, ExactValue, Get, KeptLease, KeyLease, Outcome, Put};

/// Maximum time for which one request waits. Then the client repeats the request, on another node if necessary.
const POLL_MAX: Duration = Duration::from_secs(10);

/// Pause after a request that failed although the client had repeated it.
const PAUSE: Duration = Duration::from_secs(1);

/// Options for taking a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    /// How long to wait if another client holds the lock, or the cluster has no quorum. [`Duration::MAX`] sets no limit.
    pub wait: Duration,
    /// Time after which the lock is released if this client fails.
    pub ttl: Duration,
    /// A text for other clients, for example the name or the address of this client.
    pub value: String,
}

impl Default for Lock {
    fn default() -> Self {
        Self { wait: Duration::ZERO, ttl: Duration::from_secs(30), value: String::new() }
    }
}

/// The keys of a lock at one revision.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct LockState {
    /// Revision of the store.
    pub revision: u64,
    /// The client that holds the lock.
    pub holder: Option<LockKey>,
    /// The first clients that wait for the lock, in the order in which they get it.
    pub waiters: Vec<LockKey>,
}

/// The key of a client that holds a lock or waits for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockKey {
    /// The key. It exists as long as the client holds the lock or waits for it.
    pub key: String,
    /// Lease of the key.
    pub lease: String,
    /// Revision at which the key was created. For the holder, this is the fencing revision.
    pub revision: u64,
    /// The value of the holder: see [`Lock::value`]. Empty for waiting clients.
    pub value: String,
}

#[derive(Deserialize)]
struct LockKeyBody {
    key: String,
    lease: String,
    revision: u64,
    #[serde(default, deserialize_with = "present")]
    value: Option<Box<RawValue>>,
    json: Option<bool>,
    text: Option<String>,
}

impl<'de> Deserialize<'de> for LockKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let LockKeyBody { key, lease, revision, value, json, text } =
            LockKeyBody::deserialize(deserializer)?;
        let value = value.map_or_else(String::new, |value| {
            let exact = ExactValue::of_fields(&value, json, text.as_deref());
            std::str::from_utf8(exact.bytes()).unwrap_or(value.get()).to_owned()
        });
        Ok(Self { key, lease, revision, value })
    }
}

/// The reason why a client has lost a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// No node has confirmed a renewal in time.
    NotRenewed,
    /// A client has revoked the lease or deleted the key.
    Removed,
}

/// A lock that this client holds. A background task renews its lease.
///
/// If the guard is dropped, the lock is released after [`Lock::ttl`]. [`LockGuard::release`] releases it at once.
///
/// A client that pauses for longer than the time to live loses the lock without noticing it. So protect data with the
/// fencing revision: see [`LockGuard::revision`].
#[derive(Debug)]
pub struct LockGuard {
    client: Client,
    name: String,
    key: String,
    revision: u64,
    lease: KeptLease,
}

impl LockGuard {
    /// Returns the key of this client. The client holds the lock as long as the key exists. So a transaction that requires the
    /// key writes nothing after the lock is lost.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the lease of the key.
    #[must_use]
    pub fn lease(&self) -> &str {
        self.lease.id()
    }

    /// Returns the fencing revision, which is higher than that of every earlier holder. A system that stores the highest
    /// revision it has seen can reject requests of earlier holders.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the time from a renewal of the lock to its end.
    #[must_use]
    pub fn ttl(&self) -> Duration {
        self.lease.ttl()
    }

    /// Returns why the last renewal of the lock failed. `None` if it was confirmed.
    #[must_use]
    pub fn problem(&self) -> Option<Arc<Error>> {
        self.lease.problem()
    }

    /// Waits until the lock is lost, or could be lost within `margin`, because no node confirms its renewal. Use `margin` to
    /// stop your work before another client can get the lock.
    pub async fn lost(&self, margin: Duration) {
        self.wait_for_loss(margin).await;
    }

    /// Waits like [`LockGuard::lost`], and returns the reason.
    pub async fn wait_for_loss(&self, margin: Duration) -> Loss {
        let overtaken = async {
            loop {
                let state = match self.client.poll_lock(&self.name, self.revision, POLL_MAX).await {
                    // A restore has rolled the revision back.
                    Err(error) if error.code == "compacted" => {
                        self.client.lock_state(&self.name).await
                    }
                    state => state,
                };
                let is_own = |it: &LockKey| it.key == self.key && it.revision == self.revision;
                match state {
                    Ok(state) if !state.holder.as_ref().is_some_and(is_own) => return,
                    Ok(_) => {}
                    // An error cannot show that the lock is lost.
                    Err(_) => sleep(PAUSE).await,
                }
            }
        };
        tokio::select! {
            biased;
            loss = self.lease.wait_for_loss(margin) => loss,
            () = overtaken => Loss::Removed,
        }
    }

    /// Releases the lock.
    ///
    /// # Errors
    /// See [`Client::send`]. After an error, the lock is released after [`LockGuard::ttl`].
    pub async fn release(self) -> Result<(), Error> {
        revoke(self.lease).await
    }
}

impl Client {
    /// Takes a lock. Waits for up to [`Lock::wait`] if another client holds it.
    ///
    /// If the future is dropped, the client keeps its place in the queue until [`Lock::ttl`] has passed. To leave the queue
    /// at once, use [`Client::lock_until`].
    ///
    /// The wait continues through an outage of any length. If the lease has expired meanwhile, or a restore has rolled back
    /// the key of the client, the client joins the queue again at its end.
    ///
    /// # Errors
    /// [`Code::LOCK_HELD`] if another client still holds the lock. For other errors, see [`Client::send`].
    pub async fn lock(&self, name: &str, lock: &Lock) -> Result<LockGuard, Error> {
        let never = std::future::pending::<()>();
        let guard = self.lock_until(name, lock, never).await?;
        Ok(guard.expect("only `never` could end the wait without a result"))
    }

    /// Takes a lock like [`Client::lock`], but gives up when `stop` completes. Then returns `None`.
    ///
    /// # Errors
    /// See [`Client::lock`].
    pub async fn lock_until(
        &self,
        name: &str,
        lock: &Lock,
        stop: impl Future<Output = ()>,
    ) -> Result<Option<LockGuard>, Error> {
        if name.is_empty() {
            return Err(Error::bad_request("the name of the lock is empty")
                .hint("use a name with at least one character"));
        }
        let end = Instant::now().checked_add(lock.wait);
        let mut stop = pin!(stop);
        let mut lease = tokio::select! {
            lease = self.lock_lease(lock.ttl, end) => lease?,
            () = &mut stop => return Ok(None),
        };
        let taken = tokio::select! {
            taken = self.wait_in_queue(name, lock, &mut lease, end) => taken.map(Some),
            () = &mut stop => Ok(None),
        };
        match taken {
            Ok(Some((key, revision))) => {
                let (client, name) = (self.clone(), name.to_owned());
                Ok(Some(LockGuard { client, name, key, revision, lease }))
            }
            Ok(None) => revoke(lease).await.map(|()| None),
            Err(error) => {
                // The first error is more useful. Without the renewals, the lease ends after its time to live.
                revoke(lease).await.ok();
                Err(error)
            }
        }
    }

    /// Grants the lease of a lock. Waits for a quorum until `end`.
    async fn lock_lease(&self, ttl: Duration, end: Option<Instant>) -> Result<KeptLease, Error> {
        loop {
            match self.keep_lease(ttl).await {
                // If no node is reachable at the start, the endpoints may be wrong.
                Err(error) if error.code != Code::UNREACHABLE && self.may_wait(&error, end) => {
                    sleep(PAUSE).await;
                }
                lease => return lease,
            }
        }
    }

    /// Takes the lock like [`Client::take`], and starts again whenever the lease was not renewed in time, or
    /// a restore has rolled back the key.
    async fn wait_in_queue(
        &self,
        name: &str,
        lock: &Lock,
        lease: &mut KeptLease,
        end: Option<Instant>,
    ) -> Result<(String, u64), Error> {
        let mut is_last = false;
        loop {
            let (key, mut queued_at) = (key_of(name, lease), None);
            let result = tokio::select! {
                biased;
                () = lease.lost() => Err(deleted(&key)),
                taken = self.take(name, lock, lease, end, &mut queued_at) => taken,
            };
            let starts_again = match (&result, queued_at) {
                _ if lease.loss() == Some(Loss::NotRenewed) => true,
                (Err(error), _) if error.code == "compacted" => true,
                // A key that another client has deleted is still in the history.
                (Err(error), Some(_)) if error.code == Code::CONFLICT => {
                    let get = Get { revision: queued_at, ..Get::default() };
                    let read = self.repeat(end, || self.get_with(&key, &get)).await;
                    read.is_err_and(|error| error.code == "compacted")
                }
                _ => false,
            };
            if !starts_again {
                return result;
            }
            if is_last {
                let detail = format!("no node has renewed the lease for the lock `{name}` in time");
                return Err(Error::new(Code::TIMEOUT, Outcome::NotApplied, detail)
                    .hint("the cluster may be overloaded: use a longer time to live"));
            }
            is_last = end.is_some_and(|end| end <= Instant::now());
            *lease = self.repeat(end, || lease.resume()).await?;
        }
    }

    /// Writes the key of this client, and waits until it holds the lock. Returns the key and its revision, which
    /// it also stores in `queued_at` before the wait.
    async fn take(
        &self,
        name: &str,
        lock: &Lock,
        lease: &KeptLease,
        end: Option<Instant>,
        queued_at: &mut Option<u64>,
    ) -> Result<(String, u64), Error> {
        let key = key_of(name, lease);
        let put = Put {
            lease: Some(KeyLease::Id(lease.id().to_owned())),
            content_type: Some("application/octet-stream".to_owned()),
            ..Put::default()
        };
        let written = self.repeat(end, || self.put(&key, lock.value.clone(), &put)).await?;
        let revision = *queued_at.insert(written.create_revision);
        loop {
            let left = || end.map_or(POLL_MAX, |end| end.saturating_duration_since(Instant::now()));
            let is_last = left().is_zero();
            let state = self.repeat(end, || self.poll_lock(name, revision - 1, left())).await?;
            match state.holder {
                Some(holder) if holder.key == key => {
                    // After an outage, the caller would otherwise have to stop its work at once.
                    lease.wait_until_fresh().await;
                    return Ok((key, revision));
                }
                Some(holder) if holder.revision >= revision => return Err(deleted(&key)),
                Some(holder) if is_last => return Err(held(name, &holder)),
                Some(_) => {}
                None => return Err(deleted(&key)),
            }
        }
    }

    /// Repeats an operation while it is interrupted, until `end`.
    async fn repeat<T, F>(
        &self,
        end: Option<Instant>,
        operation: impl Fn() -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        loop {
            match operation().await {
                Err(error) if self.may_wait(&error, end) => {}
                result => return result,
            }
            sleep(PAUSE).await;
        }
    }

    fn may_wait(&self, error: &Error, end: Option<Instant>) -> bool {
        self.is_interruption(error) && end.is_none_or(|end| Instant::now() + PAUSE < end)
    }

    /// Reads the holder of a lock, and the clients that wait for the lock.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn lock_state(&self, name: &str) -> Result<LockState, Error> {
        self.send(&Call::read(path(name))).await?.json()
    }

    /// Waits until a lock has a holder whose revision is greater than `after`, without a time limit. To follow an election,
    /// start with 0, and continue with the revision of the last result. If a restore has rolled that revision back, returns
    /// the current holder.
    ///
    /// # Errors
    /// See [`Client::send`]. A temporary error is not returned: the client repeats the request.
    pub async fn next_holder(&self, name: &str, mut after: u64) -> Result<LockKey, Error> {
        loop {
            match self.repeat(None, || self.poll_lock(name, after, POLL_MAX)).await {
                Ok(state) => {
                    if let Some(holder) = state.holder.filter(|holder| holder.revision > after) {
                        return Ok(holder);
                    }
                }
                Err(error) if error.code == "compacted" && after > 0 => after = 0,
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads a lock. Waits for up to `wait` for a holder whose revision is greater than `after`.
    async fn poll_lock(&self, name: &str, after: u64, wait: Duration) -> Result<LockState, Error> {
        let wait = wait.min(POLL_MAX);
        let call = Call::read(path(name))
            .query("after", &after.to_string())
            .query("wait", &format!("{}ms", wait.as_millis()));
        self.send_within(&call, wait + self.options().timeout).await?.json()
    }
}

fn key_of(name: &str, lease: &KeptLease) -> String {
    // etcd omits the leading zeros in the keys of locks.
    format!("{name}/{}", lease.id().trim_start_matches('0'))
}

fn path(name: &str) -> String {
    format!("/v1/locks/{}", Call::text(name))
}

/// Revokes a lease. The lease may have ended before.
async fn revoke(lease: KeptLease) -> Result<(), Error> {
    match lease.revoke().await {
        Err(error) if error.code != "lease_not_found" => Err(error),
        _ => Ok(()),
    }
}

fn deleted(key: &str) -> Error {
    let detail = format!("the key `{key}` was deleted while the client waited for the lock");
    Error::new(Code::CONFLICT, Outcome::NotApplied, detail)
}

fn held(name: &str, holder: &LockKey) -> Error {
    let LockKey { key, revision, value, .. } = holder;
    let by = if value.is_empty() { key } else { value };
    let detail = format!("the lock `{name}` is held by `{by}` since revision {revision}");
    Error::new(Code::LOCK_HELD, Outcome::NotApplied, detail)
}
