//! Bodies of the responses under `/v1/auth`.

use remex_model::KeyRange;
use remex_model::auth::{Name, Permission, Rules, Token, TokenHash, User};
use serde::Serialize;

/// Whether users are enabled, and the number of changes of users, roles and tokens.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct AuthStatusBody {
    enabled: bool,
    auth_revision: u64,
}

impl AuthStatusBody {
    pub(super) fn new(rules: &Rules) -> Self {
        Self { enabled: rules.is_enabled, auth_revision: rules.revision }
    }
}

/// Response to `POST /v1/auth/enable`. It has a token of root, unless the caller has the role `root`.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct AuthEnabledBody {
    pub(super) enabled: bool,
    pub(super) auth_revision: u64,
    pub(super) root_users: Vec<String>,
    #[serde(flatten)]
    pub(super) token: Option<IssuedTokenBody>,
}

/// Whether a user has an access, and why.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DecisionBody {
    pub(super) allowed: bool,
    pub(super) reason: String,
    #[serde(flatten)]
    pub(super) status: AuthStatusBody,
}

/// The user of a request.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct CallerBody {
    pub(super) user: String,
    pub(super) roles: Vec<String>,
    pub(super) permissions: Vec<PermissionBody>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) token: Option<TokenBody>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct UsersBody {
    pub(super) users: Vec<UserBody>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct UserBody {
    name: String,
    roles: Vec<String>,
    has_password: bool,
}

impl UserBody {
    pub(super) fn new(name: &Name, user: &User) -> Self {
        Self {
            name: text(name),
            roles: user.roles.iter().map(text).collect(),
            has_password: user.password.is_some(),
        }
    }
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct RolesBody {
    pub(super) roles: Vec<RoleBody>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct RoleBody {
    name: String,
    permissions: Vec<PermissionBody>,
}

impl RoleBody {
    pub(super) fn new(name: &Name, permissions: &[Permission]) -> Self {
        Self {
            name: text(name),
            permissions: permissions.iter().map(PermissionBody::new).collect(),
        }
    }
}

/// A verb with its keys: `key`, `prefix`, or `start` and `end`.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct PermissionBody {
    verb: &'static str,
    description: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    start: Option<String>,
    /// `null` if the range has no end.
    #[serde(skip_serializing_if = "Option::is_none")]
    end: Option<Option<String>>,
}

impl PermissionBody {
    pub(super) fn new(permission: &Permission) -> Self {
        let Permission { verb, range } = permission;
        let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let start = Some(lossy(&range.start));
        let body =
            Self { verb: verb.as_str(), description: permission.to_string(), ..Self::default() };
        if range.as_key().is_some() {
            Self { key: start, ..body }
        } else if *range == KeyRange::prefix(range.start.clone()) {
            Self { prefix: start, ..body }
        } else {
            Self { start, end: Some(range.end.as_deref().map(lossy)), ..body }
        }
    }
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct TokensBody {
    pub(super) tokens: Vec<TokenBody>,
}

/// A token without its secret.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct TokenBody {
    id: String,
    user: String,
    created: Option<String>,
    expires: Option<String>,
    /// Whether a login has created the token.
    login: bool,
}

impl TokenBody {
    pub(super) fn new(hash: &TokenHash, token: &Token) -> Self {
        let time = |ms: u64| {
            Some(jiff::Timestamp::from_millisecond(ms.try_into().ok()?).ok()?.to_string())
        };
        Self {
            id: format!("{:016x}", hash.id()),
            user: text(&token.user),
            created: time(token.created_ms),
            expires: time(token.expires_ms),
            login: token.is_login,
        }
    }
}

/// A new token. No other response contains its secret.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct IssuedTokenBody {
    /// The secret for the header `Authorization: Bearer`.
    pub(super) token: String,
    /// Absent if another change has already removed the token.
    #[serde(flatten)]
    pub(super) details: Option<TokenBody>,
}

pub(super) fn text(name: &Name) -> String {
    name.as_str().to_owned()
}
