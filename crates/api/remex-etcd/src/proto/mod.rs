//! The messages of etcd's API, in protobuf and in the JSON of the gateway.
//!
//! Only the number, the type and the JSON name of a field appear on the wire. So RPCs with equal messages share one type,
//! and the alternatives of a `oneof` are ordinary fields.
#![expect(missing_docs, reason = "the documentation of etcd explains the messages")]

mod auth;
mod cluster;
pub(crate) mod define;
mod header;
mod import;
pub(crate) mod json;
mod kv;
mod lease;
mod lock;
mod maintenance;
pub mod method;
mod watch;

pub use auth::*;
pub use cluster::*;
pub use header::*;
pub use import::*;
pub use json::Json;
pub use kv::*;
pub use lease::*;
pub use lock::*;
pub use maintenance::*;
pub use watch::*;

/// A message of any RPC.
pub trait Message: prost::Message + Json + Default + 'static {}

impl<T: prost::Message + Json + Default + 'static> Message for T {}
