//! [`Target`]: what the URL of a request for users, roles or tokens says.

use http::request::Parts;
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode};

use crate::native::path::{self, Pattern};
use crate::native::query::Query;
use crate::parse::{PlusSign, decode};

pub(super) struct Target {
    /// The decoded placeholders of the path, or the parameters `user_name` and `role_name` that replace them.
    pub(super) placeholders: Vec<String>,
    pub(super) is_dry_run: bool,
    pub(super) is_pretty: bool,
}

impl Target {
    pub(super) fn parse(parts: &Parts, has_dry_run: bool) -> Result<Self, Error> {
        let pattern = parts.extensions.get::<Pattern>().map_or("", |it| it.0);
        let names = pattern.split(['{', '}']).skip(1).step_by(2);
        let mut known = if has_dry_run { vec!["dry_run", "pretty"] } else { vec!["pretty"] };
        known.extend(names.clone().filter_map(find_parameter));
        let query = Query::parse(parts.uri.query(), &known)?;
        let mut placeholders = Vec::new();
        for (name, encoded) in names.zip(path::placeholders(parts)) {
            let bytes = match find_parameter(name) {
                Some(parameter) => path::name_or_parameter(encoded, parameter, &query)?,
                None => decode(encoded, PlusSign::Literal)?,
            };
            // A lossy conversion could name another user.
            let text = String::from_utf8(bytes.into_owned()).map_err(|_invalid| {
                Error::new(ErrorCode::BadRequest, format!("the {name} in the path is not UTF-8"))
                    .hint(for_http("percent-encode its text as UTF-8"))
            })?;
            placeholders.push(text);
        }
        Ok(Self {
            placeholders,
            is_dry_run: query.flag("dry_run")?,
            is_pretty: query.flag("pretty")?,
        })
    }
}

/// Returns the parameter that can replace a placeholder.
fn find_parameter(placeholder: &str) -> Option<&'static str> {
    match placeholder {
        "user" => Some("user_name"),
        "role" => Some("role_name"),
        _ => None,
    }
}
