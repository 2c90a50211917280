//! Limits the requests that the replica handles at the same time.
//!
//! Further requests wait in the order of their arrival. If a request waits for too long, the node rejects the request
//! before the replica has received it. Otherwise an overloaded cluster would use its time for requests whose clients no
//! longer wait.
//!
//! If many requests wait, the node does not even read the bodies of further long writes. These writes wait outside of
//! the queue, where they need little memory. So a client with a short request waits only for the requests in the queue.
//!
//! Long writes can use only a part of the limit, so that they leave capacity for reads and short writes.
//!
//! The limit adapts to the speed of the cluster: slow responses lower the limit, and fast responses raise the limit if
//! requests wait.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::config::timeouts::millis;
use crate::unpoisoned::lock;

/// Response time of the replica above which the limit falls. A cluster with members around the world is faster.
const SLOW: Duration = Duration::from_millis(500);

/// The lowest limit, in bytes. A node starts with this limit.
const ACTIVE_BYTES_MIN: usize = 2 * 1024 * 1024;

/// A command with more bytes is a long write.
pub(crate) const SHORT_WRITE_BYTES_MAX: usize = 4 * 1024;

/// Size of the long writes that the replica handles at the same time, in bytes.
const LONG_WRITES_BYTES_MAX: usize = ACTIVE_BYTES_MIN / 4 * 3;

/// The node is overloaded if every request has had to wait during this time. Bursts and elections are shorter.
const BURST_MAX: Duration = Duration::from_secs(2);

/// Maximum time that a request waits on an overloaded node.
const OVERLOADED_WAIT_MAX: Duration = Duration::from_millis(100);

/// Size of the waiting requests above which long writes wait outside of the queue, in bytes.
const WAITING_BYTES_MAX: usize = ACTIVE_BYTES_MIN;

/// Maximum time that a long write waits outside of the queue.
const CAPACITY_TIME_MAX: Duration = Duration::from_millis(500);

/// Time between the retries of two rejected short requests. A rejected request needs processor time too. So the node
/// spreads the retries over time, and the retries together need only a small share of the processor.
const SHORT_RETRY_INTERVAL: Duration = Duration::from_micros(500);

/// Like [`SHORT_RETRY_INTERVAL`], for long writes. The node must receive their data even if it rejects them.
const LONG_RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// Longest pause before a retry.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(10);

/// Memory that a pending request uses in addition to its command, in bytes. Most of it belongs to the HTTP server.
const REQUEST_BYTES: usize = 6 * 1024;

/// The requests that wait for the replica or for its response.
#[derive(Debug)]
pub(crate) struct RequestQueue {
    /// One permit for each byte that the replica may handle.
    active: Semaphore,
    /// Number of all permits of `active`.
    active_max: AtomicUsize,
    /// Size of all requests, in bytes.
    bytes: AtomicUsize,
    bytes_max: usize,
    /// One permit for each long write that may enter the queue although the queue is long.
    admitted: Semaphore,
    short_retries: RetryTimes,
    long_retries: RetryTimes,
    /// When the last long write was rejected.
    rejected_at: Mutex<Option<Instant>>,
    /// One permit for each byte of long writes that the replica may handle.
    long_writes: Semaphore,
    /// Since when every request has had to wait for permits of `active`.
    busy_since: Mutex<Option<Instant>>,
}

/// Gives the clients of rejected requests their retry times, one after the other.
#[derive(Debug)]
struct RetryTimes {
    interval: Duration,
    last: Mutex<Instant>,
}

impl RetryTimes {
    fn new(interval: Duration) -> Self {
        Self { interval, last: Mutex::new(Instant::now()) }
    }

    /// Returns the error for a rejected request.
    fn reject(&self, detail: String) -> Error {
        let pause_ms = millis(self.next_pause(Instant::now())).max(1);
        Error::new(ErrorCode::Overloaded, detail)
            .hint(for_http(
                "send fewer requests at a time, and retry after the time in the header Retry-After",
            ))
            .retry_after(pause_ms)
    }

    fn next_pause(&self, now: Instant) -> Duration {
        let mut last = lock(&self.last);
        let pause = (last.saturating_duration_since(now) + self.interval).min(RETRY_PAUSE_MAX);
        *last = now + pause;
        pause
    }
}

/// A request that the replica may handle. Drop it after the response.
#[derive(Debug)]
pub(crate) struct ActiveRequest<'a> {
    queue: &'a RequestQueue,
    begin: Instant,
    permit: SemaphorePermit<'a>,
    _long_write: Option<SemaphorePermit<'a>>,
    _counted: Counted<'a>,
}

/// Counts the bytes of one request until it is dropped.
#[derive(Debug)]
struct Counted<'a> {
    queue: &'a RequestQueue,
    bytes: usize,
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.queue.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        self.queue.admit_long_writes();
    }
}

impl RequestQueue {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            active: Semaphore::new(ACTIVE_BYTES_MIN),
            active_max: AtomicUsize::new(ACTIVE_BYTES_MIN),
            bytes: AtomicUsize::new(0),
            bytes_max,
            admitted: Semaphore::new(0),
            short_retries: RetryTimes::new(SHORT_RETRY_INTERVAL),
            long_retries: RetryTimes::new(LONG_RETRY_INTERVAL),
            rejected_at: Mutex::default(),
            long_writes: Semaphore::new(LONG_WRITES_BYTES_MAX),
            busy_since: Mutex::default(),
        }
    }

    /// Waits until the queue is short enough for a long write. `remaining` is the time until the deadline of the request.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] if the queue stays too long. The write waits for at most [`CAPACITY_TIME_MAX`].
    pub(crate) async fn wait_for_capacity(&self, remaining: Duration) -> Result<(), Error> {
        if !self.is_long() {
            return Ok(());
        }
        let limit =
            if self.rejects_long_writes() { OVERLOADED_WAIT_MAX } else { CAPACITY_TIME_MAX };
        let limit = limit.min(remaining / 2);
        match tokio::time::timeout(limit, self.admitted.acquire()).await {
            Ok(permit) => permit.expect("the semaphore is never closed").forget(),
            Err(_elapsed) if self.is_long() => {
                *lock(&self.rejected_at) = Some(Instant::now());
                return Err(self.long_retries.reject(too_slow(limit)));
            }
            Err(_elapsed) => {}
        }
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) == 0
    }

    /// Returns whether the node has just rejected a long write. Then further long writes wait only briefly.
    fn rejects_long_writes(&self) -> bool {
        lock(&self.rejected_at).is_some_and(|at| at.elapsed() < BURST_MAX)
    }

    /// Returns whether so many requests wait that the replica has enough work without further ones.
    fn is_long(&self) -> bool {
        let max = self.active_max.load(Ordering::Relaxed).saturating_add(WAITING_BYTES_MAX);
        self.bytes.load(Ordering::Relaxed) > max
    }

    /// Lets long writes enter the queue after a request has left it.
    fn admit_long_writes(&self) {
        if self.admitted.available_permits() == 0 && !self.is_long() {
            // The first write replaces the ended request. The second one is for clients that do not send their body.
            self.admitted.add_permits(2);
        }
    }

    /// Waits until the replica may handle a request with a command of this size. `remaining` is the time until the
    /// deadline of the request. The request waits for at most half of this time.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] if too many requests wait, or if the request has waited for too long.
    pub(crate) async fn enter(
        &self,
        command_bytes: usize,
        remaining: Duration,
    ) -> Result<ActiveRequest<'_>, Error> {
        let bytes = command_bytes + REQUEST_BYTES;
        let is_long_write = command_bytes > SHORT_WRITE_BYTES_MAX;
        let retries = if is_long_write { &self.long_retries } else { &self.short_retries };
        let reject = |detail| retries.reject(detail);
        let counted = self.count(bytes).map_err(reject)?;
        let permits = u32::try_from(bytes.min(LONG_WRITES_BYTES_MAX)).expect("the limit fits");
        let (mut limit, mut long_write) = (remaining / 2, None);
        if is_long_write {
            if self.rejects_long_writes() {
                limit = limit.min(CAPACITY_TIME_MAX);
            }
            let begin = Instant::now();
            // Requests rarely wait. The boxes keep the future of all other requests small.
            long_write =
                Some(Box::pin(wait(&self.long_writes, permits, limit)).await.map_err(reject)?);
            limit = limit.saturating_sub(begin.elapsed());
        }
        let permit = match self.active.try_acquire_many(permits) {
            Ok(permit) => {
                *lock(&self.busy_since) = None;
                permit
            }
            Err(_) => {
                let waited = wait(&self.active, permits, self.wait_max(limit, Instant::now()));
                Box::pin(waited).await.map_err(reject)?
            }
        };
        let begin = Instant::now();
        Ok(ActiveRequest { queue: self, begin, permit, _long_write: long_write, _counted: counted })
    }

    /// Returns how long a request may wait for the replica: for `limit`, unless the node is overloaded.
    fn wait_max(&self, limit: Duration, now: Instant) -> Duration {
        let is_overloaded = now - *lock(&self.busy_since).get_or_insert(now) > BURST_MAX;
        if is_overloaded { OVERLOADED_WAIT_MAX.min(limit) } else { limit }
    }

    /// Counts the memory of a request. The error is the reason to reject the request.
    fn count(&self, bytes: usize) -> Result<Counted<'_>, String> {
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        let counted = Counted { queue: self, bytes };
        let max = self.bytes_max;
        if before > 0 && before.saturating_add(bytes) > max {
            return Err(format!(
                "the pending requests use {before} bytes of memory; the limit is {max}"
            ));
        }
        Ok(counted)
    }

    /// Changes the number of all permits if the result is within the limits. Returns whether it has changed.
    fn change_active_max(&self, change: impl Fn(usize) -> usize) -> bool {
        let within_limits =
            |max| Some(change(max)).filter(|max| (ACTIVE_BYTES_MIN..=self.bytes_max).contains(max));
        let order = Ordering::Relaxed;
        self.active_max.fetch_update(order, order, within_limits).is_ok()
    }
}

impl ActiveRequest<'_> {
    /// Adapts the limit to the response time of this request. If all responses are slow, the limit falls by a quarter
    /// while they arrive.
    fn adapt_limit(&mut self, took: Duration) {
        let (queue, part) = (self.queue, self.permit.num_permits() / 4);
        if took > SLOW {
            if queue.change_active_max(|max| max.saturating_sub(part))
                && let Some(permit) = self.permit.split(part)
            {
                permit.forget();
            }
        } else if queue.active.available_permits() == 0
            && queue.change_active_max(|max| max.saturating_add(part))
        {
            queue.active.add_permits(part);
        }
    }
}

impl Drop for ActiveRequest<'_> {
    fn drop(&mut self) {
        self.adapt_limit(self.begin.elapsed());
    }
}

/// Waits for permits. The error is the reason to reject the request.
async fn wait(
    semaphore: &Semaphore,
    permits: u32,
    limit: Duration,
) -> Result<SemaphorePermit<'_>, String> {
    match tokio::time::timeout(limit, semaphore.acquire_many(permits)).await {
        Ok(permit) => Ok(permit.expect("the semaphore is never closed")),
        Err(_elapsed) => Err(too_slow(limit)),
    }
}

fn too_slow(limit: Duration) -> String {
    let ms = limit.as_millis();
    format!("the cluster is too slow for all requests: this one waited for {ms} ms")
}

#[cfg(test)]
mod tests {
    use remex_model::{Effect, Retry};

    use super::*;

    const LONG: Duration = Duration::from_secs(60);
    const NO_TIME: Duration = Duration::ZERO;

    #[tokio::test]
    async fn request_waits_for_earlier_ones_or_is_rejected_without_effect() {
        let queue = RequestQueue::new(usize::MAX);
        let mut active = Vec::new();
        for _ in 0..ACTIVE_BYTES_MIN / REQUEST_BYTES {
            active.push(queue.enter(0, NO_TIME).await.unwrap());
        }
        let error = queue.enter(0, NO_TIME).await.unwrap_err();
        assert_eq!((error.code, error.effect), (ErrorCode::Overloaded, Effect::None));
        let end_active = async {
            tokio::task::yield_now().await;
            drop(active);
        };
        let (waited, ()) = tokio::join!(queue.enter(0, LONG), end_active);
        waited.unwrap();
        queue.enter(0, NO_TIME).await.unwrap();
    }

    #[tokio::test]
    async fn long_write_waits_for_end_of_earlier_ones_or_is_rejected() {
        let queue = RequestQueue::new(usize::MAX);
        let earlier = queue.enter(ACTIVE_BYTES_MIN + WAITING_BYTES_MAX, LONG).await.unwrap();
        let error = queue.wait_for_capacity(NO_TIME).await.unwrap_err();
        assert_eq!((error.code, error.effect), (ErrorCode::Overloaded, Effect::None));
        assert_eq!(error.retry, Retry::After { pause_ms: 2 });
        let end_earlier = async {
            tokio::task::yield_now().await;
            drop(earlier);
        };
        let (waited, ()) = tokio::join!(queue.wait_for_capacity(LONG), end_earlier);
        waited.unwrap();
        queue.wait_for_capacity(NO_TIME).await.unwrap();
    }

    #[test]
    fn retry_pause_grows_with_rejected_clients_and_ends_with_overload() {
        let second = Duration::from_secs(1);
        let (retries, now) = (RetryTimes::new(second), Instant::now());
        let pauses = [(); 12].map(|()| retries.next_pause(now).as_secs());
        assert_eq!(pauses, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 10, 10]);
        assert_eq!(retries.next_pause(now + 7 * second), 4 * second);
        assert_eq!(retries.next_pause(now + LONG), second);
    }

    #[tokio::test]
    async fn requests_over_memory_limit_are_rejected_at_once() {
        let queue = RequestQueue::new(3 * REQUEST_BYTES);
        let large = queue.enter(10 * REQUEST_BYTES, LONG).await.unwrap();
        assert_eq!(queue.enter(0, LONG).await.unwrap_err().code, ErrorCode::Overloaded);
        drop(large);
        let active = [queue.enter(0, LONG).await.unwrap(), queue.enter(0, LONG).await.unwrap()];
        let error = queue.enter(REQUEST_BYTES + 1, LONG).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::Overloaded);
        drop(active);
        assert_eq!(queue.bytes.load(Ordering::Relaxed), 0);
    }

    #[tokio::test]
    async fn requests_wait_long_during_burst_but_briefly_during_overload() {
        let (queue, now) = (RequestQueue::new(usize::MAX), Instant::now());
        assert_eq!(queue.wait_max(LONG, now), LONG);
        assert_eq!(queue.wait_max(LONG, now + 2 * BURST_MAX), OVERLOADED_WAIT_MAX);
        queue.enter(0, LONG).await.unwrap();
        assert_eq!(queue.wait_max(LONG, now + 3 * BURST_MAX), LONG);
    }

    #[tokio::test]
    async fn long_writes_leave_capacity_for_short_requests() {
        let queue = RequestQueue::new(usize::MAX);
        let _long = queue.enter(10 * ACTIVE_BYTES_MIN, LONG).await.unwrap();
        let error = queue.enter(SHORT_WRITE_BYTES_MAX + 1, NO_TIME).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::Overloaded);
        queue.enter(SHORT_WRITE_BYTES_MAX, NO_TIME).await.unwrap();
    }

    #[tokio::test]
    async fn limit_follows_response_time_within_its_bounds() {
        let queue = RequestQueue::new(4 * ACTIVE_BYTES_MIN);
        let respond = async |took| {
            let mut active = queue.enter(ACTIVE_BYTES_MIN, LONG).await.unwrap();
            let others = queue
                .active
                .try_acquire_many(u32::try_from(queue.active.available_permits()).unwrap());
            active.adapt_limit(took);
            drop(others);
            // `drop` would adapt the limit again.
            let permits = active.permit.num_permits();
            drop(active.permit.split(permits));
        };
        for _ in 0..100 {
            respond(NO_TIME).await;
        }
        assert_eq!(queue.active.available_permits(), 4 * ACTIVE_BYTES_MIN);
        for _ in 0..100 {
            respond(LONG).await;
        }
        assert_eq!(queue.active.available_permits(), ACTIVE_BYTES_MIN);
    }
}
