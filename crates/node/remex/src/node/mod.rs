//! The life cycle of a node: start, repair and stop.
//!
//! The [`Node`](crate::Node) in [`handle`] builds all lower layers and starts the [`supervisor`], which runs one
//! [`generation`] of the replica after the other. Between two generations, it can [`repair`] damaged data, or [`rescue`] it
//! without other voters.
//! [`admin`] combines the lower layers for administrators.

mod admin;
mod generation;
pub(crate) mod handle;
mod repair;
mod rescue;
mod start_checks;
mod supervisor;
