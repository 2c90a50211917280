//! The current request: its id, and how long its client waits for the response.
//!
//! A client with a short timeout sends the header `Remex-Timeout-Ms`. The node then responds earlier, so that the
//! client learns why the request failed and whether a write was applied. Every deadline of
//! [`ServerState`](crate::state::ServerState) respects this timeout.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use remex_model::{Caller, Context, Error, ErrorCode, Service};
use remex_ops::Call;

use super::request_id;

const TIMEOUT: HeaderName = HeaderName::from_static("remex-timeout-ms");

tokio::task_local! {
    static CURRENT: CurrentRequest;
}

/// The request that a task responds to.
#[derive(Clone, Debug)]
pub struct CurrentRequest {
    pub(super) id: HeaderValue,
    pub(super) caller: Caller,
    pub(super) address: Option<SocketAddr>,
    /// The name of the protocol, if the method of the request should change nothing, like GET.
    pub(super) safe_method_of: Option<&'static str>,
    /// `None` gives each call of the store the full time limit.
    pub(super) arrival: Option<Instant>,
    /// End of the client's timeout. `None` if the client sent no timeout.
    pub(super) client_deadline: Option<Instant>,
    /// See [`Context::is_follow_up`].
    pub(super) is_follow_up: bool,
}

impl CurrentRequest {
    /// Returns the request of the current task. A task that a handler has spawned has no request, so its request
    /// id is empty, and its caller is anonymous.
    pub fn get() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_else(|_| {
            let id = HeaderValue::from_static("");
            Self {
                id,
                caller: Caller::Anonymous,
                address: None,
                safe_method_of: None,
                arrival: None,
                client_deadline: None,
                is_follow_up: false,
            }
        })
    }

    /// Returns the request for a task that waits: the time limit of each call begins with the call.
    pub(crate) fn restarted(self) -> Self {
        Self { arrival: None, client_deadline: None, ..self }
    }

    /// Sets [`Context::is_follow_up`], so that a request with several calls counts once for a quota.
    pub(crate) fn with_follow_up(self, is_follow_up: bool) -> Self {
        Self { is_follow_up, ..self }
    }

    /// Returns the request with another caller.
    pub(crate) fn with_caller(self, caller: Caller) -> Self {
        Self { caller, ..self }
    }

    pub(crate) fn into_call(self, service: Arc<dyn Service>, timeout: Duration) -> Call {
        Call::new(service, self.caller, timeout)
            .with_client(self.address, Bytes::copy_from_slice(self.id.as_bytes()))
            .with_arrival(self.arrival.unwrap_or_else(Instant::now), self.client_deadline)
            .with_follow_up(self.is_follow_up)
    }

    /// Runs the handler of the request.
    pub(crate) fn run<T>(self, handler: impl Future<Output = T>) -> impl Future<Output = T> {
        CURRENT.scope(self, handler)
    }

    /// Returns the request id together with a deadline, for calls of `Service` and `Admin`.
    pub fn context(&self, deadline: Instant) -> Context<'_> {
        Context {
            request_id: request_id::text(&self.id),
            caller: self.caller,
            address: self.address,
            is_follow_up: self.is_follow_up,
            ..Context::until(deadline)
        }
    }
}

/// Returns the end of the client's timeout. `None` without the header.
///
/// # Errors
/// Returns an error if the header is not a number.
pub(crate) fn client_deadline(
    headers: &HeaderMap,
    arrival: Instant,
) -> Result<Option<Instant>, Error> {
    let Some(value) = headers.get(TIMEOUT) else { return Ok(None) };
    let ms = value.to_str().ok().and_then(|text| text.parse::<u32>().ok()).ok_or_else(|| {
        Error::new(ErrorCode::BadRequest, "the header `Remex-Timeout-Ms` is not a number")
            .hint("send the timeout in milliseconds, as in `Remex-Timeout-Ms: 2000`")
    })?;
    Ok(Some(arrival + Duration::from_millis(ms.into())))
}

/// Returns the deadline of the current request with this timeout.
pub(crate) fn request_deadline(timeout: Duration) -> Instant {
    let arrival = CURRENT.try_with(|request| request.arrival);
    limit_deadline(arrival.ok().flatten().unwrap_or_else(Instant::now) + timeout)
}

/// Returns the deadline, or the end of the client's timeout if that is earlier.
pub(crate) fn limit_deadline(deadline: Instant) -> Instant {
    let limit = CURRENT.try_with(|request| request.client_deadline).ok().flatten();
    limit.map_or(deadline, |limit| limit.min(deadline))
}
