//! Why a node did not start, or why it stopped.

use std::fmt;

use remex::{Fatal, OpenError};

/// The failure of a node or of its settings. Its message can contain control characters from files and other nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The program derives its exit code from this.
    pub kind: FailureKind,
    /// What has failed, and usually what the user can do.
    pub message: String,
}

/// The causes that an operator or a service manager must tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// A setting is invalid, so a restart does not help.
    Usage,
    /// The cluster does not accept the join token.
    Denied,
    /// The node refuses to run, to protect data.
    Protected,
    /// The data or the disk has failed, which no setting prevents.
    Data,
    /// A second request to stop has cut the shutdown short. The message is empty.
    Interrupted,
    /// Any other cause, such as a port in use.
    Other,
}

impl Failure {
    pub(crate) fn new(kind: FailureKind, message: impl fmt::Display) -> Self {
        Self { kind, message: message.to_string() }
    }

    pub(crate) fn usage(message: impl fmt::Display) -> Self {
        Self::new(FailureKind::Usage, message)
    }

    /// Returns a failure of the kind [`FailureKind::Other`].
    pub fn other(message: impl fmt::Display) -> Self {
        Self::new(FailureKind::Other, message)
    }

    /// Like `From<OpenError>`, but a directory that is in use or has other data also counts as [`FailureKind::Protected`].
    pub(crate) fn of_directory(error: OpenError) -> Self {
        match error {
            OpenError::Locked { .. } | OpenError::Identity(_) => {
                Self::new(FailureKind::Protected, error)
            }
            _ => error.into(),
        }
    }

    /// Appends what the user can do to the message, because the log of a service manager may show only the last line.
    pub(crate) fn remedy(mut self, remedy: impl fmt::Display) -> Self {
        self.message = format!("{}; {remedy}", self.message);
        self
    }
}

impl From<OpenError> for Failure {
    fn from(error: OpenError) -> Self {
        let kind = match error {
            OpenError::Removed(_) | OpenError::Conflict(_) => FailureKind::Protected,
            OpenError::Config(_) => FailureKind::Usage,
            OpenError::Recovery(_) | OpenError::Full(_) => FailureKind::Data,
            _ => FailureKind::Other,
        };
        Self::new(kind, error)
    }
}

impl From<Fatal> for Failure {
    fn from(fatal: Fatal) -> Self {
        let kind = match fatal {
            Fatal::Removed(_) | Fatal::Conflict(_) => FailureKind::Protected,
            Fatal::Failed(_) => FailureKind::Data,
        };
        Self::new(kind, fatal)
    }
}

impl From<remex_migrate::Failure> for Failure {
    fn from(failure: remex_migrate::Failure) -> Self {
        match failure {
            remex_migrate::Failure::Refused(text) => Self::new(FailureKind::Protected, text),
            remex_migrate::Failure::Failed(text) => Self::other(text),
            remex_migrate::Failure::Node(error) => error.into(),
        }
    }
}

impl From<remex_input::lookup::Inaccessible> for Failure {
    fn from(error: remex_input::lookup::Inaccessible) -> Self {
        Self::other(error)
    }
}
