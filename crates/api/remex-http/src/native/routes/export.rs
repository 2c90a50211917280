//! `GET /v1/kv` as NDJSON, and `/v1/import`: keys as exact lines of JSON.

use axum::Extension;
use axum::extract::{Request, State};
use axum::response::Response;
use bytes::Bytes;
use http::header::VARY;
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use remex_model::auth::Need;
use remex_model::{Error, ErrorCode, Key, KeyRange};
use remex_ops::export::Export;
use remex_ops::import::{self, Batch, ImportOptions};
use remex_ops::{Call, history};
use remex_server::{Connection, Server};
use serde::Serialize;

use super::collection;
use crate::native::history::request;
use crate::native::history::wire::DifferenceBody;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::state::Shared;
use crate::native::watch::{Format, written_body};
use crate::native::{convert, idempotency, media, precondition};
use crate::route::PAGE_BYTES_MAX;

const EXPORT_PARAMETERS: [&str; 8] =
    ["prefix", "start", "end", "keys", "rev", "at", "consistency", "min_revision"];
const IMPORT_PARAMETERS: [&str; 5] = ["prefix", "prune", "dry_run", "diff", "pretty"];

/// Response to an import.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ImportResult))]
pub(super) struct ImportBody<'a> {
    /// The revision of the write, or else of the comparison.
    revision: u64,
    /// Whether the import has written anything.
    applied: bool,
    added: u64,
    changed: u64,
    removed: u64,
    unchanged: u64,
    /// The lines that differ from the store, counted from 1, in the order of their keys.
    lines: Vec<u64>,
    /// With `diff`, the differences in the order of their keys. They end after about 1 MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    changes: Option<Vec<DifferenceBody<'a>>>,
    warnings: Vec<String>,
    /// Maximum number of keys in one import.
    max_keys: usize,
    /// Maximum size of the written keys and values in one import.
    max_bytes: usize,
}

/// Responds with an export if the request accepts NDJSON, and otherwise with a page.
pub(crate) async fn export_or_list(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
) -> HandlerResult {
    if !matches!(Format::accepted(&parts.headers), Some(Format::Ndjson)) {
        return collection::list(Extension(call), parts).await;
    }
    let query =
        Query::parse_binary(parts.uri.query(), &EXPORT_PARAMETERS, &["prefix", "start", "end"])?;
    let range = convert::range(&query)?.unwrap_or_else(KeyRange::all);
    let (mut options, consistency) =
        (convert::read_options(&query)?, convert::consistency(&query)?);
    if let Some(moment) = request::at(&query)? {
        options.at = Some(history::resolve(&call, &range, moment, consistency).await?);
    }
    let stream = shared.server.open_stream(&parts.extensions)?;
    let mut export = Export::open(&call, range, options, query.flag("keys")?, consistency).await?;
    let (revision, connection) = (export.revision(), stream.connection());
    let first = export.next().await?.unwrap_or_default();
    let rest = written_body(|out| async move {
        while !export.has_ended() {
            let part = next_part(&mut export, &shared.server, connection.as_ref(), &call).await;
            match part {
                Ok(lines) => out.write(lines).await,
                Err(Error { code, detail, hint, .. }) => {
                    let error =
                        serde_json::json!({"code": code.as_str(), "detail": detail, "hint": hint});
                    return out.write(format!("{{\"error\":{error}}}\n")).await;
                }
            }
        }
    });
    let mut response = Response::new(stream.body_after(first.into(), rest));
    Format::Ndjson.add_headers(response.headers_mut());
    response.headers_mut().append(VARY, HeaderValue::from_static("accept"));
    response::add_revision(&mut response, revision);
    Ok(response)
}

/// Returns the next lines of an export, which keep their memory reserved. One line can have several megabytes.
async fn next_part(
    export: &mut Export,
    server: &Server,
    connection: Option<&Connection>,
    call: &Call,
) -> Result<Bytes, Error> {
    let deadline = call.restarted().deadline();
    let memory = match connection {
        Some(connection) => Some(server.reserve(connection, PAGE_BYTES_MAX, deadline).await?),
        None => None,
    };
    let lines = Bytes::from(export.next().await?.unwrap_or_default());
    Ok(match memory {
        Some(memory) => memory.hold(lines),
        None => lines,
    })
}

pub(crate) async fn import(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    media::of(&parts.headers)?;
    let query = Query::parse_binary(parts.uri.query(), &IMPORT_PARAMETERS, &["prefix"])?;
    let (dry_run, has_diff) = (query.flag("dry_run")?, query.flag("diff")?);
    let (is_pretty, request_key) =
        (query.flag("pretty")?, idempotency::request_key(&parts.headers)?);
    let mut options = ImportOptions::default();
    (options.prefix, options.prune) = (query.bytes("prefix")?.map(Key::new), query.flag("prune")?);
    let bytes_max = super::body::bytes_max(&call, &parts);
    let too_large = |length| {
        let detail = format!("the request body has {length} bytes, the limit is {bytes_max}");
        Error::new(ErrorCode::RequestTooLarge, detail).hint(
            "send fewer lines at a time, as `remex import` does; \
                 for a single large value, raise the cluster setting max-value-bytes",
        )
    };
    let lines = remex_server::read(body, bytes_max, call.deadline(), too_large).await?;
    let (entries, warnings) = import::read_batch(&call, lines, options).await?;
    let batch = Batch::compare(&call, &entries, has_diff).await?;
    // A dry run reports a missing permission too.
    let need = Need::Command { command: &batch.command, wants_previous: false };
    shared.server.authorize(&call, need).await?;
    let changes = if has_diff { Some(batch.describe().await?) } else { None };
    let lines = batch.lines.iter().copied().filter(|line| *line > 0).collect();
    let report = if dry_run { batch.report } else { batch.write(&call, request_key).await? };
    let body = ImportBody {
        revision: report.revision.get(),
        applied: report.is_applied,
        added: report.counts.added,
        changed: report.counts.changed,
        removed: report.counts.removed,
        unchanged: report.counts.unchanged,
        lines,
        changes: changes.as_ref().map(|changes| changes.iter().map(Into::into).collect()),
        warnings: [warnings, report.warnings].concat(),
        max_keys: report.limits.keys,
        max_bytes: report.limits.bytes,
    };
    let mut response = response::json(StatusCode::OK, &body, is_pretty);
    response::add_revision(&mut response, report.revision);
    Ok(response)
}
