//! [`Watches`]: the same watches on etcd and on Remex, each on its own stream.

use remex_etcd::client::{Receiver, Sender};
use remex_etcd::proto::{
    Empty, Event, WatchCreateRequest, WatchRequest, WatchResponse, event_type, method,
};
use remex_testkit::wait::{TEST_TIMEOUT, soon};

use super::server::{Server, keep_revision};
use super::{Stop, compare};

#[derive(Default)]
pub(super) struct Watches {
    open: Vec<Watch>,
    /// Number of compared events.
    pub(super) events: usize,
}

struct Watch {
    request: WatchCreateRequest,
    /// The revision of the last compaction before the watch began.
    compacted: i64,
    streams: [Stream; 2],
}

struct Stream {
    sender: Sender<WatchRequest>,
    receiver: Receiver<WatchResponse>,
}

impl Watches {
    pub(super) async fn create(
        &mut self,
        [etcd, remex]: &[Server; 2],
        request: &WatchCreateRequest,
        compacted: i64,
    ) -> Result<(), Stop> {
        let streams = [Stream::open(etcd, request).await, Stream::open(remex, request).await];
        let mut watch = Watch { request: request.clone(), compacted, streams };
        if watch.compare_response().await?.canceled {
            return Ok(());
        }
        if (1..compacted).contains(&request.start_revision) {
            return watch.compare_response().await.map(drop);
        }
        self.open.push(watch);
        Ok(())
    }

    /// Waits until etcd has no lagging watch. It serves all of them at once, and then also cancels those that are compacted.
    pub(super) async fn wait_until_synced(&self, etcd: &Server) {
        if let Some(watch) = self.open.iter().find(|it| it.request.start_revision > 0) {
            let compacted = WatchCreateRequest { start_revision: 1, ..watch.request.clone() };
            let mut stream = Stream::open(etcd, &compacted).await;
            while !soon(stream.next()).await.canceled {}
        }
    }

    /// Compares the events since the last call.
    pub(super) async fn compare_events(&mut self, remex: &Server) -> Result<(), Stop> {
        let revision = remex.revision().await;
        for watch in self.open.iter_mut().filter(|it| it.request.start_revision <= revision) {
            self.events += watch.compare_events().await?;
        }
        Ok(())
    }
}

impl Watch {
    async fn compare_response(&mut self) -> Result<WatchResponse, Stop> {
        let [etcd, remex] = &mut self.streams;
        let responses = [soon(etcd.next()).await, soon(remex.next()).await];
        compare(&format!("the responses to {:?}", self.request), &responses)?;
        let [response, _] = responses;
        Ok(response)
    }

    /// Only Remex tells reliably when a watch has all events, so etcd is read up to the same number. An event that Remex lacks
    /// shows in the next one, at the latest in those of [`super::programs::last_requests`].
    async fn compare_events(&mut self) -> Result<usize, Stop> {
        // etcd before 3.5.16 loses the deletes at the revision of a compaction.
        let is_compared = |event: &Event| {
            event.kind == event_type::PUT
                || event.kv.as_ref().is_none_or(|kv| kv.mod_revision != self.compacted)
        };
        let ([etcd, remex], mut expected, mut actual) = (&mut self.streams, Vec::new(), Vec::new());
        let progress = WatchRequest { progress_request: Some(Empty {}), ..Default::default() };
        remex.sender.send(&progress).unwrap();
        loop {
            let response = soon(remex.next()).await;
            if response.watch_id == -1 {
                break;
            }
            actual.extend(response.events.into_iter().filter(is_compared));
        }
        while expected.len() < actual.len()
            && let Ok(response) = tokio::time::timeout(TEST_TIMEOUT, etcd.next()).await
        {
            expected.extend(response.events.into_iter().filter(is_compared));
        }
        let count = actual.len();
        compare(&format!("the events of {:?}", self.request), &[expected, actual]).map(|()| count)
    }
}

impl Stream {
    async fn open(server: &Server, request: &WatchCreateRequest) -> Self {
        let (mut sender, receiver) = server.0.open(method::WATCH).await.unwrap();
        let create = WatchRequest { create_request: Some(request.clone()), ..Default::default() };
        sender.send(&create).unwrap();
        Self { sender, receiver }
    }

    async fn next(&mut self) -> WatchResponse {
        let mut response = self.receiver.next().await.unwrap().expect("the stream stays open");
        keep_revision(&mut response.header);
        response
    }
}
