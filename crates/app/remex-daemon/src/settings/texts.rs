//! Functions that parse paths, addresses, names and lists of them. An error says why the text is invalid.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use remex::Protection;
use remex_client::Endpoint;
use remex_dialects::Dialect;
use remex_input::address::{Address, CLIENT_PORT, PEER_PORT, Scheme, split_list};
use remex_input::path::expand_home;
use remex_model::check_node_name;

use super::log::LogFormat;
use super::parsers::Invalid;

pub(super) fn path(text: &str) -> Result<PathBuf, String> {
    if text.is_empty() {
        Err("the name of a directory cannot be empty".to_owned())
    } else {
        expand_home(Path::new(text))
    }
}

pub(super) fn name(text: &str) -> Result<String, String> {
    let text = text.trim_end_matches('\r');
    check_node_name(text).map(|()| text.to_owned())
}

pub(super) fn client_listen(text: &str) -> Result<SocketAddr, Invalid> {
    listen_address(text, Some(CLIENT_PORT))
}

pub(super) fn peer_listen(text: &str) -> Result<SocketAddr, Invalid> {
    listen_address(text, Some(PEER_PORT))
}

/// Parses an address to listen on. Host names are resolved.
fn listen_address(text: &str, default_port: Option<u16>) -> Result<SocketAddr, Invalid> {
    const WANT: &str = "an address has a host and a port, such as 127.0.0.1:7480";
    let address = without_tls(Address::parse_listen(text)?)?;
    let address = address.authority(address.port.or(default_port).ok_or(WANT.to_owned())?);
    let found = remex_tls::dns::resolve_blocking(&address).map_err(|error| {
        Invalid::Unresolved(format!(
            "{error}; check the name and the name servers, or use an IP address"
        ))
    })?;
    found.first().copied().ok_or_else(|| WANT.to_owned().into())
}

/// Refuses `https://`, which would suggest that the address turns on TLS.
fn without_tls(address: Address<'_>) -> Result<Address<'_>, String> {
    match address.scheme {
        Some(Scheme::Https) => Err("leave out https://; the option --tls turns on TLS".to_owned()),
        Some(Scheme::Http) | None => Ok(address),
    }
}

pub(super) fn peer_advertise(text: &str) -> Result<String, String> {
    host_and_port(without_tls(Address::parse_peer(text)?)?)
}

/// Returns `host:port` for the address of one particular node, whose port has no default.
pub(super) fn host_and_port(address: Address<'_>) -> Result<String, String> {
    let port = address.port.ok_or("an address must be HOST:PORT")?;
    Ok(address.authority(port))
}

/// Nodes: first those with a peer address, then those with a URL for clients.
pub(super) type Nodes = (Vec<String>, Vec<Endpoint>);

/// Parses a list of nodes. A host without a port has the default port for peers.
pub(super) fn nodes(text: &str) -> Result<Nodes, String> {
    let (mut peers, mut urls) = (Vec::new(), Vec::new());
    for part in split_list(text) {
        if part.contains("://") {
            urls.push(endpoint(part)?);
        } else {
            let address = Address::parse_peer(part).map_err(|why| invalid_part(part, &why))?;
            peers.push(address.authority(PEER_PORT));
        }
    }
    Ok((peers, urls))
}

pub(super) fn etcd_urls(text: &str) -> Result<String, String> {
    Endpoint::parse_list(text).map(|_| text.to_owned()).map_err(|error| error.to_string())
}

pub(super) fn endpoint(text: &str) -> Result<Endpoint, String> {
    let endpoint = text.parse::<Endpoint>().map_err(|error| error.to_string())?;
    match endpoint.path_prefix() {
        "" => Ok(endpoint),
        path => Err(format!("the URL of a node has no path, so leave out {path}")),
    }
}

/// Parses the URL under which clients reach a node.
pub(super) fn url(text: &str) -> Result<String, String> {
    let endpoint = endpoint(text)?;
    if !text.contains("://") {
        return Err(format!("a URL begins with http://; did you mean http://{}?", text.trim()));
    }
    if endpoint.host().parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()) {
        return Err("clients cannot connect to this address, which only means all addresses of a \
                    machine"
            .to_owned());
    }
    Ok(endpoint.to_string())
}

pub(super) fn log_format(text: &str) -> Result<LogFormat, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "text" => Ok(LogFormat::Text),
        "json" => Ok(LogFormat::Json),
        _ => Err("the format must be text or json".to_owned()),
    }
}

pub(super) fn protections(text: &str) -> Result<Vec<Protection>, String> {
    parts(text).map(str::parse).collect()
}

/// Returns the parts of a list with commas or semicolons.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', ';']).map(str::trim).filter(|part| !part.is_empty())
}

fn invalid_part(part: &str, why: &str) -> String {
    format!("'{part}' is wrong: {why}")
}

/// APIs of other stores (dialects): first those with their own address, then those on the client port.
pub(super) type Dialects = (Vec<(Dialect, SocketAddr)>, Vec<Dialect>);

/// Parses a list of `NAME=ADDR` and `NAME`.
pub(super) fn dialects(text: &str) -> Result<Dialects, Invalid> {
    let (mut own_address, mut client_port) = (Vec::new(), Vec::new());
    for part in parts(text) {
        let (name, place) = part.split_once('=').unwrap_or((part, ""));
        let (name, place) = (name.trim(), place.trim());
        let dialect: Dialect = name.parse().map_err(|why: String| invalid_part(name, &why))?;
        if part.contains('=') {
            let address = listen_address(place, None)
                .map_err(|error| error.reword(|why| invalid_part(place, why)))?;
            own_address.push((dialect, address));
        } else if dialect.fits_client_port() {
            client_port.push(dialect);
        } else {
            return Err(format!("the API {name} needs an address: {name}=HOST:PORT").into());
        }
    }
    Ok((own_address, client_port))
}

/// Parses a list of dialects without addresses.
pub(super) fn dialect_names(text: &str) -> Result<Vec<Dialect>, String> {
    parts(text).map(|name| name.parse().map_err(|why: String| invalid_part(name, &why))).collect()
}

/// Parses a list of host names.
pub(super) fn hosts(text: &str) -> Result<Vec<String>, String> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let host = |part: &str| match part.chars().all(is_valid) {
        true => Ok(part.to_ascii_lowercase()),
        false => Err(invalid_part(
            part,
            "a host name has only letters, digits, - _ and dots, and no port",
        )),
    };
    parts(text).map(host).collect()
}
