//! The requests of a benchmark in etcd's gRPC API. The server can be Remex or etcd.

use std::io;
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
use super::plan::{Operation, Plan, Values};

/// The most operations that etcd accepts in a transaction by default.
const OPERATIONS_MAX: usize = 128;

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
        let client = connect(&plan.endpoints[position % plan.endpoints.len()]).await?;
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
    number: usize,
    /// Selects the connection. It grows after each failure, so that the client uses another node.
    position: usize,
    /// The revision that the key of this client had after its last compare-and-swap.
    revision: i64,
}

impl<'a> GrpcClient<'a> {
    pub(super) fn new(plan: &'a Plan, connections: &'a Connections, number: usize) -> Self {
        Self { plan, connections, number, position: number, revision: 0 }
    }

    /// Sends a request. Returns whether the key exists. Without a value, the request is a read.
    pub(super) async fn request(&mut self, key: u64, value: Option<&str>) -> Result<bool, Failed> {
        let client = self.connections.get(self.plan, self.position).await?;
        let result = match value {
            None => {
                let get = RangeRequest { serializable: self.plan.stale, ..get(self.plan, key) };
                client.call(method::RANGE, &get).await.map(|response| response.count > 0)
            }
            Some(value) if self.plan.operation == Operation::Cas => {
                self.swap(&client, value).await.map(|()| true)
            }
            Some(value) => {
                client.call(method::PUT, &put(self.plan, key, value)).await.map(|_| true)
            }
        };
        if result.as_ref().is_err_and(|status| status.code() == Code::Unavailable) {
            self.connections.close(self.position, &client).await;
        }
        result.map_err(failed)
    }

    pub(super) fn use_next_node(&mut self) {
        self.position += 1;
    }

    /// Replaces the key of this client as Kubernetes does: the transaction reads the key if it has changed.
    async fn swap(&mut self, client: &Client, value: &str) -> Result<(), Status> {
        let key = self.number as u64;
        let put = put(self.plan, key, value);
        let compare = Compare {
            target: compare_target::MOD,
            key: put.key.clone(),
            mod_revision: self.revision,
            ..Compare::default()
        };
        let request = TxnRequest {
            compare: vec![compare],
            success: vec![RequestOp { request_put: Some(put), ..RequestOp::default() }],
            failure: vec![RequestOp {
                request_range: Some(get(self.plan, key)),
                ..RequestOp::default()
            }],
        };
        let response = client.call(method::TXN, &request).await?;
        self.revision = match response.responses.first().and_then(|it| it.response_range.as_ref()) {
            Some(read) => read.kvs.first().map_or(0, |kv| kv.mod_revision),
            None => response.header.map_or(0, |header| header.revision),
        };
        Ok(())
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

/// Writes every key once, in transactions of at most `batch_keys` keys.
pub(crate) async fn fill(plan: &Plan, batch_keys: usize) -> Result<(), Failed> {
    let (client, values) = (connect(&plan.endpoints[0]).await?, Values::new(plan.value_bytes));
    let operation = |key| RequestOp {
        request_put: Some(put(plan, key, values.draw())),
        ..RequestOp::default()
    };
    let batch_keys = batch_keys.min(OPERATIONS_MAX);
    for first in (0..plan.keys).step_by(batch_keys) {
        let success = (first..plan.keys).take(batch_keys).map(operation).collect();
        client
            .call(method::TXN, &TxnRequest { success, ..TxnRequest::default() })
            .await
            .map_err(failed)?;
    }
    Ok(())
}

/// Returns the failure with the code that the native API has for it.
fn failed(status: Status) -> Failed {
    let detail = status.message().to_owned();
    match status.code() {
        Code::Unavailable | Code::DeadlineExceeded => {
            Failed::without_response("unavailable", detail)
        }
        Code::ResourceExhausted if status == Status::TOO_MANY_REQUESTS => {
            Failed::without_response("overloaded", detail)
        }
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
    pub(super) async fn open(
        plan: &Plan,
        connections: &Connections,
        number: usize,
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
            ..WatchCreateRequest::default()
        };
        let request = WatchRequest { create_request: Some(create), ..WatchRequest::default() };
        requests.send(&request).map_err(io::Error::other)?;
        Ok(Self { _requests: requests, responses })
    }

    /// Waits for the next response, and returns the number of its events.
    pub(super) async fn next_events(&mut self) -> io::Result<u64> {
        match self.responses.next().await.map_err(io::Error::other)? {
            Some(response) if !response.canceled => Ok(response.events.len() as u64),
            _ => Err(io::Error::other("the server ended the watch")),
        }
    }
}
