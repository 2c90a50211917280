//! `/v1/auth`: users, roles and tokens. Every change is a command, so the state machine checks the caller.

pub(super) mod responses;
pub(super) mod wire;

use std::iter::once;
use std::sync::Arc;

use axum::Extension;
use axum::extract::{Request, State};
use http::header::CACHE_CONTROL;
use http::{HeaderValue, Method, StatusCode};
use remex_model::auth::{Identity, Name, Need, RuleChange, Rules, Secret, TokenHash, Users, Verb};
use remex_model::{Caller, Context, Error, ErrorCode};
use remex_ops::{Call, auth};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::responses::{
    AuthEnabledBody, AuthStatusBody, CallerBody, DecisionBody, IssuedTokenBody, PermissionBody,
    RoleBody, RolesBody, TokenBody, TokensBody, UserBody, UsersBody, text,
};
use super::body;
use crate::native::precondition;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult, POST, READ};
use crate::native::state::Shared;
use crate::parse::{PlusSign, decode};

const LOGIN_TTL: &str = "12h";
const LOGIN_DAYS_MAX: u64 = 30;
const TOKEN_TTL: &str = "90d";
/// Time to live of the token that enabling users or a recovery returns.
const ROOT_TTL_MS: u64 = 365 * wire::DAY_MS;

const COLLECTION: &str = "GET, HEAD, POST, OPTIONS";

/// The paths under `/v1/auth/` with their methods.
pub(super) const PATHS: &[(&str, &str)] = &[
    ("status", READ),
    ("whoami", READ),
    ("enable", POST),
    ("disable", POST),
    ("recover", POST),
    ("login", POST),
    ("check", POST),
    ("users", COLLECTION),
    ("users/{user}", "GET, HEAD, DELETE, OPTIONS"),
    ("users/{user}/password", "PUT, DELETE, OPTIONS"),
    ("users/{user}/roles/{role}", "PUT, DELETE, OPTIONS"),
    ("roles", COLLECTION),
    ("roles/{role}", "GET, HEAD, DELETE, OPTIONS"),
    ("roles/{role}/grant", POST),
    ("roles/{role}/revoke", POST),
    ("tokens", COLLECTION),
    ("tokens/{id}", "DELETE, OPTIONS"),
];

pub(super) async fn handle(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    let (parts, body) = request.into_parts();
    let segments = parts.uri.path().split('/').skip(3).take(5);
    let segments = segments
        .map(|it| Ok(String::from_utf8_lossy(&decode(it, PlusSign::Literal)?).into_owned()));
    let segments = segments.collect::<Result<Vec<_>, Error>>()?;
    let path: Vec<&str> = segments.iter().map(String::as_str).collect();
    let (Some(users), Some(allow)) = (shared.admin().users(), methods(&path)) else {
        return response::unknown_path(&parts.method, &parts.uri);
    };
    if parts.method == Method::OPTIONS || !allow.split(", ").any(|it| parts.method == it) {
        return response::other_method(&parts.method, allow);
    }
    precondition::none(&parts.headers)?;
    let is_pretty = Query::parse(parts.uri.query(), &["pretty"])?.flag("pretty")?;
    let body = body::bytes(&call, &parts, body).await?;
    let auth = AuthRequest { call: &call, users, context: call.context(), body: &body };
    let (status, result) = match (parts.method.is_safe(), &path[..]) {
        (true, path) => (StatusCode::OK, auth.read(path).await),
        (false, ["users"]) => (StatusCode::CREATED, auth.add_user().await),
        (false, ["roles"]) => (StatusCode::CREATED, auth.add_role().await),
        (false, ["tokens"]) => (StatusCode::CREATED, auth.create_token().await),
        (false, path) => (StatusCode::OK, auth.execute(path, parts.method == Method::DELETE).await),
    };
    let mut response = response::json(status, &result?, is_pretty);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

/// Returns the methods of a path. `None` if the path does not exist.
fn methods(path: &[&str]) -> Option<&'static str> {
    let matches = |pattern: &str| {
        pattern.split('/').count() == path.len()
            && pattern.split('/').zip(path).all(|(part, it)| part.starts_with('{') || part == *it)
    };
    PATHS.iter().find(|(pattern, _)| matches(pattern)).map(|&(_, methods)| methods)
}

/// One request.
struct AuthRequest<'a> {
    call: &'a Call,
    users: &'a dyn Users,
    context: Context<'a>,
    body: &'a [u8],
}

impl AuthRequest<'_> {
    async fn read(&self, path: &[&str]) -> Result<Value, Error> {
        let need =
            if matches!(path, ["status" | "whoami" | "tokens"]) { Need::User } else { Need::Root };
        let (identity, rules) = self.current_rules(need).await?;
        Ok(match path {
            ["status"] => json!(AuthStatusBody::new(&rules)),
            ["whoami"] => json!(self.describe_caller(&identity, &rules)?),
            ["tokens"] => {
                let tokens = rules
                    .tokens
                    .iter()
                    .filter(|(_, it)| identity.is_unrestricted || identity.user == Some(it.user));
                let tokens = tokens.map(|(hash, token)| TokenBody::new(hash, token)).collect();
                json!(TokensBody { tokens })
            }
            ["users"] => {
                let users = rules.users.iter().map(|(name, it)| UserBody::new(name, it)).collect();
                json!(UsersBody { users })
            }
            ["roles"] => {
                let roles = rules.roles.iter().map(|(name, it)| RoleBody::new(name, it));
                let roles = once(RoleBody::new(&Name::ROOT, &[])).chain(roles).collect();
                json!(RolesBody { roles })
            }
            ["users", name] => {
                let name = Name::new(name)?;
                json!(UserBody::new(&name, rules.user(&name)?))
            }
            ["roles", name] => {
                let name = Name::new(name)?;
                json!(RoleBody::new(&name, rules.role(&name)?))
            }
            _ => return Err(no_handler()),
        })
    }

    fn describe_caller(&self, identity: &Identity, rules: &Rules) -> Result<CallerBody, Error> {
        let name = identity.user.ok_or_else(|| self.context.caller.unauthenticated())?;
        let user = rules.user(&name)?;
        let token = match &self.context.caller {
            Caller::Token(hash) => rules.tokens.get(hash).map(|it| TokenBody::new(hash, it)),
            _ => None,
        };
        Ok(CallerBody {
            user: text(&name),
            roles: user.roles.iter().map(text).collect(),
            permissions: rules.permissions(user).map(|(_, it)| PermissionBody::new(it)).collect(),
            token,
        })
    }

    async fn execute(&self, path: &[&str], is_delete: bool) -> Result<Value, Error> {
        let change = match *path {
            ["login"] => return self.login().await,
            ["check"] => return self.check().await,
            ["enable"] => return self.enable().await,
            ["recover"] => {
                let caller = self.users.check_recovery(&self.context).await?;
                return Ok(json!(self.add_token(caller, root_token).await?.1));
            }
            ["disable"] => RuleChange::SetEnabled(false),
            ["users", user] => RuleChange::RemoveUser(Name::new(user)?),
            ["users", user, "password"] if is_delete => {
                RuleChange::SetPassword { user: Name::new(user)?, password: None }
            }
            ["users", user, "password"] => return self.set_password(Name::new(user)?).await,
            ["users", user, "roles", role] => RuleChange::SetRole {
                user: Name::new(user)?,
                role: Name::new(role)?,
                is_granted: !is_delete,
            },
            ["roles", role] => RuleChange::RemoveRole(Name::new(role)?),
            ["roles", role, action] => {
                let access: wire::Access =
                    self.parse(r#"{"verb":"read,write","prefix":"app/"}"#)?;
                RuleChange::SetPermissions {
                    role: Name::new(role)?,
                    permissions: access.permissions()?,
                    is_granted: action == "grant",
                }
            }
            // The error does not repeat the text, which may be the token itself.
            ["tokens", id] => {
                RuleChange::RevokeToken(u64::from_str_radix(id, 16).map_err(|_invalid| {
                    Error::new(ErrorCode::BadRequest, "the id of a token has 16 hexadecimal digits")
                        .hint("list the ids: remex auth token ls")
                })?)
            }
            _ => return Err(no_handler()),
        };
        self.change(self.context.caller, change).await
    }

    async fn login(&self) -> Result<Value, Error> {
        let wire::Login { user, password, ttl } =
            self.parse(r#"{"user":"ada","password":"PASSWORD","ttl":"12h"}"#)?;
        let (user, ttl_ms) =
            (Name::new(&user)?, wire::ttl_ms(ttl.as_deref().unwrap_or(LOGIN_TTL), LOGIN_DAYS_MAX)?);
        let token = self.users.new_token()?;
        auth::login(self.call, self.users, (user, Secret(password)), &token, ttl_ms).await?;
        Ok(json!(self.describe_new_token(token)))
    }

    async fn check(&self) -> Result<Value, Error> {
        let access: wire::Access = self.parse(r#"{"user":"ada","verb":"read","key":"app/a"}"#)?;
        let user = Name::new(access.user.as_deref().unwrap_or_default())?;
        let (identity, rules) = self.current_rules(Need::User).await?;
        if identity.user != Some(user) {
            self.users.authorize(&self.context, Need::Root).await?;
        }
        let (allowed, reason) =
            rules.explain(&user, Verb::parse(&access.verb)?, &access.range()?)?;
        Ok(json!(DecisionBody { allowed, reason, status: AuthStatusBody::new(&rules) }))
    }

    /// Enables users. A caller without the role root gets a token of root, so that the caller keeps access.
    async fn enable(&self) -> Result<Value, Error> {
        let (identity, rules) = self.current_rules(Need::Root).await?;
        let is_root =
            identity.user.is_some_and(|name| rules.user(&name).is_ok_and(|it| it.is_root()));
        let (caller, token) = match is_root {
            true => (self.context.caller, None),
            false => {
                let (caller, token) = self.add_token(self.context.caller, root_token).await?;
                (caller, Some(token))
            }
        };
        self.change(caller, RuleChange::SetEnabled(true)).await?;
        let rules = self.users.rules();
        let roots = rules.users.iter().filter(|(_, user)| user.is_root());
        let root_users = roots.map(|(name, _)| text(name)).collect();
        Ok(json!(AuthEnabledBody {
            enabled: true,
            auth_revision: rules.revision,
            root_users,
            token
        }))
    }

    async fn add_user(&self) -> Result<Value, Error> {
        self.users.authorize(&self.context, Need::Root).await?;
        let wire::NewUser { name, password, roles } =
            self.parse(r#"{"name":"ada","password":"PASSWORD","roles":["app"]}"#)?;
        let (user, roles) =
            (Name::new(&name)?, roles.iter().map(|it| Name::new(it)).collect::<Result<_, _>>()?);
        let password = match password {
            Some(password) => {
                Some(self.users.hash_password(&self.context, Secret(password)).await?)
            }
            None => None,
        };
        self.change(self.context.caller, RuleChange::AddUser { user, password, roles }).await
    }

    async fn set_password(&self, user: Name) -> Result<Value, Error> {
        let wire::NewPassword { password, current_password } =
            self.parse(r#"{"password":"NEW","current_password":"OLD"}"#)?;
        let caller = match current_password {
            Some(current) => {
                self.users.check_password(&self.context, user, Secret(current)).await?
            }
            None => self
                .users
                .authorize(&self.context, Need::Root)
                .await
                .map(|_| self.context.caller)?,
        };
        let password = Some(self.users.hash_password(&self.context, Secret(password)).await?);
        self.change(caller, RuleChange::SetPassword { user, password }).await
    }

    async fn add_role(&self) -> Result<Value, Error> {
        let wire::NewRole { name } = self.parse(r#"{"name":"app"}"#)?;
        self.change(self.context.caller, RuleChange::AddRole(Name::new(&name)?)).await
    }

    async fn create_token(&self) -> Result<Value, Error> {
        let wire::NewToken { user, ttl } = self.parse(r#"{"user":"ada","ttl":"90d"}"#)?;
        let (user, ttl_ms) = (
            Name::new(&user)?,
            wire::ttl_ms(ttl.as_deref().unwrap_or(TOKEN_TTL), wire::TOKEN_DAYS_MAX)?,
        );
        let change = |hash| RuleChange::AddToken { user, hash, ttl_ms, is_login: false };
        Ok(json!(self.add_token(self.context.caller, change).await?.1))
    }

    /// Creates a token. Returns a caller with this token, and the only response that contains the token.
    async fn add_token(
        &self,
        caller: Caller,
        change: impl FnOnce(TokenHash) -> RuleChange,
    ) -> Result<(Caller, IssuedTokenBody), Error> {
        let token = self.users.new_token()?;
        let hash = TokenHash::of(token.0.as_bytes());
        self.change(caller, change(hash)).await?;
        Ok((Caller::Token(hash), self.describe_new_token(token)))
    }

    fn describe_new_token(&self, Secret(token): Secret) -> IssuedTokenBody {
        let hash = TokenHash::of(token.as_bytes());
        let details = self.users.rules().tokens.get(&hash).map(|it| TokenBody::new(&hash, it));
        IssuedTokenBody { token, details }
    }

    async fn change(&self, caller: Caller, change: RuleChange) -> Result<Value, Error> {
        auth::change(&self.call.clone().with_caller(caller), change).await?;
        Ok(json!(AuthStatusBody::new(&self.users.rules())))
    }

    async fn current_rules(&self, need: Need<'_>) -> Result<(Identity, Arc<Rules>), Error> {
        Ok((self.users.authorize_current(&self.context, need).await?, self.users.rules()))
    }

    /// Parses the body. The error omits the message of the parser, which can quote a password.
    fn parse<T: DeserializeOwned>(&self, example: &str) -> Result<T, Error> {
        serde_json::from_slice(self.body).map_err(|error| {
            let (code, problem) = match error.is_data() {
                true => (ErrorCode::BadRequest, "has a missing, unknown or invalid field"),
                false => (ErrorCode::InvalidJson, "is not valid JSON"),
            };
            let detail = format!(
                "the request body {problem} at line {}, column {}",
                error.line(),
                error.column()
            );
            Error::new(code, detail).hint(format!("the body is {example}"))
        })
    }
}

fn root_token(hash: TokenHash) -> RuleChange {
    RuleChange::AddRootToken { hash, ttl_ms: ROOT_TTL_MS }
}

fn no_handler() -> Error {
    Error::new(ErrorCode::Internal, "the path has no handler for this method")
}
