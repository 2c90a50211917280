//! Members.

use super::define::message;
use super::header::ResponseHeader;

message! { Member
    1 id "ID": uint64,
    2 name: string,
    3 peer_urls "peerURLs": [string],
    4 client_urls "clientURLs": [string],
    5 is_learner "isLearner": bool,
}

message! { MemberId
    1 id "ID": uint64,
}

message! { MemberAddRequest
    1 peer_urls "peerURLs": [string],
    2 is_learner "isLearner": bool,
}

message! { MemberAddResponse
    1 header: (one ResponseHeader),
    2 member: (one Member),
    3 members: [Member],
}

message! { MemberUpdateRequest
    1 id "ID": uint64,
    2 peer_urls "peerURLs": [string],
}

message! { MemberListRequest
    1 linearizable: bool,
}

message! { MembersResponse
    1 header: (one ResponseHeader),
    2 members: [Member],
}
