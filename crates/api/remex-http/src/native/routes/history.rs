//! `/v1/history` and `/v1/diff`: the changes of keys, and how two revisions differ.

use axum::Extension;
use axum::extract::Request;
use axum::response::Response;
use http::header::LINK;
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use remex_input::hint::for_http;
use remex_model::{
    Consistency, Error, ErrorCode, Get, HistoryEnd, Key, KeyRange, Limits, Moment, ReadOptions,
};
use remex_ops::diff::{self, Comparison, Pair};
use remex_ops::{Call, history};

use super::body;
use crate::native::history::readable::Forms;
use crate::native::history::wire::{
    ChangeBody, CompareBody, DiffBody, DifferenceBody, EndBody, HistoryBody,
};
use crate::native::history::{position, request};
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::wire::KeyBody;
use crate::native::{convert, path, value};

const HISTORY_PARAMETERS: [&str; 12] = [
    "key",
    "prefix",
    "from",
    "to",
    "limit",
    "cursor",
    "keys",
    "diff",
    "lines",
    "show_secrets",
    "consistency",
    "pretty",
];
const DIFF_PARAMETERS: [&str; 11] = [
    "key",
    "prefix",
    "with",
    "from",
    "to",
    "limit",
    "cursor",
    "lines",
    "show_secrets",
    "consistency",
    "pretty",
];
const COMPARE_HINT: &str = r#"the body is {"key":"app/config","from":41,"text":"the new value"}"#;

/// The parameters that both paths have.
struct Paged<'a> {
    query: Query<'a>,
    range: Option<KeyRange>,
    moments: (Option<Moment>, Option<Moment>),
    limit: usize,
    consistency: Consistency,
    forms: Forms,
    is_pretty: bool,
}

impl<'a> Paged<'a> {
    fn parse(call: &Call, parts: &'a Parts, known: &[&'static str]) -> Result<Self, Error> {
        let query = Query::parse_binary(parts.uri.query(), known, &["key", "prefix", "with"])?;
        Ok(Self {
            range: request::range(&query, path::placeholders(parts).next())?,
            moments: (request::moment(&query, "from")?, request::moment(&query, "to")?),
            limit: convert::page_limit(&query, &call.service().limits())?,
            consistency: convert::consistency(&query)?,
            forms: Forms::parse(&query)?,
            is_pretty: query.flag("pretty")?,
            query,
        })
    }

    fn range_or_all(&self) -> KeyRange {
        self.range.clone().unwrap_or_else(KeyRange::all)
    }

    /// Returns the two sides of a request with the parameter `with`.
    fn pair(&self) -> Result<Option<Pair>, Error> {
        let Some(other) = self.query.bytes("with")? else { return Ok(None) };
        match &self.range {
            Some(range) => Ok(Some(Pair::of_range(range, Key::new(other)))),
            None => {
                Err(Error::new(ErrorCode::BadRequest, "`with` needs a key or a prefix to compare")
                    .hint(for_http("add the parameter `key` or `prefix`")))
            }
        }
    }

    /// Adds the link to the next page.
    fn link(&self, response: &mut Response, path: &str, next: Option<&str>) {
        let Some(next) = next else { return };
        let mut link = format!("<{path}?cursor={next}&limit={}", self.limit);
        for flag in ["keys", "diff", "lines", "show_secrets", "pretty"] {
            if self.query.flag(flag) == Ok(true) {
                link.extend(["&", flag]);
            }
        }
        if self.consistency == Consistency::Stale {
            link.push_str("&consistency=stale");
        }
        let link = HeaderValue::try_from(link + ">; rel=\"next\"");
        response.headers_mut().insert(LINK, link.expect("a cursor is base64url, so visible ASCII"));
    }
}

pub(crate) async fn changes(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let paged = Paged::parse(&call, &parts, &HISTORY_PARAMETERS)?;
    let (keys_only, has_diff) = (paged.query.flag("keys")?, paged.query.flag("diff")?);
    let mut read = match paged.query.text("cursor") {
        Some(cursor) => position::to_history(cursor, paged.range.as_ref())?,
        None => {
            history::begin(&call, paged.range_or_all(), paged.moments, paged.consistency).await?
        }
    };
    read.limit = paged.limit;
    read.keys_only = keys_only && !has_diff;
    let mut page = history::read(&call, read.clone(), paged.consistency).await?;
    let mut differences = Vec::new();
    if has_diff {
        differences = paged.forms.add_to(diff::describe(page.changes.clone()).await?).await?;
        diff::shorten_history(&mut page, differences.len());
    }
    let end = end_body(&call, page.end.as_ref()).await;
    let next = page.next.as_ref().map(|next| position::of_history(&read, next));
    let items = (page.changes.iter().enumerate())
        .map(|(index, change)| ChangeBody::new(change, differences.get(index), keys_only))
        .collect();
    let body = HistoryBody { revision: page.revision.get(), items, next: next.as_deref(), end };
    let mut response = response::json(StatusCode::OK, &body, paged.is_pretty);
    response::add_revision(&mut response, page.revision);
    paged.link(&mut response, "/v1/history", next.as_deref());
    Ok(response)
}

pub(super) async fn end_body<'a>(call: &Call, end: Option<&'a HistoryEnd>) -> Option<EndBody<'a>> {
    let end = end?;
    Some(EndBody::new(end, history::advise(call, end).await))
}

pub(crate) async fn differences(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let paged = Paged::parse(&call, &parts, &DIFF_PARAMETERS)?;
    let cursor = paged.query.text("cursor");
    let (comparison, pair, end) = match (cursor, paged.pair()?) {
        (Some(cursor), _) => {
            let (comparison, pair) = position::to_comparison(cursor, paged.range.as_ref())?;
            (comparison, pair, None)
        }
        (None, Some(pair)) => {
            (pair.begin(&call, paged.moments, paged.consistency).await?, Some(pair), None)
        }
        (None, None) => {
            let range = paged.range_or_all();
            let (comparison, end) =
                Comparison::of_moments(&call, range, paged.moments, paged.consistency).await?;
            (comparison, None, end)
        }
    };
    // The start of a comparison has already waited for all earlier writes.
    let (call, consistency) = match cursor {
        Some(_) => (call, paged.consistency),
        None => (call.with_follow_up(true), Consistency::Stale),
    };
    let page = match &pair {
        Some(pair) => pair.page(&call, &comparison, paged.limit, consistency).await?,
        None => diff::page(&call, &comparison, paged.limit, consistency).await?,
    };
    let (count, mut next) = (page.items.len(), page.next);
    let differences = paged.forms.add_to(page.items).await?;
    if differences.len() < count {
        let last = differences.last().map(|it| it.stored.key.clone());
        next = next.as_ref().unwrap_or(&comparison).continued(last);
    }
    let end = end_body(&call, end.as_ref()).await;
    let next = next.map(|rest| position::of_comparison(&rest, pair.as_ref()));
    let (from, to) = (comparison.from.get(), Some(comparison.to.get()));
    let mut new_names = Vec::new();
    if let Some(pair) = &pair {
        new_names.extend(differences.iter().map(|it| pair.new_name(&it.stored.key)));
    }
    let mut items: Vec<_> = differences.iter().map(DifferenceBody::from).collect();
    for (item, name) in items.iter_mut().zip(&new_names) {
        item.with = Some(KeyBody(name));
    }
    let body = DiffBody { from, to, items, next: next.as_deref(), end };
    let mut response = response::json(StatusCode::OK, &body, paged.is_pretty);
    paged.link(&mut response, parts.uri.path(), next.as_deref());
    Ok(response)
}

/// Compares a stored value with the value of the request.
pub(crate) async fn compare(Extension(call): Extension<Call>, request: Request) -> HandlerResult {
    let (parts, body) = request.into_parts();
    let query =
        Query::parse(parts.uri.query(), &["lines", "show_secrets", "consistency", "pretty"])?;
    let forms = Forms::parse(&query)?;
    let (consistency, is_pretty) = (convert::consistency(&query)?, query.flag("pretty")?);
    let body: CompareBody =
        body::parse(&body::writes(&call, &parts, body, "value").await?, COMPARE_HINT)?;
    if body.text.is_some() == body.base64.is_some() {
        let detail = "the body must have exactly one of `text` and `base64`";
        return Err(Error::new(ErrorCode::BadRequest, detail).hint(for_http(COMPARE_HINT)).into());
    }
    let mut value = value::of_put(None, body.text.as_deref(), body.base64.as_deref(), None)?;
    if value.bytes.len() > Limits::HUGE_VALUE_BYTES_MAX {
        return Err(Limits::value_too_large(value.bytes.len(), Limits::HUGE_VALUE_BYTES_MAX).into());
    }
    let key = body.key.into_key()?;
    let from = body.from.map(|from| from.into_moment("from")).transpose()?;
    let get = Get { key: key.clone(), options: ReadOptions::default() };
    let get = request::get_as_of(&call, get, from, consistency).await?;
    let (at, found) = (get.options.at, call.get(get, consistency).await?);
    // The request does not say how its value would be stored.
    value.json = found.record.as_ref().is_some_and(|record| record.value.json);
    let is_equal = found.record.as_ref().is_some_and(|record| record.value == value);
    let keys = Vec::from_iter((!is_equal).then_some((key, found.record, value)));
    let differences = forms.add_to(diff::describe(keys).await?).await?;
    let items = differences.iter().map(DifferenceBody::from).collect();
    let from = at.unwrap_or(found.revision).get();
    let body = DiffBody { from, to: None, items, next: None, end: None };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}
