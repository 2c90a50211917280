//! Watches and their events.

use super::define::{enumeration, message};
use super::header::{Empty, ResponseHeader};
use super::kv::KeyValue;

enumeration! { event_type: PUT = 0, DELETE = 1 }
enumeration! { watch_filter: NOPUT = 0, NODELETE = 1 }

message! { Event
    1 kind "type": (enum event_type),
    2 kv: (one KeyValue),
    3 prev_kv: (one KeyValue),
}

message! { WatchRequest
    1 create_request: (one WatchCreateRequest),
    2 cancel_request: (one WatchCancelRequest),
    3 progress_request: (one Empty),
}

message! { WatchCreateRequest
    1 key: bytes,
    2 range_end: bytes,
    3 start_revision: int64,
    4 progress_notify: bool,
    5 filters: [enum watch_filter],
    6 prev_kv: bool,
    7 watch_id: int64,
    8 fragment: bool,
}

message! { WatchCancelRequest
    1 watch_id: int64,
}

message! { WatchResponse
    1 header: (one ResponseHeader),
    2 watch_id: int64,
    3 created: bool,
    4 canceled: bool,
    5 compact_revision: int64,
    6 cancel_reason: string,
    7 fragment: bool,
    11 events: [Event],
}
