//! How nodes create, join and leave a cluster.
//!
//! The [`service`] keeps the membership of this node, and [`changes`] alters that of the whole cluster. The
//! [`listener`] accepts the connections of other nodes. It belongs to this layer because it also serves nodes
//! that are not members yet.

pub(crate) mod changes;
pub(crate) mod listener;
pub(crate) mod service;
