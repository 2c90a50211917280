//! Tests of etcd's API with real nodes in this process, and real sockets.

mod cluster;
mod transport;
mod write;
