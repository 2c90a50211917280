//! `/v1/watch`: a stream of events about changed keys.

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use http::StatusCode;
use http::request::Parts;
use remex_model::{Error, ErrorCode, Watch};
use remex_ops::Call;

use crate::conventions::final_error;
use crate::native::response::{self, HandlerResult};
use crate::native::state::Shared;
use crate::native::watch::{Format, WatchRequest, event_stream};

pub(crate) async fn watch(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
) -> HandlerResult {
    let request = WatchRequest::parse(&parts)?;
    let stream = shared.server.open_stream(&parts.extensions)?;
    let (format, ranges) = (request.selection.format, request.selection.ranges.clone());
    let watcher = match call.watch(Watch { ranges, from: request.from }).await {
        Err(error) if error.code == ErrorCode::Compacted => return Ok(compacted(format, error)),
        watcher => watcher?,
    };
    let position = watcher.position();
    let events =
        event_stream(&shared.server, &shared.watches, &call, stream.connection(), request, watcher);
    let mut response = Response::new(stream.body(events));
    response::add_revision(&mut response, position);
    format.add_headers(response.headers_mut());
    Ok(response)
}

/// Returns the response if the first changes are no longer stored. Its body is the event that ends a running watch for
/// the same reason.
fn compacted(format: Format, error: Error) -> Response {
    let mut response = Response::new(format.end(&error, None).into());
    *response.status_mut() = StatusCode::GONE;
    format.add_headers(response.headers_mut());
    final_error(response, error)
}
