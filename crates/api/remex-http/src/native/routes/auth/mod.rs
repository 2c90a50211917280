//! `/v1/auth`: users, roles and tokens. Every change is a command, so the state machine checks the caller.

mod request;
pub(super) mod responses;
mod target;
pub(super) mod wire;

use std::iter::once;

use http::StatusCode;
use remex_model::auth::{Name, Need, RuleChange, Secret, TokenHash, Verb};
use remex_model::{Caller, Error, ErrorCode};
use remex_ops::auth;

use self::request::{AuthRequest, ChangeRequest};
use self::responses::{
    AuthEnabledBody, AuthStatusBody, CallerBody, DecisionBody, PermissionBody, RoleBody, RolesBody,
    TokenBody, TokensBody, UserBody, UsersBody, text,
};
use crate::native::dry_run;
use crate::native::response::HandlerResult;

const LOGIN_TTL: &str = "12h";
const LOGIN_DAYS_MAX: u64 = 30;
const TOKEN_TTL: &str = "90d";
/// Time to live of the token that enabling users or a recovery returns.
const ROOT_TTL_MS: u64 = 365 * wire::DAY_MS;

const OK: StatusCode = StatusCode::OK;
const CREATED: StatusCode = StatusCode::CREATED;

pub(super) async fn status(request: AuthRequest) -> HandlerResult {
    let (_, rules) = request.current_rules(Need::User).await?;
    request.respond(OK, AuthStatusBody::new(&rules))
}

/// Enables users. A caller without the role root gets a token of root, so that the caller keeps access.
pub(super) async fn enable(request: ChangeRequest) -> HandlerResult {
    let (identity, rules) = request.current_rules(Need::Root).await?;
    if request.is_dry_run {
        return request.respond_to_dry_run(dry_run::rules::enable());
    }
    let is_root = identity.user.is_some_and(|name| rules.user(&name).is_ok_and(|it| it.is_root()));
    let (caller, token) = match is_root {
        true => (request.context().caller, None),
        false => {
            let (caller, token) = request.add_token(request.context().caller, root_token).await?;
            (caller, Some(token))
        }
    };
    request.change(caller, RuleChange::SetEnabled(true)).await?;
    let rules = request.users().rules();
    let roots = rules.users.iter().filter(|(_, user)| user.is_root());
    let root_users = roots.map(|(name, _)| text(name)).collect();
    request.respond(
        OK,
        AuthEnabledBody { enabled: true, auth_revision: rules.revision, root_users, token },
    )
}

pub(super) async fn disable(request: ChangeRequest) -> HandlerResult {
    request.apply(OK, RuleChange::SetEnabled(false)).await
}

pub(super) async fn recover(request: AuthRequest) -> HandlerResult {
    let caller = request.users().check_recovery(&request.context()).await?;
    request.respond(OK, request.add_token(caller, root_token).await?.1)
}

pub(super) async fn login(request: AuthRequest) -> HandlerResult {
    let wire::Login { user, password, ttl } =
        request.parse(r#"{"user":"ada","password":"PASSWORD","ttl":"12h"}"#)?;
    let (user, ttl_ms) =
        (Name::new(&user)?, wire::ttl_ms(ttl.as_deref().unwrap_or(LOGIN_TTL), LOGIN_DAYS_MAX)?);
    let token = request.users().new_token()?;
    auth::login(&request.call, request.users(), (user, Secret(password)), &token, ttl_ms).await?;
    request.respond(OK, request.describe_new_token(token))
}

pub(super) async fn whoami(request: AuthRequest) -> HandlerResult {
    let (identity, rules) = request.current_rules(Need::User).await?;
    let name = identity.user.ok_or_else(|| request.context().caller.unauthenticated())?;
    let user = rules.user(&name)?;
    let token = match &request.context().caller {
        Caller::Token(hash) => rules.tokens.get(hash).map(|it| TokenBody::new(hash, it)),
        _ => None,
    };
    let caller = CallerBody {
        user: text(&name),
        roles: user.roles.iter().map(text).collect(),
        permissions: rules.permissions(user).map(|(_, it)| PermissionBody::new(it)).collect(),
        token,
    };
    request.respond(OK, caller)
}

pub(super) async fn check(request: AuthRequest) -> HandlerResult {
    let access: wire::Access = request.parse(r#"{"user":"ada","verb":"read","key":"app/a"}"#)?;
    let user = Name::new(access.user.as_deref().unwrap_or_default())?;
    let (identity, rules) = request.current_rules(Need::User).await?;
    if identity.user != Some(user) {
        request.users().authorize(&request.context(), Need::Root).await?;
    }
    let (allowed, reason) = rules.explain(&user, Verb::parse(&access.verb)?, &access.range()?)?;
    request.respond(OK, DecisionBody { allowed, reason, status: AuthStatusBody::new(&rules) })
}

pub(super) async fn list_users(request: AuthRequest) -> HandlerResult {
    let (_, rules) = request.current_rules(Need::Root).await?;
    let users = rules.users.iter().map(|(name, it)| UserBody::new(name, it)).collect();
    request.respond(OK, UsersBody { users })
}

pub(super) async fn add_user(request: AuthRequest) -> HandlerResult {
    request.users().authorize(&request.context(), Need::Root).await?;
    let wire::NewUser { name, password, roles } =
        request.parse(r#"{"name":"ada","password":"PASSWORD","roles":["app"]}"#)?;
    let (user, roles) =
        (Name::new(&name)?, roles.iter().map(|it| Name::new(it)).collect::<Result<_, _>>()?);
    let password = match password {
        Some(password) => {
            Some(request.users().hash_password(&request.context(), Secret(password)).await?)
        }
        None => None,
    };
    request.apply(CREATED, RuleChange::AddUser { user, password, roles }).await
}

pub(super) async fn get_user(request: AuthRequest) -> HandlerResult {
    let (_, rules) = request.current_rules(Need::Root).await?;
    let name = request.name(0)?;
    request.respond(OK, UserBody::new(&name, rules.user(&name)?))
}

pub(super) async fn remove_user(request: ChangeRequest) -> HandlerResult {
    request.apply(OK, RuleChange::RemoveUser(request.name(0)?)).await
}

pub(super) async fn set_password(request: ChangeRequest) -> HandlerResult {
    let user = request.name(0)?;
    let wire::NewPassword { password, current_password } =
        request.parse(r#"{"password":"NEW","current_password":"OLD"}"#)?;
    if request.is_dry_run {
        // A dry run checks no passwords. It assumes that the current one is right, which allows the change.
        let change = RuleChange::SetPassword { user, password: Some(Default::default()) };
        if current_password.is_some() && !request.current_rules(Need::User).await?.0.is_unrestricted
        {
            let would = format!("{change}, if the current password is right");
            return request.respond_to_dry_run(vec![would]);
        }
        return request.apply(OK, change).await;
    }
    let caller = match current_password {
        Some(current) => {
            request.users().check_password(&request.context(), user, Secret(current)).await?
        }
        None => request
            .users()
            .authorize(&request.context(), Need::Root)
            .await
            .map(|_| request.context().caller)?,
    };
    let password = Some(request.users().hash_password(&request.context(), Secret(password)).await?);
    request.respond(OK, request.change(caller, RuleChange::SetPassword { user, password }).await?)
}

pub(super) async fn remove_password(request: ChangeRequest) -> HandlerResult {
    request.apply(OK, RuleChange::SetPassword { user: request.name(0)?, password: None }).await
}

pub(super) async fn grant_role(request: ChangeRequest) -> HandlerResult {
    let (user, role) = (request.name(0)?, request.name(1)?);
    request.apply(OK, RuleChange::SetRole { user, role, is_granted: true }).await
}

pub(super) async fn revoke_role(request: ChangeRequest) -> HandlerResult {
    let (user, role) = (request.name(0)?, request.name(1)?);
    request.apply(OK, RuleChange::SetRole { user, role, is_granted: false }).await
}

pub(super) async fn list_roles(request: AuthRequest) -> HandlerResult {
    let (_, rules) = request.current_rules(Need::Root).await?;
    let roles = rules.roles.iter().map(|(name, it)| RoleBody::new(name, it));
    let roles = once(RoleBody::new(&Name::ROOT, &[])).chain(roles).collect();
    request.respond(OK, RolesBody { roles })
}

pub(super) async fn add_role(request: AuthRequest) -> HandlerResult {
    let wire::NewRole { name } = request.parse(r#"{"name":"app"}"#)?;
    request.apply(CREATED, RuleChange::AddRole(Name::new(&name)?)).await
}

pub(super) async fn get_role(request: AuthRequest) -> HandlerResult {
    let (_, rules) = request.current_rules(Need::Root).await?;
    let name = request.name(0)?;
    request.respond(OK, RoleBody::new(&name, rules.role(&name)?))
}

pub(super) async fn remove_role(request: ChangeRequest) -> HandlerResult {
    request.apply(OK, RuleChange::RemoveRole(request.name(0)?)).await
}

pub(super) async fn grant_permission(request: ChangeRequest) -> HandlerResult {
    set_permissions(request, true).await
}

pub(super) async fn revoke_permission(request: ChangeRequest) -> HandlerResult {
    set_permissions(request, false).await
}

async fn set_permissions(request: ChangeRequest, is_granted: bool) -> HandlerResult {
    let access: wire::Access = request.parse(r#"{"verb":"read,write","prefix":"app/"}"#)?;
    let (role, permissions) = (request.name(0)?, access.permissions()?);
    request.apply(OK, RuleChange::SetPermissions { role, permissions, is_granted }).await
}

pub(super) async fn list_tokens(request: AuthRequest) -> HandlerResult {
    let (identity, rules) = request.current_rules(Need::User).await?;
    let tokens = rules
        .tokens
        .iter()
        .filter(|(_, it)| identity.is_unrestricted || identity.user == Some(it.user));
    let tokens = tokens.map(|(hash, token)| TokenBody::new(hash, token)).collect();
    request.respond(OK, TokensBody { tokens })
}

pub(super) async fn create_token(request: AuthRequest) -> HandlerResult {
    let wire::NewToken { user, ttl } = request.parse(r#"{"user":"ada","ttl":"90d"}"#)?;
    let (user, ttl_ms) = (
        Name::new(&user)?,
        wire::ttl_ms(ttl.as_deref().unwrap_or(TOKEN_TTL), wire::TOKEN_DAYS_MAX)?,
    );
    let change = |hash| RuleChange::AddToken { user, hash, ttl_ms, is_login: false };
    request.respond(CREATED, request.add_token(request.context().caller, change).await?.1)
}

pub(super) async fn revoke_token(request: ChangeRequest) -> HandlerResult {
    // The error does not repeat the text, which may be the token itself.
    let id = u64::from_str_radix(&request.placeholders[0], 16).map_err(|_invalid| {
        Error::new(ErrorCode::BadRequest, "the id of a token has 16 hexadecimal digits")
            .hint("list the ids: remex auth token ls")
    })?;
    request.apply(OK, RuleChange::RevokeToken(id)).await
}

fn root_token(hash: TokenHash) -> RuleChange {
    RuleChange::AddRootToken { hash, ttl_ms: ROOT_TTL_MS }
}
