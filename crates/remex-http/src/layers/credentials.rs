//! Finds the credentials of a request, and rejects a request without a user before its handler runs.
//!
//! Browsers add cookies and Basic credentials to the requests of every page, so the server accepts neither.
//! A browser also sends its client certificate for every page. The certificate therefore counts only if the
//! browser reports the site of the page, which `access` checks.

use std::net::SocketAddr;

use http::header::AUTHORIZATION;
use http::{HeaderMap, Request};
use remex_model::auth::{Name, Need, TokenHash};
use remex_model::{Caller, Error, ErrorCode};

use super::CurrentRequest;
use super::access::{check_browser_host, hides_site};
use crate::state::ServerState;

/// The client at the other end of a connection.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Client {
    pub(crate) address: Option<SocketAddr>,
    /// The common name of a verified client certificate.
    pub(crate) certificate: Option<Name>,
}

impl Client {
    /// Returns the sender of a request. A token overrides the certificate.
    pub(super) fn caller(&self, headers: &HeaderMap) -> Caller {
        let header = headers.get(AUTHORIZATION).and_then(|it| it.as_bytes().split_at_checked(7));
        match (header, self.certificate) {
            (Some((scheme, token)), _) if scheme.eq_ignore_ascii_case(b"bearer ") => {
                Caller::Token(TokenHash::of(token.trim_ascii()))
            }
            (_, Some(name)) if !hides_site(headers) => Caller::Certificate(name),
            _ => Caller::Anonymous,
        }
    }
}

/// Returns whether a request needs a user. `is_public` returns whether a path works without credentials.
///
/// # Errors
/// A public path rejects a web page that has pointed its own host name at this node.
pub(super) fn needs_user<B>(
    shared: &ServerState,
    request: &Request<B>,
    is_public: fn(&str) -> bool,
) -> Result<bool, Error> {
    match shared.has_users() {
        true if is_public(request.uri().path()) => {
            check_browser_host(shared, request).map(|()| false)
        }
        has_users => Ok(has_users),
    }
}

/// Checks the current request. Calls of `Service` and `Admin` with a context do not need this check.
///
/// # Errors
/// See [`Rules::authorize`](remex_model::auth::Rules::authorize).
pub async fn authorize(shared: &ServerState, need: Need<'_>) -> Result<(), Error> {
    let Some(users) = shared.admin.users() else { return Ok(()) };
    let request = CurrentRequest::get();
    users.authorize(&request.context(shared.deadline()), need).await.map(drop)
}

/// Rejects a change in a GET request while users are enabled, unless the settings list the protocol.
pub(super) fn check_write_method(
    shared: &ServerState,
    request: &CurrentRequest,
) -> Result<(), Error> {
    let Some(name) = request.safe_method_of else { return Ok(()) };
    if !shared.has_users() || shared.options.allow_get_writes.iter().any(|it| it.name == name) {
        return Ok(());
    }
    Err(Error::new(ErrorCode::Denied, "GET requests cannot write while users are enabled")
        .hint(format!("start the node with REMEX_ALLOW_GET_WRITES={name} in the environment")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_that_a_browser_adds_to_any_request_do_not_count() {
        let caller = |certificate, headers: &[(&str, &str)]| {
            let headers =
                headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            Client { address: None, certificate }.caller(&headers.collect())
        };
        let (root, browser) = (Some(Name::ROOT), ("user-agent", "Mozilla/5.0"));
        assert_eq!(
            caller(None, &[("authorization", "Basic cm9vdDp4"), ("cookie", "token=t")]),
            Caller::Anonymous
        );
        assert_eq!(caller(root, &[browser]), Caller::Anonymous);
        assert_eq!(
            caller(root, &[browser, ("sec-fetch-site", "none")]),
            Caller::Certificate(Name::ROOT)
        );
        assert_eq!(
            caller(root, &[("authorization", "bearer  t")]),
            Caller::Token(TokenHash::of(b"t"))
        );
    }
}
