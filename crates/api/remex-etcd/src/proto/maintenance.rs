//! Status, alarms, hashes, snapshots, and the health service of gRPC.

use super::define::{enumeration, message};
use super::header::ResponseHeader;

enumeration! { alarm_action: GET = 0, ACTIVATE = 1, DEACTIVATE = 2 }
enumeration! { alarm_type: NONE = 0, NOSPACE = 1, CORRUPT = 2 }
enumeration! { downgrade_action: VALIDATE = 0, ENABLE = 1, CANCEL = 2 }
enumeration! { serving_status: UNKNOWN = 0, SERVING = 1, NOT_SERVING = 2, SERVICE_UNKNOWN = 3 }

message! { AlarmRequest
    1 action: (enum alarm_action),
    2 member_id "memberID": uint64,
    3 alarm: (enum alarm_type),
}

message! { AlarmMember
    1 member_id "memberID": uint64,
    2 alarm: (enum alarm_type),
}

message! { AlarmResponse
    1 header: (one ResponseHeader),
    2 alarms: [AlarmMember],
}

message! { StatusResponse
    1 header: (one ResponseHeader),
    2 version: string,
    3 db_size "dbSize": int64,
    4 leader: uint64,
    5 raft_index "raftIndex": uint64,
    6 raft_term "raftTerm": uint64,
    7 raft_applied_index "raftAppliedIndex": uint64,
    8 errors: [string],
    9 db_size_in_use "dbSizeInUse": int64,
    10 is_learner "isLearner": bool,
    11 storage_version "storageVersion": string,
    12 db_size_quota "dbSizeQuota": int64,
    13 downgrade_info "downgradeInfo": (one DowngradeInfo),
}

message! { DowngradeInfo
    1 enabled: bool,
    2 target_version "targetVersion": string,
}

message! { HashResponse
    1 header: (one ResponseHeader),
    2 hash: uint32,
}

message! { HashKvRequest
    1 revision: int64,
}

message! { HashKvResponse
    1 header: (one ResponseHeader),
    2 hash: uint32,
    3 compact_revision: int64,
    4 hash_revision: int64,
}

message! { SnapshotResponse
    1 header: (one ResponseHeader),
    2 remaining_bytes: uint64,
    3 blob: bytes,
    4 version: string,
}

message! { MoveLeaderRequest
    1 target_id "targetID": uint64,
}

message! { DowngradeRequest
    1 action: (enum downgrade_action),
    2 version: string,
}

message! { DowngradeResponse
    1 header: (one ResponseHeader),
    2 version: string,
}

message! { HealthCheckRequest
    1 service: string,
}

message! { HealthCheckResponse
    1 status: (enum serving_status),
}
