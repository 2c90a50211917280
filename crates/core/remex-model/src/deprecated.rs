//! Names of the first release that have a newer name, or that Remex itself no longer uses.

use std::pin::Pin;

use crate::{
    GetResponse, HealthCheck, ListResponse, MemberAction, Outcome, Predicate, Proposal, VotingRole,
};

/// A boxed future with any output.
#[deprecated(note = "use `ResultFuture`")]
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// See [`HealthCheck`].
#[deprecated(note = "use `HealthCheck`")]
pub type Check = HealthCheck;

/// See [`MemberAction`].
#[deprecated(note = "use `MemberAction`")]
pub type MemberStep = MemberAction;

/// See [`VotingRole`].
#[deprecated(note = "use `VotingRole`")]
pub type Part = VotingRole;

/// See [`Proposal`].
#[deprecated(note = "use `Proposal`")]
pub type Proposed = Proposal;

/// See [`Predicate`].
#[deprecated(note = "use `Predicate`")]
pub type Test = Predicate;

/// The result of a read or a write.
#[deprecated(note = "each method of `Service` returns its own type")]
#[derive(Clone, Debug)]
pub enum Response {
    /// The result of [`crate::Service::get`].
    Get(GetResponse),
    /// The result of [`crate::Service::list`].
    List(ListResponse),
    /// The result of [`crate::Service::write`].
    Write(Outcome),
}
