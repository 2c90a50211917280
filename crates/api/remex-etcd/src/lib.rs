//! Internal to Remex: etcd's API on the client port, with gRPC and the JSON gateway under `/v3`.
//!
//! ```text
//! remex-server → transport: find the RPC, read and decode the request → services: one function for each RPC → remex-ops
//! ```
//!
//! - [`proto`]: the messages and the names of the RPCs.
//! - `services`: what each RPC does. gRPC and the gateway share these functions.
//! - `transport`: the two encodings, and the memory of requests, responses and streams.
//! - [`client`]: a client for etcd and Remex, which the import and the benchmark use.
//! - [`import`]: moves the data of etcd into Remex.
//! - [`export`]: writes a snapshot as a database of etcd.
//!
//! Invariants:
//! - This crate stores nothing. Keys, leases, users and members are those of the native API.
//! - Clients recognize errors by their text, so [`Status`] has etcd's texts byte for byte. The choice of a text never depends
//!   on the message of another error.

mod api;
pub mod client;
mod context;
mod convert;
pub mod export;
mod frame;
pub mod import;
pub mod proto;
mod rpc_metrics;
mod services;
mod space;
mod status;
mod stream;
mod transport;

pub use api::{Options, VERSION};
pub use status::{Code, Status};
pub use transport::protocols;
