//! Leases.

use super::define::message;
use super::header::ResponseHeader;

message! { LeaseGrantRequest
    1 ttl "TTL": int64,
    2 id "ID": int64,
}

message! { LeaseResponse
    1 header: (one ResponseHeader),
    2 id "ID": int64,
    3 ttl "TTL": int64,
}

message! { LeaseId
    1 id "ID": int64,
}

message! { LeaseTimeToLiveRequest
    1 id "ID": int64,
    2 keys: bool,
}

message! { LeaseTimeToLiveResponse
    1 header: (one ResponseHeader),
    2 id "ID": int64,
    3 ttl "TTL": int64,
    4 granted_ttl "grantedTTL": int64,
    5 keys: [bytes],
}

message! { LeaseLeasesResponse
    1 header: (one ResponseHeader),
    2 leases: [LeaseId],
}
