//! Tests of the native API with a fake store in memory and real sockets.

mod client;
mod codes;
mod connections;
mod event_source;
mod exact;
mod history;
mod limits;
mod mounted;
mod operation;
mod partial_bodies;
mod released;
mod server;
mod streams;
mod transcript;
mod values;
mod watch;
