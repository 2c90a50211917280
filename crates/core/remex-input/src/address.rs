//! The parser of all addresses of nodes, and of lists of them.

use std::net::Ipv6Addr;

use crate::variable::unquoted;

/// Default port for clients.
pub const CLIENT_PORT: u16 = 7480;

/// Default port for the other nodes.
pub const PEER_PORT: u16 = 7481;

const INVALID_PORT: &str = "the port must be a number from 1 to 65535";

/// The scheme of a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// `http://`
    Http,
    /// `https://`
    Https,
}

/// The parts of `host`, `host:port`, or a URL without a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address<'a> {
    /// `None` unless the text is a URL.
    pub scheme: Option<Scheme>,
    /// A host name or an IP address, as it was typed.
    pub host: &'a str,
    /// `None` if the text has no port.
    pub port: Option<u16>,
}

impl<'a> Address<'a> {
    /// Parses an address to connect to. An IPv6 address must be in brackets.
    ///
    /// # Errors
    /// Returns the reason why the text is not such an address.
    pub fn parse(text: &'a str) -> Result<Self, String> {
        let address = Self::parse_peer(text)?;
        if address.host.contains(':') && !address.host.starts_with('[') {
            return Err(needs_brackets());
        }
        Ok(address)
    }

    /// Like [`Address::parse`], but an IPv6 address before a port needs no brackets, as in the standard library.
    ///
    /// # Errors
    /// Returns the reason why the text is not such an address.
    pub fn parse_peer(text: &'a str) -> Result<Self, String> {
        let address = Self::parse_listen(text)?;
        if address.port == Some(0) { Err(INVALID_PORT.to_owned()) } else { Ok(address) }
    }

    /// Like [`Address::parse_peer`], but the port can be 0, which stands for any free port.
    ///
    /// # Errors
    /// Returns the reason why the text is not such an address.
    pub fn parse_listen(text: &'a str) -> Result<Self, String> {
        let text = unquoted(text.trim());
        if text.contains(is_separator) {
            return Err("expected one address such as host:port, without a path, spaces or commas"
                .to_owned());
        }
        let (scheme, rest) = match text.split_once("://") {
            None => (None, text),
            Some((name, rest)) if name.eq_ignore_ascii_case("http") => (Some(Scheme::Http), rest),
            Some((name, rest)) if name.eq_ignore_ascii_case("https") => (Some(Scheme::Https), rest),
            Some(_) => return Err("the URL must begin with http:// or https://".to_owned()),
        };
        let rest = rest.trim_end_matches('/');
        if rest.contains(['/', '?', '#', '@']) {
            return Err("an address is host:port, without a path or a user".to_owned());
        }
        // The last colon separates the port, unless it is inside the brackets of an IPv6 address.
        let (host, port) = match rest.rsplit_once(':') {
            Some((host, port)) if !port.contains(']') => (host, Some(port)),
            _ => (rest, None),
        };
        check_host(host, port)?;
        let port = port.map(|port| port.parse().map_err(|_invalid| INVALID_PORT)).transpose()?;
        Ok(Self { scheme, host, port })
    }

    /// Returns `host:port`. `default_port` replaces a missing port.
    pub fn authority(&self, default_port: u16) -> String {
        format!("{}:{}", self.host, self.port.unwrap_or(default_port))
    }
}

/// Splits a list of addresses or names at commas, semicolons and white space.
pub fn split_list(text: &str) -> impl Iterator<Item = &str> {
    unquoted(text.trim()).split(is_separator).map(unquoted).filter(|part| !part.is_empty())
}

fn is_separator(character: char) -> bool {
    character.is_whitespace() || matches!(character, ',' | ';')
}

fn check_host(host: &str, port: Option<&str>) -> Result<(), String> {
    // The resolver would read a single number as an IPv4 address.
    let is_port = port.is_none() && host.parse::<u16>().is_ok_and(|number| number > 0);
    if host.is_empty() || is_port {
        let port = port.unwrap_or(host);
        let port = if port.is_empty() { "PORT" } else { port };
        return Err(format!("the host is missing, as in 127.0.0.1:{port}"));
    }
    let in_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    let is_ipv6 = |host: &str| {
        let (address, zone) = host.split_once('%').unwrap_or((host, ""));
        address.parse::<Ipv6Addr>().is_ok() && is_name(zone)
    };
    if is_name(host) || is_ipv6(in_brackets.unwrap_or(host)) {
        Ok(())
    } else if in_brackets.is_none() && port.is_some_and(|port| is_ipv6(&format!("{host}:{port}"))) {
        Err(needs_brackets())
    } else {
        Err("the host must be a host name or an IP address".to_owned())
    }
}

fn needs_brackets() -> String {
    format!("an IPv6 address must be in brackets, as in [::1]:{CLIENT_PORT}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_accepts_addresses_as_people_type_them() {
        for (text, scheme, authority) in [
            ("n1", None, "n1:9"),
            ("n1.example:81\r", None, "n1.example:81"),
            ("\"10.0.0.1:81\"", None, "10.0.0.1:81"),
            ("HTTP://N1:81/", Some(Scheme::Http), "N1:81"),
            ("https://[::1]", Some(Scheme::Https), "[::1]:9"),
            ("[fe80::1%2]:81", None, "[fe80::1%2]:81"),
        ] {
            let address = Address::parse(text).unwrap();
            assert_eq!((address.scheme, address.authority(9).as_str()), (scheme, authority));
        }
        assert_eq!(Address::parse_peer("::1:81").unwrap().authority(9), "::1:81");
        assert_eq!(Address::parse_listen("localhost:0").unwrap().port, Some(0));
    }

    #[test]
    fn error_names_the_fix() {
        for (text, fix) in [
            ("", "host is missing"),
            (":81", "127.0.0.1:81"),
            ("81", "127.0.0.1:81"),
            ("a:", "port"),
            ("a:0", "port"),
            ("a:65536", "port"),
            ("::1", "brackets"),
            ("fd00::1:81", "brackets"),
            ("[::x]:1", "host name"),
            ("a:1:2", "host name"),
            ("a:1;b:2", "one address"),
            ("tcp://a:1", "http://"),
            ("a:1/v1", "path"),
            ("me@a:1", "user"),
        ] {
            let error = Address::parse(text).unwrap_err();
            assert!(error.contains(fix), "{text}: {error}");
        }
    }

    #[test]
    fn split_list_accepts_all_usual_separators() {
        for text in
            ["a:1,b", "a:1;b", " a:1, b,\r", "a:1 b", "a:1\nb\n", "'a:1,b'", "\"a:1\",\"b\""]
        {
            assert_eq!(split_list(text).collect::<Vec<_>>(), ["a:1", "b"], "{text}");
        }
    }
}
