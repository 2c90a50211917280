//! The clients that run during the faults.
//!
//! They have no timeouts. Instead, a client gives up on a node when other nodes have acknowledged a number of writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use fastrand::Rng;
use remex_etcd::{Code, Status};
use remex_testkit::cluster::{Cluster, SECRET};
use remex_testkit::wait;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::recorder::{Counts, Recorder, Sighting};
use super::recording::{FIRST_REVISION, Notification, Recording};
use super::request::{KEYS, Key, Keys, Request, value_of};
use super::{NODES, choose_other_node};

/// Number of writes of other clients after which a client gives up its call.
pub(super) const WRITES_PER_CALL_MAX: usize = 20;

/// Number of writes between two compactions on one node.
const WRITES_PER_COMPACTION: usize = 30;

const WRITERS_PER_NODE: usize = 2;

/// Number of clients that watch all revisions.
const WATCHERS: usize = 2;

/// All clients send at multiples of this interval, so that their calls overlap although the load is low.
const BEAT_MS: u128 = 25;

pub(super) struct Clients {
    runtime: Runtime,
    shared: Arc<Shared>,
    callers: Vec<JoinHandle<()>>,
    watchers: Vec<JoinHandle<()>>,
}

struct Shared {
    recorder: Recorder,
    started: Instant,
    /// For each watcher, the revision up to which it has all events.
    watched: [AtomicI64; WATCHERS],
}

impl Clients {
    pub(super) fn start(cluster: &Cluster, random: &mut Rng) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let shared = Arc::new(Shared {
            recorder: Recorder::new(cluster),
            started: Instant::now(),
            watched: [FIRST_REVISION - 1; WATCHERS].map(AtomicI64::new),
        });
        let mut client = || Client { shared: Arc::clone(&shared), random: random.fork() };
        let (mut callers, mut watchers) = (Vec::new(), Vec::new());
        for node in 0..NODES {
            callers.push(runtime.spawn(client().compact_and_defragment(node)));
            watchers.push(runtime.spawn(client().watch_one_node(node)));
            for _ in 0..WRITERS_PER_NODE {
                callers.push(runtime.spawn(client().read_and_write(node)));
            }
        }
        callers.push(runtime.spawn(client().write_and_read_elsewhere()));
        watchers.push(runtime.spawn(client().watch_past()));
        watchers.extend((0..WATCHERS).map(|id| runtime.spawn(client().watch_and_resume(id))));
        Self { runtime, shared, callers, watchers }
    }

    /// Waits until the clients have seen each of these things `times` more often.
    pub(super) fn wait_for_more(&self, sightings: &[Sighting], times: usize) {
        self.wait_for_increase(&self.shared.recorder.counts(), sightings, times);
    }

    /// Waits until the clients have seen each of these things at least once since their start.
    pub(super) fn wait_for_any(&self, sightings: &[Sighting]) -> Counts {
        self.wait_for_increase(&Counts::new(), sightings, 1);
        self.shared.recorder.counts()
    }

    fn wait_for_increase(&self, before: &Counts, sightings: &[Sighting], times: usize) {
        for sighting in sightings {
            let goal = before.get(sighting).unwrap_or(&0) + times;
            wait::until(&format!("{goal} times {sighting:?}"), || {
                self.assert_running();
                let counts = self.shared.recorder.counts();
                if counts.get(sighting) >= Some(&goal) {
                    Ok(())
                } else {
                    Err(format!("{counts:?}"))
                }
            });
        }
    }

    fn assert_running(&self) {
        let mut clients = self.callers.iter().chain(&self.watchers);
        assert!(!clients.any(JoinHandle::is_finished), "a client has panicked");
    }

    /// Stops the writes, reads all keys on every node, and waits until the watchers have every recorded revision.
    pub(super) fn finish(mut self) -> Recording {
        self.callers.drain(..).for_each(|caller| caller.abort());
        let recorder = &self.shared.recorder;
        for node in 0..NODES {
            let read = || wait::soon(recorder.call(node, Request::Read(KEYS)));
            wait::until("the last read", || self.runtime.block_on(read()));
        }
        wait::until("the last events", || {
            self.assert_running();
            let (watched, recording) = (self.shared.watched_by_all(), recorder.recording());
            let responses = recording.calls.iter().flat_map(|call| &call.result);
            let notified = recording.watches.iter().map(|watch| watch.next_revision() - 1);
            let mut revisions = responses.map(|response| response.revision).chain(notified);
            revisions.all(|revision| revision <= watched).then(|| recording.clone())
        })
    }
}

impl Shared {
    fn watched_by_all(&self) -> i64 {
        self.watched.iter().map(|revision| revision.load(Ordering::SeqCst)).min().unwrap()
    }

    async fn wait_for_beat(&self) {
        let next_ms = (self.started.elapsed().as_millis() + 1).next_multiple_of(BEAT_MS);
        sleep_until(self.started + Duration::from_millis(next_ms.try_into().unwrap())).await;
    }

    /// Returns `None` if the cluster acknowledges this many writes before the future ends.
    async fn within_writes<T>(&self, writes: usize, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            result = future => Some(result),
            () = self.recorder.wait_for_writes(writes) => None,
        }
    }
}

struct Client {
    shared: Arc<Shared>,
    random: Rng,
}

impl Client {
    /// The client stays with its node, so that the node has requests from the moment at which it resumes or restarts.
    async fn read_and_write(mut self, node: usize) {
        let shared = Arc::clone(&self.shared);
        loop {
            shared.wait_for_beat().await;
            let Ok(connection) = shared.recorder.connect(node).await else { continue };
            let mut seen = BTreeMap::new();
            loop {
                let request = self.choose_request(&seen);
                let writes = request.writes();
                match shared.within_writes(WRITES_PER_CALL_MAX, connection.call(request)).await {
                    Some(Ok(response)) => {
                        let found = |key: &Key| Some((*key, Some(value_of(response.record(key)?))));
                        seen.extend(KEYS.iter().filter_map(found));
                        seen.extend(writes.into_iter().filter(|_| !response.is_refused));
                    }
                    Some(Err(status)) if status.code() == Code::Unavailable => break,
                    None if !writes.is_empty() => shared.recorder.count(Sighting::UnknownOutcome),
                    Some(Err(_)) | None => {}
                }
                shared.wait_for_beat().await;
            }
        }
    }

    /// Reads on another node as soon as a put is acknowledged, when that node may not know of the commit yet.
    async fn write_and_read_elsewhere(mut self) {
        let shared = Arc::clone(&self.shared);
        loop {
            shared.wait_for_beat().await;
            let node = self.random.usize(..NODES);
            let other = choose_other_node(node, &mut self.random);
            let key = KEYS[self.random.usize(..KEYS.len())];
            let put = Request::Put(key, self.choose_value());
            let calls = async {
                // The reader connects first, so that no time passes between the two calls.
                let reader = shared.recorder.connect(other).await?;
                shared.recorder.call(node, put).await?;
                reader.call(Request::Read(KEYS)).await
            };
            shared.within_writes(WRITES_PER_CALL_MAX, calls).await;
        }
    }

    /// A transaction expects the value that this client has seen last.
    fn choose_request(&mut self, seen: &BTreeMap<Key, Option<String>>) -> Request {
        let first = self.random.usize(..KEYS.len());
        let (key, other) = (KEYS[first], KEYS[(first + 1) % KEYS.len()]);
        match self.random.u8(..16) {
            0..2 => Request::Read(&KEYS[first..=first]),
            2..4 => Request::Read(KEYS),
            4..6 => Request::ReadAt(KEYS, self.choose_past_revision()),
            6..10 => Request::Put(key, self.choose_value()),
            10 => Request::Delete(&KEYS[first..=first]),
            11 => Request::Delete(&KEYS[first..]),
            _ => {
                let other_value = self.random.bool().then(|| self.choose_value());
                let writes = [(key, Some(self.choose_value())), (other, other_value)];
                Request::Txn { expected: seen.get(key).cloned().flatten(), writes }
            }
        }
    }

    fn choose_value(&mut self) -> String {
        format!("{SECRET}-{:x}", self.random.u64(..))
    }

    /// Chooses an existing revision near that of the last compaction, on either side of it.
    fn choose_past_revision(&mut self) -> i64 {
        let mark = self.shared.recorder.recording().compactions().next_back().map_or(0, |it| it.0);
        (mark + self.random.i64(-2..5)).clamp(1, self.shared.watched_by_all())
    }

    /// Compacts only revisions that all watchers have, so their watches must never be canceled.
    async fn compact_and_defragment(mut self, node: usize) {
        let recorder = &self.shared.recorder;
        loop {
            recorder.wait_for_writes(self.random.usize(1..2 * WRITES_PER_COMPACTION)).await;
            let revision = (self.shared.watched_by_all() - self.random.i64(0..5)).max(1);
            for request in [Request::Compact(revision), Request::Defragment] {
                // The checks judge the recorded result.
                recorder.call(node, request).await.ok();
            }
        }
    }

    /// Watches all keys, and on the same stream a single key, which is idle often enough for periodic notifications.
    /// Resumes on another node when the stream fails, and after a random number of writes.
    async fn watch_and_resume(mut self, id: usize) {
        let shared = Arc::clone(&self.shared);
        let mut watches = vec![(KEYS, FIRST_REVISION), (&KEYS[id..=id], FIRST_REVISION)];
        let (mut node, mut last_node) = (id % NODES, None);
        loop {
            let (writes, before) = (self.random.usize(10..60), watches.clone());
            let stream = self.watch(node, &mut watches, Some(&shared.watched[id]));
            if let Some(result) = shared.within_writes(writes, stream).await {
                let status = result.expect_err("the watch needs no compacted revision");
                // After any other code, the clients of etcd do not resume.
                assert_eq!(status.code(), Code::Unavailable, "{status}");
            }
            if watches != before && last_node.replace(node).is_some_and(|last| last != node) {
                shared.recorder.count(Sighting::ResumedWatch);
            }
            shared.wait_for_beat().await;
            node = choose_other_node(node, &mut self.random);
        }
    }

    /// Keeps a watch open while its node is paused and catches up, and opens a new one as soon as the node restarts.
    async fn watch_one_node(mut self, node: usize) {
        loop {
            let mut watches = vec![(KEYS, self.choose_past_revision())];
            self.watch(node, &mut watches, None).await.ok();
            self.shared.wait_for_beat().await;
        }
    }

    /// Opens short watches that read the history while it is compacted and defragmented.
    async fn watch_past(mut self) {
        let shared = Arc::clone(&self.shared);
        loop {
            let node = self.random.usize(..NODES);
            let mut watches = vec![(KEYS, self.choose_past_revision())];
            shared.within_writes(10, self.watch(node, &mut watches, None)).await;
            shared.wait_for_beat().await;
        }
    }

    /// Advances the watches until the node cancels one of them, or the stream fails.
    async fn watch(
        &mut self,
        node: usize,
        watches: &mut Vec<(Keys, i64)>,
        watched: Option<&AtomicI64>,
    ) -> Result<(), Status> {
        let connection = self.shared.recorder.connect(node).await?;
        let mut stream = connection.watch(watches).await?;
        // This request arrives while the watches catch up, when its response could most easily overtake events.
        stream.request_progress();
        loop {
            match stream.receive().await? {
                Notification::Compacted { .. } => return Ok(()),
                Notification::Events(_) if self.random.u8(..8) == 0 => stream.request_progress(),
                Notification::Events(_) | Notification::Progress(_) => {}
            }
            *watches = stream.continuation();
            if let Some(watched) = watched {
                let next = watches.iter().map(|(_, next)| *next).min().unwrap();
                watched.store(next - 1, Ordering::SeqCst);
            }
        }
    }
}
