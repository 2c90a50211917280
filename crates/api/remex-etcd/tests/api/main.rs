//! Tests of etcd's API with real nodes in this process, and real sockets.

#![expect(clippy::unwrap_used, reason = "an unwrap on an error fails the test")]

mod auth;
mod cluster;
mod compact_revision;
mod differential;
mod import;
mod lease;
mod lock;
mod long_range;
mod maintenance;
mod members;
mod metrics;
mod non_member;
mod range;
mod space;
mod transport;
mod unread;
mod watch;
mod write;
