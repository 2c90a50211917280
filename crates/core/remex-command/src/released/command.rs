//! [`Command`]: the released form of writes.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::auth::LeaseUse;
use crate::{
    ClusterVersion, Condition, DecodeError, DeleteStep, ExtendedCommand, Key, Origin, Predicate,
    Proposal, RequestKey, Value, Write,
};

/// One write transaction. If all conditions hold, the writes are applied in order at one revision.
/// Otherwise nothing is written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Command {
    /// Idempotency key, if the client sent one.
    pub request_key: Option<RequestKey>,
    /// Conditions for the writes.
    pub conditions: Vec<Condition>,
    /// The writes. The last write to a key determines its value.
    pub writes: Vec<Write>,
    /// Set if the command is one step of a range delete.
    pub delete_step: Option<DeleteStep>,
    /// The sender. The node sets it. A command without an origin is anonymous.
    pub origin: Option<Box<Origin>>,
}

impl Command {
    /// Creates a command that sets one key.
    pub fn put(key: Key, value: Value) -> Self {
        Self { writes: vec![Write::Put { key, value, lease: 0 }], ..Self::default() }
    }

    /// Creates a command that deletes one key.
    pub fn delete(key: Key) -> Self {
        Self { writes: vec![Write::Delete { key }], ..Self::default() }
    }

    /// Adds a condition.
    #[must_use]
    pub fn only_if(mut self, key: Key, test: Predicate) -> Self {
        self.conditions.push(Condition { key, test });
        self
    }

    /// Returns the cluster version that the command requires.
    pub fn cluster_version(&self) -> ClusterVersion {
        self.to_proposal().since()
    }

    /// Returns the leases and the session that the command names, in all branches.
    pub fn lease_uses(&self) -> BTreeSet<(u64, LeaseUse)> {
        self.to_proposal().lease_uses()
    }

    /// Returns the encoded command.
    pub fn to_bytes(&self) -> Bytes {
        self.to_proposal().to_bytes()
    }

    /// Decodes a command. Keys and values share the memory of `input`.
    ///
    /// # Errors
    /// Returns an error if the input is not exactly one command of a known version.
    pub fn decode(input: Bytes) -> Result<Self, DecodeError> {
        let extended = ExtendedCommand::of(Proposal::decode(input)?);
        let newer = || DecodeError::unknown("command version", extended.cluster_version().0);
        extended.to_released().ok_or_else(newer)
    }

    pub(crate) fn to_proposal(&self) -> Proposal {
        Proposal::from_command(self.clone())
    }
}
