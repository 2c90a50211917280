//! Sends requests and opens watches, records them, and counts what the clients have seen.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};

use remex_etcd::client::{Client, Receiver, Sender};
use remex_etcd::proto::{Empty, WatchCreateRequest, WatchRequest, WatchResponse, method};
use remex_etcd::{Code, Status};
use remex_testkit::cluster::Cluster;
use tokio::sync::watch;

use super::recording::{Call, Notification, Recording, Watch};
use super::request::{Keys, Request, Response, bounds};

/// Something that must happen in every run, because a check would otherwise have nothing to judge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sighting {
    Read,
    PastRead,
    CompactedRead,
    /// Any call that has created a revision.
    Write,
    Put,
    Delete,
    Txn,
    RefusedTxn,
    Compaction,
    Defragmentation,
    EventWithPrevKv,
    RequestedProgress,
    PeriodicProgress,
    CompactedWatch,
    /// A watch has advanced on another node than before.
    ResumedWatch,
    BrokenStream,
    /// A write got no response.
    UnknownOutcome,
}

impl Sighting {
    pub(super) const ROUTINE: [Self; 14] = [
        Self::Read,
        Self::PastRead,
        Self::CompactedRead,
        Self::Put,
        Self::Delete,
        Self::Txn,
        Self::RefusedTxn,
        Self::Compaction,
        Self::Defragmentation,
        Self::EventWithPrevKv,
        Self::RequestedProgress,
        Self::PeriodicProgress,
        Self::CompactedWatch,
        Self::ResumedWatch,
    ];

    pub(super) const AFTER_FAULTS: [Self; 2] = [Self::BrokenStream, Self::UnknownOutcome];

    fn of(call: &Call) -> &'static [Self] {
        let has_changed = call.acknowledged_change().is_some();
        match (&call.request, &call.result) {
            (Request::Read(_), Ok(found)) if !found.records.is_empty() => &[Self::Read],
            (Request::ReadAt(_, at), Ok(found)) if *at < found.revision => &[Self::PastRead],
            (Request::ReadAt(..), Err(it)) if *it == Status::COMPACTED => &[Self::CompactedRead],
            (Request::Put(..), _) if has_changed => &[Self::Put, Self::Write],
            (Request::Delete(_), _) if has_changed => &[Self::Delete, Self::Write],
            (Request::Txn { .. }, _) if has_changed => &[Self::Txn, Self::Write],
            (Request::Txn { .. }, Ok(response)) if response.is_refused => &[Self::RefusedTxn],
            (Request::Compact(_), Ok(_)) => &[Self::Compaction],
            (Request::Defragment, Ok(_)) => &[Self::Defragmentation],
            _ => &[],
        }
    }
}

pub(super) type Counts = BTreeMap<Sighting, usize>;

#[derive(Default)]
pub(super) struct Recorder {
    addresses: Vec<String>,
    clock: AtomicU64,
    recording: Mutex<Recording>,
    counts: watch::Sender<Counts>,
}

/// A connection to one node.
pub(super) struct Connection<'a> {
    recorder: &'a Recorder,
    node: usize,
    client: Client,
}

/// A stream with several watches.
pub(super) struct Stream<'a> {
    recorder: &'a Recorder,
    sender: Sender<WatchRequest>,
    receiver: Receiver<WatchResponse>,
    /// The positions of the watches in the recording, in the order of their ids.
    watches: Vec<usize>,
}

impl Recorder {
    pub(super) fn new(cluster: &Cluster) -> Self {
        let addresses = cluster.nodes().iter().map(|node| node.address().to_string()).collect();
        Self { addresses, ..Self::default() }
    }

    pub(super) async fn connect(&self, node: usize) -> Result<Connection<'_>, Status> {
        let client = Client::connect(&self.addresses[node], None).await?;
        Ok(Connection { recorder: self, node, client })
    }

    /// Sends a request on a new connection.
    pub(super) async fn call(&self, node: usize, request: Request) -> Result<Response, Status> {
        self.connect(node).await?.call(request).await
    }

    pub(super) fn recording(&self) -> MutexGuard<'_, Recording> {
        self.recording.lock().unwrap()
    }

    pub(super) fn counts(&self) -> Counts {
        self.counts.borrow().clone()
    }

    pub(super) fn count(&self, sighting: Sighting) {
        self.counts.send_modify(|counts| *counts.entry(sighting).or_default() += 1);
    }

    /// Waits until the cluster has acknowledged this many more writes.
    pub(super) async fn wait_for_writes(&self, writes: usize) {
        let written = |counts: &Counts| counts.get(&Sighting::Write).copied().unwrap_or(0);
        let goal = written(&self.counts.borrow()) + writes;
        self.counts.subscribe().wait_for(|counts| written(counts) >= goal).await.unwrap();
    }

    fn now(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::SeqCst)
    }
}

impl<'a> Connection<'a> {
    /// Sends a request. If the caller drops the future, the outcome stays unknown.
    pub(super) async fn call(&self, request: Request) -> Result<Response, Status> {
        let position = {
            let calls = &mut self.recorder.recording().calls;
            calls.push(Call {
                node: self.node,
                request: request.clone(),
                call_at: self.recorder.now(),
                return_at: u64::MAX,
                result: Err(Status::new(Code::Unavailable, "the client did not wait")),
            });
            calls.len() - 1
        };
        let result = request.send(&self.client).await;
        let call = &mut self.recorder.recording().calls[position];
        (call.return_at, call.result) = (self.recorder.now(), result.clone());
        Sighting::of(call).iter().for_each(|sighting| self.recorder.count(*sighting));
        result
    }

    /// Opens a stream with watches of these keys and start revisions.
    pub(super) async fn watch(&self, wanted: &[(Keys, i64)]) -> Result<Stream<'a>, Status> {
        let (mut sender, receiver) = self.client.open(method::WATCH).await?;
        let mut watches = Vec::new();
        for &(keys, start) in wanted {
            let (key, range_end) = bounds(keys);
            let create_request = Some(WatchCreateRequest {
                key,
                range_end,
                start_revision: start,
                prev_kv: true,
                progress_notify: true,
                ..WatchCreateRequest::default()
            });
            sender.send(&WatchRequest { create_request, ..WatchRequest::default() })?;
            let recorded = &mut self.recorder.recording().watches;
            watches.push(recorded.len());
            recorded.push(Watch { node: self.node, keys, start, notifications: Vec::new() });
        }
        Ok(Stream { recorder: self.recorder, sender, receiver, watches })
    }
}

impl Stream<'_> {
    pub(super) fn request_progress(&mut self) {
        let request = WatchRequest { progress_request: Some(Empty {}), ..WatchRequest::default() };
        // If the stream has failed, the receiver has the reason.
        self.sender.send(&request).ok();
    }

    /// Waits for the next notification.
    pub(super) async fn receive(&mut self) -> Result<Notification, Status> {
        let response = loop {
            let next = self.receiver.next().await;
            let next = next.inspect_err(|_| self.recorder.count(Sighting::BrokenStream))?;
            let response = next.expect("a node ends a stream of watches only with an error");
            if response.canceled || !response.created {
                break response;
            }
        };
        // A response with the id -1 belongs to all watches of the stream.
        let (watches, progress) = match usize::try_from(response.watch_id) {
            Ok(id) => (&self.watches[id..=id], Sighting::PeriodicProgress),
            Err(_) => (&self.watches[..], Sighting::RequestedProgress),
        };
        let notification = if response.canceled {
            assert!(response.compact_revision > 0, "a watch was canceled: {response:?}");
            self.recorder.count(Sighting::CompactedWatch);
            Notification::Compacted { received_at: self.recorder.now() }
        } else if response.events.is_empty() {
            self.recorder.count(progress);
            Notification::Progress(response.header.unwrap().revision)
        } else {
            if response.events.iter().any(|event| event.prev_kv.is_some()) {
                self.recorder.count(Sighting::EventWithPrevKv);
            }
            Notification::Events(response.events)
        };
        for watch in watches {
            self.recorder.recording().watches[*watch].notifications.push(notification.clone());
        }
        Ok(notification)
    }

    /// Returns the keys and start revisions with which another stream continues this one.
    pub(super) fn continuation(&self) -> Vec<(Keys, i64)> {
        let recording = self.recorder.recording();
        let watches = self.watches.iter().map(|position| &recording.watches[*position]);
        watches.map(|watch| (watch.keys, watch.next_revision())).collect()
    }
}
