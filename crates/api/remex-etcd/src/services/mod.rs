//! One function for each RPC. A function translates between the messages and the store, and knows neither gRPC nor JSON.

pub(crate) mod auth;
pub(crate) mod cluster;
pub(crate) mod election;
pub(crate) mod health;
pub(crate) mod import;
pub(crate) mod kv;
pub(crate) mod lease;
pub(crate) mod lock;
pub(crate) mod maintenance;
pub(crate) mod mirror;
pub(crate) mod snapshot;
pub(crate) mod watch;
