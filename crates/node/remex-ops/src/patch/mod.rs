//! Applies a [`Patch`] to a key, atomically and at most once.
//!
//! The node that receives a request computes the new value, and proposes it as an [`Update`](remex_model::Update). If another
//! write was faster, it computes the value again. Two measures keep these retries from starving a request:
//!
//! - The requests for one key wait in a queue of their node, and are proposed together in *rounds*. Each has its own command,
//!   and so its own revision, permission check, audit record and idempotency key.
//! - A node that has written a busy key pauses, so that the other nodes get their turn.
//!
//! After a refusal, the nodes also pause the other writes of the key. That happens below the trait `Service`.

mod queue;
mod round;
mod turns;

use remex_model::{Condition, Key, Outcome, Predicate, RequestKey};
use sha2::{Digest, Sha256};

pub use self::queue::PatchQueues;
use crate::json::Patch;

/// A request to patch a key.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PatchRequest {
    /// The key that has the value.
    pub key: Key,
    /// The change of the value.
    pub patch: Patch,
    /// Conditions on this key. The keys in them are ignored.
    pub conditions: Vec<Condition>,
    /// With an idempotency key, a retry gets the result of the first request.
    pub request_key: Option<RequestKey>,
}

impl PatchRequest {
    /// Creates a request without conditions and without an idempotency key.
    pub fn new(key: Key, patch: Patch) -> Self {
        Self { key, patch, conditions: Vec::new(), request_key: None }
    }

    /// Returns the hash by which the cluster recognizes a retry. It must be the same in all releases.
    fn fingerprint(&self) -> u64 {
        let mut hash = Sha256::new();
        let mut add = |kind: u8, bytes: &[u8]| {
            hash.update([kind]);
            hash.update((bytes.len() as u64).to_le_bytes());
            hash.update(bytes);
        };
        add(0, self.key.as_bytes());
        match &self.patch {
            Patch::Merge(patch) => add(1, patch),
            Patch::Operations(patch) => add(2, patch),
            Patch::Increment(path, amount) => {
                add(3, path.to_string().as_bytes());
                add(3, amount.as_bytes());
            }
        }
        for condition in &self.conditions {
            match &condition.test {
                Predicate::Revision(revision) => add(4, &revision.get().to_le_bytes()),
                Predicate::Exists => add(5, &[]),
                Predicate::Absent => add(6, &[]),
                Predicate::Value(value) => add(7, value),
            }
        }
        hash.finalize().iter().take(8).fold(0, |number, byte| number << 8 | u64::from(*byte))
    }
}

/// The result of a [`PatchRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PatchOutcome {
    /// The outcome of a put with the conditions of the request.
    pub outcome: Outcome,
    /// The lease of the key, or 0.
    pub lease: u64,
    /// The number that an increment has written, as JSON.
    pub number: Option<String>,
}
