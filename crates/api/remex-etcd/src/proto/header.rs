//! The messages that all services share.

use super::define::message;

message! { Empty }

message! { ResponseHeader
    1 cluster_id: uint64,
    2 member_id: uint64,
    3 revision: int64,
    4 raft_term: uint64,
}

message! { HeaderResponse
    1 header: (one ResponseHeader),
}
