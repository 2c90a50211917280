//! Creates the users and roles of etcd in Remex.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::{StreamExt, TryStreamExt, stream};
use remex_etcd::permission;
use remex_etcd::proto::method::{
    AUTH_STATUS, ROLE_ADD, ROLE_DELETE, ROLE_GET, ROLE_GRANT_PERMISSION, ROLE_LIST,
    ROLE_REVOKE_PERMISSION, USER_ADD, USER_CHANGE_PASSWORD, USER_DELETE, USER_GET, USER_GRANT_ROLE,
    USER_LIST, USER_REVOKE_ROLE,
};
use remex_etcd::proto::{
    Empty, NameRequest, Permission, RoleGrantPermissionRequest, RoleRequest,
    RoleRevokePermissionRequest, UserAddOptions, UserAddRequest, UserChangePasswordRequest,
    UserGrantRoleRequest, UserRevokeRoleRequest,
};
use remex_etcd::{Code, Status};
use remex_model::auth::{Name, User};
use tokio::time::timeout;

use super::Error;
use super::accounts::{Accounts, ROOT};
use super::follower::REPORT_INTERVAL;
use super::kept::KeptAccounts;
use super::link::Link;
use super::target::Target;

/// Number of users or roles that are imported at the same time.
const CONCURRENT_ACCOUNTS: usize = 32;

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
    /// Whether one of the omissions takes access from a client of etcd.
    pub has_losses: bool,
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
        self.omissions.push(format!("{subject} was not imported: {}", status.message()));
        self.has_losses = true;
        Ok(false)
    }
}

/// Adds the roles and the users. With `replace`, the target then has only those of etcd. Otherwise its own are extended.
pub(super) async fn import(
    accounts: &Accounts,
    target: &mut Target,
    replace: bool,
) -> Result<ImportedAccounts, Error> {
    let KeptAccounts { rules, losses } = KeptAccounts::convert(accounts);
    let mut result = ImportedAccounts {
        has_losses: !losses.is_empty(),
        omissions: losses,
        ..ImportedAccounts::default()
    };
    let mut users = target.link.call(USER_LIST, &Empty {}).await.map_err(Error::Target)?.users;
    let mut roles = target.link.call(ROLE_LIST, &Empty {}).await.map_err(Error::Target)?.roles;
    users.retain(|name| accounts.users.iter().all(|user| user.name != name.as_bytes()));
    roles.retain(|name| {
        name != ROOT && accounts.roles.iter().all(|role| role.name != name.as_bytes())
    });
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
    // The built-in role needs no request.
    result.roles = u64::from(accounts.roles.iter().any(|role| role.name == ROOT.as_bytes()));
    let link = target.link.clone();
    let roles = rules.roles.iter().map(|(name, granted)| {
        import_role(name, permission::describe(granted), link.clone(), replace)
    });
    run_together(roles, target, &mut result).await?;
    let users =
        rules.users.iter().map(|(name, user)| import_user(name, user, link.clone(), replace));
    run_together(users, target, &mut result).await?;
    Ok(result)
}

/// Imports several accounts at a time, so that they share the syncs of the disk. The clients of etcd are waiting.
async fn run_together(
    imports: impl Iterator<Item = impl Future<Output = Result<ImportedAccounts, Error>>>,
    target: &mut Target,
    sum: &mut ImportedAccounts,
) -> Result<(), Error> {
    let mut running = stream::iter(imports).buffered(CONCURRENT_ACCOUNTS);
    loop {
        target.extend_leases().await?;
        let Ok(next) = timeout(REPORT_INTERVAL, running.try_next()).await else { continue };
        let Some(one) = next? else { return Ok(()) };
        sum.users += one.users;
        sum.roles += one.roles;
        sum.omissions.extend(one.omissions);
        sum.has_losses |= one.has_losses;
        sum.extras.extend(one.extras);
    }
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
    name: &Name,
    permissions: Vec<Permission>,
    mut target: Link,
    replace: bool,
) -> Result<ImportedAccounts, Error> {
    let mut result = ImportedAccounts::default();
    let name = name.to_string();
    let subject = format!("the role `{name}`");
    let added = target.call(ROLE_ADD, &NameRequest { name: name.clone() }).await;
    if !result.check(&subject, added)? {
        return Ok(result);
    }
    result.roles += 1;
    let stored = target.call(ROLE_GET, &RoleRequest { role: name.clone() }).await;
    for Permission { key, range_end, .. } in stored.map_err(Error::Target)?.perm {
        if permissions.iter().any(|it| it.key == key && it.range_end == range_end) {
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
    for permission in &permissions {
        let key = permission.key.escape_ascii();
        let subject = format!("the permission of {subject} for `{key}`");
        let request =
            RoleGrantPermissionRequest { name: name.clone(), perm: Some(permission.clone()) };
        result.check(&subject, target.call(ROLE_GRANT_PERMISSION, &request).await)?;
    }
    Ok(result)
}

async fn import_user(
    name: &Name,
    user: &User,
    mut target: Link,
    replace: bool,
) -> Result<ImportedAccounts, Error> {
    let mut result = ImportedAccounts::default();
    let name = name.to_string();
    let subject = format!("the user `{name}`");
    let hash = user.password.and_then(|(_, hash)| hash.to_bcrypt());
    let no_password = hash.is_none();
    let request = UserAddRequest {
        name: name.clone(),
        password: String::new(),
        options: Some(UserAddOptions { no_password }),
        hashed_password: STANDARD.encode(hash.unwrap_or_default()),
    };
    let (mut added, mut stored) = (target.call(USER_ADD, &request).await, Vec::new());
    // A user with the same hash may exist despite a success.
    if added.is_ok() || added == Err(Status::USER_EXISTS) {
        let found = target.call(USER_GET, &NameRequest { name: name.clone() }).await;
        stored = found.map_err(Error::Target)?.roles;
    }
    let is_operator = may_run_import(&mut target, &stored).await?;
    let replace = replace && !is_operator;
    if replace && added == Err(Status::USER_EXISTS) {
        let UserAddRequest { name, password, hashed_password, .. } = request;
        let request = UserChangePasswordRequest { name, password, hashed_password };
        added = target.call(USER_CHANGE_PASSWORD, &request).await;
    }
    result.users += u64::from(added.is_ok());
    if added == Err(Status::USER_EXISTS) {
        let mut omission = format!("{subject} was not imported: it already exists");
        if !no_password {
            omission.push_str(", so its password from etcd works only if you set it with `remex auth user passwd`");
        }
        result.omissions.push(omission);
        // The guide has the operator enable users first, so this is no failure for the account that runs the import.
        result.has_losses |= !no_password && !is_operator;
    } else if !result.check(&subject, added)? {
        return Ok(result);
    }
    stored.retain(|role| user.roles.iter().all(|wanted| wanted.as_str() != role));
    for role in stored {
        if replace {
            let request = UserRevokeRoleRequest { name: name.clone(), role };
            result.check(&subject, target.call(USER_REVOKE_ROLE, &request).await)?;
        } else {
            result.extras.push(format!("{subject} keeps its role `{role}`"));
        }
    }
    for role in &user.roles {
        let request = UserGrantRoleRequest { user: name.clone(), role: role.to_string() };
        let subject = format!("the role `{role}` of {subject}");
        result.check(&subject, target.call(USER_GRANT_ROLE, &request).await)?;
    }
    Ok(result)
}
