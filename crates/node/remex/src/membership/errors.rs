//! The errors for a node that cannot become a member.

use remex_input::hint::Hint::{EmptyDataAndWait, Rejoin};
use remex_model::{ClusterId, Error, ErrorCode};

use crate::OpenError;

pub(crate) fn internal_error(error: OpenError) -> Error {
    Error::new(ErrorCode::Internal, error.to_string())
}

/// Returns the error for a node that cannot join a cluster because it has data of another one.
pub(crate) fn other_cluster_error(name: &str, node_cluster: ClusterId, other: ClusterId) -> Error {
    let detail = format!(
        "{name} belongs to cluster {node_cluster} and holds its data, so it cannot become a member \
         of cluster {other}"
    );
    Error::new(ErrorCode::OtherCluster, detail).hint(format!(
        "if the data of cluster {node_cluster} is not needed, stop {name} and start it with \
         {EmptyDataAndWait}; otherwise save it before you stop {name}: remex snapshot save FILE"
    ))
}

/// Returns the error for a node that was removed from its cluster.
pub(crate) fn removed_error(name: &str, from: ClusterId) -> Error {
    let detail = format!("{name} was permanently removed from cluster {from}");
    Error::new(ErrorCode::Conflict, detail).hint(Rejoin.to_string())
}
