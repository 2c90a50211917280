//! Internal to Remex: etcd's API on the client port, with gRPC and the JSON gateway under `/v3`.
//!
//! ```text
//! remex-server → transport: find the RPC, read and decode the request → services: one function for each RPC → remex-ops
//! ```
//!
//! - [`proto`]: the messages and the names of the RPCs.
//! - `services`: what each RPC does. gRPC and the gateway share these functions.
//! - `transport`: the two encodings, and the memory of requests, responses and streams.
//! - [`client`]: a client for etcd and Remex, which `remex-migrate` and the benchmark use.
//!
//! Invariants:
//! - This crate stores nothing. Keys, leases, users and members are those of the native API.
//! - Clients recognize errors by their text, so [`Status`] has etcd's texts byte for byte. The choice of a text never depends
//!   on the message of another error.

mod api;
pub mod client;
mod context;
pub mod convert;
pub mod database;
mod first_leader;
mod frame;
#[doc(hidden)]
pub mod fuzzing;
pub mod permission;
pub mod proto;
mod rpc_metrics;
mod services;
mod space;
mod status;
mod stream;
mod transport;

pub use api::{Options, VERSION};
pub use space::ETCD_QUOTA_BYTES;
pub use status::{Code, Status};
pub use transport::{InProcess, protocols};
