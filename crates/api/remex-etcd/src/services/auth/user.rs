//! The RPCs for users.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_model::auth::{Name, Need, PasswordHash, RuleChange, Secret};

use super::{change, current_rules, find_role, find_user, own_rules, users};
use crate::context::Context;
use crate::proto::{
    Empty, HeaderResponse, NameRequest, RolesResponse, UserAddRequest, UserChangePasswordRequest,
    UserGrantRoleRequest, UserRevokeRoleRequest, UsersResponse,
};
use crate::status::Status;

pub(crate) async fn user_add(
    context: &Context,
    request: UserAddRequest,
) -> Result<HeaderResponse, Status> {
    let password = match request.options.is_some_and(|options| options.no_password) {
        true => None,
        false => Some(hash(context, request.password, &request.hashed_password).await?),
    };
    change(context, |rules| {
        if request.name.is_empty() {
            return Err(Status::USER_EMPTY);
        }
        let user = Name::new(&request.name)?;
        if let Some(existing) = rules.users.get(&user) {
            // Each new hash has its own salt, so an equal one comes from an import that was interrupted.
            let is_repeated = existing.password.is_some_and(|(_, hash)| Some(hash) == password);
            return if is_repeated { Ok(Vec::new()) } else { Err(Status::USER_EXISTS) };
        }
        Ok(vec![RuleChange::AddUser { user, password, roles: BTreeSet::new() }])
    })
    .await
}

pub(crate) async fn user_get(
    context: &Context,
    request: NameRequest,
) -> Result<RolesResponse, Status> {
    let rules = own_rules(context, |name, _| name.as_str() == request.name).await?;
    let roles = find_user(&rules, &request.name)?.1.roles.iter().map(Name::to_string).collect();
    Ok(RolesResponse { header: context.current_header(), roles })
}

pub(crate) async fn user_list(context: &Context, _request: Empty) -> Result<UsersResponse, Status> {
    let users =
        current_rules(context, Need::Root).await?.users.keys().map(Name::to_string).collect();
    Ok(UsersResponse { header: context.current_header(), users })
}

pub(crate) async fn user_delete(
    context: &Context,
    request: NameRequest,
) -> Result<HeaderResponse, Status> {
    change(context, |rules| match find_user(rules, &request.name)? {
        (Name::ROOT, _) if rules.is_enabled => Err(Status::INVALID_AUTH_MANAGEMENT),
        (user, _) => Ok(vec![RuleChange::RemoveUser(user)]),
    })
    .await
}

/// As in etcd, only root changes passwords, and a user cannot log in after a change to the empty password.
pub(crate) async fn user_change_password(
    context: &Context,
    request: UserChangePasswordRequest,
) -> Result<HeaderResponse, Status> {
    let password = match request.password.is_empty() && request.hashed_password.is_empty() {
        true => None,
        false => Some(hash(context, request.password, &request.hashed_password).await?),
    };
    change(context, |rules| {
        Ok(vec![RuleChange::SetPassword { user: find_user(rules, &request.name)?.0, password }])
    })
    .await
}

pub(crate) async fn user_grant_role(
    context: &Context,
    request: UserGrantRoleRequest,
) -> Result<HeaderResponse, Status> {
    change(context, |rules| {
        let ((user, known), (role, _)) =
            (find_user(rules, &request.user)?, find_role(rules, &request.role)?);
        let grant = RuleChange::SetRole { user, role, is_granted: true };
        Ok(Vec::from_iter((!known.roles.contains(&role)).then_some(grant)))
    })
    .await
}

pub(crate) async fn user_revoke_role(
    context: &Context,
    request: UserRevokeRoleRequest,
) -> Result<HeaderResponse, Status> {
    change(context, |rules| {
        let (user, known) = find_user(rules, &request.name)?;
        let role = known.roles.iter().find(|role| role.as_str() == request.role);
        let role = *role.ok_or(Status::ROLE_NOT_GRANTED)?;
        if rules.is_enabled && user == Name::ROOT && role == Name::ROOT {
            return Err(Status::INVALID_AUTH_MANAGEMENT);
        }
        Ok(vec![RuleChange::SetRole { user, role, is_granted: false }])
    })
    .await
}

/// Hashes a password. Without one, a request may have a bcrypt hash in Base64.
async fn hash(context: &Context, password: String, hashed: &str) -> Result<PasswordHash, Status> {
    // Hashing is slow, so the check of the caller comes first.
    context.authorize(Need::Root).await?;
    if password.is_empty() && !hashed.is_empty() {
        return Ok(PasswordHash::from_bcrypt(&STANDARD.decode(hashed).unwrap_or_default())?);
    }
    Ok(users(context)?.hash_short_password(&context.call.context(), Secret(password)).await?)
}
