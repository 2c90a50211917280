//! The RPCs of `remex import`. etcd does not have them.

use super::define::message;
use super::{Empty, KeyValue};

message! { PrepareImportRequest
    1 key_chars_max: uint64,
    2 value_bytes_max: uint64,
    3 entry_bytes_max: uint64,
    4 replace: bool,
    5 dry_run: bool,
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

// At most one of the parts is set. Without any, the request only reads.
message! { MirrorRequest
    1 importer: uint64,
    2 number: uint64,
    3 claim: (one MirrorClaim),
    4 report: (one MirrorReport),
    5 step: (one MirrorStep),
    6 end: (one Empty),
}

// A `start` of 0 continues an existing mirror.
message! { MirrorClaim
    1 source: string,
    2 is_read_only: bool,
    3 start: uint64,
}

message! { MirrorReport
    1 cluster_id: uint64,
    2 source_revision: int64,
    3 is_synced: bool,
    4 synced_age_ms: uint64,
    5 problem: string,
    6 has_diverged: bool,
}

// The sequences are those of `ImportRequest`.
message! { MirrorStep
    1 kind: uint64,
    2 revision: int64,
    3 leases: bytes,
    4 changes: bytes,
}

// Unless `is_active`, only the first two fields are set.
message! { MirrorResponse
    1 revision: int64,
    2 request_bytes_max: uint64,
    3 is_active: bool,
    4 is_read_only: bool,
    5 source: string,
    6 cluster_id: uint64,
    7 importer: uint64,
    8 has_importer: bool,
    9 position: int64,
    10 lag_ms: uint64,
    11 problem: string,
    12 has_diverged: bool,
}

// An empty `after` begins with the first key.
message! { MirrorKeysRequest
    1 after: bytes,
}

message! { MirrorKeysResponse
    1 kvs: [KeyValue],
    2 more: bool,
}
