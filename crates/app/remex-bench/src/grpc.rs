//! The requests of a benchmark in etcd's gRPC API. The server can be Remex or etcd.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use remex_client::Endpoint;
use remex_etcd::client::{Client, Receiver, Sender};
use remex_etcd::proto::{
    Compare, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest, WatchRequest,
    WatchResponse, compare_target, method,
};
use remex_etcd::{Code, Status};
use remex_model::KeyRange;
use tokio::sync::Mutex;

use super::failed::Failed;
use super::plan::{Plan, Swap, Values};
use super::watchers::Event;

/// The connections that the clients and the watchers of a benchmark share.
#[derive(Debug)]
pub(super) struct Connections(Vec<Mutex<Option<Arc<Client>>>>);

impl Connections {
    pub(super) fn new(plan: &Plan) -> Self {
        let count = plan.connections.unwrap_or(2 * plan.endpoints.len());
        Self(std::iter::repeat_with(Mutex::default).take(count).collect())
    }

    /// Returns the connection of the client with this number, and opens it if necessary.
    async fn get(&self, plan: &Plan, number: usize) -> Result<Arc<Client>, Failed> {
        let position = number % self.0.len();
        let mut slot = self.0[position].lock().await;
        if let Some(client) = &*slot {
            return Ok(Arc::clone(client));
        }
        // Without the box, the future of every request would have the size of a TLS handshake.
        let client = Box::pin(connect(plan.endpoint(position))).await?;
        Ok(Arc::clone(slot.insert(Arc::new(client))))
    }

    /// Makes the next client open the connection again, unless another client has done so.
    async fn close(&self, number: usize, broken: &Arc<Client>) {
        self.0[number % self.0.len()].lock().await.take_if(|client| Arc::ptr_eq(client, broken));
    }
}

async fn connect(endpoint: &Endpoint) -> Result<Client, Failed> {
    let client =
        Client::connect(&endpoint.authority(), endpoint.tls().as_ref()).await.map_err(|error| {
            Failed::without_response(
                "unreachable",
                format!("cannot reach {endpoint}: {}", error.message()),
            )
        })?;
    match endpoint.token() {
        Some(token) => client
            .with_metadata("token", token.authorization().trim_start_matches("Bearer "))
            .map_err(failed),
        None => Ok(client),
    }
}

/// One client of a benchmark.
#[derive(Debug)]
pub(super) struct GrpcClient<'a> {
    plan: &'a Plan,
    connections: &'a Connections,
    /// Selects the connection. It grows after each failure, so that the client uses another node.
    position: usize,
}

impl<'a> GrpcClient<'a> {
    pub(super) fn new(plan: &'a Plan, connections: &'a Connections, position: usize) -> Self {
        Self { plan, connections, position }
    }

    pub(super) fn use_next_node(&mut self) {
        self.position += 1;
    }

    pub(super) async fn get(&self, key: u64) -> Result<bool, Failed> {
        let request = RangeRequest { serializable: self.plan.stale, ..get(self.plan, key) };
        let client = self.connect().await?;
        let result = client.call(method::RANGE, &request).await;
        Ok(self.check(&client, result).await?.count > 0)
    }

    pub(super) async fn put(&self, key: u64, value: &str) -> Result<(), Failed> {
        let client = self.connect().await?;
        let result = client.call_and_discard(method::PUT, &put(self.plan, key, value)).await;
        self.check(&client, result).await.map(drop)
    }

    pub(super) async fn put_all(&self, keys: Range<u64>, values: &Values) -> Result<u64, Failed> {
        let success = keys.map(|key| put_operation(self.plan, key, values.draw())).collect();
        Ok(self.transact(TxnRequest { success, ..TxnRequest::default() }).await?.revision)
    }

    pub(super) async fn list(&self, keys: Range<u64>) -> Result<usize, Failed> {
        let request = RangeRequest {
            range_end: (self.plan.key(keys.end - 1) + "\0").into(),
            serializable: self.plan.stale,
            ..get(self.plan, keys.start)
        };
        let client = self.connect().await?;
        let result = client.call_and_discard(method::RANGE, &request).await;
        self.check(&client, result).await
    }

    pub(super) async fn swap(&self, key: u64, revision: u64, value: &str) -> Result<Swap, Failed> {
        let read = get(self.plan, key);
        let request = TxnRequest {
            compare: vec![Compare {
                target: compare_target::MOD,
                key: read.key.clone(),
                mod_revision: revision.cast_signed(),
                ..Compare::default()
            }],
            success: vec![put_operation(self.plan, key, value)],
            failure: vec![RequestOp { request_range: Some(read), ..RequestOp::default() }],
        };
        self.transact(request).await
    }

    /// Returns the revision of the key that the transaction has read, or else the revision of its writes.
    async fn transact(&self, request: TxnRequest) -> Result<Swap, Failed> {
        let client = self.connect().await?;
        let result = client.call(method::TXN, &request).await;
        let response = self.check(&client, result).await?;
        let revision = match response.responses.first().and_then(|it| it.response_range.as_ref()) {
            Some(read) => read.kvs.first().map_or(0, |kv| kv.mod_revision),
            None => response.header.map_or(0, |header| header.revision),
        };
        Ok(Swap { succeeded: response.succeeded, revision: revision.cast_unsigned() })
    }

    async fn connect(&self) -> Result<Arc<Client>, Failed> {
        self.connections.get(self.plan, self.position).await
    }

    /// Closes the connection if it has failed.
    async fn check<T>(&self, client: &Arc<Client>, result: Result<T, Status>) -> Result<T, Failed> {
        if result.as_ref().is_err_and(|status| status.code() == Code::Unavailable) {
            self.connections.close(self.position, client).await;
        }
        result.map_err(failed)
    }
}

fn get(plan: &Plan, key: u64) -> RangeRequest {
    RangeRequest { key: plan.key(key).into(), ..RangeRequest::default() }
}

fn put(plan: &Plan, key: u64, value: &str) -> PutRequest {
    PutRequest {
        key: plan.key(key).into(),
        value: value.to_owned().into(),
        ..PutRequest::default()
    }
}

fn put_operation(plan: &Plan, key: u64, value: &str) -> RequestOp {
    RequestOp { request_put: Some(put(plan, key, value)), ..RequestOp::default() }
}

/// Returns the failure with the code that the native API has for it.
fn failed(status: Status) -> Failed {
    let detail = status.message().to_owned();
    match status.code() {
        Code::Unavailable | Code::DeadlineExceeded => {
            Failed::without_response("unavailable", detail)
        }
        _ if status.is_overload() => Failed::without_response("overloaded", detail),
        Code::Unauthenticated | Code::PermissionDenied => Failed::rejected("denied", detail),
        _ if status == Status::USER_EMPTY => Failed::rejected("unauthenticated", detail),
        _ => Failed::rejected("bad_request", detail),
    }
}

/// A watch of all keys of the benchmark, on its own stream.
#[derive(Debug)]
pub(super) struct GrpcWatcher {
    _requests: Sender<WatchRequest>,
    responses: Receiver<WatchResponse>,
}

impl GrpcWatcher {
    /// With `from`, it opens the watch of the API server, which begins at this revision and has the replaced records.
    pub(super) async fn open(
        plan: &Plan,
        connections: &Connections,
        number: usize,
        from: Option<u64>,
    ) -> io::Result<Self> {
        let client = connections
            .get(plan, number)
            .await
            .map_err(|failed| io::Error::other(failed.detail))?;
        let (mut requests, responses) =
            client.open(method::WATCH).await.map_err(io::Error::other)?;
        let KeyRange { start: key, end } = KeyRange::prefix(plan.prefix.clone());
        let create = WatchCreateRequest {
            key,
            range_end: end.unwrap_or_else(|| "\0".into()),
            start_revision: from.unwrap_or(0).cast_signed(),
            prev_kv: from.is_some(),
            progress_notify: from.is_some(),
            ..WatchCreateRequest::default()
        };
        let request = WatchRequest { create_request: Some(create), ..WatchRequest::default() };
        requests.send(&request).map_err(io::Error::other)?;
        Ok(Self { _requests: requests, responses })
    }

    /// Waits for the next response, calls `on_event` for each of its events, and returns their number.
    pub(super) async fn next_events(&mut self, on_event: impl Fn(Event<'_>)) -> io::Result<u64> {
        let response = self.responses.next().await.map_err(io::Error::other)?;
        let Some(WatchResponse { events, canceled: false, .. }) = response else {
            return Err(io::Error::other("the server ended the watch"));
        };
        for event in &events {
            let Some(record) = &event.kv else { continue };
            let previous = event.prev_kv.as_ref().map(|it| it.mod_revision.cast_unsigned());
            let revision = record.mod_revision.cast_unsigned();
            on_event(Event { revision, previous, value: &record.value });
        }
        Ok(events.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overload_of_either_store_does_not_end_the_benchmark() {
        for code in [Code::Unknown, Code::ResourceExhausted] {
            let failure = failed(Status::new(code, "etcdserver: too many requests"));
            assert_eq!(failure.code, "overloaded");
            assert_eq!(failure.hint, None);
        }
        assert!(failed(Status::new(Code::Unknown, "another error")).hint.is_some());
    }
}
