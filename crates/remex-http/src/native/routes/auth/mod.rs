//! `/v1/auth`: users, roles and tokens. Every change is a command, so the state machine checks the caller.

mod wire;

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
    Some(match path {
        ["status" | "whoami"] => READ,
        ["enable" | "disable" | "recover" | "login" | "check"]
        | ["roles", _, "grant" | "revoke"] => POST,
        ["users" | "roles" | "tokens"] => "GET, HEAD, POST, OPTIONS",
        ["users" | "roles", _] => "GET, HEAD, DELETE, OPTIONS",
        ["users", _, "password"] | ["users", _, "roles", _] => "PUT, DELETE, OPTIONS",
        ["tokens", _] => "DELETE, OPTIONS",
        _ => return None,
    })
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
            ["status"] => wire::status(&rules),
            ["whoami"] => self.describe_caller(&identity, &rules)?,
            ["tokens"] => {
                let tokens = rules
                    .tokens
                    .iter()
                    .filter(|(_, it)| identity.is_unrestricted || identity.user == Some(it.user));
                let tokens: Value = tokens.map(|(hash, token)| wire::token(hash, token)).collect();
                json!({ "tokens": tokens })
            }
            ["users"] => {
                let users: Value =
                    rules.users.iter().map(|(name, it)| wire::user(name, it)).collect();
                json!({ "users": users })
            }
            ["roles"] => {
                let roles = rules.roles.iter().map(|(name, it)| wire::role(name, it));
                let roles: Value = once(wire::role(&Name::ROOT, &[])).chain(roles).collect();
                json!({ "roles": roles })
            }
            ["users", name] => {
                Name::new(name).and_then(|it| Ok(wire::user(&it, rules.user(&it)?)))?
            }
            ["roles", name] => {
                Name::new(name).and_then(|it| Ok(wire::role(&it, rules.role(&it)?)))?
            }
            _ => return Err(no_handler()),
        })
    }

    fn describe_caller(&self, identity: &Identity, rules: &Rules) -> Result<Value, Error> {
        let name = identity.user.ok_or_else(|| self.context.caller.unauthenticated())?;
        let user = rules.user(&name)?;
        let roles: Vec<_> = user.roles.iter().map(Name::as_str).collect();
        let permissions: Value =
            rules.permissions(user).map(|(_, it)| wire::permission(it)).collect();
        let mut body = json!({ "user": name.as_str(), "roles": roles, "permissions": permissions });
        if let Caller::Token(hash) = &self.context.caller
            && let Some(token) = rules.tokens.get(hash)
        {
            body["token"] = wire::token(hash, token);
        }
        Ok(body)
    }

    async fn execute(&self, path: &[&str], is_delete: bool) -> Result<Value, Error> {
        let change = match *path {
            ["login"] => return self.login().await,
            ["check"] => return self.check().await,
            ["enable"] => return self.enable().await,
            ["recover"] => {
                let caller = self.users.check_recovery(&self.context).await?;
                return Ok(self.add_token(caller, root_token).await?.1);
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
        Ok(self.describe_new_token(token))
    }

    async fn check(&self) -> Result<Value, Error> {
        let access: wire::Access = self.parse(r#"{"user":"ada","verb":"read","key":"app/a"}"#)?;
        let user = Name::new(access.user.as_deref().unwrap_or_default())?;
        let (identity, rules) = self.current_rules(Need::User).await?;
        if identity.user != Some(user) {
            self.users.authorize(&self.context, Need::Root).await?;
        }
        let (is_allowed, reason) =
            rules.explain(&user, Verb::parse(&access.verb)?, &access.range()?)?;
        let mut body = wire::status(&rules);
        body["allowed"] = is_allowed.into();
        body["reason"] = reason.into();
        Ok(body)
    }

    /// Enables users. A caller without the role root gets a token of root, so that the caller keeps access.
    async fn enable(&self) -> Result<Value, Error> {
        let (identity, rules) = self.current_rules(Need::Root).await?;
        let is_root =
            identity.user.is_some_and(|name| rules.user(&name).is_ok_and(|it| it.is_root()));
        let (caller, mut body) = match is_root {
            true => (self.context.caller, json!({})),
            false => self.add_token(self.context.caller, root_token).await?,
        };
        self.change(caller, RuleChange::SetEnabled(true)).await?;
        let rules = self.users.rules();
        let roots = rules.users.iter().filter(|(_, user)| user.is_root());
        body["root_users"] = roots.map(|(name, _)| name.as_str()).collect();
        body["enabled"] = true.into();
        body["auth_revision"] = rules.revision.into();
        Ok(body)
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
        Ok(self.add_token(self.context.caller, change).await?.1)
    }

    /// Creates a token. Returns a caller with this token, and the only response that contains the token.
    async fn add_token(
        &self,
        caller: Caller,
        change: impl FnOnce(TokenHash) -> RuleChange,
    ) -> Result<(Caller, Value), Error> {
        let token = self.users.new_token()?;
        let hash = TokenHash::of(token.0.as_bytes());
        self.change(caller, change(hash)).await?;
        Ok((Caller::Token(hash), self.describe_new_token(token)))
    }

    fn describe_new_token(&self, Secret(secret): Secret) -> Value {
        let hash = TokenHash::of(secret.as_bytes());
        // Another change may already have removed the token.
        let mut body =
            self.users.rules().tokens.get(&hash).map_or(json!({}), |it| wire::token(&hash, it));
        body["token"] = secret.into();
        body
    }

    async fn change(&self, caller: Caller, change: RuleChange) -> Result<Value, Error> {
        auth::change(&self.call.clone().with_caller(caller), change).await?;
        Ok(wire::status(&self.users.rules()))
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
