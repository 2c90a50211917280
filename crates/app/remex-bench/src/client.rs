//! One client of a benchmark, in either API.

use std::ops::Range;

use tokio::time::timeout;

use super::failed::Failed;
use super::grpc::{Connections, GrpcClient};
use super::native::NativeClient;
use super::plan::{Plan, Protocol, Swap, Values};

/// Sends one request at a time. Keys are given by their numbers.
#[derive(Debug)]
pub(super) enum Client<'a> {
    Native(NativeClient<'a>),
    Grpc(GrpcClient<'a>),
}

impl<'a> Client<'a> {
    pub(super) fn new(plan: &'a Plan, connections: &'a Connections, number: usize) -> Self {
        match plan.protocol {
            Protocol::Http => Self::Native(NativeClient::new(plan, number)),
            Protocol::Grpc => Self::Grpc(GrpcClient::new(plan, connections, number)),
        }
    }

    /// Returns whether the key exists.
    pub(super) async fn get(&mut self, key: u64) -> Result<bool, Failed> {
        match self {
            Self::Native(client) => client.get(key).await,
            Self::Grpc(client) => client.get(key).await,
        }
    }

    pub(super) async fn put(&mut self, key: u64, value: &str) -> Result<(), Failed> {
        match self {
            Self::Native(client) => client.put(key, value).await,
            Self::Grpc(client) => client.put(key, value).await,
        }
    }

    /// Writes the keys in one request, and returns its revision.
    pub(super) async fn put_all(
        &mut self,
        keys: Range<u64>,
        values: &Values,
    ) -> Result<u64, Failed> {
        match self {
            Self::Native(client) => client.put_all(keys, values).await,
            Self::Grpc(client) => client.put_all(keys, values).await,
        }
    }

    /// Receives the keys with their values, and returns the size of the response without decoding it.
    pub(super) async fn list(&mut self, keys: Range<u64>) -> Result<usize, Failed> {
        match self {
            Self::Native(client) => client.list(keys).await,
            Self::Grpc(client) => client.list(keys).await,
        }
    }

    /// Replaces the key as Kubernetes does: the transaction reads the key instead if it no longer has this revision.
    pub(super) async fn swap(
        &mut self,
        key: u64,
        revision: u64,
        value: &str,
    ) -> Result<Swap, Failed> {
        match self {
            Self::Native(client) => client.swap(key, revision, value).await,
            Self::Grpc(client) => client.swap(key, revision, value).await,
        }
    }

    pub(super) fn use_next_node(&mut self) {
        match self {
            Self::Native(client) => client.use_next_node(),
            Self::Grpc(client) => client.use_next_node(),
        }
    }
}

/// Ends a request after the time limit of the plan.
pub(super) async fn in_time<T>(
    plan: &Plan,
    request: impl Future<Output = Result<T, Failed>>,
) -> Result<T, Failed> {
    timeout(plan.timeout, request).await.unwrap_or_else(|_elapsed| {
        Err(Failed::without_response("timeout", format!("no response within {:?}", plan.timeout)))
    })
}
