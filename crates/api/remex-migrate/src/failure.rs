//! [`Failure`]: why a node cannot start with the data of etcd.

use std::fmt::Display;

use remex::OpenError;
use remex_input::lookup::Inaccessible;

/// Why a node cannot start with the data of etcd. The text is for the operator.
// Exhaustive: the program must choose an exit code for each variant.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// To continue could lose data.
    #[error("{0}")]
    Refused(String),
    /// A file, a disk or a limit is in the way.
    #[error("{0}")]
    Failed(String),
    /// The node cannot open its data directory.
    #[error(transparent)]
    Node(#[from] OpenError),
}

impl Failure {
    /// Appends what the operator can do.
    pub(crate) fn remedy(self, remedy: impl Display) -> Self {
        let text = format!("{self}; {remedy}");
        self.with_text(text)
    }

    /// Replaces the text. A refusal stays a refusal.
    pub(crate) fn with_text(self, text: String) -> Self {
        match self {
            Self::Refused(_) => Self::Refused(text),
            Self::Failed(_) | Self::Node(_) => Self::Failed(text),
        }
    }
}

impl From<Inaccessible> for Failure {
    fn from(error: Inaccessible) -> Self {
        Self::Failed(error.to_string())
    }
}
