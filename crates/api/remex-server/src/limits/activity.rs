//! Tracks whether a connection is idle.
//!
//! The server checks each connection periodically. A connection is idle if nothing happened since the last check:
//! no request began and no byte of a response was sent. A request in progress is not idle, because it has its own
//! deadline. A stream is not idle while its source has nothing to send.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use remex_input::memory;
use tokio::sync::{Notify, Semaphore};

use super::budget::Budget;

/// A client that reads or sends `bytes` within `time` is not slow, however long its response or its body is. Otherwise, it is
/// slow at the latest when the server has had unsent responses for it during this whole time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Speed {
    bytes: u64,
    time: Duration,
}

const USUAL_SPEED: Speed = Speed { bytes: 1024 * 1024, time: Duration::from_millis(500) };

/// With a low memory limit, an ordinary load exhausts the budget. So only a client that has almost stopped is slow.
const LOW_MEMORY_SPEED: Speed = Speed { bytes: 64 * 1024, time: Duration::from_secs(3) };

/// The start of a long body counts as progress. It has arrived while the request has waited for memory, so the client has had no
/// chance to show its speed.
const BODY_START_BYTES: usize = 64 * 1024;

/// A request that stops if its client disconnects runs for at least this time. The server cannot distinguish a client
/// that has disconnected from a client that has only closed its sending side.
const RUN_TIME_MIN: Duration = Duration::from_secs(2);

/// The requests that a connection accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    All,
    HealthChecks,
}

/// Activity of one connection and its requests.
#[derive(Debug)]
pub(crate) struct Activity {
    pub(crate) admission: Admission,
    opened: Instant,
    speed_min: Speed,
    /// Time from the start of the connection until its last request began, in microseconds.
    last_request_us: AtomicU64,
    /// Whether the last request stops if its client disconnects.
    stops_with_client: AtomicBool,
    /// Time from the start of the connection until the client may retry after an overload, in microseconds.
    paused_until_us: AtomicU64,
    /// Memory for the requests of the connection.
    pub(crate) memory: Budget,
    /// Has one permit. See [`Connection::in_turn`](crate::Connection::in_turn).
    pub(crate) turn: Arc<Semaphore>,
    /// Asks the task of an idle HTTP/2 connection to close it, because a new client needs its place.
    pub(crate) eviction: Notify,
    /// Whether a request began or bytes were sent since the last check.
    is_active: AtomicBool,
    is_http2: AtomicBool,
    /// See [`Self::keep_open`].
    stays_open: AtomicBool,
    /// Whether the socket accepted no bytes at the last write, because the client does not read.
    is_blocked: AtomicBool,
    /// Whether the client has closed its sending side while a request was in progress.
    has_input_ended: AtomicBool,
    /// Whether the client has shown a trusted certificate.
    pub(crate) has_certificate: AtomicBool,
    written_bytes: AtomicU64,
    /// Time from the start of the connection until which its progress counts, in microseconds. See [`Speed`].
    fast_until_us: AtomicU64,
    /// Number of request bodies whose next bytes have not arrived yet.
    waiting_bodies: AtomicUsize,
    /// Number of unsent responses with reserved memory, and since when the number is above 0.
    unsent: Mutex<(usize, Instant)>,
    /// Number of requests without a response.
    requests: AtomicUsize,
    /// Number of open streams.
    streams: AtomicUsize,
    /// Number of streams whose source has nothing to send.
    waiting: AtomicUsize,
}

impl Activity {
    /// Creates the activity of a connection that opens now.
    pub(crate) fn new(admission: Admission, memory: Budget) -> Self {
        Self {
            admission,
            opened: Instant::now(),
            speed_min: if memory::limit_bytes().is_some_and(|bytes| bytes < memory::AMPLE_BYTES) {
                LOW_MEMORY_SPEED
            } else {
                USUAL_SPEED
            },
            last_request_us: AtomicU64::new(0),
            stops_with_client: AtomicBool::new(false),
            paused_until_us: AtomicU64::new(0),
            memory,
            turn: Arc::new(Semaphore::new(1)),
            eviction: Notify::new(),
            is_active: AtomicBool::new(false),
            is_http2: AtomicBool::new(false),
            stays_open: AtomicBool::new(false),
            is_blocked: AtomicBool::new(false),
            has_input_ended: AtomicBool::new(false),
            has_certificate: AtomicBool::new(false),
            written_bytes: AtomicU64::new(0),
            fast_until_us: AtomicU64::new(0),
            waiting_bodies: AtomicUsize::new(0),
            unsent: Mutex::new((0, Instant::now())),
            requests: AtomicUsize::new(0),
            streams: AtomicUsize::new(0),
            waiting: AtomicUsize::new(0),
        }
    }

    /// Records that a request began at this time, and whether it stops if its client disconnects.
    pub(crate) fn record_request(&self, time: Instant, stops_with_client: bool) {
        self.stops_with_client.store(stops_with_client, Ordering::Relaxed);
        self.last_request_us.store(self.since_opened_us(time), Ordering::Relaxed);
    }

    pub(crate) fn record_http2(&self) {
        self.is_http2.store(true, Ordering::Relaxed);
    }

    /// Returns whether a request has shown that the connection uses HTTP/2.
    pub(crate) fn is_http2(&self) -> bool {
        self.is_http2.load(Ordering::Relaxed)
    }

    /// Records that the client may retry after an overload when this time has passed.
    pub(crate) fn pause_for(&self, pause: Duration) {
        self.paused_until_us.store(self.since_opened_us(Instant::now() + pause), Ordering::Relaxed);
    }

    /// Returns when the client may retry after an overload. The time may have passed.
    pub(crate) fn paused_until(&self) -> Instant {
        self.opened + Duration::from_micros(self.paused_until_us.load(Ordering::Relaxed))
    }

    fn since_opened_us(&self, time: Instant) -> u64 {
        let us = time.saturating_duration_since(self.opened).as_micros();
        u64::try_from(us).unwrap_or(u64::MAX)
    }

    /// Returns when the last request began. `None` if a request is in progress or a stream is open.
    pub(crate) fn idle_since(&self) -> Option<Instant> {
        let is_idle = self.requests.load(Ordering::Relaxed) == 0 && !self.has_stream();
        is_idle.then(|| self.last_request())
    }

    /// Returns whether the server completes the response after the client has closed its sending side. A stream ends
    /// instead. A request that stops with its client ends at [`Self::stop_time`].
    pub(crate) fn completes_response(&self) -> bool {
        let is_in_progress =
            self.requests.load(Ordering::Relaxed) > 0 || self.memory.reserved() > 0;
        is_in_progress && !self.has_stream()
    }

    pub(crate) fn record_end_of_input(&self) {
        self.has_input_ended.store(true, Ordering::Release);
    }

    pub(crate) fn has_input_ended(&self) -> bool {
        self.has_input_ended.load(Ordering::Acquire)
    }

    /// Returns when the last request stops if its client has disconnected. `None` if the request never stops.
    pub(crate) fn stop_time(&self) -> Option<Instant> {
        self.stops_with_client.load(Ordering::Relaxed).then(|| self.last_request() + RUN_TIME_MIN)
    }

    fn last_request(&self) -> Instant {
        self.opened + Duration::from_micros(self.last_request_us.load(Ordering::Relaxed))
    }

    pub(crate) fn has_stream(&self) -> bool {
        self.streams.load(Ordering::Relaxed) > 0
    }

    /// Returns whether the server waits for the client to read a response, or to send the rest of a request body.
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed) || self.waiting_bodies.load(Ordering::Relaxed) > 0
    }

    /// Returns whether reserved memory waits for the client. The flow control of HTTP/2 can stop responses although the
    /// socket is not blocked.
    pub(crate) fn is_slow(&self) -> bool {
        let (count, since) = *self.unsent();
        let is_fast =
            self.since_opened_us(Instant::now()) < self.fast_until_us.load(Ordering::Relaxed);
        !is_fast && (self.is_blocked() || (count > 0 && since.elapsed() > self.speed_min.time))
    }

    /// Counts a response with reserved memory until [`Self::end_response`].
    pub(crate) fn begin_response(&self) {
        let (count, since) = &mut *self.unsent();
        if *count == 0 {
            *since = Instant::now();
        }
        *count += 1;
    }

    pub(crate) fn end_response(&self) {
        self.unsent().0 -= 1;
    }

    fn unsent(&self) -> MutexGuard<'_, (usize, Instant)> {
        self.unsent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records whether the server waits for the next bytes of a request body.
    pub(crate) fn set_body_waiting(&self, is_waiting: bool) {
        if is_waiting {
            self.waiting_bodies.fetch_add(1, Ordering::Relaxed);
        } else {
            self.waiting_bodies.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Exempts the connection from the idle timeout while it has nothing to send. A server without free connections can still
    /// close it.
    pub(crate) fn keep_open(&self) {
        self.stays_open.store(true, Ordering::Relaxed);
    }

    /// Returns whether the connection was idle since the last call.
    pub(crate) fn was_idle(&self) -> bool {
        let is_kept = self.stays_open.load(Ordering::Relaxed)
            && !self.has_stream()
            && self.memory.reserved() == 0;
        let is_waiting = (is_kept || self.waiting.load(Ordering::Relaxed) > 0)
            && !self.is_blocked.load(Ordering::Relaxed);
        !self.is_active.swap(false, Ordering::Relaxed)
            && self.requests.load(Ordering::Relaxed) == 0
            && !is_waiting
    }

    /// Records that the socket accepted this number of bytes. `None` if the socket was not ready.
    pub(crate) fn record_write(&self, bytes: Option<usize>) {
        // The flag rarely changes. Reading an atomic value is cheaper than writing it, so the value is only written if
        // it changes.
        if self.is_blocked.load(Ordering::Relaxed) != bytes.is_none() {
            self.is_blocked.store(bytes.is_none(), Ordering::Relaxed);
        }
        let Some(bytes @ 1..) = bytes else { return };
        self.is_active.store(true, Ordering::Relaxed);
        if self.written_bytes.fetch_add(bytes as u64, Ordering::Relaxed) + bytes as u64
            >= self.speed_min.bytes
        {
            self.record_progress(Instant::now());
        }
    }

    /// Records that a body with reserved memory has grown by `bytes` from the length `before`.
    pub(crate) fn record_body(&self, before: usize, bytes: usize) {
        let after = before + bytes;
        let has_started = before < BODY_START_BYTES && after >= BODY_START_BYTES;
        if has_started || after as u64 / self.speed_min.bytes > before as u64 / self.speed_min.bytes
        {
            self.record_progress(Instant::now());
        }
    }

    /// Records that a request has got memory. With a low memory limit, its client gets time to show its speed.
    pub(crate) fn record_reservation(&self) {
        if self.speed_min == LOW_MEMORY_SPEED {
            self.record_progress(Instant::now());
        }
    }

    fn record_progress(&self, now: Instant) {
        self.written_bytes.store(0, Ordering::Relaxed);
        self.fast_until_us
            .store(self.since_opened_us(now + self.speed_min.time), Ordering::Relaxed);
    }

    /// Counts a new stream. Returns whether it is the only one.
    pub(crate) fn begin_stream(&self) -> bool {
        self.streams.fetch_add(1, Ordering::Relaxed) == 0
    }

    /// Removes a stream from the count. Returns whether it was the last one.
    pub(crate) fn end_stream(&self) -> bool {
        self.streams.fetch_sub(1, Ordering::Relaxed) == 1
    }

    /// Records whether the source of one stream has nothing to send.
    pub(crate) fn set_waiting(&self, is_waiting: bool) {
        if is_waiting {
            self.waiting.fetch_add(1, Ordering::Relaxed);
        } else {
            self.waiting.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Counts a request as in progress until it is dropped.
#[derive(Debug)]
pub(crate) struct RequestInProgress {
    pub(crate) connection: Arc<Activity>,
}

impl RequestInProgress {
    pub(crate) fn begin(activity: &Arc<Activity>) -> Self {
        activity.is_active.store(true, Ordering::Relaxed);
        activity.requests.fetch_add(1, Ordering::Relaxed);
        Self { connection: Arc::clone(activity) }
    }
}

impl Drop for RequestInProgress {
    fn drop(&mut self) {
        self.connection.requests.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocked_client_is_slow_unless_it_has_just_read_much() {
        let activity = Activity::new(Admission::All, Budget::new(0));
        activity.record_write(Some(1024));
        activity.record_write(None);
        assert!(activity.is_slow());
        activity.record_write(Some(1024 * 1024));
        assert!(activity.fast_until_us.load(Ordering::Relaxed) > 0);
        // The progress lies in the future, so that it counts even if this thread pauses.
        activity.record_progress(Instant::now() + Duration::from_secs(3600));
        activity.record_write(None);
        assert!(!activity.is_slow());
    }

    #[test]
    fn little_progress_is_enough_with_a_low_memory_limit() {
        let events: [fn(&Activity); 3] = [
            Activity::record_reservation,
            |it| it.record_write(Some(70_000)),
            |it| it.record_body(100_000, 70_000),
        ];
        for event in events {
            let is_progress = |speed_min| {
                let activity =
                    Activity { speed_min, ..Activity::new(Admission::All, Budget::new(1)) };
                event(&activity);
                activity.fast_until_us.load(Ordering::Relaxed) > 0
            };
            assert_eq!([USUAL_SPEED, LOW_MEMORY_SPEED].map(is_progress), [false, true]);
        }
    }

    #[test]
    fn only_the_start_and_each_mebibyte_of_a_body_count_as_progress() {
        let is_progress = |(before, bytes)| {
            let activity = Activity::new(Admission::All, Budget::new(1));
            activity.record_body(before, bytes);
            activity.fast_until_us.load(Ordering::Relaxed) > 0
        };
        let parts = [(0, 1000), (1000, 100_000), (101_000, 900_000), (1_001_000, 100_000)];
        assert_eq!(parts.map(is_progress), [false, true, false, true]);
    }
}
