//! Locks and elections.

use super::define::message;
use super::header::ResponseHeader;
use super::kv::KeyValue;

message! { LockRequest
    1 name: bytes,
    2 lease: int64,
}

message! { LockResponse
    1 header: (one ResponseHeader),
    2 key: bytes,
}

message! { UnlockRequest
    1 key: bytes,
}

message! { LeaderKey
    1 name: bytes,
    2 key: bytes,
    3 rev: int64,
    4 lease: int64,
}

message! { CampaignRequest
    1 name: bytes,
    2 lease: int64,
    3 value: bytes,
}

message! { CampaignResponse
    1 header: (one ResponseHeader),
    2 leader: (one LeaderKey),
}

message! { ProclaimRequest
    1 leader: (one LeaderKey),
    2 value: bytes,
}

message! { LeaderRequest
    1 name: bytes,
}

message! { LeaderResponse
    1 header: (one ResponseHeader),
    2 kv: (one KeyValue),
}

message! { ResignRequest
    1 leader: (one LeaderKey),
}
