//! Creates the users and roles of etcd in Remex.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::Error;
use super::accounts::{Accounts, Role, User};
use super::link::Link;
use super::target::Target;
use crate::proto::method::{
    AUTH_STATUS, ROLE_ADD, ROLE_DELETE, ROLE_GET, ROLE_GRANT_PERMISSION, ROLE_LIST,
    ROLE_REVOKE_PERMISSION, USER_ADD, USER_CHANGE_PASSWORD, USER_DELETE, USER_GET, USER_GRANT_ROLE,
    USER_LIST, USER_REVOKE_ROLE,
};
use crate::proto::{
    Empty, NameRequest, Permission, RoleGrantPermissionRequest, RoleRequest,
    RoleRevokePermissionRequest, UserAddOptions, UserAddRequest, UserChangePasswordRequest,
    UserGrantRoleRequest, UserRevokeRoleRequest,
};
use crate::status::{Code, Status};

/// The role that allows everything. It is built into Remex.
pub(super) const ROOT: &str = "root";

/// What has happened to the users and roles of etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportedAccounts {
    /// Number of users that were added or replaced.
    pub users: u64,
    /// Number of roles that were added, extended or replaced.
    pub roles: u64,
    /// One sentence for each user, role or permission that was not imported.
    pub omissions: Vec<String>,
    /// One sentence for each user or role of Remex that allows more than etcd did.
    pub extras: Vec<String>,
}

impl ImportedAccounts {
    /// Returns whether a request has succeeded, and notes a refusal.
    fn check<T>(&mut self, subject: &str, result: Result<T, Status>) -> Result<bool, Error> {
        let Err(status) = result else { return Ok(true) };
        if status == Status::ROLE_EXISTS {
            return Ok(true);
        }
        if is_fatal(&status) {
            return Err(Error::Target(status));
        }
        let reason = match status == Status::USER_EXISTS {
            true => "it already exists, and keeps its password",
            false => status.message(),
        };
        self.omissions.push(format!("{subject} was not imported: {reason}"));
        Ok(status == Status::USER_EXISTS)
    }
}

/// Adds the roles and the users. With `replace`, the target then has only those of etcd. Otherwise its own are extended.
pub(super) async fn import(
    accounts: &Accounts,
    target: &mut Target,
    replace: bool,
) -> Result<ImportedAccounts, Error> {
    let mut result = ImportedAccounts::default();
    let mut users = target.link.call(USER_LIST, &Empty {}).await.map_err(Error::Target)?.users;
    let mut roles = target.link.call(ROLE_LIST, &Empty {}).await.map_err(Error::Target)?.roles;
    users.retain(|name| accounts.users.iter().all(|user| user.name != *name));
    roles.retain(|name| name != ROOT && accounts.roles.iter().all(|role| role.name != *name));
    let stays = |subject| format!("{subject} stays, although etcd does not have it");
    for name in users {
        let (subject, request) = (format!("the user `{name}`"), NameRequest { name });
        let link = &mut target.link;
        let roles = link.call(USER_GET, &request).await.map_err(Error::Target)?.roles;
        let may_delete = replace && !may_run_import(link, &roles).await?;
        if !may_delete || !is_deleted(link.call(USER_DELETE, &request).await)? {
            result.extras.push(stays(subject));
        }
        target.extend_leases().await?;
    }
    for role in roles {
        let (subject, request) = (format!("the role `{role}`"), RoleRequest { role });
        if !replace || !is_deleted(target.link.call(ROLE_DELETE, &request).await)? {
            result.extras.push(stays(subject));
        }
        target.extend_leases().await?;
    }
    for role in &accounts.roles {
        import_role(role, &mut target.link, replace, &mut result).await?;
        target.extend_leases().await?;
    }
    for user in &accounts.users {
        import_user(user, &mut target.link, replace, &mut result).await?;
        target.extend_leases().await?;
    }
    Ok(result)
}

/// Returns whether a user of Remex with these roles may be running this import, and so must not lose its access.
async fn may_run_import(target: &mut Link, roles: &[String]) -> Result<bool, Error> {
    Ok(roles.iter().any(|role| role == ROOT)
        && target.call(AUTH_STATUS, &Empty {}).await.map_err(Error::Target)?.enabled)
}

fn is_deleted<T>(result: Result<T, Status>) -> Result<bool, Error> {
    match result {
        Ok(_) => Ok(true),
        Err(status) if is_fatal(&status) => Err(Error::Target(status)),
        // The response to an earlier attempt was lost.
        Err(status) => Ok(status == Status::USER_NOT_FOUND || status == Status::ROLE_NOT_FOUND),
    }
}

/// Returns whether the requests for all other accounts would fail too.
fn is_fatal(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::Unauthenticated | Code::PermissionDenied)
}

async fn import_role(
    role: &Role,
    target: &mut Link,
    replace: bool,
    result: &mut ImportedAccounts,
) -> Result<(), Error> {
    let (name, subject) = (&role.name, format!("the role `{}`", role.name));
    let added = target.call(ROLE_ADD, &NameRequest { name: name.clone() }).await;
    if !result.check(&subject, added)? {
        return Ok(());
    }
    result.roles += 1;
    if name == ROOT {
        return Ok(());
    }
    let stored = target.call(ROLE_GET, &RoleRequest { role: name.clone() }).await;
    for Permission { key, range_end, .. } in stored.map_err(Error::Target)?.perm {
        if role.permissions.iter().any(|it| it.key == key && it.range_end == range_end) {
            continue;
        }
        if replace {
            let request = RoleRevokePermissionRequest { role: name.clone(), key, range_end };
            result.check(&subject, target.call(ROLE_REVOKE_PERMISSION, &request).await)?;
        } else {
            let key = key.escape_ascii();
            result.extras.push(format!("{subject} keeps its permission for `{key}`"));
        }
    }
    for permission in &role.permissions {
        let key = permission.key.escape_ascii();
        let subject = format!("the permission of {subject} for `{key}`");
        let request =
            RoleGrantPermissionRequest { name: name.clone(), perm: Some(permission.clone()) };
        result.check(&subject, target.call(ROLE_GRANT_PERMISSION, &request).await)?;
    }
    Ok(())
}

async fn import_user(
    user: &User,
    target: &mut Link,
    replace: bool,
    result: &mut ImportedAccounts,
) -> Result<(), Error> {
    let (name, subject) = (&user.name, format!("the user `{}`", user.name));
    let no_password =
        user.password.is_empty() || user.options.as_ref().is_some_and(|it| it.no_password);
    let request = UserAddRequest {
        name: name.clone(),
        password: String::new(),
        options: Some(UserAddOptions { no_password }),
        hashed_password: STANDARD.encode(if no_password { &[] } else { &user.password[..] }),
    };
    let (mut added, mut stored) = (target.call(USER_ADD, &request).await, Vec::new());
    if added == Err(Status::USER_EXISTS) {
        let found = target.call(USER_GET, &NameRequest { name: name.clone() }).await;
        stored = found.map_err(Error::Target)?.roles;
    }
    let replace = replace && !may_run_import(target, &stored).await?;
    if replace && added == Err(Status::USER_EXISTS) {
        let UserAddRequest { name, password, hashed_password, .. } = request;
        let request = UserChangePasswordRequest { name, password, hashed_password };
        added = target.call(USER_CHANGE_PASSWORD, &request).await;
    }
    result.users += u64::from(added.is_ok());
    if !result.check(&subject, added)? {
        return Ok(());
    }
    stored.retain(|role| !user.roles.contains(role));
    for role in stored {
        if replace {
            let request = UserRevokeRoleRequest { name: name.clone(), role };
            result.check(&subject, target.call(USER_REVOKE_ROLE, &request).await)?;
        } else {
            result.extras.push(format!("{subject} keeps its role `{role}`"));
        }
    }
    for role in &user.roles {
        let request = UserGrantRoleRequest { user: name.clone(), role: role.clone() };
        let subject = format!("the role `{role}` of {subject}");
        result.check(&subject, target.call(USER_GRANT_ROLE, &request).await)?;
    }
    Ok(())
}
