//! Requests and responses of a history.

use std::fmt;

use serde::{Deserialize, Serialize};

/// One operation on one key, as its client saw it.
///
/// All times come from the same clock, in any unit. Events with equal `client` and `call_at` belong
/// to one batch and may have the same revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Number of the client.
    pub client: u64,
    /// The key.
    pub key: String,
    /// The operation.
    pub op: Op,
    /// Time at which the client sent the request.
    pub call_at: u64,
    /// Time at which the client received the response, or `None`.
    pub return_at: Option<u64>,
    /// The outcome.
    pub result: Outcome,
}

/// Operation on a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    /// Reads the key.
    Get,
    /// Writes the key unconditionally.
    Put {
        /// The new value. Every write of a key must have a unique value.
        value: String,
    },
    /// Deletes the key unconditionally.
    Delete,
    /// Writes or deletes the key if it has the expected value.
    CompareAndSet {
        /// The expected value, or `None` if the key must not exist.
        expect: Option<String>,
        /// The new value, or `None` to delete the key.
        value: Option<String>,
    },
}

/// Outcome of an operation, as the client knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The value that a read returned, or `None` if the key did not exist.
    Read(Option<Found>),
    /// The write was acknowledged.
    Written {
        /// The revision in the response, if it contained one.
        revision: Option<u64>,
        /// Whether the key existed before the write, if the response contained this.
        existed: Option<bool>,
    },
    /// The condition of a compare-and-set was not met.
    Refused,
    /// The response was lost or ambiguous. The write may be applied at any time after its start, or
    /// never.
    Unknown,
    /// The operation had no effect and will have none.
    Failed,
}

/// The value that a read returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The value.
    pub value: String,
    /// The revision of the value, if the response contained it.
    pub revision: Option<u64>,
}

impl Outcome {
    /// Creates the outcome of a read that returned a value.
    pub fn found(value: impl Into<String>, revision: Option<u64>) -> Self {
        Self::Read(Some(Found { value: value.into(), revision }))
    }

    /// Creates the outcome of an acknowledged write.
    pub fn written(revision: u64) -> Self {
        Self::Written { revision: Some(revision), existed: None }
    }
}

impl Event {
    /// Returns the value after this operation: `None` for a read, `Some(None)` for a deletion.
    pub fn writes(&self) -> Option<Option<&str>> {
        match &self.op {
            Op::Get => None,
            Op::Put { value } => Some(Some(value)),
            Op::Delete => Some(None),
            Op::CompareAndSet { value, .. } => Some(value.as_deref()),
        }
    }

    /// # Panics
    /// Panics if the response arrived before the request, or is impossible for this kind of operation. Then the
    /// history was recorded incorrectly.
    pub(super) fn assert_well_formed(&self) {
        if let Some(return_at) = self.return_at {
            assert!(self.call_at <= return_at, "an event returns before it is called: {self}");
        }
        let fits = match &self.result {
            Outcome::Unknown | Outcome::Failed => true,
            Outcome::Read(_) => self.op == Op::Get,
            Outcome::Written { .. } => self.op != Op::Get,
            Outcome::Refused => matches!(self.op, Op::CompareAndSet { .. }),
        };
        assert!(fits, "the response does not fit the operation: {self}");
    }
}

impl fmt::Display for Event {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let return_at = self.return_at.map_or_else(|| "never".to_owned(), |at| at.to_string());
        write!(formatter, "client {:<4} [{:>14} .. {return_at:>14}]  ", self.client, self.call_at)?;
        write!(formatter, "{:<36} -> {}", self.op.to_string(), self.result)
    }
}

impl fmt::Display for Op {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Get => formatter.write_str("get"),
            Self::Put { value } => write!(formatter, "put {value:?}"),
            Self::Delete => formatter.write_str("delete"),
            Self::CompareAndSet { expect, value } => {
                let expect = describe(expect.as_deref());
                match value {
                    Some(value) => write!(formatter, "if {expect} put {value:?}"),
                    None => write!(formatter, "if {expect} delete"),
                }
            }
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read(None) => formatter.write_str("absent"),
            Self::Read(Some(Found { value, revision: None })) => write!(formatter, "{value:?}"),
            Self::Read(Some(Found { value, revision: Some(revision) })) => {
                write!(formatter, "{value:?} at revision {revision}")
            }
            Self::Written { revision, existed } => {
                formatter.write_str("written")?;
                if let Some(revision) = revision {
                    write!(formatter, " at revision {revision}")?;
                }
                match existed {
                    Some(true) => formatter.write_str(", the key existed"),
                    Some(false) => formatter.write_str(", the key did not exist"),
                    None => Ok(()),
                }
            }
            Self::Refused => formatter.write_str("refused"),
            Self::Unknown => formatter.write_str("unknown"),
            Self::Failed => formatter.write_str("failed"),
        }
    }
}

fn describe(value: Option<&str>) -> String {
    value.map_or_else(|| "absent".to_owned(), |value| format!("{value:?}"))
}
