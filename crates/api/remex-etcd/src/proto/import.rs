//! The two RPCs of `remex import`. etcd does not have them.

use super::define::message;

message! { PrepareImportRequest
    1 key_chars_max: uint64,
    2 value_bytes_max: uint64,
    3 entry_bytes_max: uint64,
    4 replace: bool,
}

message! { PrepareImportResponse
    1 revision: int64,
    2 request_bytes_max: uint64,
}

// `leases` is a sequence of `LeaseTimeToLiveResponse`, and `changes` one of `KeyValue`, each after its length. So the server
// can stop decoding at its limit. A change with the version 0 is a delete. A retry has the same `id`.
message! { ImportRequest
    1 id: bytes,
    2 revision: int64,
    3 is_copy: bool,
    4 leases: bytes,
    5 changes: bytes,
}
