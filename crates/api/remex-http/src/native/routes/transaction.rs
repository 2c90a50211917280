//! `/v1/txn`: operations that depend on conditions, applied at one revision.

use axum::Extension;
use axum::extract::Request;
use http::StatusCode;
use remex_model::{Command, Write};
use remex_ops::Call;

use super::body;
use crate::native::response::{self, HandlerResult};
use crate::native::{convert, dry_run, idempotency, precondition, transaction};

pub(crate) async fn execute(Extension(call): Extension<Call>, request: Request) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let (is_dry_run, is_pretty) = dry_run::switches(parts.uri.query())?;
    let body = body::writes(&call, &parts, body, "transaction").await?;
    let transaction = transaction::transaction(&body, &call.service().limits())?;
    drop(body);
    let command = Command {
        request_key: idempotency::request_key(&parts.headers)?,
        writes: vec![Write::Transaction(Box::new(transaction))],
        ..Command::default()
    };
    if is_dry_run {
        return Box::pin(dry_run::write(&call, command.into(), false, is_pretty)).await;
    }
    let written = convert::written(call.write(command).await?, &[])?;
    let Some(body) = transaction::body(&written) else {
        return Err(convert::wrong_results(&written));
    };
    Ok(response::written(StatusCode::OK, &body, &written, is_pretty))
}
