//! `/v1/settings`: limits and retention, which are equal on all nodes.

use std::collections::{BTreeMap, BTreeSet};

use axum::Extension;
use axum::body::Body;
use axum::extract::Path;
use bytes::Bytes;
use http::request::Parts;
use http::{Method, StatusCode, Uri};
use remex_input::hint::for_http;
use remex_model::{ClusterSettings, Error, ErrorCode, ExtendedCommand, SettingChange, SettingId};
use remex_ops::Call;
use remex_ops::json::Plain;
use serde_json::{Map, Value};

use super::body;
use crate::conventions::Problem;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::{convert, dry_run, idempotency};

const VALUE_HINT: &str = "use a value such as 2h, 16KiB, 1000 or on";

/// Lists all settings that have a value, and with `describe` the definitions of all settings.
pub(crate) async fn list(Extension(call): Extension<Call>, uri: Uri) -> HandlerResult {
    let query = Query::parse(uri.query(), &["describe", "pretty"])?;
    let settings = call.settings().await?;
    let of_prefix = |prefix: &Bytes| {
        let values = settings.all().filter(|(other, ..)| *other == prefix);
        let value =
            |(_, it, value): (_, SettingId, _)| (it.name().to_owned(), value_json(it, value));
        Value::Object(values.map(value).collect())
    };
    let prefixes: BTreeSet<&Bytes> = settings.all().map(|(prefix, ..)| prefix).collect();
    let prefixes: Map<String, Value> = prefixes
        .into_iter()
        .filter(|prefix| !prefix.is_empty())
        .map(|prefix| (String::from_utf8_lossy(prefix).into_owned(), of_prefix(prefix)))
        .collect();
    let settings = of_prefix(&Bytes::new());
    let mut body = BTreeMap::from([("settings", settings), ("prefixes", prefixes.into())]);
    if query.flag("describe")? {
        body.insert("definitions", SettingId::ALL.iter().copied().map(describe).collect());
    }
    Ok(response::json(StatusCode::OK, &body, query.flag("pretty")?))
}

fn describe(setting: SettingId) -> Value {
    let default = Some(setting.default_value()).filter(|value| *value != u64::MAX);
    serde_json::json!({
        "name": setting.name(),
        "description": setting.description(),
        "default": default.map(|value| value_json(setting, value)),
        "for_prefix": setting.allows_prefix(),
    })
}

/// Changes several settings together, or none of them.
pub(crate) async fn change(
    Extension(call): Extension<Call>,
    parts: Parts,
    body: Body,
) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &["prefix", "pretty"])?;
    let is_pretty = query.flag("pretty")?;
    let prefix = Bytes::copy_from_slice(query.text("prefix").unwrap_or_default().as_bytes());
    let body = body::bytes(&call, &parts, body).await?;
    let values = serde_json::from_slice::<Plain>(&body)
        .and_then(|_| serde_json::from_slice::<Map<String, Value>>(&body))
        .ok();
    let mut values = values.filter(|values| !values.is_empty()).ok_or_else(|| {
        Error::new(ErrorCode::BadRequest, "the body is not a JSON object with at least one setting")
            .hint(r#"send names and values, such as {"history-age":"2h","max-txn-ops":64}"#)
    })?;
    let mut changes = Vec::new();
    for (name, json) in &mut values {
        let setting = SettingId::from_name(name).map_err(|mut error| {
            error.code = ErrorCode::BadRequest;
            error
        })?;
        let value = parse_value(setting, json.to_string().trim_matches('"'))?;
        *json = value_json(setting, value);
        changes.push(SettingChange::new(setting, prefix.clone(), Some(value)));
    }
    set(&call, &parts, changes).await?;
    Ok(response::json(StatusCode::OK, &values, is_pretty))
}

fn parse_value(setting: SettingId, text: &str) -> Result<u64, Error> {
    setting.unit().parse(text).map_err(|reason| {
        let detail = format!("`{text}` is not a valid value for `{}`: {reason}", setting.name());
        Error::new(ErrorCode::BadRequest, detail).hint(VALUE_HINT)
    })
}

/// Shows, changes or removes the value of one setting.
pub(crate) async fn one(
    Extension(call): Extension<Call>,
    Path(name): Path<String>,
    parts: Parts,
    body: Body,
) -> HandlerResult {
    let setting = SettingId::from_name(&name)?;
    let is_read = parts.method.is_safe();
    let known: &[_] =
        if is_read { &["prefix", "pretty"] } else { &["prefix", "dry_run", "pretty"] };
    let query = Query::parse(parts.uri.query(), known)?;
    let (prefix, is_pretty) = (query.text("prefix").unwrap_or_default(), query.flag("pretty")?);
    let prefix = Bytes::copy_from_slice(prefix.as_bytes());
    let value = match parts.method {
        Method::DELETE => None,
        Method::PUT => {
            let text = body::bytes(&call, &parts, body).await?;
            let text = std::str::from_utf8(&text).unwrap_or_default().trim().trim_matches('"');
            Some(parse_value(setting, text)?)
        }
        _ => Some(stored(&*call.settings().await?, setting, &prefix)?),
    };
    if !is_read {
        let changes = vec![SettingChange::new(setting, prefix, value)];
        if query.flag("dry_run")? {
            let command = ExtendedCommand::change_settings(changes, None);
            return dry_run::write(&call, command, false, is_pretty).await;
        }
        set(&call, &parts, changes).await?;
    }
    let Some(value) = value else { return Ok(response::empty(StatusCode::NO_CONTENT)) };
    let body = BTreeMap::from([("name", name.into()), ("value", value_json(setting, value))]);
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

fn stored(settings: &ClusterSettings, setting: SettingId, prefix: &Bytes) -> Result<u64, Error> {
    settings.stored(setting, prefix).ok_or_else(|| {
        let detail = match prefix.is_empty() {
            true => format!("`{}` has no value in this cluster", setting.name()),
            false => format!("`{}` has no value for this prefix", setting.name()),
        };
        Error::new(ErrorCode::NotFound, detail).hint(for_http(
            "each node uses its own option; for all stored values, send GET /v1/settings",
        ))
    })
}

async fn set(call: &Call, parts: &Parts, changes: Vec<SettingChange>) -> Result<(), Problem> {
    let request_key = idempotency::request_key(&parts.headers)?;
    let command = ExtendedCommand::change_settings(changes, request_key);
    convert::written(call.write_extended(command).await?, &[]).map(drop)
}

/// Returns a number, or text with a unit.
fn value_json(setting: SettingId, value: u64) -> Value {
    let text = setting.unit().format(value);
    text.parse::<u64>().map_or(Value::String(text), Value::from)
}
