//! The permissions of the caller, as far as the API shows them.

use std::sync::Arc;

use remex_model::auth::{Name, Need, Permission, Rules, User, Verb};
use remex_model::{Caller, Error, Key, KeyRange};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{items, read, refused};
use crate::session::Session;
use crate::terminal::exit::Failure;

/// The keys of a permission or an operation, as in the API.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(in crate::commands) struct Selected {
    pub(in crate::commands) key: Option<String>,
    pub(in crate::commands) prefix: Option<String>,
    pub(in crate::commands) start: Option<String>,
    end: Option<String>,
}

impl Selected {
    /// Reads the fields of a JSON object that select keys.
    pub(in crate::commands) fn of(object: &Value) -> Self {
        Self::deserialize(object).unwrap_or_default()
    }

    pub(in crate::commands) fn range(&self) -> KeyRange {
        match (&self.key, &self.prefix) {
            (Some(key), _) => KeyRange::single(&Key::from(key)),
            (None, Some(prefix)) => KeyRange::prefix(prefix.clone()),
            (None, None) => KeyRange {
                start: self.start.clone().unwrap_or_default().into(),
                end: self.end.clone().map(Into::into),
            },
        }
    }
}

/// What the user of a command may do.
#[derive(Debug)]
pub(in crate::commands) struct Access {
    /// Contains only this user, with one role that has all permissions of the user.
    rules: Rules,
    caller: Caller,
}

impl Access {
    /// Reads the permissions. The read is linearizable, so it also fails if the cluster has no quorum.
    pub(in crate::commands) async fn read(session: &Session<'_>) -> Result<Self, Failure> {
        if read(session, "/v1/auth/status").await?["enabled"] != true {
            return Ok(Self { rules: Rules::default(), caller: Caller::Anonymous });
        }
        let caller = read(session, "/v1/auth/whoami").await?;
        Self::of(&caller).map_err(refused)
    }

    fn of(caller: &Value) -> Result<Self, Error> {
        let (own, role) = (name(&caller["user"])?, Name::new("own")?);
        let mut user = user(caller)?;
        user.roles.retain(|role| *role == Name::ROOT);
        user.roles.insert(role);
        let mut rules = Rules { is_enabled: true, ..Rules::default() };
        rules.users.insert(own, Arc::new(user));
        rules.roles.insert(role, Arc::new(permissions(caller)?));
        Ok(Self { rules, caller: Caller::Certificate(own) })
    }

    pub(in crate::commands) fn is_enabled(&self) -> bool {
        self.rules.is_enabled
    }

    /// Fails like a node if the user lacks a permission.
    pub(in crate::commands) fn check(&self, need: Need<'_>) -> Result<(), Failure> {
        self.rules.authorize(&self.caller, 0, need).map(drop).map_err(refused)
    }
}

pub(in crate::commands) fn name(text: &Value) -> Result<Name, Error> {
    Name::new(text.as_str().unwrap_or_default())
}

/// Converts a user of the API.
pub(in crate::commands) fn user(object: &Value) -> Result<User, Error> {
    let roles = items(&object["roles"]).iter().map(name).collect::<Result<_, _>>()?;
    Ok(User { id: 0, roles, password: (object["has_password"] == true).then(Default::default) })
}

/// Converts the permissions of a role or a user of the API.
pub(in crate::commands) fn permissions(object: &Value) -> Result<Vec<Permission>, Error> {
    let permission = |it: &Value| {
        let verb = Verb::parse(it["verb"].as_str().unwrap_or_default())?;
        Ok(Permission { verb, range: Selected::of(it).range() })
    };
    items(&object["permissions"]).iter().map(permission).collect()
}
