//! `GET /v1/kube/objects`: objects as `kubectl get` shows them.

use axum::Extension;
use http::StatusCode;
use http::request::Parts;
use remex_kube::read::{self, Shown};
use remex_kube::{ObjectId, Selector, View};
use remex_model::{Consistency, Error, ErrorCode, KeyRange, List};
use remex_ops::{Call, history};
use serde::Serialize;
use serde_json::value::RawValue;

use crate::native::cursor::Cursor;
use crate::native::history::request;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::wire::KeyBody;
use crate::native::{convert, objects};

const PARAMETERS: [&str; 13] = [
    "kind",
    "name",
    "namespace",
    "etcd_prefix",
    "key",
    "at",
    "show_secrets",
    "managed_fields",
    "without_status",
    "limit",
    "cursor",
    "consistency",
    "pretty",
];

/// A page of objects, in the order of their keys.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ObjectPageBody<'a> {
    revision: u64,
    items: Vec<DecodedObjectBody<'a>>,
    /// The cursor of the next page.
    next: Option<String>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct DecodedObjectBody<'a> {
    key: KeyBody<'a>,
    mod_revision: u64,
    kind: Option<&'a str>,
    /// `decoded`, `encrypted` or `damaged`. In the last two cases, `object` only describes the value.
    state: &'static str,
    /// Whether the values of a Secret are replaced.
    masked: bool,
    #[cfg_attr(test, schema(value_type = Value))]
    object: &'a RawValue,
    yaml: &'a str,
}

impl<'a> From<&'a Shown> for DecodedObjectBody<'a> {
    fn from(object: &'a Shown) -> Self {
        Self {
            key: KeyBody(&object.key),
            mod_revision: object.mod_revision.get(),
            kind: object.kind.as_deref(),
            state: object.state.as_str(),
            masked: object.is_masked,
            object: &object.json,
            yaml: &object.yaml,
        }
    }
}

/// What a request asks for.
enum Subject {
    Key,
    Object(ObjectId),
    Resource,
}

pub(crate) async fn get(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let query = Query::parse_binary(parts.uri.query(), &PARAMETERS, &["key"])?;
    let (consistency, is_pretty) = (convert::consistency(&query)?, query.flag("pretty")?);
    let mut view = View::of_kubectl(query.flag("show_secrets")?);
    view.managed_fields = query.flag("managed_fields")?;
    view.status = !query.flag("without_status")?;
    let mut list =
        List { limit: convert::page_limit(&query, &call.service().limits())?, ..List::default() };
    let mut subject = Subject::Resource;
    if let Some(cursor) = query.text("cursor") {
        let Cursor { revision, range, after, .. } = Cursor::from_text(cursor)?;
        (list.range, list.after, list.options.at) = (range, Some(after), Some(revision));
    } else {
        (subject, list.range) = select(&call, &query, consistency).await?;
        if let Some(moment) = request::moment(&query, "at")? {
            list.options.at =
                Some(history::resolve(&call, &list.range, moment, consistency).await?);
        }
    }
    let mut page = read::page(&call, list.clone(), view, consistency).await?;
    let revision = page.revision;
    let absent = |what: &str| {
        Error::new(ErrorCode::KeyNotFound, format!("{what} does not exist at revision {revision}"))
    };
    match subject {
        Subject::Key if page.objects.is_empty() => {
            return Err(absent("the key").hint("GET /v1/history/{key} lists its revisions").into());
        }
        Subject::Object(id) if page.objects.is_empty() => {
            let place = id.namespace.as_ref().map(|it| format!(" in the namespace {it}"));
            let error = absent(&format!("{id}{}", place.unwrap_or_default()));
            return Err(error.hint("GET /v1/kube/log shows whether it was deleted").into());
        }
        // Any key can be asked for, so another format is no damage.
        Subject::Key => page.objects.retain(|object| !object.is_foreign),
        Subject::Object(_) | Subject::Resource => {}
    }
    let next = page.objects.last().filter(|_| page.has_more).map(|last| {
        Cursor {
            revision,
            count: None,
            range: list.range,
            order: list.order,
            after: last.key.clone(),
        }
        .to_text()
    });
    let items = page.objects.iter().map(DecodedObjectBody::from).collect();
    let body = ObjectPageBody { revision: revision.get(), items, next };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

async fn select(
    call: &Call,
    query: &Query<'_>,
    consistency: Consistency,
) -> Result<(Subject, KeyRange), Error> {
    let selector = objects::selector(query);
    match request::range(query, None)? {
        Some(range) if selector == Selector::default() => Ok((Subject::Key, range)),
        None if selector.kind.is_some() => {
            let selection = selector.resolve(call, consistency).await?;
            Ok((selection.object().map_or(Subject::Resource, Subject::Object), selection.range()))
        }
        _ => Err(Error::new(
            ErrorCode::BadRequest,
            "the request must select either by `kind` or by `key`",
        )
        .hint("send GET /v1/kube/objects?kind=deployment&namespace=shop&name=web")),
    }
}
