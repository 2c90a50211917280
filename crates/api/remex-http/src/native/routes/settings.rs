//! `/v1/settings`: limits, retention and rules for values, which are equal on all nodes.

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
use serde_json::{Map, Value, json};

use super::body;
use crate::conventions::Problem;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::{convert, dry_run, idempotency, violations};

/// The list has only the size of a larger schema, because a hundred of them would make a response of many megabytes.
const LISTED_SCHEMA_BYTES_MAX: usize = 1024;

/// Lists all settings that have a value, and with `describe` the definitions of all settings.
pub(crate) async fn list(Extension(call): Extension<Call>, uri: Uri) -> HandlerResult {
    let query = Query::parse(uri.query(), &["describe", "pretty"])?;
    let settings = call.settings().await?;
    let of_prefix = |prefix: &Bytes| {
        let values = settings.all().filter(|(other, ..)| *other == prefix);
        let value = |(_, it, value): (_, SettingId, _)| {
            (it.name().to_owned(), listed_json(&settings, it, prefix, value))
        };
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
    json!({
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
        let change = parse_change(setting, prefix.clone(), &json.to_string())?;
        *json = changed_json(&change);
        changes.push(change);
    }
    set(&call, &parts, changes.clone()).await?;
    if let Some(rule) = changes.iter().find(|change| change.setting.is_value_rule()) {
        values.insert("violations".to_owned(), json!(violations::find_after(&call, rule).await));
    }
    Ok(response::json(StatusCode::OK, &values, is_pretty))
}

/// Parses a value, which may be in a JSON string.
fn parse_change(setting: SettingId, prefix: Bytes, text: &str) -> Result<SettingChange, Error> {
    let unquoted = serde_json::from_str::<String>(text);
    SettingChange::parse(setting, prefix, unquoted.as_deref().unwrap_or(text.trim_matches('"')))
}

/// Shows, changes or removes the value of one setting.
pub(crate) async fn one(
    Extension(call): Extension<Call>,
    Path(name): Path<String>,
    parts: Parts,
    body: Body,
) -> HandlerResult {
    let setting = SettingId::from_name(&name)?;
    let known: &[_] = match parts.method {
        Method::PUT => &["prefix", "dry_run", "cursor", "pretty"],
        Method::DELETE => &["prefix", "dry_run", "pretty"],
        _ => &["prefix", "pretty"],
    };
    let query = Query::parse(parts.uri.query(), known)?;
    let is_pretty = query.flag("pretty")?;
    let prefix = Bytes::copy_from_slice(query.text("prefix").unwrap_or_default().as_bytes());
    let change = match parts.method {
        Method::DELETE => SettingChange::new(setting, prefix, None),
        Method::PUT => {
            let text = body::bytes(&call, &parts, body).await?;
            parse_change(setting, prefix, str::from_utf8(&text).unwrap_or_default().trim())?
        }
        _ => {
            let settings = call.settings().await?;
            let value =
                stored_json(&settings, setting, &prefix, stored(&settings, setting, &prefix)?);
            return Ok(response::json(
                StatusCode::OK,
                &json!({ "name": name, "value": value }),
                is_pretty,
            ));
        }
    };
    if query.flag("dry_run")? {
        let command = ExtendedCommand::change_settings(vec![change.clone()], None);
        let mut body = dry_run::describe(&call, command, false).await?;
        body.violations = violations::find(&call, &change, query.text("cursor")).await?;
        return Ok(dry_run::respond(body, is_pretty));
    }
    if query.text("cursor").is_some() {
        let error = Error::new(ErrorCode::BadRequest, "only a dry run can have a `cursor`");
        return Err(error.hint(for_http("add the parameter `dry_run`")).into());
    }
    set(&call, &parts, vec![change.clone()]).await?;
    if change.value.is_none() {
        return Ok(response::empty(StatusCode::NO_CONTENT));
    }
    let mut body = json!({ "name": name, "value": changed_json(&change) });
    if let Some(violations) = violations::find_after(&call, &change).await {
        body["violations"] = json!(violations);
    }
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

fn stored(settings: &ClusterSettings, setting: SettingId, prefix: &Bytes) -> Result<u64, Error> {
    settings.stored(setting, prefix).ok_or_else(|| {
        let detail = match prefix.is_empty() {
            true => format!("`{}` has no value in this cluster", setting.name()),
            false => format!("`{}` has no value for this prefix", setting.name()),
        };
        let has_option = !setting.is_value_rule() && !setting.is_text();
        let fallback = if has_option { "each node uses its own option; " } else { "" };
        Error::new(ErrorCode::NotFound, detail)
            .hint(for_http(format!("{fallback}for all stored values, send GET /v1/settings")))
    })
}

async fn set(call: &Call, parts: &Parts, changes: Vec<SettingChange>) -> Result<(), Problem> {
    let request_key = idempotency::request_key(&parts.headers)?;
    let command = ExtendedCommand::change_settings(changes, request_key);
    convert::written(call.write_extended(command).await?, &[]).map(drop)
}

fn listed_json(
    settings: &ClusterSettings,
    setting: SettingId,
    prefix: &Bytes,
    value: u64,
) -> Value {
    let schema_bytes = settings.value_rules().schema_text(prefix).map_or(0, Bytes::len);
    if setting == SettingId::VALUE_SCHEMA && schema_bytes > LISTED_SCHEMA_BYTES_MAX {
        return format!("{schema_bytes} bytes").into();
    }
    stored_json(settings, setting, prefix, value)
}

/// A schema or a list is a string, because released clients expect no other values than strings and numbers.
fn stored_json(
    settings: &ClusterSettings,
    setting: SettingId,
    prefix: &Bytes,
    value: u64,
) -> Value {
    match settings.text(setting, prefix) {
        Some(text) => String::from_utf8_lossy(&text).into(),
        None => value_json(setting, value),
    }
}

fn changed_json(change: &SettingChange) -> Value {
    if change.has_text() {
        return String::from_utf8_lossy(&change.text).into();
    }
    change.value.map(|value| value_json(change.setting, value)).into()
}

/// Returns a number, a name, or text with a unit.
fn value_json(setting: SettingId, value: u64) -> Value {
    let text = setting.format(value);
    text.parse::<u64>().map_or(Value::String(text), Value::from)
}
