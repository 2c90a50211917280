//! Internal to Remex: the load generator of `remex bench`.
//!
//! The load generator runs on the same CPU cores as the tested servers, so it must use little CPU. It has one thread,
//! writes requests into one buffer, and parses only the necessary part of each response.
//! With gRPC, the clients share a few connections, and the server can also be etcd.
//!
//! - **Closed loop**: each client sends its next request after the last response. The latency counts from
//!   the moment of sending.
//! - **Open loop**: requests are due at a fixed rate. The latency counts from the moment at which a request
//!   was due, so it includes the time during which a slow server kept it waiting.

mod arrivals;
mod client;
mod connection;
mod failed;
mod fill;
mod grpc;
mod heartbeat;
mod load;
mod native;
mod plan;
mod recorder;
mod report;
mod servers;
mod watchers;

pub use failed::Failed;
pub use load::run;
pub use plan::{Operation, Plan, Protocol};
pub use report::{HeartbeatPart, Report};
