//! Errors of the engine.

use std::io;
use std::path::Path;

use remex_input::resource::Exhausted;
use thiserror::Error;

/// Reason why an operation of the engine failed. Only a full disk is temporary
/// ([`EngineError::is_full`]). After any other error, the state of the files is unknown, so the
/// node must close the store and must not retry.
#[derive(Debug, Error)]
pub enum EngineError {
    /// The operating system could not read or write a file.
    #[error("cannot read or write the store: {}", describe(.0))]
    Io(#[from] io::Error),
    /// A file is missing or has wrong content. The message contains the file, and the position if
    /// it is known. The node must replace the store by a snapshot from another node.
    #[error("the store is damaged: {0}")]
    Corrupt(String),
}

impl EngineError {
    /// Whether the disk or its quota is full. The failed operation leaves no files and can be
    /// retried when there is space again.
    pub fn is_full(&self) -> bool {
        match self {
            Self::Io(error) => {
                matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            Self::Corrupt(_) => false,
        }
    }
}

fn describe(error: &io::Error) -> String {
    match Exhausted::of(error) {
        // Only a caller that knows the directory can tell bytes from inodes.
        None | Some(Exhausted::DiskSpace) => error.to_string(),
        Some(exhausted) => format!("{error}: {exhausted}"),
    }
}

/// Creates the error for a file with wrong content.
pub(crate) fn corrupt(path: &Path, what: &str) -> EngineError {
    EngineError::Corrupt(format!("{}: {what}", path.display()))
}

/// Creates the error for a required file that cannot be read.
pub(crate) fn read_error(path: &Path, error: io::Error) -> EngineError {
    match error.kind() {
        io::ErrorKind::NotFound => corrupt(path, "the file is missing"),
        io::ErrorKind::UnexpectedEof => corrupt(path, "the file is too short"),
        _ => error.into(),
    }
}
