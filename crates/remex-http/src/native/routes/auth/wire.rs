//! Bodies of the requests and responses under `/v1/auth`.

use remex_model::auth::{Name, Permission, Rules, Token, TokenHash, User, Verb};
use remex_model::{Error, ErrorCode, Key, KeyRange, units};
use serde::Deserialize;
use serde_json::{Value, json};

/// Longest time to live of a token, in days.
pub(super) const TOKEN_DAYS_MAX: u64 = 3650;
pub(super) const DAY_MS: u64 = 86_400_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Login {
    pub(super) user: String,
    pub(super) password: String,
    pub(super) ttl: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewToken {
    pub(super) user: String,
    pub(super) ttl: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewUser {
    pub(super) name: String,
    pub(super) password: Option<String>,
    #[serde(default)]
    pub(super) roles: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewPassword {
    pub(super) password: String,
    pub(super) current_password: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewRole {
    pub(super) name: String,
}

/// Verbs and keys. Only a check has a user.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Access {
    pub(super) user: Option<String>,
    pub(super) verb: String,
    key: Option<String>,
    prefix: Option<String>,
    start: Option<String>,
    end: Option<String>,
}

impl Access {
    pub(super) fn range(&self) -> Result<KeyRange, Error> {
        match (&self.key, &self.prefix, &self.start, &self.end) {
            (Some(key), None, None, None) if !key.is_empty() => {
                Ok(KeyRange::single(&Key::from(key)))
            }
            (None, Some(prefix), None, None) => Ok(KeyRange::prefix(prefix.clone())),
            (None, None, Some(start), end) => {
                Ok(KeyRange { start: start.clone().into(), end: end.clone().map(Into::into) })
            }
            _ => Err(Error::new(
                ErrorCode::BadRequest,
                "the request must name one key, one prefix or one range",
            )
            .hint("the body needs `key`, or `prefix`, or `start` with an optional `end`")),
        }
    }

    pub(super) fn permissions(&self) -> Result<Vec<Permission>, Error> {
        if self.user.is_some() {
            return Err(Error::new(
                ErrorCode::BadRequest,
                "a permission applies to all users of its role",
            )
            .hint("omit `user`"));
        }
        let permission = |verb| Ok(Permission { verb: Verb::parse(verb)?, range: self.range()? });
        self.verb.splitn(Verb::ALL.len(), ',').map(permission).collect()
    }
}

/// Parses the time to live of a token.
pub(super) fn ttl_ms(text: &str, days_max: u64) -> Result<u64, Error> {
    let ms =
        units::positive_duration(text).ok().and_then(|ttl| u64::try_from(ttl.as_millis()).ok());
    ms.filter(|ms| *ms <= days_max * DAY_MS).ok_or_else(|| {
        let detail = format!("the time to live `{text}` is not a time from 1ms to {days_max}d");
        Error::new(ErrorCode::BadRequest, detail).hint("use a time such as 8h or 7d")
    })
}

pub(super) fn status(rules: &Rules) -> Value {
    json!({ "enabled": rules.is_enabled, "auth_revision": rules.revision })
}

pub(super) fn user(name: &Name, user: &User) -> Value {
    let roles: Vec<_> = user.roles.iter().map(Name::as_str).collect();
    json!({ "name": name.as_str(), "roles": roles, "has_password": user.password.is_some() })
}

pub(super) fn role(name: &Name, permissions: &[Permission]) -> Value {
    json!({ "name": name.as_str(), "permissions": permissions.iter().map(permission).collect::<Value>() })
}

pub(super) fn permission(permission: &Permission) -> Value {
    let Permission { verb, range } = permission;
    let start = String::from_utf8_lossy(&range.start);
    let mut body = if range.as_key().is_some() {
        json!({ "key": start })
    } else if *range == KeyRange::prefix(range.start.clone()) {
        json!({ "prefix": start })
    } else {
        json!({ "start": start, "end": range.end.as_deref().map(String::from_utf8_lossy) })
    };
    body["verb"] = verb.as_str().into();
    body["description"] = permission.to_string().into();
    body
}

pub(super) fn token(hash: &TokenHash, token: &Token) -> Value {
    let time =
        |ms: u64| Some(jiff::Timestamp::from_millisecond(ms.try_into().ok()?).ok()?.to_string());
    json!({
        "id": format!("{:016x}", hash.id()),
        "user": token.user.as_str(),
        "created": time(token.created_ms),
        "expires": time(token.expires_ms),
        "login": token.is_login,
    })
}
