//! Rejects requests that a foreign web page may have sent.
//!
//! A browser sends requests for every page that a user opens, also to servers on the same machine. So a page can write
//! to the store, for example with an image URL or a form. Two checks prevent this for all protocols:
//!
//! - **Foreign site.** Browsers send the site of the page in `Sec-Fetch-Site` and `Origin`.
//! - **DNS rebinding.** A page can point its own host name at 127.0.0.1. The browser then treats the node as the page's
//!   own server, and lets the page read the responses. Only the `Host` header shows it. So on a connection to a loopback
//!   address, `Host` must be a name that no other party can register. On other connections every name is accepted:
//!   users give names to nodes, and a firewall must protect them.
//!
//! Browsers omit `Sec-Fetch-Site` and `Origin` for a GET request over plain HTTP, unless the host is `localhost`. Over
//! loopback such a request is rejected, because the user can use `localhost`. On other connections a foreign page can
//! send a GET request, but cannot read the response. This is harmless unless a GET request writes. So protocols that write
//! with GET are served only if an option turns them on.
//!
//! The console shows its site with the header `Remex-Same-Origin`. A page of another site can add a header only after a
//! preflight request, which has `Origin` and is rejected. So with this header, `Origin` may differ from `Host`, which a proxy
//! often replaces. The header does not exclude DNS rebinding, so that origin must have a name that no other party can register.

use std::borrow::Cow;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::OnceLock;

use http::header::{HOST, ORIGIN, USER_AGENT};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderMap, HeaderName, Uri};
use remex_model::{Error, ErrorCode};

use crate::server::Server;

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const SAME_ORIGIN: HeaderName = HeaderName::from_static("remex-same-origin");

/// Domains in which no name can be registered: of the machine itself, of private networks, of containers, and of Kubernetes
/// services.
const PRIVATE_DOMAINS: [&str; 5] =
    [".localhost", ".localdomain", ".internal", ".svc", ".cluster.local"];

/// Rejects a request that a foreign web page may have sent.
///
/// # Errors
/// [`ErrorCode::Denied`]. The detail has the header and its value.
pub(crate) fn check_access(
    server: &Server,
    head: &Parts,
    over_loopback: bool,
) -> Result<(), Error> {
    let (uri, headers) = (&head.uri, &head.headers);
    check_site(uri, headers, |name| is_known(server, name))?;
    if over_loopback {
        check_host(uri, headers, |name| is_known(server, name))?;
        check_browser(uri, headers, |name| is_allowed(server, name))?;
    }
    Ok(())
}

/// Rejects a request whose headers name a foreign site.
fn check_site(
    uri: &Uri,
    headers: &HeaderMap,
    is_known: impl Fn(&str) -> bool,
) -> Result<(), Error> {
    let rejected = |header: String| {
        let detail = format!("a web page of another site sent the request ({header})");
        Err(Error::new(ErrorCode::Denied, detail)
            .hint("send the request from a program, or open its URL in the browser"))
    };
    let site = headers.get(SEC_FETCH_SITE).and_then(|site| site.to_str().ok());
    if let Some(site @ ("cross-site" | "same-site")) = site {
        return rejected(format!("Sec-Fetch-Site: {site}"));
    }
    if site == Some("same-origin") {
        // With `Sec-Fetch-Site: same-origin`, the browser has already compared the hosts. The header `Host` is not
        // compared again, because a proxy may have changed it.
        return Ok(());
    }
    for origin in headers.get_all(ORIGIN) {
        let origin = String::from_utf8_lossy(origin.as_bytes());
        let mut hosts = hosts(uri, headers).peekable();
        if hosts.peek().is_some() && hosts.all(|host| is_same_origin(&origin, host)) {
            continue;
        }
        let page = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
        let Some(page) = page.filter(|_| is_from_own_script(headers)) else {
            return rejected(format!("Origin: {origin}"));
        };
        if !is_trusted(page, &is_known) {
            let detail = format!("a web page of the unknown host `{page}` sent the request");
            return Err(unknown_host(page, detail));
        }
    }
    Ok(())
}

/// Rejects a request for a host name that another party can register. `is_known` returns whether a name belongs to this
/// node.
fn check_host(
    uri: &Uri,
    headers: &HeaderMap,
    is_known: impl Fn(&str) -> bool,
) -> Result<(), Error> {
    let Some(host) = hosts(uri, headers).find(|host| !is_trusted(host, &is_known)) else {
        return Ok(());
    };
    let detail = format!("the request came over loopback for the unknown host `{host}`");
    Err(unknown_host(host, detail))
}

fn unknown_host(host: &str, detail: String) -> Error {
    let hint = match name_of(host) {
        Some(name) if name.contains('.') && !is_address(&name) => format!(
            "use localhost; if `{name}` is a name of this node, start the node with \
             REMEX_ALLOW_HOST={name} in the environment"
        ),
        _ => "use localhost".to_owned(),
    };
    Error::new(ErrorCode::Denied, detail).hint(hint)
}

/// Rejects a browser request that does not show the site of its page, unless the host is `localhost`, an IP address or an
/// allowed name.
fn check_browser(
    uri: &Uri,
    headers: &HeaderMap,
    is_allowed: impl Fn(&str) -> bool,
) -> Result<(), Error> {
    if !hides_site(headers) || is_from_own_script(headers) {
        return Ok(());
    }
    let is_rejected = |host: &&str| {
        name_of(host).is_none_or(|name| {
            let is_localhost = name == "localhost" || name.ends_with(".localhost");
            !is_localhost && !is_address(&name) && !is_allowed(&name)
        })
    };
    let Some(host) = hosts(uri, headers).find(is_rejected) else { return Ok(()) };
    let detail = format!("the browser does not say which page sent the request to `{host}`");
    Err(Error::new(ErrorCode::Denied, detail).hint("use localhost as the host name in the browser"))
}

/// Returns whether a script has sent the request to the origin of its own page, if the client is a browser.
pub(super) fn is_from_own_script(headers: &HeaderMap) -> bool {
    headers.contains_key(SAME_ORIGIN)
}

/// Returns whether a browser has sent the request without reporting the site of the page.
pub(super) fn hides_site(headers: &HeaderMap) -> bool {
    // The user agents of all browsers begin with `Mozilla/`.
    headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
        && !headers.contains_key(SEC_FETCH_SITE)
}

/// Rejects DNS rebinding on any connection. Programs can still use every host name.
pub(super) fn check_browser_host(server: &Server, head: &Parts) -> Result<(), Error> {
    let (uri, headers) = (&head.uri, &head.headers);
    if !hides_site(headers) && !headers.contains_key(ORIGIN) {
        return Ok(());
    }
    check_host(uri, headers, |name| is_known(server, name)).map_err(|error| Error {
        detail: "a browser sent the request to an unknown host name".to_owned(),
        ..error
    })
}

/// Returns the hosts in the `Host` headers and in the URI. HTTP/2 and HTTP proxies have the host in the URI. A host that is
/// not ASCII is returned as an empty text, which no check accepts.
fn hosts<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> impl Iterator<Item = &'a str> {
    let in_headers = headers.get_all(HOST).iter().map(|host| host.to_str().unwrap_or_default());
    in_headers.chain(uri.authority().map(Authority::as_str))
}

/// Returns whether `origin` is a URL of `host`, which may have a port.
fn is_same_origin(origin: &str, host: &str) -> bool {
    let page = origin.strip_prefix("http://").map(|page| (page, ":80"));
    let page = page.or_else(|| origin.strip_prefix("https://").map(|page| (page, ":443")));
    page.is_some_and(|(page, default_port)| {
        let strip = |authority: &str| {
            authority.strip_suffix(default_port).unwrap_or(authority).to_ascii_lowercase()
        };
        strip(page) == strip(host)
    })
}

/// Returns whether the request was sent to the host and port of `url`.
pub fn is_addressed_to(parts: &Parts, url: &str) -> bool {
    hosts(&parts.uri, &parts.headers).any(|host| is_same_origin(url.trim_end_matches('/'), host))
}

fn is_address(name: &str) -> bool {
    name.starts_with('[') || name.parse::<Ipv4Addr>().is_ok()
}

/// Returns whether no other party can register the host, which may have a port.
///
/// Names without a dot and IP addresses cannot be registered. `0.0.0.0`, `[::]` and IPv4 addresses in IPv6 are not trusted:
/// they lead to loopback, but browsers omit `Sec-Fetch-Site` for them.
fn is_trusted(host: &str, is_known: impl Fn(&str) -> bool) -> bool {
    let Some(name) = name_of(host) else { return false };
    if let Ok(address) = name.parse::<Ipv4Addr>() {
        return !address.is_unspecified();
    }
    if let Some(address) = name.strip_prefix('[') {
        let address = address.trim_end_matches(']').parse::<Ipv6Addr>();
        return address.is_ok_and(|it| !it.is_unspecified() && it.to_ipv4_mapped().is_none());
    }
    let is_private = PRIVATE_DOMAINS.iter().any(|domain| name.ends_with(domain));
    !name.contains('.') || is_private || is_known(&name)
}

/// Returns whether the name belongs to the machine or to this node, or is allowed by the settings. The names of other members
/// do not count: a member may belong to another party.
fn is_known(server: &Server, name: &str) -> bool {
    let node = server.admin().node();
    machine_names(&node.host_name).iter().any(|known| known == name)
        || is_allowed(server, name)
        || has_host(&node.client_url, name)
        || has_host(&node.peer_address, name)
}

fn is_allowed(server: &Server, name: &str) -> bool {
    let is_name = |allowed: &String| name_of(allowed).is_some_and(|allowed| allowed == name);
    server.options.allow_hosts.iter().any(is_name)
}

/// Returns the name in `host` or `host:port`, in lower case and without a dot at the end. `None` if `host` is invalid.
fn name_of(host: &str) -> Option<Cow<'_, str>> {
    if let Some((address, _port)) = host.strip_prefix('[').and_then(|host| host.split_once(']')) {
        let address = address.parse::<Ipv6Addr>().ok()?;
        return Some(format!("[{address}]").into());
    }
    let name = host.split_once(':').map_or(host, |(name, _port)| name);
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.is_empty() || !name.bytes().all(is_valid) {
        return None;
    }
    Some(match name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        true => name.to_ascii_lowercase().into(),
        false => name.into(),
    })
}

/// Returns whether a URL, `host:port` or `host` has this host name.
fn has_host(url: &str, name: &str) -> bool {
    let authority = url.split_once("://").map_or(url, |(_scheme, rest)| rest);
    let host = authority.split('/').next().unwrap_or_default();
    name_of(host).is_some_and(|host| host == name)
}

/// Returns all names of the machine in lower case.
fn machine_names(host_name: &str) -> &'static [String] {
    static NAMES: OnceLock<Vec<String>> = OnceLock::new();
    NAMES.get_or_init(|| {
        let hosts = std::fs::read_to_string("/etc/hosts").unwrap_or_default();
        names_with(&host_name.to_ascii_lowercase(), &hosts.to_ascii_lowercase())
    })
}

/// Returns the host name, and the names on the same line of `/etc/hosts`. Debian has the full name there:
/// `127.0.1.1 n1.example.com n1`. Ignores the line of `localhost`, which may have any names.
fn names_with(name: &str, hosts: &str) -> Vec<String> {
    if name.is_empty() || name.starts_with("localhost") {
        return Vec::new();
    }
    let mut names = vec![name.to_owned()];
    for line in hosts.lines() {
        let line = line.split('#').next().unwrap_or_default();
        let same: Vec<&str> = line.split_whitespace().skip(1).collect();
        if same.contains(&name) && !same.contains(&"localhost") {
            names.extend(same.into_iter().map(str::to_owned));
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn request(uri: &str, headers: &[(&str, &str)]) -> Request<()> {
        let request = Request::builder().uri(uri);
        let request =
            headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        request.body(()).unwrap()
    }

    /// Checks the host of a request to a node with one known name.
    fn host(uri: &str, headers: &[(&str, &str)]) -> Result<(), Error> {
        let request = request(uri, headers);
        check_host(request.uri(), request.headers(), |name| name == "n1.example.com")
    }

    fn site(uri: &str, headers: &[(&str, &str)]) -> Result<(), Error> {
        let request = request(uri, headers);
        check_site(request.uri(), request.headers(), |name| name == "n1.example.com")
    }

    #[test]
    fn origin_may_differ_from_host_only_for_own_script_on_trusted_host() {
        let (host, script) = (("host", "127.0.0.1:7480"), ("remex-same-origin", "1"));
        for origin in ["http://n1.example.com", "http://n1.example.com:8080", "http://10.0.0.1"] {
            let origin = ("origin", origin);
            assert_eq!(site("/x", &[host, origin, script]), Ok(()));
            assert!(site("/x", &[host, origin]).is_err(), "a form or a preflight request");
            assert!(site("/x", &[host, origin, script, ("sec-fetch-site", "same-site")]).is_err());
        }
        for origin in ["http://evil.example", "http://n1.example.com.evil.example", "null", ""] {
            assert!(site("/x", &[host, ("origin", origin), script]).is_err(), "{origin}");
        }
    }

    #[test]
    fn host_that_cannot_be_registered_is_accepted() {
        for name in [
            "127.0.0.1:7480",
            "203.0.113.9",
            "[::1]:7480",
            "localhost",
            "LOCALHOST:9079",
            "localhost.",
            "a.localhost",
            "host.docker.internal:7480",
            "remex.default.svc",
            "remex-0.remex.default.svc.cluster.local",
            "kettle",
            "n1.example.com",
            "N1.Example.com:80",
        ] {
            assert_eq!(host("/x", &[("host", name)]), Ok(()), "{name}");
        }
        assert_eq!(host("/x", &[]), Ok(()), "HTTP/1.0 has no Host");
        assert_eq!(host("http://kettle:1/x", &[]), Ok(()), "HTTP/2 has the host in the URI");
    }

    #[test]
    fn other_host_is_rejected() {
        for name in [
            "evil.example",
            "evil.test:7480",
            "evil.local",
            "n2.example.com",
            "127.0.0.1.evil.example",
            "localhost.evil.example",
            "notlocal.com",
            "0x7f.1",
            "",
            ":80",
            "a b",
            "[::1",
            "[evil]",
            "localhost@evil.example",
        ] {
            let error = host("/x", &[("host", name)]).unwrap_err();
            assert_eq!(error.code, ErrorCode::Denied, "{name}");
        }
        assert!(host("http://evil.example/x", &[("host", "localhost")]).is_err());
        assert!(host("/x", &[("host", "localhost"), ("host", "evil.example")]).is_err());
    }

    /// For these hosts, Chromium connects to the same machine but omits the header `Sec-Fetch-Site`.
    #[test]
    fn unspecified_and_mapped_addresses_are_rejected() {
        for name in ["0.0.0.0:7480", "[::]", "[::ffff:7f00:1]:7480", "[::ffff:0:0]"] {
            let error = host("/x", &[("host", name)]).unwrap_err();
            assert_eq!(error.hint.as_deref(), Some("use localhost"), "{name}");
        }
    }

    #[test]
    fn browser_request_without_site_needs_trusted_host() {
        let browser = ("user-agent", "Mozilla/5.0 (X11; Linux x86_64)");
        let check = |headers: &[(&str, &str)]| {
            let request = request("/set?key=k&val=1", headers);
            check_browser(request.uri(), request.headers(), |name| name == "kv.example.com")
        };
        for host in ["vm:9079", "localhost4", "n1.example.com"] {
            let error = check(&[browser, ("host", host)]).unwrap_err();
            assert_eq!(error.code, ErrorCode::Denied, "{host}");
            let same_origin = ("sec-fetch-site", "same-origin");
            assert_eq!(check(&[browser, ("host", host), same_origin]), Ok(()), "{host}");
            assert_eq!(check(&[("user-agent", "curl/8"), ("host", host)]), Ok(()), "{host}");
        }
        for host in ["localhost:9079", "a.localhost", "127.0.0.1", "[::1]:1", "kv.example.com"] {
            assert_eq!(check(&[browser, ("host", host)]), Ok(()), "{host}");
        }
    }

    #[test]
    fn names_with_returns_names_on_the_same_line() {
        let hosts = "127.0.0.1 localhost evil.test\n# 10.0.0.1 old n1\n127.0.1.1\tn1.example.com n1 # n1 x\n";
        assert_eq!(names_with("n1", hosts), ["n1", "n1.example.com", "n1"]);
        assert_eq!(names_with("n2", hosts), ["n2"]);
        assert_eq!(
            names_with("evil.test", hosts),
            ["evil.test"],
            "the line of localhost is ignored"
        );
        assert!(names_with("localhost.localdomain", hosts).is_empty());
        assert!(names_with("", hosts).is_empty(), "the machine has no name");
    }

    #[test]
    fn is_addressed_to_compares_host_and_port() {
        let parts = |uri: &str, host: &str| request(uri, &[("host", host)]).into_parts().0;
        assert!(is_addressed_to(&parts("/x", "KV.example:80"), "http://kv.example/"));
        assert!(is_addressed_to(&parts("http://n1:7480/x", "other"), "http://n1:7480"));
        assert!(!is_addressed_to(&parts("/x", "n1:7480"), "http://n2:7480"));
        assert!(!is_addressed_to(&parts("/x", "n1:7481"), "http://n1:7480"));
    }

    #[test]
    fn request_of_foreign_site_is_rejected() {
        let host = ("host", "localhost:9079");
        for value in ["none", "same-origin"] {
            assert_eq!(site("/x", &[host, ("sec-fetch-site", value)]), Ok(()));
        }
        for value in ["cross-site", "same-site"] {
            assert!(site("/x", &[host, ("sec-fetch-site", value)]).is_err());
        }
        assert_eq!(site("/x", &[host, ("origin", "http://localhost:9079")]), Ok(()));
        assert_eq!(site("/x", &[("host", "a:80"), ("origin", "http://A")]), Ok(()));
        let proxied = [("host", "kv.example.com"), ("origin", "https://kv.example.com")];
        assert_eq!(site("/x", &proxied), Ok(()));
        let behind_a_proxy = [
            ("host", "127.0.0.1:7480"),
            ("origin", "https://kv.example.com"),
            ("sec-fetch-site", "same-origin"),
        ];
        assert_eq!(site("/x", &behind_a_proxy), Ok(()), "the browser has compared the hosts");
        for origin in [
            "http://localhost",
            "http://localhost:9078",
            "https://evil.example",
            "null",
            "",
            "file://",
        ] {
            assert!(site("/x", &[host, ("origin", origin)]).is_err(), "{origin}");
        }
        assert!(site("/x", &[("origin", "http://localhost")]).is_err(), "no Host to compare");
    }
}
