//! Names of the first release that have a newer name, or that Remex itself no longer uses.

use std::pin::Pin;

use crate::{
    ClusterId, Command, Error, GetResponse, HealthCheck, Incarnation, Limits, ListResponse, Member,
    MemberAction, Membership, NodeId, Outcome, Predicate, Proposal, Term, Value, VotingRole,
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

impl ClusterId {
    /// Parses 1 to 16 hexadecimal digits.
    #[deprecated(note = "use `u64::from_str_radix`")]
    pub fn parse(text: &str) -> Option<Self> {
        NodeId::parse(text).map(|id| Self(id.get()))
    }
}

impl Incarnation {
    /// Parses 1 to 16 hexadecimal digits.
    #[deprecated(note = "use `u64::from_str_radix`")]
    pub fn parse(text: &str) -> Option<Self> {
        NodeId::parse(text).map(|id| Self(id.get()))
    }
}

impl Term {
    /// Returns the term after this one.
    #[deprecated(note = "use `Term(term.get() + 1)`")]
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Command {
    /// Appends the encoded command.
    #[deprecated(note = "use `to_bytes`")]
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_bytes());
    }
}

impl Limits {
    /// Checks that a value is not longer than the limit.
    ///
    /// # Errors
    /// See [`Limits::admit_command`].
    #[deprecated(note = "use `admit_command`")]
    pub fn admit_value(&self, value: &Value) -> Result<(), Error> {
        self.admit_value_bytes(&value.bytes)
    }
}

impl Member {
    /// See [`Member::is_pending`].
    #[deprecated(note = "use `is_pending`")]
    pub fn is_awaited(&self) -> bool {
        self.is_pending()
    }
}

impl Membership {
    /// See [`Membership::initial`].
    #[deprecated(note = "use `initial`")]
    pub fn founded(members: impl IntoIterator<Item = Member>) -> Self {
        Self::initial(members)
    }
}

impl VotingRole {
    /// See [`VotingRole::is_voter`].
    #[deprecated(note = "use `is_voter`")]
    pub fn votes(self) -> bool {
        self.is_voter()
    }

    /// See [`VotingRole::was_voter`].
    #[deprecated(note = "use `was_voter`")]
    pub fn voted(self) -> bool {
        self.was_voter()
    }
}
