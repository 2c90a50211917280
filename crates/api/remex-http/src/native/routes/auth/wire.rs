//! Bodies of the requests under `/v1/auth`.

use remex_input::hint::for_http;
use remex_model::auth::{Permission, Verb};
use remex_model::{Error, ErrorCode, Key, KeyRange, units};
use serde::Deserialize;

/// Longest time to live of a token, in days.
pub(super) const TOKEN_DAYS_MAX: u64 = 3650;
pub(super) const DAY_MS: u64 = 86_400_000;

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Login {
    #[cfg_attr(test, schema(examples("ada")))]
    pub(super) user: String,
    #[cfg_attr(test, schema(examples("only an example")))]
    pub(super) password: String,
    #[cfg_attr(test, schema(examples("12h")))]
    pub(super) ttl: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct NewToken {
    #[cfg_attr(test, schema(examples("ada")))]
    pub(super) user: String,
    #[cfg_attr(test, schema(examples("90d")))]
    pub(super) ttl: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct NewUser {
    #[cfg_attr(test, schema(examples("ada")))]
    pub(super) name: String,
    pub(super) password: Option<String>,
    #[serde(default)]
    pub(super) roles: Vec<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct NewPassword {
    #[cfg_attr(test, schema(examples("only an example")))]
    pub(super) password: String,
    pub(super) current_password: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct NewRole {
    #[cfg_attr(test, schema(examples("app")))]
    pub(super) name: String,
}

/// Verbs and keys. Only a check has a user.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(examples(
    json!({"verb": "read", "prefix": "app/"}),
    json!({"user": "ada", "verb": "read", "key": "app/config"}),
)))]
#[serde(deny_unknown_fields)]
pub(crate) struct Access {
    pub(super) user: Option<String>,
    /// `read`, `write` or `admin`. A grant or a revoke can have several, separated by commas.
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
            .hint(for_http(
                "the body needs `key`, or `prefix`, or `start` with an optional `end`",
            ))),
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
