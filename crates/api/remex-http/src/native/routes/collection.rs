//! `/v1/kv`: listings and deletes of ranges.

use axum::Extension;
use axum::extract::State;
use http::StatusCode;
use http::request::Parts;
use remex_input::hint::for_http;
use remex_model::auth::{Need, Verb};
use remex_model::{
    Command, Consistency, Error, ErrorCode, KeyRange, List, ListResponse, Write, WriteResult,
};
use remex_ops::Call;
use remex_ops::side_effects::check_delete;

use super::browse;
use crate::native::convert::{self, Listing};
use crate::native::cursor::Cursor;
use crate::native::history::request::list_as_of;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::state::Shared;
use crate::native::wire::DeleteBody;
use crate::native::{idempotency, page, precondition};

const LIST_PARAMETERS: [&str; 18] = [
    "prefix",
    "start",
    "end",
    "delimiter",
    "depth",
    "q",
    "values",
    "show_secrets",
    "limit",
    "cursor",
    "count",
    "keys",
    "order",
    "rev",
    "at",
    "consistency",
    "min_revision",
    "pretty",
];

/// The parameters that can have any bytes, like the keys of etcd clients.
const BINARY_PARAMETERS: [&str; 4] = ["prefix", "start", "end", "delimiter"];

pub(crate) async fn list(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let query = Query::parse_binary(parts.uri.query(), &LIST_PARAMETERS, &BINARY_PARAMETERS)?;
    let (shows_secrets, is_pretty) = (query.flag("show_secrets")?, query.flag("pretty")?);
    let listing = convert::listing(&query, &call.service().limits())?;
    let browse = browse::parse(&query)?;
    let listing = list_as_of(&call, &query, listing, browse.is_some()).await?;
    if let Some(browse) = browse {
        return browse::respond(&call, listing, &browse, shows_secrets, is_pretty).await;
    }
    let Listing { list, consistency, counted } = listing;
    let mut page = call.list(list.clone(), consistency).await?;
    page.count = page.count.or(counted);
    let (revision, next) = (page.revision, next(&list, &page));
    let body = page::encode(page, list.keys_only, next.as_deref()).await;
    let mut response = response::encoded_json(StatusCode::OK, body, is_pretty);
    response::add_revision(&mut response, revision);
    response::add_next_link(&mut response, next.as_deref(), &list, is_pretty);
    Ok(response)
}

/// Returns the cursor of the next page. `None` on the last page.
fn next(list: &List, page: &ListResponse) -> Option<String> {
    let last = page.items.last().filter(|_| page.more)?;
    let cursor = Cursor {
        revision: page.revision,
        count: page.count,
        range: list.range.clone(),
        order: list.order,
        after: last.key.clone(),
    };
    Some(cursor.to_text())
}

pub(crate) async fn delete(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
) -> HandlerResult {
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["prefix", "all", "dry_run", "pretty"])?;
    let is_pretty = query.flag("pretty")?;
    let prefix = match (query.text("prefix"), query.flag("all")?) {
        (None | Some(""), true) => "",
        (Some(prefix), _) if !prefix.is_empty() => prefix,
        _ => {
            let detail = "a delete without a prefix would delete every key";
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint(for_http("add a prefix, or all=true to delete every key"))
                .into());
        }
    };
    let range = KeyRange::prefix(prefix.as_bytes().to_vec());
    shared.server.authorize(&call, Need::Range(Verb::Write, &range)).await?;
    if query.flag("dry_run")? {
        return count(&call, range, is_pretty).await;
    }
    let writes = vec![Write::DeleteRange { range }];
    let request_key = idempotency::request_key(&parts.headers)?;
    let command = Command { request_key, writes, ..Command::default() };
    let mut warnings = check_delete(&call, prefix.as_bytes()).await;
    let written = call.write(command).await?;
    let written = convert::written(written, &[])?;
    let [WriteResult::Deleted { count, .. }] = written.results[..] else {
        return Err(convert::wrong_results(&written));
    };
    let revision = written.revision.get();
    if written.repeated {
        // The check has seen keys that were written after the delete.
        warnings.clear();
    }
    let body = DeleteBody { deleted: count, dry_run: false, revision, prev: None, warnings };
    Ok(response::written(StatusCode::OK, &body, &written, is_pretty))
}

/// Counts the keys that a delete of the range would delete.
async fn count(call: &Call, range: KeyRange, is_pretty: bool) -> HandlerResult {
    let prefix = range.start.clone();
    let list = List { range, limit: 1, keys_only: true, count_max: u64::MAX, ..List::default() };
    let page = call.list(list, Consistency::default()).await?;
    let Some(deleted) = page.count else {
        return Err(Error::new(
            ErrorCode::Internal,
            "the node returned no key count for a delete request with dry_run",
        )
        .into());
    };
    let revision = page.revision.get();
    let warnings = check_delete(call, &prefix).await;
    let body = DeleteBody { deleted, dry_run: true, revision, prev: None, warnings };
    let mut response = response::json(StatusCode::OK, &body, is_pretty);
    response::add_revision(&mut response, page.revision);
    Ok(response)
}
