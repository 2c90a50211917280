//! Errors of starting and running a node.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use remex_input::hint::NodeOption::{DataDir, PeerListen};
use remex_input::lookup::Inaccessible;
use remex_input::resource::Exhausted;
use thiserror::Error;

/// Why a node could not start. Each message is one line that ends with a solution.
#[derive(Debug, Error)]
pub enum OpenError {
    /// Two settings contradict each other.
    #[error("{0}")]
    Config(String),
    /// The data directory cannot be used.
    #[error("{}", describe_unusable(path, source))]
    DataDir {
        /// The directory.
        path: PathBuf,
        /// The system error.
        source: std::io::Error,
    },
    /// Another running process has locked the data directory.
    #[error("the data directory {} is in use by another process ({holder}); stop that \
     process first, or choose another directory with {DataDir}", path.display())]
    Locked {
        /// The directory.
        path: PathBuf,
        /// The process that has locked the directory, or `unknown`.
        holder: String,
    },
    /// The data directory does not match the settings.
    #[error("{0}")]
    Identity(String),
    /// The node cannot listen for peers.
    #[error(
        "cannot listen for peers on {address}: {source}; choose another address with {PeerListen}"
    )]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The system error.
        source: std::io::Error,
    },
    /// The data cannot be recovered.
    #[error("{0}")]
    Recovery(String),
    /// The disk is too full to open the data.
    #[error("{0}")]
    Full(String),
    /// The node was removed from its cluster.
    #[error("{0}")]
    Removed(String),
    /// Another node in the `join` list has data of another cluster.
    #[error("{0}")]
    Conflict(String),
}

#[doc(hidden)]
impl From<Inaccessible> for OpenError {
    fn from(error: Inaccessible) -> Self {
        Self::DataDir { path: error.path().to_owned(), source: error.into() }
    }
}

/// The remedy is never another directory, because the node would start there without its data.
fn describe_unusable(path: &Path, source: &std::io::Error) -> String {
    if source.get_ref().is_some_and(|inner| inner.is::<Inaccessible>()) {
        return source.to_string();
    }
    if let Some(exhausted) = Exhausted::at(path, source) {
        return format!("cannot use the data directory {}: {source}: {exhausted}", path.display());
    }
    format!(
        "cannot use the data directory {}: {source}; check its owner and permissions, and the \
         path in {DataDir}",
        path.display()
    )
}
