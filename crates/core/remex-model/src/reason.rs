//! Causes of errors that are newer than [`ErrorCode`], which cannot get more variants.

use std::fmt;

use crate::{Error, ErrorCode};

/// A more exact cause than an [`ErrorCode`]. The HTTP API sends its name as the code of the error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Reason {
    /// The key exists, but its value has no part with this path.
    PathNotFound,
    /// The patch or the increment is valid, but does not fit the value.
    PatchFailed,
}

impl Reason {
    /// All reasons.
    pub const ALL: &[Self] = &[Self::PathNotFound, Self::PatchFailed];

    fn properties(self) -> (&'static str, ErrorCode, &'static str) {
        match self {
            Self::PathNotFound => ("path_not_found", ErrorCode::KeyNotFound, "Path not found"),
            Self::PatchFailed => ("patch_failed", ErrorCode::Conflict, "Patch failed"),
        }
    }

    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        self.properties().0
    }

    /// Returns a short title of the error.
    pub fn title(self) -> &'static str {
        self.properties().2
    }

    /// Creates an error with this reason, and with the closest [`ErrorCode`].
    pub fn error(self, detail: impl Into<String>) -> ExtendedError {
        ExtendedError { error: Error::new(self.properties().1, detail), reason: Some(self) }
    }
}

/// The successor of [`Error`], which can also have a [`Reason`]. `?` converts it in both directions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExtendedError {
    /// The error without its reason.
    pub error: Error,
    /// `None` if the code of the error is exact.
    pub reason: Option<Reason>,
}

impl ExtendedError {
    /// Returns the name of the reason, or else that of the code.
    pub fn code_name(&self) -> &'static str {
        self.reason.map_or(self.error.code.as_str(), Reason::as_str)
    }

    /// Adds advice for the caller.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { error: self.error.hint(hint), ..self }
    }
}

impl fmt::Display for ExtendedError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.code_name(), self.error.detail)
    }
}

impl std::error::Error for ExtendedError {}

impl From<Error> for ExtendedError {
    fn from(error: Error) -> Self {
        Self { error, reason: None }
    }
}

impl From<ExtendedError> for Error {
    fn from(extended: ExtendedError) -> Self {
        extended.error
    }
}
