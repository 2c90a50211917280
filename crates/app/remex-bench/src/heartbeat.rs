//! The updates of Kubernetes' node leases, and the check that each watcher receives all of them.
//!
//! Each value begins with a [`Stamp`]. So a watcher can measure and check an event without a list of the pending updates.

use std::fmt::Write;
use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::client::Client;
use super::failed::Failed;
use super::plan::STAMP_BYTES;
use super::watchers::Event;

/// The start of a value: two numbers of 16 hexadecimal digits.
#[derive(Debug)]
struct Stamp {
    /// When the update was due, counted from [`Heartbeats::epoch`].
    due_ns: u64,
    /// The revision that the update replaces.
    previous: u64,
}

impl Stamp {
    fn write(&self, out: &mut String) {
        write!(out, "{:016X}{:016X}", self.due_ns, self.previous).expect("a string accepts text");
    }

    fn read(value: &[u8]) -> Option<Self> {
        let number = |bytes| u64::from_str_radix(str::from_utf8(value.get(bytes)?).ok()?, 16).ok();
        Some(Self { due_ns: number(0..16)?, previous: number(16..STAMP_BYTES)? })
    }
}

/// What a watcher has received so far.
#[derive(Debug, Default)]
struct Received {
    updates: AtomicU64,
    revision: AtomicU64,
}

/// The state that all clients and watchers share.
#[derive(Debug)]
pub(super) struct Heartbeats {
    epoch: Instant,
    /// The last known revision of each key, like the cache of the API server.
    revisions: Vec<AtomicU64>,
    /// The revision after the creation of all keys.
    filled: AtomicU64,
    started: AtomicU64,
    acknowledged: AtomicU64,
    conflicts: AtomicU64,
    watchers: Vec<Received>,
}

impl Heartbeats {
    pub(super) fn new(keys: u64, watchers: usize) -> Self {
        Self {
            epoch: Instant::now(),
            revisions: (0..keys).map(|_| AtomicU64::new(0)).collect(),
            filled: AtomicU64::new(0),
            started: AtomicU64::new(0),
            acknowledged: AtomicU64::new(0),
            conflicts: AtomicU64::new(0),
            watchers: std::iter::repeat_with(Received::default).take(watchers).collect(),
        }
    }

    pub(super) fn note_created(&self, keys: Range<u64>, revision: u64) {
        keys.for_each(|key| self.revision(key).store(revision, Relaxed));
        self.filled.fetch_max(revision, Relaxed);
    }

    /// Returns the revision with which the next watch of this watcher begins.
    pub(super) fn next_revision(&self, watcher: usize) -> u64 {
        let received = self.watchers[watcher].revision.load(Relaxed);
        self.filled.load(Relaxed).max(received).saturating_add(1)
    }

    fn revision(&self, key: u64) -> &AtomicU64 {
        &self.revisions[usize::try_from(key).expect("the number of keys is limited")]
    }

    /// Updates the next key in turn. Like the API server, it retries a conflict with the revision that it has read.
    pub(super) async fn update(
        &self,
        client: &mut Client<'_>,
        due: Instant,
        letters: &str,
    ) -> Result<(), Failed> {
        let key = self.started.fetch_add(1, Relaxed) % self.revisions.len() as u64;
        let due_ns = u64::try_from((due - self.epoch).as_nanos()).unwrap_or(u64::MAX);
        let mut previous = self.revision(key).load(Relaxed);
        loop {
            let mut value = String::with_capacity(letters.len());
            Stamp { due_ns, previous }.write(&mut value);
            value.push_str(&letters[STAMP_BYTES..]);
            let swap = client.swap(key, previous, &value).await?;
            self.revision(key).fetch_max(swap.revision, Relaxed);
            if swap.succeeded {
                self.acknowledged.fetch_add(1, Relaxed);
                return Ok(());
            }
            self.conflicts.fetch_add(1, Relaxed);
            previous = swap.revision;
        }
    }

    /// Returns when the update of this event was due. An event counts as received only if it is in order and has the
    /// replaced record. Other events, such as those of another program, return `None`.
    pub(super) fn receive(&self, watcher: usize, event: Event<'_>) -> Option<Instant> {
        let (received, stamp) = (&self.watchers[watcher], Stamp::read(event.value)?);
        let is_in_order = received.revision.fetch_max(event.revision, Relaxed) < event.revision;
        if !is_in_order || event.previous.unwrap_or(0) != stamp.previous {
            return None;
        }
        received.updates.fetch_add(1, Relaxed);
        self.epoch.checked_add(Duration::from_nanos(stamp.due_ns))
    }

    /// Returns how many acknowledged updates the watchers have not received, summed over the watchers.
    pub(super) fn missing(&self) -> u64 {
        let acknowledged = self.acknowledged.load(Relaxed);
        self.watchers.iter().map(|it| acknowledged.saturating_sub(it.updates.load(Relaxed))).sum()
    }

    pub(super) fn conflicts(&self) -> u64 {
        self.conflicts.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ordered_events_with_the_replaced_record_count_as_received() {
        let heartbeats = Heartbeats::new(1, 1);
        heartbeats.acknowledged.store(2, Relaxed);
        let mut value = String::new();
        Stamp { due_ns: 1000, previous: 4 }.write(&mut value);
        let event = |revision, previous| Event { revision, previous, value: value.as_bytes() };
        let due = heartbeats.epoch + Duration::from_micros(1);
        assert_eq!(heartbeats.receive(0, event(5, Some(4))), Some(due));
        for wrong in [
            event(5, Some(4)),
            event(6, None),
            event(7, Some(3)),
            Event { value: "short, and not ä stamp".as_bytes(), ..event(8, Some(4)) },
        ] {
            assert_eq!((heartbeats.receive(0, wrong), heartbeats.missing()), (None, 1));
        }
        heartbeats.receive(0, event(9, Some(4)));
        assert_eq!(heartbeats.missing(), 0);
    }
}
