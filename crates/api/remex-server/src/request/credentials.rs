//! Finds the caller of a request.
//!
//! Browsers add cookies and Basic credentials to the requests of every page, so the server accepts neither.
//! A browser also sends its client certificate for every page. The certificate therefore counts only if the
//! browser reports the site of the page, which `access` checks.

use std::net::SocketAddr;

use http::HeaderMap;
use http::header::AUTHORIZATION;
use remex_model::Caller;
use remex_model::auth::{Name, TokenHash};

use super::access::hides_site;

/// The client at the other end of a connection.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Client {
    pub(crate) address: Option<SocketAddr>,
    /// Whether the client connected to a loopback address.
    pub(crate) over_loopback: bool,
    /// The common name of a verified client certificate.
    pub(crate) certificate: Option<Name>,
}

impl Client {
    /// Returns the sender of a request. A token overrides the certificate.
    pub(super) fn caller(&self, token: Option<&[u8]>, headers: &HeaderMap) -> Caller {
        match (token, self.certificate) {
            (Some(token), _) => Caller::Token(TokenHash::of(token)),
            (None, Some(name)) if !hides_site(headers) => Caller::Certificate(name),
            (None, _) => Caller::Anonymous,
        }
    }
}

/// Returns the token in the header `Authorization: Bearer TOKEN` (RFC 6750).
pub fn bearer_token(headers: &HeaderMap) -> Option<&[u8]> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.as_bytes().split_at_checked(7)?;
    scheme.eq_ignore_ascii_case(b"bearer ").then(|| token.trim_ascii())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_that_a_browser_adds_to_any_request_do_not_count() {
        let caller = |certificate, headers: &[(&str, &str)]| {
            let headers =
                headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            let headers = headers.collect();
            Client { certificate, ..Client::default() }.caller(bearer_token(&headers), &headers)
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
