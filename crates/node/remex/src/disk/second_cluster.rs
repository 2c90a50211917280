//! The file `second-cluster`: this node has accepted writes in a cluster of its own, although it is a member of another one.
//!
//! The node does not start while the file exists. A supervisor would otherwise restart it, and it would serve each time until
//! a former peer connects.
//!
//! Format: two lines of text, the id of the second cluster and a description of the former peer.

use std::path::Path;

use remex_input::hint::Hint::EmptyData;
use remex_model::ClusterId;

use crate::OpenError;
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{if_exists, read_file, replace};

pub(crate) const SECOND_CLUSTER: &str = "second-cluster";

pub(crate) fn write(directory: &Directory, own: ClusterId, peer: &str) -> Result<(), OpenError> {
    let (folder, text) = (directory.path(), format!("{own}\n{peer}\n"));
    let written = directory.check().and_then(|()| replace(folder, SECOND_CLUSTER, text.as_bytes()));
    written.map_err(|source| OpenError::DataDir { path: folder.join(SECOND_CLUSTER), source })
}

/// Returns an error if the file names this cluster. A recovery creates another cluster, for which the file has no effect.
pub(crate) fn check(data_dir: &Path, own: ClusterId) -> Result<(), OpenError> {
    let path = data_dir.join(SECOND_CLUSTER);
    let bytes =
        if_exists(read_file(&path)).map_err(|source| OpenError::DataDir { path, source })?;
    let bytes = bytes.unwrap_or_default();
    match String::from_utf8_lossy(&bytes).strip_prefix(&format!("{own}\n")) {
        Some(peer) => Err(OpenError::Conflict(describe(data_dir, own, peer.trim_end()))),
        None => Ok(()),
    }
}

/// Explains why the node does not serve, and what the operator can do.
pub(crate) fn describe(data_dir: &Path, own: ClusterId, peer: &str) -> String {
    format!(
        "this node has started without data and accepted writes as the new cluster {own}, but \
         {peer} still has it as a member; the node serves no requests, and keeps these writes in \
         {}; to rejoin the former cluster, move the data aside, and start the node with \
         {EmptyData}; to read these writes, or to keep the new cluster, delete the file \
         `{SECOND_CLUSTER}` in that directory, and start the node with other ports for clients and \
         peers",
        data_dir.display()
    )
}
