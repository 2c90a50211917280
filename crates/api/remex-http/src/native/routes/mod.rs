//! The paths of the native API and their handlers.
//!
//! A handler decodes the request, uses its `Call` or `Admin`, and creates the response. The server completes the body
//! of a [`crate::conventions::Problem`]. Every path supports OPTIONS, and responds with status 405 to other methods.
//!
//! `table` has a `row` for each path, and `router` finds it for a request. `description` has the parameters and responses of
//! each operation for the OpenAPI document. The other modules have the handlers.

mod audit;
mod auth;
mod backups;
mod batch;
mod body;
mod browse;
mod certificates;
mod cluster;
mod collection;
mod console;
mod copy;
#[cfg(test)]
mod description;
mod errors;
mod export;
mod finding;
mod forget;
mod health;
mod history;
mod key;
mod key_read;
mod kube;
mod leases;
mod locks;
mod long_poll;
mod members;
mod mirror;
mod monitor;
mod node;
mod openapi;
mod patch;
mod quotas;
mod revert;
mod revert_backup;
mod router;
mod row;
mod sessions;
mod settings;
mod sizes;
mod table;
mod transaction;
mod watch;

pub use audit::audit_lines;
pub(crate) use key::handle as handle_key;
pub(crate) use router::{find, router};
pub(crate) use table::KEY;
