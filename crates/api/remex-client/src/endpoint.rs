//! Addresses of nodes.

use std::str::FromStr;
use std::{fmt, io};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_input::address::{self, Address, Scheme};
use remex_input::variable::unquoted;
use remex_tls::{ClientTls, Stream};
use thiserror::Error;
use tokio::net::TcpStream;

use crate::Token;

/// The address of a node for clients. Parses `http://host:port`, `https://host:port`, `host:port` and `host`,
/// which has the default port. An IPv6 address must be in brackets.
///
/// The URL of a reverse proxy can have a path, as in `https://example.com/store`. Its default port is then 80 or 443.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    host: String,
    port: u16,
    path_prefix: Box<str>,
    basic_auth: Option<BasicAuth>,
    token: Option<Token>,
    /// `None` for plain HTTP.
    tls: Option<ClientTls>,
}

/// The header `Authorization` for a proxy. `Debug` does not print it.
#[derive(Clone, PartialEq, Eq)]
struct BasicAuth(Box<str>);

impl fmt::Debug for BasicAuth {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("BasicAuth(..)")
    }
}

/// The error for a text that is not an endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("'{text}' is not an endpoint: {reason}")]
pub struct EndpointError {
    text: String,
    reason: String,
}

impl Endpoint {
    /// Default port of `remex serve`.
    pub const DEFAULT_PORT: u16 = address::CLIENT_PORT;

    /// Parses a list of endpoints separated by commas, semicolons or white space.
    ///
    /// # Errors
    /// Returns an error if a part of the text is not an endpoint, or if the list is empty.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, EndpointError> {
        let list: Vec<Self> =
            address::split_list(text).map(Self::from_str).collect::<Result<_, _>>()?;
        if list.is_empty() {
            return Err(EndpointError {
                text: text.to_owned(),
                reason: "the list of endpoints is empty".to_owned(),
            });
        }
        Ok(list)
    }

    /// Makes the endpoint use `https://` with these certificates. An `https://` endpoint otherwise trusts the CAs of
    /// the operating system.
    #[must_use]
    pub fn with_tls(self, tls: ClientTls) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Like [`Endpoint::with_tls`], but `None` changes nothing.
    #[must_use]
    pub fn with_optional_tls(self, tls: Option<ClientTls>) -> Self {
        Self { tls: tls.or(self.tls), ..self }
    }

    /// Returns the certificates of an `https://` endpoint.
    pub fn tls(&self) -> Option<ClientTls> {
        self.tls.clone()
    }

    /// Prepares a new connection to this endpoint for HTTP. With `https://`, starts TLS.
    ///
    /// # Errors
    /// Fails if the connection breaks, or the certificate of the node is not trusted.
    pub async fn start(&self, socket: TcpStream) -> io::Result<Stream> {
        socket.set_nodelay(true)?;
        match &self.tls {
            Some(tls) => tls.connect(self.host(), socket).await,
            None => Ok(socket.into()),
        }
    }

    /// Returns the host name or IP address, without brackets.
    pub fn host(&self) -> &str {
        self.host.trim_start_matches('[').trim_end_matches(']')
    }

    /// Returns the endpoint with a token that all requests send.
    #[must_use]
    pub fn with_token(self, token: impl Into<Option<Token>>) -> Self {
        Self { token: token.into(), ..self }
    }

    /// Returns the token for this endpoint.
    pub fn token(&self) -> Option<&Token> {
        self.token.as_ref()
    }

    /// Returns the endpoint with the credentials for the Basic authentication of a reverse proxy. A token then needs nodes
    /// of release 0.4 or later.
    #[must_use]
    pub fn with_basic_auth(self, user: &str, password: &str) -> Self {
        let header = format!("Basic {}", STANDARD.encode(format!("{user}:{password}")));
        Self { basic_auth: Some(BasicAuth(header.into())), ..self }
    }

    pub(crate) fn basic_auth(&self) -> Option<&str> {
        self.basic_auth.as_ref().map(|it| &*it.0)
    }

    /// Returns the path of the URL without a final slash, such as `/store`. It is empty for the URL of a node.
    pub fn path_prefix(&self) -> &str {
        &self.path_prefix
    }

    /// Returns the TCP port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns `host:port`, as in a `Host` header.
    pub fn authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        write!(formatter, "{scheme}://{}:{}{}", self.host, self.port, self.path_prefix)
    }
}

impl FromStr for Endpoint {
    type Err = EndpointError;

    fn from_str(text: &str) -> Result<Self, EndpointError> {
        if let Some((_, rest)) = text.rsplit_once('@') {
            let reason = "it must not contain a user or a password".to_owned();
            return Err(EndpointError { text: format!("…@{rest}"), reason });
        }
        let invalid = |reason| EndpointError { text: text.to_owned(), reason };
        let (address, path_prefix) = split_prefix(unquoted(text.trim())).map_err(invalid)?;
        let Address { scheme, host, port } = Address::parse(address).map_err(invalid)?;
        let default_port = match scheme {
            _ if path_prefix.is_empty() => Self::DEFAULT_PORT,
            Some(Scheme::Https) => 443,
            Some(Scheme::Http) | None => 80,
        };
        Ok(Self {
            token: None,
            host: host.to_owned(),
            port: port.unwrap_or(default_port),
            path_prefix: path_prefix.into(),
            basic_auth: None,
            tls: (scheme == Some(Scheme::Https)).then(ClientTls::default),
        })
    }
}

/// Splits a URL before its path.
fn split_prefix(url: &str) -> Result<(&str, &str), String> {
    let path = url.split_once("://").and_then(|(_, rest)| rest.get(rest.find('/')?..));
    let (address, path) = url.split_at(url.len() - path.map_or(0, str::len));
    let path = path.trim_end_matches('/');
    if matches!(path.split('/').nth(1), Some("v1" | "v2" | "v3")) || path.ends_with("/console") {
        return Err("leave out the path of the API or the console".to_owned());
    }
    let is_plain = |segment: &str| {
        !matches!(segment, "" | "." | "..")
            && segment.chars().all(|it| it.is_ascii_alphanumeric() || "-._~:%".contains(it))
    };
    if !path.split('/').skip(1).all(is_plain) {
        return Err("the path must be the prefix of a proxy, such as /store".to_owned());
    }
    Ok((address, path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_parses_urls_and_addresses() {
        for (text, want) in [
            ("http://127.0.0.1:7480", "http://127.0.0.1:7480"),
            ("http://127.0.0.1:7490/", "http://127.0.0.1:7490"),
            ("n1.example:81", "http://n1.example:81"),
            ("https://a/b/c/", "https://a:443/b/c"),
            ("http://[::1]:81/b", "http://[::1]:81/b"),
            ("n1", "http://n1:7480"),
            ("[::1]", "http://[::1]:7480"),
            ("[::1]:9", "http://[::1]:9"),
        ] {
            assert_eq!(text.parse::<Endpoint>().unwrap().to_string(), want);
        }
        assert_eq!("[::1]:9".parse::<Endpoint>().unwrap().host(), "::1");
    }

    #[test]
    fn error_has_reason_why_text_is_not_an_endpoint() {
        for (text, reason) in [
            ("ftp://a:1", "begin with http://"),
            ("http://a:1/v1", "path"),
            ("http://a/b?c", "path"),
            ("http://a/b/..", "path"),
            ("a/b", "path"),
            ("http://ada:se/cret@a/b", "'…@a/b' is not"),
            ("a:0", "port"),
            ("a:70000", "port"),
            (":7480", "host"),
            ("::1", "brackets"),
            ("[::x]:1", "host"),
            ("a!b:1", "host"),
            ("a b", "path"),
        ] {
            let error = text.parse::<Endpoint>().unwrap_err().to_string();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }

    #[test]
    fn list_accepts_blanks_but_not_zero_endpoints() {
        assert_eq!(Endpoint::parse_list("a, b:1,").unwrap().len(), 2);
        assert_eq!(Endpoint::parse_list("a:7480;b:7490"), Endpoint::parse_list("a,b:7490"));
        assert!(Endpoint::parse_list(" , ").is_err());
    }
}
