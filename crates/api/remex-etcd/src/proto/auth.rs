//! Users, roles and tokens.

use super::define::{enumeration, message};
use super::header::ResponseHeader;

enumeration! { permission_type: READ = 0, WRITE = 1, READWRITE = 2 }

message! { Permission
    1 perm_type "permType": (enum permission_type),
    2 key: bytes,
    3 range_end: bytes,
}

message! { AuthStatusResponse
    1 header: (one ResponseHeader),
    2 enabled: bool,
    3 auth_revision "authRevision": uint64,
}

message! { AuthenticateRequest
    1 name: string,
    2 password: string,
}

message! { AuthenticateResponse
    1 header: (one ResponseHeader),
    2 token: string,
}

message! { NameRequest
    1 name: string,
}

message! { RoleRequest
    1 role: string,
}

message! { UserAddRequest
    1 name: string,
    2 password: string,
    3 options: (one UserAddOptions),
    4 hashed_password "hashedPassword": string,
}

message! { UserAddOptions
    1 no_password: bool,
}

message! { UserChangePasswordRequest
    1 name: string,
    2 password: string,
    3 hashed_password "hashedPassword": string,
}

message! { UserGrantRoleRequest
    1 user: string,
    2 role: string,
}

message! { UserRevokeRoleRequest
    1 name: string,
    2 role: string,
}

message! { UsersResponse
    1 header: (one ResponseHeader),
    2 users: [string],
}

message! { RolesResponse
    1 header: (one ResponseHeader),
    2 roles: [string],
}

message! { RoleGetResponse
    1 header: (one ResponseHeader),
    2 perm: [Permission],
}

message! { RoleGrantPermissionRequest
    1 name: string,
    2 perm: (one Permission),
}

message! { RoleRevokePermissionRequest
    1 role: string,
    2 key: bytes,
    3 range_end: bytes,
}
