//! [`Guard`]: admits only the requests of the user who has the link.
//!
//! Every user of the machine can connect to loopback, and every web page can make a browser do so. The secret at the start of
//! the path stops both. The checks of the host and the site still stop a web page if the link has leaked.

use http::Method;
use http::header::{HOST, ORIGIN};
use http::request::Parts;
use sha2::{Digest, Sha256};

/// The path of the console after the secret.
pub(super) const START_PAGE: &str = "/console/";

/// The names that always lead to loopback. A site can point any name of its own there (DNS rebinding).
const LOOPBACK_NAMES: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

#[derive(Debug)]
pub(super) struct Guard {
    /// The time for comparing hashes tells nothing about the secret.
    secret_hash: [u8; 32],
}

impl Guard {
    pub(super) fn new(secret: &str) -> Self {
        Self { secret_hash: Sha256::digest(secret).into() }
    }

    /// Returns the path and the query without the secret, or else the reason for the refusal.
    pub(super) fn admit<'a>(&self, head: &'a Parts) -> Result<&'a str, &'static str> {
        let Some(host) = loopback_host(head) else {
            return Err("the host of the request is not 127.0.0.1 or localhost");
        };
        let Some(target) = self.strip_secret(head) else {
            return Err("the URL lacks the secret of this console");
        };
        // The page has no data, and opening it writes nothing. So the link also works from a terminal in a browser.
        let is_navigation = head.headers.get("sec-fetch-mode").is_some_and(|it| it == "navigate");
        let opens_link = is_navigation && head.method == Method::GET && target == START_PAGE;
        if is_from_other_site(head, host) && !opens_link {
            return Err("a web page of another site sent the request");
        }
        Ok(target)
    }

    fn strip_secret<'a>(&self, head: &'a Parts) -> Option<&'a str> {
        let target = head.uri.path_and_query()?.as_str().strip_prefix('/')?;
        let (secret, rest) = target.split_at(target.find('/')?);
        if Sha256::digest(secret)[..] == self.secret_hash { Some(rest) } else { None }
    }
}

/// Returns the host of the request with its port. Any port is accepted, because a tunnel of SSH can have another one.
fn loopback_host(head: &Parts) -> Option<&str> {
    let mut hosts = head.headers.get_all(HOST).iter();
    let host = hosts.next()?.to_str().ok()?;
    if hosts.next().is_some() || head.uri.authority().is_some() {
        return None;
    }
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => name,
        _ => host,
    };
    if LOOPBACK_NAMES.contains(&name) { Some(host) } else { None }
}

/// A page on another port of this machine is `same-site`, and may belong to another user.
fn is_from_other_site(head: &Parts, host: &str) -> bool {
    let own_origin = format!("http://{host}");
    let has_other_origin = head.headers.get_all(ORIGIN).iter().any(|it| *it != own_origin);
    let sites = head.headers.get_all("sec-fetch-site");
    has_other_origin || sites.iter().any(|site| site != "same-origin" && site != "none")
}
