//! `/v1/kube/log` and `/v1/kube/diff`: what has changed in Kubernetes.

use axum::Extension;
use http::StatusCode;
use http::request::Parts;
use remex_kube::changes::{self, DiffCursor, LogCursor, LogEntry, ObjectChange, Request};
use remex_model::{DecodeError, Decoder, Error, HistoryPosition, Key, Revision};
use remex_ops::Call;
use serde::Serialize;

use crate::native::convert;
use crate::native::cursor::{seal, unseal};
use crate::native::history::request::moment;
use crate::native::history::wire::EndBody;
use crate::native::objects::{ObjectDifferenceBody, ObjectIdBody, selector};
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::routes::history::end_body;
use crate::native::wire::{KeyBody, time_text};

/// The parameters of both paths, without their moments.
const PARAMETERS: &[&str] = &[
    "kind",
    "name",
    "namespace",
    "etcd_prefix",
    "all",
    "show_secrets",
    "limit",
    "cursor",
    "consistency",
    "pretty",
];

/// The first byte of a cursor, which distinguishes it from the cursors of other paths.
const LOG: u8 = b'L';
const DIFF: u8 = b'D';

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
    /// The field manager. Null if Kubernetes has not recorded it, as for a deletion.
    manager: Option<&'a str>,
    /// The user of Remex.
    user: Option<&'a str>,
    #[serde(flatten)]
    change: ChangeBody<'a>,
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
        }
    }
}

impl<'a> From<&'a ObjectChange> for ChangeBody<'a> {
    fn from(ObjectChange { key, id, verb, difference }: &'a ObjectChange) -> Self {
        Self {
            key: KeyBody(key),
            id: id.into(),
            object: id.to_string(),
            change: verb,
            diff: difference.into(),
        }
    }
}

pub(crate) async fn log(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &[PARAMETERS, &["since", "until"]].concat())?;
    let moments = (moment(&query, "since")?, moment(&query, "until")?);
    let cursor = parse_cursor(&query, LOG, |from, revision, after| LogCursor {
        from,
        start: HistoryPosition { revision, after },
    })?;
    let (request, is_pretty) = (parse_request(&call, &query)?, query.flag("pretty")?);
    let page = Box::pin(changes::log(&call, &request, moments, cursor)).await?;
    let body = LogBody {
        revision: page.revision.get(),
        end: end_body(&call, page.end.as_ref()).await,
        items: page.entries.iter().map(EntryBody::from).collect(),
        next: page.next.map(|it| format_cursor(LOG, it.from, it.start.revision, it.start.after)),
        notes: page.notes.into_iter().collect(),
    };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

pub(crate) async fn diff(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &[PARAMETERS, &["from", "to"]].concat())?;
    let moments = (moment(&query, "from")?, moment(&query, "to")?);
    let cursor = parse_cursor(&query, DIFF, |from, to, after| DiffCursor {
        from,
        to,
        after: after.unwrap_or(Key::new("")),
    })?;
    let (request, is_pretty) = (parse_request(&call, &query)?, query.flag("pretty")?);
    let page = Box::pin(changes::diff(&call, &request, moments, cursor)).await?;
    let body = DiffBody {
        from: page.from.get(),
        to: page.to.get(),
        end: end_body(&call, page.end.as_ref()).await,
        items: page.changes.iter().map(ChangeBody::from).collect(),
        next: page.next.map(|it| format_cursor(DIFF, it.from, it.to, Some(it.after))),
        notes: page.notes.into_iter().collect(),
    };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

fn parse_request(call: &Call, query: &Query<'_>) -> Result<Request, Error> {
    Ok(Request {
        selector: selector(query),
        shows_all: query.flag("all")?,
        shows_secrets: query.flag("show_secrets")?,
        limit: convert::page_limit(query, &call.service().limits())?,
        consistency: convert::consistency(query)?,
    })
}

fn format_cursor(tag: u8, from: Revision, to: Revision, after: Option<Key>) -> String {
    seal(|encoder| {
        encoder.u8(tag);
        encoder.u64(from.get());
        encoder.u64(to.get());
        encoder.option(after, |encoder, key| encoder.bytes(key.as_bytes()));
    })
}

/// `create` gets the arguments of [`format_cursor`].
fn parse_cursor<T>(
    query: &Query<'_>,
    tag: u8,
    create: impl FnOnce(Revision, Revision, Option<Key>) -> T,
) -> Result<Option<T>, Error> {
    let decode = |decoder: &mut Decoder| -> Result<T, DecodeError> {
        decoder.version("cursor", &[tag])?;
        let (from, to) = (Revision(decoder.u64("from")?), Revision(decoder.u64("to")?));
        Ok(create(from, to, decoder.option("after", Decoder::bytes)?.map(Key::new)))
    };
    query.text("cursor").map(|text| unseal(text, decode)).transpose()
}
