//! How nodes create, join and leave a cluster.
//!
//! | module | job |
//! |---|---|
//! | [`identity`] | stores the ids of this node and its relation to a cluster |
//! | [`local`] | presents this node to other nodes, and sends its requests |
//! | [`joining`] | makes this node a member |
//! | [`changes`] | changes the membership of the whole cluster, through the leader |
//! | [`certificates`] | issues join tokens and certificates |
//! | [`conflict`] | detects listed nodes with the data of another cluster |
//! | [`former_cluster`] | keeps a first node that has lost its data from serving a second cluster |
//! | [`restored`] | delays the writes of a restored node until it has enough voters |
//! | [`replacement`] | reports that this node replaces a member that has lost its data |
//!
//! [`parts`] builds them. The [`listener`] accepts the connections of other nodes. It belongs to this layer because it also
//! serves nodes that are not members yet.

mod certificates;
pub(crate) mod changes;
mod conflict;
pub(crate) mod errors;
pub(crate) mod exemptions;
pub(crate) mod former_cluster;
pub(crate) mod identity;
mod joining;
pub(crate) mod listener;
pub(crate) mod local;
pub(crate) mod parts;
mod pristine;
mod replacement;
mod restored;
#[cfg(test)]
mod tests;
