//! The four kinds of subject alternative name that Go reads, and their syntax.

use std::fmt;
use std::net::IpAddr;

use x509_parser::asn1_rs::Tag;
use x509_parser::extensions::GeneralName;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Name<'a> {
    Dns(&'a str),
    Email(&'a str),
    Ip(IpAddr),
    /// The host is empty if the URI has none, and lacks the port.
    Uri {
        text: &'a str,
        host: &'a str,
    },
}

impl<'a> Name<'a> {
    /// Returns `None` for another kind of name.
    pub(super) fn read(name: &GeneralName<'a>) -> Result<Option<Self>, String> {
        let read = match *name {
            GeneralName::DNSName(text) => text.is_ascii().then_some(Self::Dns(text)),
            GeneralName::RFC822Name(text) => text.is_ascii().then_some(Self::Email(text)),
            GeneralName::IPAddress(bytes) => read_address(bytes).map(Self::Ip),
            GeneralName::URI(text) => find_host(text).map(|host| Self::Uri { text, host }),
            _ if is_invalid_text(name) => None,
            _ => return Ok(None),
        };
        read.map(Some).ok_or_else(|| format!("has the invalid name {:?}", name.to_string()))
    }

    /// Returns whether a certificate with this name is valid for a host name or an IP address.
    pub(super) fn covers(&self, host: &str) -> bool {
        match (self, host.trim_matches(['[', ']']).parse::<IpAddr>()) {
            (Self::Ip(own), Ok(address)) => own.to_canonical() == address.to_canonical(),
            (Self::Dns(pattern), Err(_)) => covers_host_name(pattern, host),
            _ => false,
        }
    }
}

impl fmt::Display for Name<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dns(text) => write!(formatter, "DNS:{}", text.escape_debug()),
            Self::Email(text) => write!(formatter, "email:{}", text.escape_debug()),
            Self::Ip(address) => write!(formatter, "IP:{address}"),
            Self::Uri { text, .. } => write!(formatter, "URI:{text}"),
        }
    }
}

/// Returns whether an email address, a DNS name or a URI is not even UTF-8.
pub(super) fn is_invalid_text(name: &GeneralName<'_>) -> bool {
    matches!(name, GeneralName::Invalid(Tag(1 | 2 | 6), _))
}

pub(super) fn read_address(bytes: &[u8]) -> Option<IpAddr> {
    let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    short.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

fn covers_host_name(pattern: &str, host: &str) -> bool {
    let relative = host.strip_suffix('.').unwrap_or(host);
    // Other text is compared literally, so a host with a wildcard matches the same wildcard.
    if !is_host_name(relative) {
        return !relative.is_empty() && pattern.eq_ignore_ascii_case(host);
    }
    match (pattern.strip_prefix("*."), relative.split_once('.')) {
        (Some(domain), Some((_, parent))) => domain.eq_ignore_ascii_case(parent),
        _ => pattern.eq_ignore_ascii_case(relative) || pattern.eq_ignore_ascii_case(host),
    }
}

fn is_host_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    text.split('.')
        .all(|label| !label.is_empty() && !label.starts_with('-') && label.bytes().all(is_allowed))
}

/// Returns whether a constraint can apply to this name. Go allows every visible character, and the empty name.
pub(super) fn is_domain(text: &str) -> bool {
    let is_label = |it: &str| !it.is_empty() && it.bytes().all(|byte| byte.is_ascii_graphic());
    text.is_empty() || text.split('.').all(is_label)
}

/// Returns the host of a URI, or `None` if the URI is invalid.
fn find_host(uri: &str) -> Option<&str> {
    if !uri.is_ascii() || uri.bytes().any(|byte| byte.is_ascii_control()) {
        return None;
    }
    let uri = uri.split(['?', '#']).next()?;
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let rest = match uri.split_once(':') {
        Some((scheme, rest)) if !scheme.contains('/') => {
            let is_allowed = |it: char| it.is_ascii_alphanumeric() || "+-.".contains(it);
            if !scheme.starts_with(char::is_alphabetic) || !scheme.chars().all(is_allowed) {
                return None;
            }
            rest
        }
        _ => uri,
    };
    if rest.starts_with('/') && !rest.split('%').skip(1).all(is_escape) {
        return None;
    }
    let Some(rest) = rest.strip_prefix("//") else { return Some("") };
    let address = rest.split('/').next()?.rsplit('@').next()?;
    // An escape could hide a host from a constraint.
    if !is_domain(address) || address.contains(['%', '\\', '^', '`', '{', '|', '}']) {
        return None;
    }
    match address.rsplit_once(':') {
        Some((host, port)) if !address.ends_with(']') => {
            port.bytes().all(|byte| byte.is_ascii_digit()).then_some(host)
        }
        _ => Some(address),
    }
}

/// Returns the local part without its quoting, and the domain: RFC 5321, section 4.1.2.
pub(super) fn split_mailbox(address: &str) -> Option<(String, &str)> {
    let is_quoted = address.starts_with('"');
    let mut rest = address.strip_prefix('"').unwrap_or(address).chars();
    let mut local = String::new();
    let domain = loop {
        match rest.next()? {
            '\\' => local.push(rest.next()?),
            '"' if is_quoted => break rest.as_str().strip_prefix('@')?,
            '@' if !is_quoted => break rest.as_str(),
            '\0' | '\t' | '\n' | '\r' => return None,
            it if is_quoted || it.is_ascii_alphanumeric() => local.push(it),
            it if "!#$%&'*+-/=?^_`{|}~.".contains(it) => local.push(it),
            _ => return None,
        }
    };
    let has_valid_dots = is_quoted || local.split('.').all(|atom| !atom.is_empty());
    (has_valid_dots && is_domain(domain)).then_some((local, domain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_covers_one_label() {
        for (pattern, host, is_covered) in [
            ("*.etcd.test", "A.etcd.test.", true),
            ("*.etcd.test", "*.etcd.test", true),
            ("*.test", "etcd.test", true),
            ("*.etcd.test", "etcd.test", false),
            ("*.etcd.test", "a.b.etcd.test", false),
            ("a*.etcd.test", "ab.etcd.test", false),
            ("*", "etcd", false),
            ("127.0.0.1", "127.0.0.1", false),
            ("", "", false),
        ] {
            assert_eq!(Name::Dns(pattern).covers(host), is_covered, "{pattern} {host}");
        }
    }

    #[test]
    fn host_of_uri_ignores_user_port_and_path() {
        for (uri, host) in [
            ("spiffe://good.test@evil.test:1/good.test", Some("evil.test")),
            ("https://evil.test#@good.test", Some("evil.test")),
            ("https://[::1]", Some("[::1]")),
            ("urn:uuid:1", Some("")),
            ("https://%65vil.test", None),
            ("https://evil.test.", None),
            ("https://evil.test:port", None),
            ("://a", None),
        ] {
            assert_eq!(find_host(uri), host, "{uri}");
        }
    }
}
