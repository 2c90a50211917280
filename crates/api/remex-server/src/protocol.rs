//! What a protocol tells the server.

use std::fmt;
use std::future::ready;
use std::pin::Pin;
use std::time::Duration;

use axum::Router;
use axum::response::Response;
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use remex_input::hint::Reader;
use remex_model::{Error, ErrorCode, Key, Limits, Metric};
use remex_ops::Call;

use crate::class::Class;
use crate::request::incoming::RequestBody;

/// A handler that has received its request.
pub type Handler = Pin<Box<dyn Future<Output = Response> + Send>>;

/// An API over HTTP.
pub trait Protocol: fmt::Debug + Send + Sync + 'static {
    /// Returns the unique name of the protocol in settings and messages.
    fn name(&self) -> &'static str;

    /// Returns the class of a request, or `None` if the request does not belong to the protocol.
    fn classify(&self, head: &Parts, limits: &Limits) -> Option<Class>;

    /// Returns the key of a request whose [`Class::access`] refers to one.
    fn key(&self, _head: &Parts) -> Option<Key> {
        None
    }

    /// Returns where the requests have their credentials and timeout, and how errors look.
    fn conventions(&self) -> &dyn Conventions;

    /// Returns how to change the response if this request fails, for a client that cannot handle the usual errors.
    fn error_rewrite(&self, _head: &Parts) -> Option<Box<dyn RewriteError>> {
        None
    }

    /// Returns the handlers. Each finds its [`Call`] in the extensions of the request, with `axum::Extension`.
    fn routes(&self) -> Router;

    /// Returns the handler of a request with [`Class::has_fast_path`], which saves the cost of the router.
    /// [`router`](crate::router()) has no fast path, so there [`Self::routes`] must serve the request.
    fn fast_path(&self, _head: Parts, _body: RequestBody, _call: Call) -> Handler {
        let detail = format!("the protocol {} has no fast path", self.name());
        Box::pin(ready(self.conventions().refuse(Error::new(ErrorCode::Internal, detail))))
    }

    /// Returns the fields that the clients of this protocol need in the response to `GET /version`.
    fn versions(&self) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// Returns the start of the request lines that may have characters which are invalid in a URL. The server escapes
    /// these characters.
    fn unescaped(&self) -> Option<&'static [u8]> {
        None
    }
}

/// The metrics that a protocol [adds](crate::Server::add_metrics) to those of the server.
pub trait MetricSource: Send + Sync {
    /// Returns the current values.
    fn metrics(&self) -> Vec<Metric>;
}

/// Changes the error response to one request.
pub trait RewriteError: fmt::Debug + Send + Sync {
    /// Runs after [`Conventions::finish`], also for a refusal of the server. The metrics count the original status.
    fn rewrite(&self, error: &Error, response: &mut Response);
}

/// The headers and the error format of a protocol. Several protocols can share them.
pub trait Conventions: Send + Sync {
    /// Returns the token of the client. It must not come from a header that browsers add by themselves, such as a
    /// cookie. See [`bearer_token`](crate::bearer_token).
    fn token<'a>(&self, headers: &'a HeaderMap) -> Option<&'a [u8]>;

    /// Returns how long the client waits for the response, if the client says so.
    ///
    /// # Errors
    /// The server refuses the request with the error.
    fn timeout(&self, headers: &HeaderMap) -> Result<Option<Duration>, Error>;

    /// Returns who reads the hints in the errors of a request.
    fn reader(&self, _headers: &HeaderMap) -> Reader {
        Reader::Program
    }

    /// Returns the response to a request that the server refuses before its handler runs.
    fn refuse(&self, error: Error) -> Response;

    /// Returns the media type and the body of the response with status 400 to a connection that the server refuses
    /// before it has read a request.
    fn refuse_connection(&self, error: &Error) -> (&'static str, String) {
        ("text/plain; charset=utf-8", format!("{}\n", error.detail))
    }

    /// Returns how long the client must wait before it retries, if an unfinished response reports an overload.
    fn retry_pause(&self, _response: &Response) -> Option<Duration> {
        None
    }

    /// Returns the status under which the metrics count a response.
    fn counted_status(&self, response: &Response) -> StatusCode {
        response.status()
    }

    /// Returns whether the clients are programs with lasting connections and never browsers, as with gRPC. The server then
    /// accepts every host name, omits the response headers that help people to debug, and keeps idle connections open,
    /// because some clients notice a closed connection only when their next request fails.
    fn is_for_programs_only(&self) -> bool {
        false
    }

    /// Completes every response, whether it comes from a handler, from the router or from [`Self::refuse`]. `node` is
    /// the name of this node. Returns the error that the response reports, which the server logs.
    fn finish(&self, _response: &mut Response, _request_id: &str, _node: &str) -> Option<Error> {
        None
    }
}
