//! `GET /v1/kube/objects`: objects as `kubectl get` shows them.

use axum::Extension;
use http::StatusCode;
use http::request::Parts;
use remex_input::hint::for_http;
use remex_kube::read::{self, Shown};
use remex_kube::{Part, Selection, Selector, View};
use remex_model::{Consistency, Error, ErrorCode, KeyRange, List, Revision};
use remex_ops::{Call, history};
use serde::Serialize;
use serde_json::value::RawValue;

use crate::native::cursor::Cursor;
use crate::native::history::request;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::wire::KeyBody;
use crate::native::{convert, objects};

/// The parameters besides those of the selector.
const PARAMETERS: &[&str] = &[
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
    /// Names the kinds that are left out, because only the others still have the revision.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<&'a str>,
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

pub(crate) async fn get(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let known = [objects::SELECTOR_PARAMETERS, PARAMETERS].concat();
    let query = Query::parse_binary(parts.uri.query(), &known, &["key"])?;
    let is_pretty = query.flag("pretty")?;
    let (request, range) = Box::pin(parse_request(&call, &query)).await?;
    let selection = request.selection.clone();
    let is_first = request.after.is_none();
    let mut page = Box::pin(read::page(&call, request)).await?;
    let revision = page.revision;
    if is_first && selection.parts.is_empty() {
        if page.objects.is_empty() {
            let error = absent("the key", revision);
            return Err(error.hint(for_http("GET /v1/history/{key} lists its revisions")).into());
        }
        // Any key can be asked for, so another format is no damage.
        page.objects.retain(|object| !object.is_foreign);
    } else if is_first {
        Box::pin(check_names(&call, &selection, &page)).await?;
    }
    let order = List::default().order;
    let cursor = page.next.map(|after| Cursor { revision, count: None, range, order, after });
    let items = page.objects.iter().map(DecodedObjectBody::from).collect();
    let notes = page.notes.iter().map(String::as_str).collect();
    let body = ObjectPageBody {
        revision: revision.get(),
        items,
        next: cursor.map(|it| it.to_text()),
        notes,
    };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

/// Also returns the range for the next cursor.
async fn parse_request(call: &Call, query: &Query<'_>) -> Result<(read::Request, KeyRange), Error> {
    let consistency = convert::consistency(query)?;
    let mut view = View::of_kubectl(query.flag("show_secrets")?);
    view.managed_fields = query.flag("managed_fields")?;
    view.status = !query.flag("without_status")?;
    let limit = convert::page_limit(query, &call.service().limits())?;
    let mut read = read::Request { limit, view, consistency, ..read::Request::default() };
    let selector = objects::selector(query);
    let cursor = query.text("cursor").map(Cursor::from_text).transpose()?;
    let range = match (&cursor, request::range(query, None)?) {
        (_, None) if selector.kind.is_some() => {
            read.selection = selector.resolve(call, consistency).await?;
            read.selection.range()
        }
        // For one kind without labels, the cursor is enough.
        (Some(cursor), _) => cursor.range.clone(),
        (None, Some(key)) if selector == Selector::default() => key,
        (None, _) => {
            let detail = "the request must select either by `kind` or by `key`";
            return Err(Error::new(ErrorCode::BadRequest, detail).hint(for_http(
                "send GET /v1/kube/objects?kind=deployment&namespace=shop&name=web",
            )));
        }
    };
    let has_kinds = !read.selection.parts.is_empty();
    read.ranges = if has_kinds { read.selection.ranges_of_parts() } else { vec![range.clone()] };
    if let Some(cursor) = cursor {
        read.at = Some(cursor.revision);
        read.after = Some(cursor.after);
    } else if let Some(moment) = request::moment(query, "at")? {
        let has_several = read.selection.parts.len() > 1;
        let lasting = if has_several {
            read.selection.longest_history(call).await?.key
        } else {
            range.clone()
        };
        read.at = Some(history::resolve(call, &lasting, moment, consistency).await?);
    }
    Ok((read, range))
}

/// Fails if the namespace has never existed, or if a named object does not exist at the revision of the page.
async fn check_names(call: &Call, selection: &Selection, page: &read::Page) -> Result<(), Error> {
    if page.objects.is_empty() {
        selection.check_namespace(call).await?;
    }
    let call = call.clone().with_follow_up(true);
    for id in selection.parts.iter().filter_map(Part::object) {
        let range = KeyRange::single(&selection.registry.key(&id));
        let mut list = List { range, limit: 1, keys_only: true, ..List::default() };
        list.options.at = Some(page.revision);
        if call.list(list, Consistency::Stale).await?.items.is_empty() {
            let place = id.namespace.as_ref().map(|it| format!(" in the namespace {it}"));
            let error = absent(&format!("{id}{}", place.unwrap_or_default()), page.revision);
            return Err(error.hint(for_http("GET /v1/kube/log shows whether it was deleted")));
        }
    }
    Ok(())
}

fn absent(what: &str, revision: Revision) -> Error {
    Error::new(ErrorCode::KeyNotFound, format!("{what} does not exist at revision {revision}"))
}
