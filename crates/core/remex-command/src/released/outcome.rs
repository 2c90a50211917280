//! [`Outcome`]: the released result of a command.

use crate::{Failure, Revision, WriteResult};

/// The outcome of a committed command. A refused command is not an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All conditions held, and the writes were applied.
    Written(Written),
    /// A condition did not hold, so nothing was written.
    Refused(Refusal),
    /// An earlier, different command had the same idempotency key, so nothing was written.
    KeyReused {
        /// Revision of the store.
        revision: Revision,
    },
    /// One of the writes is impossible, so nothing was written.
    Failed {
        /// Revision of the store.
        revision: Revision,
        /// Why the write is impossible.
        failure: Failure,
    },
}

/// The result of a command that was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// Revision of the store after the command. It is new if the command changed a key.
    pub revision: Revision,
    /// One result for each write of the command, in the same order.
    pub results: Vec<WriteResult>,
    /// Whether this is the stored outcome of an earlier command with the same idempotency key.
    pub repeated: bool,
}

/// The result of a command with a condition that did not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Revision of the store. A refused command does not change it.
    pub revision: Revision,
    /// Position of the first condition that did not hold, from 0.
    pub condition: usize,
    /// Revision of the last write to the condition's key. `None` if the key does not exist.
    pub current: Option<Revision>,
}
