//! The requests of the clients, and their translation to gRPC.

use bytes::Bytes;
use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::{
    CompactionRequest, Compare, DeleteRangeRequest, Empty, KeyValue, PutRequest, RangeRequest,
    RequestOp, ResponseHeader, TxnRequest, compare_target, method,
};

pub(super) type Key = &'static str;

/// Consecutive keys of [`KEYS`].
pub(super) type Keys = &'static [Key];

/// A key and its new value, or `None` for a delete. No value is written twice.
pub(super) type Write = (Key, Option<String>);

/// There are few keys, so that the clients often use the same one.
pub(super) const KEYS: Keys = &["a", "b", "c", "d", "e", "f"];

#[derive(Clone, Debug)]
pub(super) enum Request {
    Read(Keys),
    SerializableRead(Keys),
    ReadAt(Keys, i64),
    Put(Key, String),
    Delete(Keys),
    /// Writes both keys if the first one has the expected value, and else reads the first one.
    Txn {
        expected: Option<String>,
        writes: [Write; 2],
    },
    Compact(i64),
    Defragment,
}

#[derive(Clone, Debug)]
pub(super) struct Response {
    /// The revision in the header. The response to a defragmentation has no header.
    pub(super) revision: i64,
    /// Whether the comparison of a transaction was false.
    pub(super) is_refused: bool,
    /// The keys that were read, or the `prev_kv` of those that were written.
    pub(super) records: Vec<KeyValue>,
}

impl Request {
    /// Returns what the request writes unless it is refused.
    pub(super) fn writes(&self) -> Vec<Write> {
        match self {
            Self::Put(key, value) => vec![(*key, Some(value.clone()))],
            Self::Delete(keys) => keys.iter().map(|key| (*key, None)).collect(),
            Self::Txn { writes, .. } => writes.to_vec(),
            Self::Read(_)
            | Self::SerializableRead(_)
            | Self::ReadAt(..)
            | Self::Compact(_)
            | Self::Defragment => Vec::new(),
        }
    }

    pub(super) async fn send(&self, client: &Client) -> Result<Response, Status> {
        match self {
            Self::Read(keys) => read(client, range(keys)).await,
            Self::SerializableRead(keys) => {
                read(client, RangeRequest { serializable: true, ..range(keys) }).await
            }
            Self::ReadAt(keys, revision) => {
                read(client, RangeRequest { revision: *revision, ..range(keys) }).await
            }
            Self::Put(key, value) => {
                let response = client.call(method::PUT, &put(key, value)).await?;
                Ok(Response::new(response.header, response.prev_kv))
            }
            Self::Delete(keys) => {
                let response = client.call(method::DELETE_RANGE, &delete(keys)).await?;
                Ok(Response::new(response.header, response.prev_kvs))
            }
            Self::Txn { expected, writes } => {
                let response = client.call(method::TXN, &txn(expected.clone(), writes)).await?;
                let mut records = Vec::new();
                for step in response.responses {
                    records.extend(step.response_range.unwrap_or_default().kvs);
                    records.extend(step.response_put.unwrap_or_default().prev_kv);
                    records.extend(step.response_delete_range.unwrap_or_default().prev_kvs);
                }
                let is_refused = !response.succeeded;
                Ok(Response { is_refused, ..Response::new(response.header, records) })
            }
            Self::Compact(revision) => {
                let request = CompactionRequest { revision: *revision, physical: false };
                Ok(Response::new(client.call(method::COMPACT, &request).await?.header, []))
            }
            Self::Defragment => {
                Ok(Response::new(client.call(method::DEFRAGMENT, &Empty {}).await?.header, []))
            }
        }
    }
}

impl Response {
    fn new(header: Option<ResponseHeader>, records: impl IntoIterator<Item = KeyValue>) -> Self {
        let revision = header.unwrap_or_default().revision;
        Self { revision, is_refused: false, records: records.into_iter().collect() }
    }

    pub(super) fn record(&self, key: Key) -> Option<&KeyValue> {
        self.records.iter().find(|record| record.key == key)
    }
}

pub(super) fn value_of(record: &KeyValue) -> String {
    String::from_utf8_lossy(&record.value).into_owned()
}

/// Returns the fields `key` and `range_end` for consecutive keys.
pub(super) fn bounds(keys: &[Key]) -> (Bytes, Bytes) {
    let end = keys[1..].last().map(|last| format!("{last}\0"));
    (keys[0].into(), end.unwrap_or_default().into())
}

async fn read(client: &Client, request: RangeRequest) -> Result<Response, Status> {
    let response = client.call(method::RANGE, &request).await?;
    Ok(Response::new(response.header, response.kvs))
}

fn range(keys: &[Key]) -> RangeRequest {
    let (key, range_end) = bounds(keys);
    RangeRequest { key, range_end, ..RangeRequest::default() }
}

fn put(key: Key, value: &str) -> PutRequest {
    let value = value.to_owned().into();
    PutRequest { key: key.into(), value, prev_kv: true, ..PutRequest::default() }
}

fn delete(keys: &[Key]) -> DeleteRangeRequest {
    let (key, range_end) = bounds(keys);
    DeleteRangeRequest { key, range_end, prev_kv: true }
}

fn txn(expected: Option<String>, writes: &[Write; 2]) -> TxnRequest {
    let key = writes[0].0;
    // An absent key has the version 0.
    let target = if expected.is_some() { compare_target::VALUE } else { compare_target::VERSION };
    let value = expected.unwrap_or_default().into();
    let step = |(key, value): &Write| match value {
        Some(value) => RequestOp { request_put: Some(put(key, value)), ..RequestOp::default() },
        None => RequestOp { request_delete_range: Some(delete(&[*key])), ..RequestOp::default() },
    };
    TxnRequest {
        compare: vec![Compare { key: key.into(), target, value, ..Compare::default() }],
        success: writes.iter().map(step).collect(),
        failure: vec![RequestOp { request_range: Some(range(&[key])), ..RequestOp::default() }],
    }
}
