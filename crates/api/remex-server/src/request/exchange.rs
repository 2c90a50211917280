//! [`Exchange`]: checks a request before its handler runs, and completes the response afterwards.

use std::sync::Arc;

use axum::response::Response;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::{HeaderValue, Method};
use http_body::Body;
use remex_model::{Admin, ClusterVersion, Error, ErrorCode};
use remex_ops::{Call, WriteCheck};

use super::access::{check_access, check_browser_host, is_from_own_script};
use super::credentials::Client;
use crate::class::Class;
use crate::log_target::RESPONSE;
use crate::node_headers::add_version_notice;
use crate::protocol::{Conventions, Protocol, RewriteError};
use crate::request_id::{REQUEST_ID, RequestId};
use crate::server::{Server, has_users};
use crate::traffic::Arrival;

/// The properties of a request that its response needs.
#[derive(Debug)]
pub(crate) struct Exchange {
    arrival: Arrival,
    request_id: RequestId,
    is_head: bool,
    /// [`Admin::raised_version`] when the request arrived.
    raised_version: Option<ClusterVersion>,
    error_rewrite: Option<Box<dyn RewriteError>>,
}

/// A request that has passed the checks of its head.
#[derive(Debug)]
pub(crate) struct CheckedRequest {
    pub(crate) call: Call,
    /// Whether [`Server::check_access`] must succeed before the handler runs.
    pub(crate) needs_user: bool,
}

/// Refuses the writes of a GET request while users are enabled. A request can wait until after they were enabled.
#[derive(Debug)]
struct GetWrites {
    admin: Arc<dyn Admin>,
    protocol: &'static str,
}

impl WriteCheck for GetWrites {
    fn check(&self) -> Result<(), Error> {
        if !has_users(&*self.admin) {
            return Ok(());
        }
        let name = self.protocol;
        Err(Error::new(ErrorCode::Denied, "GET requests cannot write while users are enabled")
            .hint(format!("start the node with REMEX_ALLOW_GET_WRITES={name} in the environment")))
    }
}

impl Exchange {
    pub(crate) fn new(
        server: &Server,
        protocol: &dyn Protocol,
        arrival: Arrival,
        head: &Parts,
    ) -> Self {
        let request_id = server.request_ids.of(&head.headers);
        let error_rewrite = protocol.error_rewrite(head);
        let (is_head, raised_version) =
            (head.method == Method::HEAD, server.admin.raised_version());
        Self { arrival, request_id, is_head, raised_version, error_rewrite }
    }

    /// Checks the head of the request, and creates its call.
    pub(crate) fn check(
        &self,
        server: &Server,
        protocol: &dyn Protocol,
        client: &Client,
        head: &Parts,
        class: &Class,
    ) -> Result<CheckedRequest, Error> {
        let (conventions, arrival) = (protocol.conventions(), self.arrival.time);
        let (has_users, is_public) = (server.has_users(), class.is_public);
        if !class.is_static {
            check_access(
                server,
                head,
                client.over_loopback && !conventions.is_for_programs_only(),
            )?;
            // Without credentials, only the host shows a web page that has pointed its own name at this node.
            if has_users && is_public && !(class.is_login && is_from_own_script(&head.headers)) {
                check_browser_host(server, head)?;
            }
        }
        let timeout = conventions.timeout(&head.headers)?;
        let mut call = server
            .call(client.caller(conventions.token(&head.headers), &head.headers))
            .with_client(client.address, self.request_id.to_bytes())
            .with_arrival(arrival, timeout.and_then(|timeout| arrival.checked_add(timeout)));
        if head.method.is_safe() && !server.options.allow_get_writes.contains(&protocol.name()) {
            let check = GetWrites { admin: Arc::clone(&server.admin), protocol: protocol.name() };
            call = call.with_write_check(Arc::new(check));
        }
        Ok(CheckedRequest { call, needs_user: has_users && !is_public })
    }

    /// Completes the response, and counts it.
    pub(crate) fn finish(
        self,
        server: &Server,
        conventions: &dyn Conventions,
        mut response: Response,
    ) -> Response {
        let Self { arrival, request_id, is_head, raised_version, error_rewrite } = self;
        let id = request_id.as_str();
        let error =
            conventions.finish(&mut response, id, &server.node_headers.name(server.admin()));
        server.traffic.count(arrival, conventions.counted_status(&response));
        if let Some(error) = error {
            log_error(&error, id);
            if let Some(error_rewrite) = error_rewrite {
                error_rewrite.rewrite(&error, &mut response);
            }
        }
        if !conventions.is_for_programs_only() {
            let headers = response.headers_mut();
            headers.insert(REQUEST_ID, request_id.into_header());
            server.node_headers.add(headers, server.admin());
        }
        if let Some(version) = server.admin.raised_version()
            && Some(version) != raised_version
        {
            add_version_notice(response.headers_mut(), version);
        }
        if is_head {
            remove_body(&mut response);
        }
        response
    }
}

fn log_error(error: &Error, request_id: &str) {
    if error.code == ErrorCode::Internal {
        tracing::error!(
            target: RESPONSE,
            request_id,
            detail = error.detail,
            "request failed because of an internal error"
        );
    } else {
        // The detail may quote the request body, and the log must not contain values of the store.
        tracing::debug!(target: RESPONSE, request_id, code = error.code.as_str(), "request failed");
    }
}

/// Removes the body of the response to HEAD. The headers stay the same as for GET.
fn remove_body(response: &mut Response) {
    let length = std::mem::take(response.body_mut()).size_hint().exact();
    let status = response.status();
    let has_length = !(status.is_informational() || status == 204 || status == 304);
    // For HEAD, the router has already removed the bodies of its own handlers, and set `Content-Length`.
    if let (true, Some(length)) = (has_length, length)
        && !response.headers().contains_key(CONTENT_LENGTH)
    {
        response.headers_mut().insert(CONTENT_LENGTH, HeaderValue::from(length));
    }
}
