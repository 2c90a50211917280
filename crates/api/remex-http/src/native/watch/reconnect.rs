//! Lets the `EventSource` of a browser survive a temporary failure.
//!
//! An `EventSource` reconnects after a response with status 200 has ended, but stops permanently after any other status.

use axum::response::Response;
use http::header::{CONTENT_LENGTH, RETRY_AFTER};
use http::request::Parts;
use http::{Method, StatusCode};
use remex_model::{Error, Retry, Revision};
use remex_server::RewriteError;

use super::events::Format;
use super::request::last_event_id;
use crate::conventions::retry_pause_ms;

/// A request for a stream that explicitly accepts server-sent events.
#[derive(Debug)]
pub(crate) struct Reconnect {
    /// The revision up to which the client has all changes.
    position: Option<Revision>,
}

impl Reconnect {
    pub(crate) fn of(head: &Parts) -> Option<Self> {
        let is_event_source = head.method == Method::GET
            && Format::accepted(&head.headers) == Some(Format::ServerSentEvents);
        is_event_source.then(|| Self { position: last_event_id(&head.headers).ok().flatten() })
    }
}

impl RewriteError for Reconnect {
    /// Replaces a temporary error by a stream that has only the event `goodbye`.
    fn rewrite(&self, error: &Error, response: &mut Response) {
        let is_temporary =
            error.retry != Retry::Never || matches!(response.status().as_u16(), 429 | 503 | 504);
        if !is_temporary {
            return;
        }
        let format = Format::ServerSentEvents;
        let retry = format!("retry: {}\n", retry_pause_ms(error));
        *response.body_mut() =
            [retry.into_bytes(), format.end(error, self.position)].concat().into();
        *response.status_mut() = StatusCode::OK;
        response.headers_mut().remove(CONTENT_LENGTH);
        response.headers_mut().remove(RETRY_AFTER);
        format.add_headers(response.headers_mut());
    }
}
