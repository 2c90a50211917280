//! Checks that a history of client requests is linearizable. It is linearizable if a single copy of
//! the data, which executes one operation after another, could have given the same responses. Each
//! operation must take effect between its request and its response.
//!
//! - [`check`] searches for a valid order of the operations, for each key separately.
//!   Linearizability is a local property (Herlihy and Wing 1990). The algorithm is from Wing and
//!   Gong, with the improvements of Lowe ("Testing for linearizability", 2017).
//! - [`check_revisions`] checks that the revisions in the responses are a valid order of all
//!   writes. It also covers batches, which [`check`] does not.
//!
//! [`check`] and [`check_revisions`] find different mistakes, so tests use both.
//!
//! An operation with [`Outcome::Unknown`] may take effect at any time after its request, or never.
//! An operation with [`Outcome::Failed`] has no effect, so no read may return its value. Every
//! write of a key needs a unique value, so that the checks can tell writes apart.

mod event;
mod model;
mod report;
mod revisions;
mod search;
#[cfg(test)]
mod tests;

pub use event::{Event, Found, Op, Outcome};
pub use report::{Violation, check};
pub use revisions::{RevisionViolation, check_revisions};
