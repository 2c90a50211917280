//! The service `Auth`: etcd's view of the users, roles and tokens that all APIs share.
//!
//! This module decides no access to keys. It checks a change against the current rules only to choose etcd's error, and the
//! state machine checks it again.

mod role;
mod user;

use std::sync::Arc;

use remex_model::auth::{
    Name, Need, Permission, RuleChange, Rules, Secret, TokenHash, User, Users,
};
use remex_model::{Consistency, ErrorCode};

pub(crate) use self::role::{
    role_add, role_delete, role_get, role_grant_permission, role_list, role_revoke_permission,
};
pub(crate) use self::user::{
    user_add, user_change_password, user_delete, user_get, user_grant_role, user_list,
    user_revoke_role,
};
use crate::context::Context;
use crate::proto::{
    AuthStatusResponse, AuthenticateRequest, AuthenticateResponse, Empty, HeaderResponse,
};
use crate::status::{Code, Status};

/// Time to live of the token that stands for the certificate of root during a change of the rules.
const CERTIFICATE_TOKEN_TTL_MS: u64 = 60_000;

pub(crate) async fn enable(context: &Context, _request: Empty) -> Result<HeaderResponse, Status> {
    change(context, |rules| {
        if rules.is_enabled {
            return Ok(Vec::new());
        }
        let root = rules.users.get(&Name::ROOT).ok_or(Status::ROOT_USER_MISSING)?;
        if !root.is_root() {
            return Err(Status::ROOT_ROLE_MISSING);
        }
        Ok(vec![RuleChange::SetEnabled(true)])
    })
    .await
}

pub(crate) async fn disable(context: &Context, _request: Empty) -> Result<HeaderResponse, Status> {
    change(context, |rules| {
        Ok(Vec::from_iter(rules.is_enabled.then_some(RuleChange::SetEnabled(false))))
    })
    .await
}

pub(crate) async fn status(
    context: &Context,
    _request: Empty,
) -> Result<AuthStatusResponse, Status> {
    if context.may_probe() {
        context.catch_up(Consistency::Linearizable).await?;
    }
    // As in etcd 3.7, a client can ask whether it must log in. It gets the rules of this node, so that strangers cause
    // no work for the leader.
    let rules = match context.is_stranger() || context.may_probe() {
        true => users(context)?.rules(),
        false => current_rules(context, Need::User).await?,
    };
    // etcd counts from 1.
    let auth_revision = rules.revision + 1;
    Ok(AuthStatusResponse {
        header: context.current_header(),
        enabled: rules.is_enabled,
        auth_revision,
    })
}

pub(crate) async fn authenticate(
    context: &Context,
    request: AuthenticateRequest,
) -> Result<AuthenticateResponse, Status> {
    // The client for Go logs in before it resumes its watches.
    log_in(context, request).await.map_err(|status| context.api.first_leader.hide_absence(status))
}

async fn log_in(
    context: &Context,
    request: AuthenticateRequest,
) -> Result<AuthenticateResponse, Status> {
    let users = users(context)?;
    if !users.is_enabled() {
        // Another node may just have enabled users. The check then fails, but this node has caught up.
        match users.authorize_current(&context.call.context(), Need::User).await {
            Err(error) if error.code != ErrorCode::Unauthenticated => return Err(error.into()),
            Ok(_) | Err(_) => {}
        }
    }
    let login = async {
        let user = Name::new(&request.name).or(Err(Status::AUTHENTICATION_FAILED))?;
        let token =
            context.api.logins.login(&context.call, users, (user, Secret(request.password)));
        token.await.map_err(|error| match error.code {
            ErrorCode::Unauthenticated => Status::AUTHENTICATION_FAILED,
            _ => error.into(),
        })
    };
    let result = if users.is_enabled() { login.await } else { Err(Status::AUTH_NOT_ENABLED) };
    // A login catches up with the leader, so it may learn that users are no longer enabled.
    let Secret(token) = result
        .map_err(|status| if users.is_enabled() { status } else { Status::AUTH_NOT_ENABLED })?;
    Ok(AuthenticateResponse { header: context.current_header(), token })
}

fn users(context: &Context) -> Result<&dyn Users, Status> {
    context.admin().users().ok_or(Status::fixed(Code::Unimplemented, "this server has no users"))
}

/// Checks the caller, and returns rules that contain all acknowledged changes.
async fn current_rules(context: &Context, need: Need<'_>) -> Result<Arc<Rules>, Status> {
    let users = users(context)?;
    users.authorize_current(&context.call.context(), need).await?;
    Ok(users.rules())
}

/// Returns the current rules to root, and to a user who asks about itself.
async fn own_rules(
    context: &Context,
    is_own: impl FnOnce(&Name, &User) -> bool,
) -> Result<Arc<Rules>, Status> {
    let users = users(context)?;
    let identity = users.authorize_current(&context.call.context(), Need::User).await?;
    let rules = users.rules();
    let caller = identity.user.and_then(|name| rules.users.get_key_value(&name));
    let is_allowed =
        identity.is_unrestricted || caller.is_some_and(|(name, user)| is_own(name, user));
    if is_allowed { Ok(rules) } else { Err(Status::PERMISSION_DENIED) }
}

/// Makes the changes that `plan` derives from the current rules. The caller needs the role root.
async fn change(
    context: &Context,
    plan: impl Fn(&Rules) -> Result<Vec<RuleChange>, Status>,
) -> Result<HeaderResponse, Status> {
    let rules = current_rules(context, Need::Root).await?;
    let mut changes = plan(&rules)?;
    if changes.iter().any(|change| leaves_root_without_password(&rules, change)) {
        // The rules demand a password or a token of root, but in etcd a certificate is enough. No client gets this token.
        let hash = TokenHash::of(users(context)?.new_token()?.0.as_bytes());
        changes.insert(0, RuleChange::AddRootToken { hash, ttl_ms: CERTIFICATE_TOKEN_TTL_MS });
    }
    for change in changes {
        if let Err(error) = remex_ops::auth::change(&context.call, change).await {
            // If another client was faster, the plan now fails with etcd's error, or has nothing left to do.
            let is_refused = matches!(error.code, ErrorCode::Conflict | ErrorCode::NotFound);
            if is_refused && plan(&users(context)?.rules())?.is_empty() {
                break;
            }
            return Err(error.into());
        }
    }
    Ok(HeaderResponse { header: context.current_header() })
}

/// Returns whether a change enables users without a password for the role root, or takes the last such password away.
fn leaves_root_without_password(rules: &Rules, change: &RuleChange) -> bool {
    let loser = match change {
        RuleChange::SetEnabled(true) => None,
        RuleChange::RemoveUser(user)
        | RuleChange::SetPassword { user, password: None }
        | RuleChange::SetRole { user, role: Name::ROOT, is_granted: false }
            if rules.is_enabled =>
        {
            Some(user)
        }
        _ => return false,
    };
    // The token would add the user root, or give it the role.
    let has_root = rules.users.get(&Name::ROOT).is_some_and(|user| user.is_root());
    let mut others = rules.users.iter().filter(|(name, _)| Some(*name) != loser);
    has_root && !others.any(|(_, user)| user.is_root() && user.password.is_some())
}

/// Returns a user. An invalid name cannot exist.
fn find_user<'a>(rules: &'a Rules, name: &str) -> Result<(Name, &'a User), Status> {
    Name::new(name).and_then(|name| Ok((name, rules.user(&name)?))).or(Err(Status::USER_NOT_FOUND))
}

fn find_role<'a>(rules: &'a Rules, name: &str) -> Result<(Name, &'a [Permission]), Status> {
    Name::new(name).and_then(|name| Ok((name, rules.role(&name)?))).or(Err(Status::ROLE_NOT_FOUND))
}
