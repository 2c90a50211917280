//! `/v1/batch`: puts and deletes in one atomic write.

use axum::Extension;
use axum::extract::Request;
use http::StatusCode;
use remex_model::{Command, Key, Write, WriteResult};
use remex_ops::Call;

use super::body;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::wire::{BatchBody, BatchResult, KeyBody};
use crate::native::{convert, idempotency, precondition};

pub(crate) async fn write(Extension(call): Extension<Call>, request: Request) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let is_pretty = Query::parse(parts.uri.query(), &["pretty"])?.flag("pretty")?;
    let writes = convert::batch(&body::writes(&call, &parts, body, "batch").await?)?;
    let keys: Vec<Key> = writes.iter().filter_map(key).cloned().collect();
    let request_key = idempotency::request_key(&parts.headers)?;
    let command = Command { request_key, writes, ..Command::default() };
    let written = convert::written(call.write(command).await?, &[])?;
    if written.results.len() != keys.len() {
        return Err(convert::wrong_results(&written));
    }
    let results = keys.iter().zip(&written.results).map(|(key, result)| match result {
        WriteResult::Put { create_revision, version, .. } => Ok(BatchResult::Put {
            key: KeyBody(key),
            create_revision: create_revision.get(),
            version: *version,
        }),
        WriteResult::Deleted { count, .. } => {
            Ok(BatchResult::Delete { key: KeyBody(key), deleted: *count })
        }
        _ => Err(convert::wrong_results(&written)),
    });
    let results = results.collect::<Result<_, _>>()?;
    let body = BatchBody { revision: written.revision.get(), results };
    Ok(response::written(StatusCode::OK, &body, &written, is_pretty))
}

fn key(write: &Write) -> Option<&Key> {
    match write {
        Write::Put { key, .. } | Write::Delete { key } => Some(key),
        _ => None,
    }
}
