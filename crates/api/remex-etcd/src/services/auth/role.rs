//! The RPCs for roles.
//!
//! The role root is built in, while etcd stores it like any other role. Scripts add it and grant it permissions, so both
//! succeed and change nothing.

use remex_model::auth::{Name, Need, Permission, RuleChange};

use super::{change, current_rules, find_role, own_rules};
use crate::context::Context;
use crate::permission;
use crate::proto::{
    self, Empty, HeaderResponse, NameRequest, RoleGetResponse, RoleGrantPermissionRequest,
    RoleRequest, RoleRevokePermissionRequest, RolesResponse, permission_type,
};
use crate::status::Status;

pub(crate) async fn role_add(
    context: &Context,
    request: NameRequest,
) -> Result<HeaderResponse, Status> {
    change(context, |rules| {
        if request.name.is_empty() {
            return Err(Status::ROLE_EMPTY);
        }
        match Name::new(&request.name)? {
            Name::ROOT => Ok(Vec::new()),
            role if rules.roles.contains_key(&role) => Err(Status::ROLE_EXISTS),
            role => Ok(vec![RuleChange::AddRole(role)]),
        }
    })
    .await
}

pub(crate) async fn role_get(
    context: &Context,
    request: RoleRequest,
) -> Result<RoleGetResponse, Status> {
    let rules =
        own_rules(context, |_, user| user.roles.iter().any(|it| it.as_str() == request.role))
            .await?;
    let perm = match find_role(&rules, &request.role)? {
        (Name::ROOT, _) => vec![proto::Permission {
            perm_type: permission_type::READWRITE,
            range_end: permission::ZERO,
            ..Default::default()
        }],
        (_, permissions) => permission::describe(permissions),
    };
    Ok(RoleGetResponse { header: context.current_header(), perm })
}

/// Lists the role root only while a user has it, because a new etcd has no roles.
pub(crate) async fn role_list(context: &Context, _request: Empty) -> Result<RolesResponse, Status> {
    let rules = current_rules(context, Need::Root).await?;
    let root = rules.users.values().any(|user| user.is_root()).then_some(Name::ROOT);
    let mut roles: Vec<_> = rules.roles.keys().chain(&root).map(Name::to_string).collect();
    roles.sort();
    Ok(RolesResponse { header: context.current_header(), roles })
}

pub(crate) async fn role_delete(
    context: &Context,
    request: RoleRequest,
) -> Result<HeaderResponse, Status> {
    change(context, |rules| match find_role(rules, &request.role)? {
        (Name::ROOT, _) if rules.is_enabled => Err(Status::INVALID_AUTH_MANAGEMENT),
        (role @ Name::ROOT, _) => {
            let roots = rules.users.iter().filter(|(_, user)| user.is_root());
            Ok(roots
                .map(|(&user, _)| RuleChange::SetRole { user, role, is_granted: false })
                .collect())
        }
        (role, _) => Ok(vec![RuleChange::RemoveRole(role)]),
    })
    .await
}

/// Replaces the permissions of the role for exactly this range.
pub(crate) async fn role_grant_permission(
    context: &Context,
    request: RoleGrantPermissionRequest,
) -> Result<HeaderResponse, Status> {
    change(context, |rules| {
        let perm = request.perm.as_ref().ok_or(Status::PERMISSION_NOT_GIVEN)?;
        let mut wanted = permission::parse(perm)?;
        let (role, stored) = find_role(rules, &request.name)?;
        let mut replaced = permission::with_range(stored, &perm.key, &perm.range_end);
        replaced.retain(|it| !wanted.contains(it));
        wanted.retain(|it| role != Name::ROOT && !stored.contains(it));
        // The grant comes first, so access that both types allow has no gap.
        Ok(set(role, wanted, true).into_iter().chain(set(role, replaced, false)).collect())
    })
    .await
}

pub(crate) async fn role_revoke_permission(
    context: &Context,
    request: RoleRevokePermissionRequest,
) -> Result<HeaderResponse, Status> {
    change(context, |rules| {
        let (role, stored) = find_role(rules, &request.role)?;
        let revoked = permission::with_range(stored, &request.key, &request.range_end);
        Ok(vec![set(role, revoked, false).ok_or(Status::PERMISSION_NOT_GRANTED)?])
    })
    .await
}

fn set(role: Name, permissions: Vec<Permission>, is_granted: bool) -> Option<RuleChange> {
    (!permissions.is_empty()).then_some(RuleChange::SetPermissions {
        role,
        permissions,
        is_granted,
    })
}
