//! Reads the users and roles of etcd, and creates them in Remex.

use std::io;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;

use super::Error;
use super::bolt::Database;
use super::link::Link;
use super::snapshot::decode;
use crate::proto::method::{ROLE_ADD, ROLE_GRANT_PERMISSION, USER_ADD, USER_GRANT_ROLE};
use crate::proto::{
    NameRequest, Permission, RoleGrantPermissionRequest, UserAddOptions, UserAddRequest,
    UserGrantRoleRequest,
};
use crate::status::{Code, Status};

#[derive(Clone, Message)]
struct User {
    #[prost(string, tag = 1)]
    name: String,
    /// A hash of bcrypt. Empty for a user without a password.
    #[prost(bytes = "vec", tag = 2)]
    password: Vec<u8>,
    #[prost(string, repeated, tag = 3)]
    roles: Vec<String>,
    #[prost(message, optional, tag = 4)]
    options: Option<UserAddOptions>,
}

#[derive(Clone, Message)]
struct Role {
    #[prost(string, tag = 1)]
    name: String,
    #[prost(message, repeated, tag = 2)]
    permissions: Vec<Permission>,
}

#[derive(Debug, Default)]
pub(super) struct Accounts {
    pub(super) is_enabled: bool,
    users: Vec<User>,
    roles: Vec<Role>,
}

/// What has happened to the users and roles of etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportedAccounts {
    /// Number of users that were added.
    pub users: u64,
    /// Number of roles that were added or extended.
    pub roles: u64,
    /// One sentence for each user, role or permission that was not imported.
    pub omissions: Vec<String>,
}

impl ImportedAccounts {
    /// Returns whether a request has succeeded, and notes a refusal.
    fn check<T>(&mut self, subject: &str, result: Result<T, Status>) -> Result<bool, Error> {
        let Err(status) = result else { return Ok(true) };
        if status == Status::ROLE_EXISTS {
            return Ok(true);
        }
        let reason = match status.code() {
            _ if status == Status::USER_EXISTS => "it already exists, and keeps its password",
            Code::Unavailable | Code::Unauthenticated | Code::PermissionDenied => {
                return Err(Error::Target(status));
            }
            _ => status.message(),
        };
        self.omissions.push(format!("{subject} was not imported: {reason}"));
        Ok(status == Status::USER_EXISTS)
    }
}

impl Accounts {
    pub(super) fn read(database: &Database<'_>) -> io::Result<Self> {
        let mut accounts = Self::default();
        database.visit("auth", &mut |entry| {
            accounts.is_enabled |= entry.key == b"authEnabled" && entry.value != [0];
            Ok(())
        })?;
        database
            .visit("authUsers", &mut |it| decode(it.value).map(|it| accounts.users.push(it)))?;
        database
            .visit("authRoles", &mut |it| decode(it.value).map(|it| accounts.roles.push(it)))?;
        Ok(accounts)
    }

    /// Adds the roles and the users. Those that exist get the additional permissions and roles.
    pub(super) async fn import(&self, target: &mut Link) -> Result<ImportedAccounts, Error> {
        let mut result = ImportedAccounts::default();
        for Role { name, permissions } in &self.roles {
            let added = target.call(ROLE_ADD, &NameRequest { name: name.clone() }).await;
            if !result.check(&format!("the role `{name}`"), added)? {
                continue;
            }
            result.roles += 1;
            // The role root allows everything.
            for permission in permissions.iter().filter(|_| name != "root") {
                let key = permission.key.escape_ascii();
                let subject = format!("the permission of the role `{name}` for `{key}`");
                let request = RoleGrantPermissionRequest {
                    name: name.clone(),
                    perm: Some(permission.clone()),
                };
                result.check(&subject, target.call(ROLE_GRANT_PERMISSION, &request).await)?;
            }
        }
        for User { name, password, roles, options } in &self.users {
            let no_password =
                password.is_empty() || options.as_ref().is_some_and(|it| it.no_password);
            let request = UserAddRequest {
                name: name.clone(),
                password: String::new(),
                options: Some(UserAddOptions { no_password }),
                hashed_password: if no_password {
                    String::new()
                } else {
                    STANDARD.encode(password)
                },
            };
            let added = target.call(USER_ADD, &request).await;
            result.users += u64::from(added.is_ok());
            if !result.check(&format!("the user `{name}`"), added)? {
                continue;
            }
            for role in roles {
                let request = UserGrantRoleRequest { user: name.clone(), role: role.clone() };
                let subject = format!("the role `{role}` of the user `{name}`");
                result.check(&subject, target.call(USER_GRANT_ROLE, &request).await)?;
            }
        }
        Ok(result)
    }
}
