//! Keys, ranges and transactions.

use super::define::{enumeration, message};
use super::header::ResponseHeader;

enumeration! { sort_order: NONE = 0, ASCEND = 1, DESCEND = 2 }
enumeration! { sort_target: KEY = 0, VERSION = 1, CREATE = 2, MOD = 3, VALUE = 4 }
enumeration! { compare_result: EQUAL = 0, GREATER = 1, LESS = 2, NOT_EQUAL = 3 }
enumeration! { compare_target: VERSION = 0, CREATE = 1, MOD = 2, VALUE = 3, LEASE = 4 }

message! { KeyValue
    1 key: bytes,
    2 create_revision: int64,
    3 mod_revision: int64,
    4 version: int64,
    5 value: bytes,
    6 lease: int64,
}

message! { RangeRequest
    1 key: bytes,
    2 range_end: bytes,
    3 limit: int64,
    4 revision: int64,
    5 sort_order: (enum sort_order),
    6 sort_target: (enum sort_target),
    7 serializable: bool,
    8 keys_only: bool,
    9 count_only: bool,
    10 min_mod_revision: int64,
    11 max_mod_revision: int64,
    12 min_create_revision: int64,
    13 max_create_revision: int64,
}

message! { RangeResponse
    1 header: (one ResponseHeader),
    2 kvs: [KeyValue],
    3 more: bool,
    4 count: int64,
}

message! { RangeStreamResponse
    1 range_response: (one RangeResponse),
}

message! { PutRequest
    1 key: bytes,
    2 value: bytes,
    3 lease: int64,
    4 prev_kv: bool,
    5 ignore_value: bool,
    6 ignore_lease: bool,
}

message! { PutResponse
    1 header: (one ResponseHeader),
    2 prev_kv: (one KeyValue),
}

message! { DeleteRangeRequest
    1 key: bytes,
    2 range_end: bytes,
    3 prev_kv: bool,
}

message! { DeleteRangeResponse
    1 header: (one ResponseHeader),
    2 deleted: int64,
    3 prev_kvs: [KeyValue],
}

message! { Compare
    1 result: (enum compare_result),
    2 target: (enum compare_target),
    3 key: bytes,
    4 version: int64,
    5 create_revision: int64,
    6 mod_revision: int64,
    7 value: bytes,
    8 lease: int64,
    64 range_end: bytes,
}

message! { RequestOp
    1 request_range: (one RangeRequest),
    2 request_put: (one PutRequest),
    3 request_delete_range: (one DeleteRangeRequest),
    4 request_txn: (one TxnRequest),
}

message! { ResponseOp
    1 response_range: (one RangeResponse),
    2 response_put: (one PutResponse),
    3 response_delete_range: (one DeleteRangeResponse),
    4 response_txn: (one TxnResponse),
}

message! { TxnRequest
    1 compare: [Compare],
    2 success: [RequestOp],
    3 failure: [RequestOp],
}

message! { TxnResponse
    1 header: (one ResponseHeader),
    2 succeeded: bool,
    3 responses: [ResponseOp],
}

message! { CompactionRequest
    1 revision: int64,
    2 physical: bool,
}
