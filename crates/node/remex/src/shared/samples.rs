//! Members for unit tests.

use remex_model::{Incarnation, Member, NodeId};

/// Returns the voter `n1`, `n2` and so on.
pub(crate) fn member(id: u64) -> Member {
    Member {
        id: NodeId(id),
        incarnation: Incarnation(id),
        name: format!("n{id}"),
        peer_address: format!("127.0.0.1:{id}"),
        client_url: String::new(),
        promote: true,
    }
}
