//! The table of users, roles and tokens.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Name, PasswordHash, Permission, TokenHash};
use crate::{Error, ErrorCode, LogTime};

/// The users, roles and tokens of a cluster. A change copies the maps, and the copies share their entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// Number of changes so far. It is independent of the revision of the store.
    pub revision: u64,
    /// Whether requests need credentials. Otherwise credentials only name the caller.
    pub is_enabled: bool,
    /// The users.
    pub users: BTreeMap<Name, Arc<User>>,
    /// The permissions of each role, without the built-in role [`Name::ROOT`].
    pub roles: BTreeMap<Name, Arc<Vec<Permission>>>,
    /// The tokens. Each change of the rules removes the expired tokens.
    pub tokens: BTreeMap<TokenHash, Arc<Token>>,
}

/// A person or a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The revision of the rules that added the user. A later user with the same name has another id.
    pub id: u64,
    /// The roles of the user.
    pub roles: BTreeSet<Name>,
    /// The password, with the revision of the rules that has set it.
    pub password: Option<(u64, PasswordHash)>,
}

/// A token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// The user that the token stands for.
    pub user: Name,
    /// Time of the creation, in milliseconds since 1970.
    pub created_ms: u64,
    /// The token is valid before this time, in milliseconds since 1970.
    pub expires_ms: u64,
    /// Whether the user got the token for a password.
    pub is_login: bool,
}

impl Token {
    /// Returns the time before which the token is valid.
    pub fn expires(&self) -> LogTime {
        LogTime::from_stored_ms(self.expires_ms)
    }
}

impl User {
    /// Returns whether the user has the role that allows everything.
    pub fn is_root(&self) -> bool {
        self.roles.contains(&Name::ROOT)
    }
}

impl Rules {
    /// Returns whether the user with this [id](User::id) still exists.
    #[doc(hidden)]
    pub fn has_user_id(&self, id: u64) -> bool {
        self.users.values().any(|user| user.id == id)
    }

    /// Returns a user.
    ///
    /// # Errors
    /// [`ErrorCode::NotFound`].
    pub fn user(&self, name: &Name) -> Result<&User, Error> {
        self.users.get(name).map(|user| &**user).ok_or_else(|| not_found("user", name.as_str()))
    }

    /// Returns the stored permissions of a role. The role root has none.
    ///
    /// # Errors
    /// [`ErrorCode::NotFound`].
    pub fn role(&self, name: &Name) -> Result<&[Permission], Error> {
        match self.roles.get(name) {
            Some(permissions) => Ok(permissions),
            None if *name == Name::ROOT => Ok(&[]),
            None => Err(not_found("role", name.as_str())),
        }
    }

    /// Returns all permissions of a user, each with its role.
    pub fn permissions<'a>(
        &'a self,
        user: &'a User,
    ) -> impl Iterator<Item = (&'a Name, &'a Permission)> {
        let roles = user.roles.iter().filter_map(|role| self.roles.get_key_value(role));
        roles.flat_map(|(role, permissions)| permissions.iter().map(move |it| (role, it)))
    }

    pub(super) fn find_token(&self, id: u64) -> Option<(&TokenHash, &Arc<Token>)> {
        let mut first = [0; 32];
        first[..8].copy_from_slice(&id.to_be_bytes());
        self.tokens.range(TokenHash(first)..).next().filter(|(hash, _)| hash.id() == id)
    }
}

pub(super) fn not_found(kind: &str, name: &str) -> Error {
    Error::new(ErrorCode::NotFound, format!("the {kind} `{name}` does not exist"))
        .hint(format!("list the {kind}s: remex auth {kind} ls"))
}
