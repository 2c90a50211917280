//! [`ServerState`]: what the handlers of a protocol share.

use std::sync::Arc;
use std::time::{Duration, Instant};

use http::Extensions;
use remex_model::auth::Need;
use remex_model::{Admin, Error, MemberRequest, MemberView, ResultFuture, Service};
use remex_ops::Call;
use remex_server::{Server, Stream};
use remex_tls::ClientTls;

use crate::admin;

/// Returns the peer address (`host:port`) of the node that serves clients at a URL.
///
/// # Errors
/// [`NotReady`](remex_model::ErrorCode::NotReady) if no server responds until the deadline. Another code if the
/// server at the URL is not a node.
pub type PeerLookup =
    fn(url: String, tls: Option<ClientTls>, deadline: Instant) -> ResultFuture<'static, String>;

/// State that all requests of one server share.
#[derive(Debug)]
pub struct ServerState {
    /// Reads and writes the store.
    pub service: Arc<dyn Service>,
    /// Status and administration of the node.
    pub admin: Arc<dyn Admin>,
    /// See [`ServerConfig::peer_lookup`](crate::ServerConfig::peer_lookup).
    pub peer_lookup: Option<PeerLookup>,
    pub(crate) server: Arc<Server>,
    pub(crate) change_timeout: Duration,
    /// The names of [`ServerConfig::protocols`](crate::ServerConfig::protocols).
    pub(crate) protocols: Vec<&'static str>,
    /// The names of [`Options::on_request`](crate::Options::on_request).
    pub(crate) on_request: Vec<&'static str>,
}

impl ServerState {
    /// Returns the TLS settings for requests to the client ports of other nodes. `None` if this node has no TLS.
    pub fn client_tls(&self) -> Option<ClientTls> {
        self.server.tls().map(|tls| tls.certificates.client())
    }

    /// Returns the timeout of a membership change, for [`Call::deadline_in`].
    pub fn change_timeout(&self) -> Duration {
        self.change_timeout
    }

    /// Changes the membership for the caller.
    ///
    /// # Errors
    /// See [`Admin::change_members`] and [`Call::check_writable`].
    pub async fn change_members(
        &self,
        call: &Call,
        request: impl Into<MemberRequest>,
        deadline: Instant,
    ) -> Result<MemberView, Error> {
        admin::change_members(&*self.admin, call, request.into(), deadline).await
    }

    /// Checks a permission of the caller.
    ///
    /// # Errors
    /// See [`Server::authorize`].
    pub async fn authorize(&self, call: &Call, need: Need<'_>) -> Result<(), Error> {
        self.server.authorize(call, need).await
    }

    /// Opens a stream: a response without an idle timeout. `request` are the extensions of the request.
    ///
    /// # Errors
    /// See [`Server::open_stream`].
    pub fn open_stream(&self, request: &Extensions) -> Result<Stream, Error> {
        self.server.open_stream(request)
    }

    /// Waits until the shutdown begins. Streams then have
    /// [`Options::drain_timeout_ms`](crate::Options::drain_timeout_ms) to end.
    pub async fn drained(&self) {
        self.server.drained().await;
    }
}
