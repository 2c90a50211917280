//! [`Watches`]: the same watches on etcd and on Remex, each on its own stream.

use remex_etcd::client::{Client, Receiver, Sender};
use remex_etcd::proto::{Empty, WatchCreateRequest, WatchRequest, WatchResponse, method};
use remex_etcd::{Status, convert};
use remex_testkit::wait::{TEST_TIMEOUT, soon};

use super::server::{Server, keep_revision};
use super::users::User;
use super::{Stop, compare};

#[derive(Default)]
pub(super) struct Watches {
    open: Vec<Watch>,
    /// Number of compared events.
    pub(super) events: usize,
}

struct Watch {
    request: WatchCreateRequest,
    user: User,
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
        user: User,
        request: &WatchCreateRequest,
        compacted: i64,
    ) -> Result<(), Stop> {
        // Both refuse such a watch. Their reasons show the difference "inverted range with several permissions".
        if user == User::Mixed && convert::range(&request.key, &request.range_end).is_empty() {
            return Ok(());
        }
        let etcd = Stream::open(etcd.client(user), request).await;
        let remex = Stream::open(remex.client(user), request).await;
        let mut watch = Watch { request: request.clone(), user, streams: [etcd, remex] };
        if !watch.compare_response().await?.is_ok_and(|response| !response.canceled) {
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
            let mut stream = Stream::open(etcd.root(), &compacted).await;
            while !soon(stream.next()).await.unwrap().canceled {}
        }
    }

    /// Waits until Remex has canceled the watches of a deleted user, which continue in etcd. Returns whether there were any.
    pub(super) async fn end_those_of(&mut self, user: User) -> bool {
        let ended: Vec<Watch> = self.open.extract_if(.., |watch| watch.user == user).collect();
        let has_ended = !ended.is_empty();
        for Watch { streams: [_, mut remex], .. } in ended {
            while soon(remex.next()).await.is_ok_and(|response| !response.canceled) {}
        }
        has_ended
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
    async fn compare_response(&mut self) -> Result<Result<WatchResponse, Status>, Stop> {
        let [etcd, remex] = &mut self.streams;
        let responses = [soon(etcd.next()).await, soon(remex.next()).await];
        compare(&format!("the responses to {:?}", self.request), &responses)?;
        let [response, _] = responses;
        Ok(response)
    }

    /// Only Remex tells reliably when a watch has all events, so etcd is read up to the same number. An event that Remex lacks
    /// shows in the next one, at the latest in those of [`super::programs::last_steps`].
    async fn compare_events(&mut self) -> Result<usize, Stop> {
        let ([etcd, remex], mut expected, mut actual) = (&mut self.streams, Vec::new(), Vec::new());
        let progress = WatchRequest { progress_request: Some(Empty {}), ..Default::default() };
        remex.sender.send(&progress).unwrap();
        loop {
            let response = soon(remex.next()).await.unwrap();
            if response.watch_id == -1 {
                break;
            }
            actual.extend(response.events);
        }
        while expected.len() < actual.len()
            && let Ok(response) = tokio::time::timeout(TEST_TIMEOUT, etcd.next()).await
        {
            expected.extend(response.unwrap().events);
        }
        let count = actual.len();
        compare(&format!("the events of {:?}", self.request), &[expected, actual]).map(|()| count)
    }
}

impl Stream {
    async fn open(client: &Client, request: &WatchCreateRequest) -> Self {
        let (mut sender, receiver) = client.open(method::WATCH).await.unwrap();
        let create = WatchRequest { create_request: Some(request.clone()), ..Default::default() };
        sender.send(&create).unwrap();
        Self { sender, receiver }
    }

    async fn next(&mut self) -> Result<WatchResponse, Status> {
        let mut response = self.receiver.next().await?.expect("the stream stays open");
        keep_revision(&mut response.header);
        Ok(response)
    }
}
