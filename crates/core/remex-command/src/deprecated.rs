//! Methods of the first release that have a newer name, or that Remex itself no longer uses.

use crate::{
    ClusterId, Command, Error, Incarnation, Limits, Member, Membership, NodeId, Term, Value,
    VotingRole,
};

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
