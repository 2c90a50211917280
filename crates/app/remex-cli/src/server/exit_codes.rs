//! The exit codes for the errors of a node.

use remex::{Fatal, OpenError};

use crate::terminal::exit::{Exit, Failure};

/// Selects the exit code for a node that did not start.
pub(crate) fn not_opened(error: OpenError) -> Failure {
    let exit = match error {
        OpenError::Removed(_) | OpenError::Conflict(_) => Exit::Protected,
        OpenError::Config(_) => Exit::Usage,
        OpenError::Recovery(_) | OpenError::Full(_) => {
            return Failure::new(Exit::Failure, error).of_data();
        }
        _ => Exit::Failure,
    };
    Failure::new(exit, error)
}

/// Selects the exit code for a node that stopped because of an error.
pub(crate) fn failed(fatal: Fatal) -> Failure {
    match fatal {
        Fatal::Removed(_) | Fatal::Conflict(_) => Failure::new(Exit::Protected, fatal),
        Fatal::Failed(_) => Failure::new(Exit::Failure, fatal).of_data(),
    }
}

impl From<remex_migrate::Failure> for Failure {
    fn from(failure: remex_migrate::Failure) -> Self {
        match failure {
            remex_migrate::Failure::Refused(text) => Self::new(Exit::Protected, text),
            remex_migrate::Failure::Failed(text) => Self::new(Exit::Failure, text),
            remex_migrate::Failure::Node(error) => not_opened(error),
        }
    }
}
