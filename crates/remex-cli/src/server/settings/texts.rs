//! Functions that parse paths, addresses, names and lists of them. An error says why the text is invalid.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::PathBuf;

use remex_client::Endpoint;
use remex_dialects::Dialect;
use remex_model::check_node_name;

use crate::server::logs::LogFormat;

pub(super) fn path(text: &str) -> Result<PathBuf, String> {
    if text.is_empty() {
        Err("the name of a directory cannot be empty".to_owned())
    } else {
        Ok(text.into())
    }
}

pub(super) fn name(text: &str) -> Result<String, String> {
    check_node_name(text).map(|()| text.to_owned())
}

/// Parses an address to listen on. Host names are resolved.
pub(super) fn address(text: &str) -> Result<SocketAddr, String> {
    const WANT: &str = "an address has a host and a port, such as 127.0.0.1:7480";
    let mut found = text.to_socket_addrs().map_err(|error| format!("{WANT}: {error}"))?;
    found.next().ok_or_else(|| WANT.to_owned())
}

pub(super) fn host_and_port(text: &str) -> Result<String, String> {
    let port = text.rsplit_once(':').filter(|(host, _)| !host.is_empty()).map(|(_, port)| port);
    match port.and_then(|port| port.parse::<u16>().ok()) {
        Some(port) if port != 0 && !text.contains('/') => Ok(text.to_owned()),
        _ => Err("an address must be HOST:PORT".to_owned()),
    }
}

/// Nodes: first those with a peer address, then those with a URL for clients.
pub(super) type Nodes = (Vec<String>, Vec<Endpoint>);

/// Parses a list of nodes. With `allows_host`, a host without a port has the default port for peers.
pub(super) fn nodes(text: &str, allows_host: bool) -> Result<Nodes, String> {
    let (mut peers, mut urls) = (Vec::new(), Vec::new());
    for part in parts(text) {
        if part.contains("://") {
            urls.push(endpoint(part)?);
        } else if allows_host && !part.contains([':', '/']) {
            peers.push(format!("{part}:7481"));
        } else {
            peers.push(host_and_port(part).map_err(|why| invalid_part(part, &why))?);
        }
    }
    Ok((peers, urls))
}

pub(super) fn endpoint(text: &str) -> Result<Endpoint, String> {
    text.parse().map_err(|error: remex_client::EndpointError| error.to_string())
}

/// Parses the URL under which clients reach a node.
pub(super) fn url(text: &str) -> Result<String, String> {
    let endpoint = endpoint(text)?;
    if !text.contains("://") {
        return Err(format!("a URL begins with http://; did you mean http://{text}?"));
    }
    if endpoint.host().parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()) {
        return Err("clients cannot connect to this address, which only means all addresses of a \
                    machine"
            .to_owned());
    }
    Ok(endpoint.to_string())
}

pub(super) fn log_format(text: &str) -> Result<LogFormat, String> {
    match text {
        "text" => Ok(LogFormat::Text),
        "json" => Ok(LogFormat::Json),
        _ => Err("the format must be text or json".to_owned()),
    }
}

/// Returns the parts of a comma-separated list.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty())
}

fn invalid_part(part: &str, why: &str) -> String {
    format!("'{part}' is wrong: {why}")
}

/// APIs of other stores (dialects): first those with their own address, then those on the client port.
pub(super) type Dialects = (Vec<(Dialect, SocketAddr)>, Vec<Dialect>);

/// Parses a list of `NAME=ADDR` and `NAME`.
pub(super) fn dialects(text: &str) -> Result<Dialects, String> {
    let (mut own_address, mut client_port) = (Vec::new(), Vec::new());
    for part in parts(text) {
        let (name, place) = part.split_once('=').unwrap_or((part, ""));
        let (name, place) = (name.trim(), place.trim());
        let dialect: Dialect = name.parse().map_err(|why: String| invalid_part(name, &why))?;
        if part.contains('=') {
            let address = address(place).map_err(|why| invalid_part(place, &why))?;
            own_address.push((dialect, address));
        } else if dialect.fits_client_port() {
            client_port.push(dialect);
        } else {
            return Err(format!("the API {name} needs an address: {name}=HOST:PORT"));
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
