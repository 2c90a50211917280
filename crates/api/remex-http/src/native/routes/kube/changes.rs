//! `/v1/kube/log` and `/v1/kube/diff`: what has changed in Kubernetes.

use axum::Extension;
use http::StatusCode;
use http::request::Parts;
use remex_kube::Noted;
use remex_kube::changes::{self, Folded, LogEntry, ObjectChange, Request, RowOptions};
use remex_model::{Error, Revision};
use remex_ops::Call;
use serde::Serialize;

use super::cursor;
use crate::native::convert;
use crate::native::history::request::moment;
use crate::native::history::wire::EndBody;
use crate::native::objects::{ObjectDifferenceBody, ObjectIdBody, SELECTOR_PARAMETERS, selector};
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::routes::history::end_body;
use crate::native::wire::{KeyBody, time_text};

/// The parameters of both paths, besides those of the selector.
const PARAMETERS: &[&str] =
    &["all", "fold", "show_secrets", "limit", "cursor", "consistency", "pretty"];
const LOG_PARAMETERS: &[&str] = &["since", "until", "deleted", "manager", "after", "cause"];
const DIFF_PARAMETERS: &[&str] = &["from", "to"];

/// A page of the changes of Kubernetes objects, newest first.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeLogPage))]
pub(crate) struct LogBody<'a> {
    /// Revision of the store.
    revision: u64,
    items: Vec<EntryBody<'a>>,
    /// The cursor of the next page.
    next: Option<String>,
    /// Set on the last page if earlier changes are no longer stored.
    end: Option<EndBody<'a>>,
    /// What the page may lack, for people.
    notes: Vec<&'a str>,
}

/// One change of one object. Its difference has no hunks.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeLogEntry))]
struct EntryBody<'a> {
    revision: u64,
    time: Option<String>,
    /// The field manager, or `undo`. Null if Kubernetes has not recorded it, as for a deletion.
    manager: Option<&'a str>,
    /// The user of Remex.
    user: Option<&'a str>,
    #[serde(flatten)]
    change: ChangeBody<'a>,
    /// Only with `fold`, and only if the change has consequences.
    #[serde(skip_serializing_if = "Option::is_none")]
    folded: Option<FoldedBody>,
}

/// The changes of controllers that are folded into a row.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeFolded))]
struct FoldedBody {
    count: u64,
    /// The oldest revision among them and their row.
    first: u64,
    /// The newest revision among them and their row.
    last: u64,
}

impl From<Folded> for FoldedBody {
    fn from(folded: Folded) -> Self {
        Self { count: folded.count, first: folded.first.get(), last: folded.last.get() }
    }
}

/// A page of the objects that differ between two revisions.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeDiffPage))]
pub(crate) struct DiffBody<'a> {
    from: u64,
    to: u64,
    items: Vec<ChangeBody<'a>>,
    /// The cursor of the next page.
    next: Option<String>,
    /// Set if the request is for the last change, and that is no longer stored.
    end: Option<EndBody<'a>>,
    /// What the page may lack, for people.
    notes: Vec<&'a str>,
}

/// How one object has changed.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeChange))]
struct ChangeBody<'a> {
    key: KeyBody<'a>,
    #[serde(flatten)]
    id: ObjectIdBody<'a>,
    /// Kind and name, such as `deployment/web`.
    object: String,
    /// `created`, `changed` or `deleted`.
    change: &'static str,
    diff: ObjectDifferenceBody<'a>,
}

impl<'a> From<&'a LogEntry> for EntryBody<'a> {
    fn from(entry: &'a LogEntry) -> Self {
        Self {
            revision: entry.revision.get(),
            time: entry.time_ms.and_then(time_text),
            manager: entry.manager.as_deref(),
            user: entry.user.as_deref(),
            change: (&entry.change).into(),
            folded: entry.folded.map(FoldedBody::from),
        }
    }
}

impl<'a> From<&'a ObjectChange> for ChangeBody<'a> {
    fn from(ObjectChange { key, id, verb, difference }: &'a ObjectChange) -> Self {
        Self {
            key: KeyBody(key),
            id: id.into(),
            object: id.to_string(),
            change: verb.as_str(),
            diff: difference.into(),
        }
    }
}

pub(crate) async fn log(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let known = [SELECTOR_PARAMETERS, PARAMETERS, LOG_PARAMETERS].concat();
    let query = Query::parse(parts.uri.query(), &known)?;
    let moments = (moment(&query, "since")?, moment(&query, "until")?);
    let cursor = query.text("cursor").map(cursor::parse_log).transpose()?;
    let (request, is_pretty) = (parse_request(&call, &query)?, query.flag("pretty")?);
    let Noted { page, notes } = Box::pin(changes::log(&call, &request, moments, cursor)).await?;
    let body = LogBody {
        revision: page.revision.get(),
        end: end_body(&call, page.end.as_ref()).await,
        items: page.entries.iter().map(EntryBody::from).collect(),
        next: page.next.map(cursor::format_log),
        notes: notes.iter().map(String::as_str).collect(),
    };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

pub(crate) async fn diff(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let known = [SELECTOR_PARAMETERS, PARAMETERS, DIFF_PARAMETERS].concat();
    let query = Query::parse(parts.uri.query(), &known)?;
    let moments = (moment(&query, "from")?, moment(&query, "to")?);
    let cursor = query.text("cursor").map(cursor::parse_diff).transpose()?;
    let (request, is_pretty) = (parse_request(&call, &query)?, query.flag("pretty")?);
    let page = Box::pin(changes::diff(&call, &request, moments, cursor)).await?;
    let body = DiffBody {
        from: page.from.get(),
        to: page.to.get(),
        end: end_body(&call, page.end.as_ref()).await,
        items: page.changes.iter().map(ChangeBody::from).collect(),
        next: page.next.map(cursor::format_diff),
        notes: page.notes.iter().map(String::as_str).collect(),
    };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

fn parse_request(call: &Call, query: &Query<'_>) -> Result<Request, Error> {
    let cause = query.revision("cause")?;
    let rows = RowOptions {
        folds: query.flag("fold")? || cause.is_some(),
        only_deleted: query.flag("deleted")?,
        manager: query.text("manager").map(str::to_owned),
        after: query.number("after")?.map(Revision),
        cause,
    };
    Ok(Request {
        selector: selector(query),
        shows_all: query.flag("all")?,
        shows_secrets: query.flag("show_secrets")?,
        limit: convert::page_limit(query, &call.service().limits())?,
        consistency: convert::consistency(query)?,
        rows,
    })
}
