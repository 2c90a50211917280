//! The requests to a running etcd. They need only the permission to read all keys.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use remex_etcd::client::{Receiver, Sender};
use remex_etcd::proto::method::{LEASE_LEASES, LEASE_TIME_TO_LIVE, RANGE, WATCH};
use remex_etcd::proto::{
    Empty, KeyValue, LeaseTimeToLiveRequest, RangeRequest, RangeResponse, ResponseHeader,
    WatchCreateRequest, WatchRequest, WatchResponse, event_type,
};
use remex_etcd::{Code, Status};

use super::link::{Link, in_time};

/// Number of keys or leases that are requested at the same time.
pub(super) const CONCURRENT_REQUESTS: usize = 64;

/// Changes that have already arrived are collected up to this size, and written together.
const BATCH_BYTES: usize = 1 << 20;

/// The key and the end of the range with all keys.
pub(super) const ALL_KEYS: Bytes = Bytes::from_static(&[0]);

/// A watch of all keys.
pub(super) struct ChangeStream {
    /// The stream ends with its sender.
    _requests: Sender<WatchRequest>,
    responses: Receiver<WatchResponse>,
    /// The oldest revision of etcd, after [`Status::COMPACTED`].
    pub(super) compacted: i64,
}

impl ChangeStream {
    /// Watches the changes after a revision.
    pub(super) async fn open(source: &mut Link, after: i64) -> Result<Self, Status> {
        let create = WatchCreateRequest {
            key: ALL_KEYS,
            range_end: ALL_KEYS,
            // After a compaction at the next revision, some versions of etcd omit its deletes without an error.
            start_revision: after,
            ..WatchCreateRequest::default()
        };
        let request = WatchRequest { create_request: Some(create), ..WatchRequest::default() };
        let (_requests, responses) = source.open(WATCH, &request).await?;
        Ok(Self { _requests, responses, compacted: 0 })
    }

    /// Waits for a response. Returns its changes after a revision, and those of the responses that have arrived behind it.
    /// The result has whole revisions, and a delete has the version 0. No change is lost if the caller drops the future.
    pub(super) async fn next(&mut self, after: i64) -> Result<Vec<KeyValue>, Status> {
        let (mut changes, mut bytes) = (Vec::new(), 0);
        let mut next = Some(self.responses.next().await);
        while let Some(response) = next {
            let response = response?.ok_or(Status::STOPPED)?;
            if response.compact_revision != 0 {
                self.compacted = response.compact_revision;
                return Err(Status::COMPACTED);
            }
            if response.canceled {
                // The first request of the next attempt reports a permanent cause.
                return Err(Status::new(Code::Canceled, response.cancel_reason));
            }
            for event in response.events {
                let mut kv = event.kv.unwrap_or_default();
                if event.kind == event_type::DELETE {
                    (kv.version, kv.lease) = (0, 0);
                }
                bytes += size_of::<KeyValue>() + kv.key.len() + kv.value.len();
                changes.extend((kv.mod_revision > after).then_some(kv));
            }
            next = if bytes < BATCH_BYTES { self.responses.next().now_or_never() } else { None };
        }
        Ok(changes)
    }
}

/// Returns the id and the newest revision of the cluster.
pub(super) async fn read_header(source: &mut Link) -> Result<ResponseHeader, Status> {
    let request = RangeRequest { key: ALL_KEYS, count_only: true, ..RangeRequest::default() };
    Ok(source.call_once(RANGE, &request).await?.header.unwrap_or_default())
}

/// Returns the keys from `start` on as they were at a revision. 0 is the newest one.
pub(super) async fn read_page(
    source: &mut Link,
    start: Bytes,
    limit: i64,
    revision: i64,
) -> Result<RangeResponse, Status> {
    let request =
        RangeRequest { key: start, range_end: ALL_KEYS, limit, revision, ..Default::default() };
    source.call_once(RANGE, &request).await
}

/// Returns these keys in the same order. They must exist at the revision.
pub(super) async fn read_keys(
    source: &mut Link,
    keys: Vec<Bytes>,
    revision: i64,
) -> Result<Vec<KeyValue>, Status> {
    let client = &source.client().await?;
    let requests = stream::iter(keys).map(|key| async move {
        let request = RangeRequest { key, revision, ..RangeRequest::default() };
        in_time(client.call(RANGE, &request)).await?.kvs.pop().ok_or(Status::KEY_NOT_FOUND)
    });
    requests.buffered(CONCURRENT_REQUESTS).try_collect().await
}

/// Returns the ids of all leases. The list is local to the member, so a linearizable read must come first.
pub(super) async fn list_leases(link: &mut Link) -> Result<BTreeSet<i64>, Status> {
    let listed = link.call_once(LEASE_LEASES, &Empty {}).await?;
    Ok(listed.leases.iter().map(|lease| lease.id).collect())
}

/// Returns the granted time to live of each lease, in seconds. It is 0 if the lease has ended.
pub(super) async fn read_ttls(
    source: &mut Link,
    ids: BTreeSet<i64>,
) -> Result<Vec<(i64, i64)>, Status> {
    let client = &source.client().await?;
    let requests = stream::iter(ids).map(|id| async move {
        let request = LeaseTimeToLiveRequest { id, keys: false };
        Ok((id, in_time(client.call(LEASE_TIME_TO_LIVE, &request)).await?.granted_ttl))
    });
    requests.buffer_unordered(CONCURRENT_REQUESTS).try_collect().await
}
