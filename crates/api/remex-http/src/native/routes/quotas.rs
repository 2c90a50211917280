//! `/v1/quotas`: limits for users and prefixes.

use axum::Extension;
use axum::body::Body;
use axum::extract::{Path, State};
use http::request::Parts;
use http::{StatusCode, Uri};
use remex_input::hint::for_http;
use remex_model::auth::Name;
use remex_model::quota::{Quota, QuotaUsage, Resource, Scope};
use remex_model::{AdminWrite, Command, Error, ErrorCode, Write};
use remex_ops::Call;
use remex_ops::json::Plain;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use super::body;
use crate::native::response::{self, HandlerResult};
use crate::native::state::Shared;
use crate::native::{convert, dry_run, idempotency, precondition};

const HINT: &str = r#"send `user` or `prefix`, and any of `bytes`, `keys`, `leases`, `rate` and `watches`: {"prefix":"app/","bytes":"1GiB"}"#;

pub(crate) async fn list(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    uri: Uri,
) -> HandlerResult {
    let quotas: Vec<Value> =
        shared.admin().quotas(&call.context()).await?.iter().map(usage_json).collect();
    response::info(&uri, &json!({ "quotas": quotas }))
}

pub(crate) async fn get(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    Path(name): Path<String>,
    uri: Uri,
) -> HandlerResult {
    let is_pretty = response::is_pretty(&uri)?;
    let found = shared
        .admin()
        .quotas(&call.context())
        .await?
        .into_iter()
        .find(|it| it.quota.name.as_str() == name);
    let found = found.ok_or_else(|| {
        Error::new(ErrorCode::NotFound, format!("the quota `{name}` does not exist"))
            .hint(for_http("list the quotas: GET /v1/quotas"))
    })?;
    Ok(response::json(StatusCode::OK, &usage_json(&found), is_pretty))
}

pub(crate) async fn set(
    Extension(call): Extension<Call>,
    Path(name): Path<String>,
    parts: Parts,
    body: Body,
) -> HandlerResult {
    let (is_dry_run, is_pretty) = dry_run::switches(parts.uri.query())?;
    let json: Box<RawValue> =
        body::json(&call, &parts, body, HINT).await?.ok_or_else(|| body::missing(HINT))?;
    body::parse::<Plain>(json.get().as_bytes(), HINT)?;
    let fields = body::parse(json.get().as_bytes(), HINT)?;
    let quota = parse(Name::new(&name)?, fields)?;
    let command = command(&parts, AdminWrite::SetQuota(quota.clone()))?;
    if is_dry_run {
        return dry_run::write(&call, command.into(), false, is_pretty).await;
    }
    convert::written(call.write(command).await?, &[])?;
    Ok(response::json(StatusCode::OK, &quota_json(&quota), is_pretty))
}

pub(crate) async fn remove(
    Extension(call): Extension<Call>,
    Path(name): Path<String>,
    parts: Parts,
) -> HandlerResult {
    let (is_dry_run, is_pretty) = dry_run::switches(parts.uri.query())?;
    let command = command(&parts, AdminWrite::RemoveQuota(Name::new(&name)?))?;
    if is_dry_run {
        return dry_run::write(&call, command.into(), false, is_pretty).await;
    }
    convert::written(call.write(command).await?, &[])?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

fn command(parts: &Parts, write: AdminWrite) -> Result<Command, Error> {
    precondition::none(&parts.headers)?;
    let request_key = idempotency::request_key(&parts.headers)?;
    Ok(Command { request_key, writes: vec![Write::Admin(Box::new(write))], ..Command::default() })
}

fn parse(name: Name, mut fields: Map<String, Value>) -> Result<Quota, Error> {
    let invalid = |detail: &str| Error::new(ErrorCode::BadRequest, detail).hint(HINT);
    fields.retain(|_, value| !value.is_null());
    let scope = match (fields.remove("user"), fields.remove("prefix")) {
        (Some(Value::String(user)), None) => Scope::User(Name::new(&user)?),
        (None, Some(Value::String(prefix))) => Scope::Prefix(prefix.into()),
        _ => return Err(invalid("a quota needs either `user` or `prefix` as text")),
    };
    let mut limits = [None; 5];
    for (field, value) in fields {
        let resource = Resource::ALL.into_iter().find(|it| it.name() == field);
        let resource =
            resource.ok_or_else(|| invalid(&format!("the field `{field}` is unknown")))?;
        let limit = resource.unit().parse(value.to_string().trim_matches('"'));
        limits[resource as usize] =
            Some(limit.map_err(|reason| invalid(&format!("`{field}` is {value}: {reason}")))?);
    }
    Ok(Quota { name, scope, limits })
}

fn amounts_json(amounts: [Option<u64>; 5]) -> Value {
    Resource::ALL
        .into_iter()
        .zip(amounts)
        .filter_map(|(it, amount)| Some((it.name(), amount?)))
        .collect()
}

fn quota_json(quota: &Quota) -> Value {
    let mut json = amounts_json(quota.limits);
    json["name"] = quota.name.as_str().into();
    match &quota.scope {
        Scope::Prefix(prefix) => json["prefix"] = String::from_utf8_lossy(prefix).into(),
        Scope::User(user) => json["user"] = user.as_str().into(),
    }
    json
}

fn usage_json(usage: &QuotaUsage) -> Value {
    let mut json = quota_json(&usage.quota);
    json["usage"] = amounts_json(usage.used);
    json["counting"] = usage.is_counting.into();
    json
}
