//! The cluster file: a JSON array with the addresses of all nodes. Every machine has the same file.
//!
//! ```json
//! [{"node_id": "node-1", "rpc_url": "localhost:6666", "api_url": "localhost:7777"}]
//! ```
//!
//! Together with the name of a node, the file supplies the addresses of that node and the list of nodes
//! that create the cluster.

use std::collections::BTreeMap;
use std::path::Path;

use remex_input::address::Address;
use remex_input::text;
use remex_model::check_node_name;
use serde::{Deserialize, Serialize};

use super::file;
use super::texts::host_and_port;

/// One node in the cluster file, with its name and addresses. `http://` before an address is optional.
#[derive(Debug, Serialize, Deserialize)]
pub struct Line {
    /// The name of the node.
    pub node_id: String,
    /// Address for connections from other nodes.
    pub rpc_url: String,
    /// Address for clients.
    pub api_url: String,
}

/// Returns the text of the cluster file.
pub fn load(path: &Path) -> Result<String, text::Error> {
    text::read(path, file::BYTES_MAX)
}

/// Returns the settings of the node `name` from the text of the cluster file.
///
/// # Errors
/// Returns an error message in one line, without the name of the cluster file.
pub(super) fn read(text: &str, name: &str) -> Result<BTreeMap<&'static str, String>, String> {
    let nodes = parse(text)?;
    if nodes.is_empty() {
        return Err("the file lists no nodes".to_owned());
    }
    let Some(me) = nodes.iter().find(|node| node.node_id == name) else {
        let names: Vec<&str> = nodes.iter().map(|node| node.node_id.as_str()).collect();
        return Err(format!("the file has no node {name}, only {}", names.join(", ")));
    };
    let peers: Vec<&str> = nodes.iter().map(|node| node.rpc_url.as_str()).collect();
    let mut settings = BTreeMap::from([
        ("listen", me.api_url.clone()),
        ("advertise", format!("http://{}", me.api_url)),
        ("join", peers.join(",")),
        ("expect", nodes.len().to_string()),
        ("peer-advertise", me.rpc_url.clone()),
    ]);
    match me.rpc_url == me.api_url {
        true => settings.insert("single-port", "true".to_owned()),
        false => settings.insert("peer-listen", me.rpc_url.clone()),
    };
    Ok(settings)
}

/// Returns all nodes of the file, with their addresses as `host:port`. Names and addresses are unique.
pub fn parse(text: &str) -> Result<Vec<Line>, String> {
    let mut nodes: Vec<Line> = serde_json::from_str(text).map_err(|error| {
        let cause = text::explain_syntax(text, error.line());
        format!("the file is not a list of nodes: {error}{cause}")
    })?;
    for node in &mut nodes {
        check_node_name(&node.node_id)
            .map_err(|why| format!("node_id '{}' is invalid: {why}", node.node_id))?;
        let addresses = [("rpc_url", &mut node.rpc_url), ("api_url", &mut node.api_url)];
        for (field, address) in addresses {
            *address = Address::parse_peer(address).and_then(host_and_port).map_err(|why| {
                format!("{field} '{address}' of {} is invalid: {why}", node.node_id)
            })?;
        }
    }
    check_unique(&nodes)?;
    Ok(nodes)
}

/// Checks that no name or address occurs twice. `rpc_url` and `api_url` of one node can be equal: the node
/// then serves clients and peers on a single port.
fn check_unique(nodes: &[Line]) -> Result<(), String> {
    let mut taken: BTreeMap<String, &str> = BTreeMap::new();
    let mut names = BTreeMap::new();
    for Line { node_id, rpc_url, api_url } in nodes {
        if names.insert(node_id.as_str(), ()).is_some() {
            return Err(format!("the file lists node {node_id} twice"));
        }
        let mut addresses = vec![rpc_url, api_url];
        addresses.dedup();
        for address in addresses {
            if let Some(other) = taken.insert(key(address), node_id) {
                return Err(match other == node_id {
                    true => {
                        format!("rpc_url and api_url of {node_id} are the same address, {address}")
                    }
                    false => format!("{other} and {node_id} have the same address, {address}"),
                });
            }
        }
    }
    Ok(())
}

/// Returns the same text for all names of the loopback address.
fn key(address: &str) -> String {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let host = host.to_ascii_lowercase();
    match host.as_str() {
        "localhost" | "[::1]" => format!("127.0.0.1:{port}"),
        host => format!("{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const THREE: &str = r#"[
        {"node_id": "node-1", "rpc_url": "localhost:6666", "api_url": "localhost:7777"},
        {"node_id": "node-2", "rpc_url": "localhost:6667", "api_url": "http://localhost:7778/"},
        {"node_id": "node-3", "rpc_url": "http://localhost:6668", "api_url": "localhost:7779"}
    ]"#;

    #[test]
    fn u12_read_returns_settings_of_one_node() {
        let settings = read(THREE, "node-2").unwrap();
        let want = [
            ("advertise", "http://localhost:7778"),
            ("expect", "3"),
            ("join", "localhost:6666,localhost:6667,localhost:6668"),
            ("listen", "localhost:7778"),
            ("peer-advertise", "localhost:6667"),
            ("peer-listen", "localhost:6667"),
        ];
        assert!(settings.iter().map(|(name, text)| (*name, text.as_str())).eq(want));
    }

    #[test]
    fn read_names_invalid_node() {
        let two = |second: &str| {
            format!(r#"[{{"node_id":"a","rpc_url":"h:1","api_url":"h:2"}},{{{second}}}]"#)
        };
        for (text, want) in [
            ("nonsense".to_owned(), "line 1 column"),
            (two(r#""node_id":"b","rpc_url":"h:3""#), "missing field `api_url`"),
            (two(r#""node_id":"a","rpc_url":"h:3","api_url":"h:4""#), "lists node a twice"),
            (
                two(r#""node_id":"b","rpc_url":"h:1","api_url":"h:4""#),
                "a and b have the same address, h:1",
            ),
            (two(r#""node_id":"b","rpc_url":"H:2","api_url":"h:4""#), "same address, H:2"),
            (
                two(r#""node_id":"b","rpc_url":"h","api_url":"h:4""#),
                "rpc_url 'h' of b is invalid: an address must be HOST:PORT",
            ),
            (two(r#""node_id":"b c","rpc_url":"h:3","api_url":"h:4""#), "node_id 'b c' is invalid"),
            (two(r#""node_id":"b","rpc_url":"h:3","api_url":"h:4""#), "no node c, only a, b"),
            ("[]".to_owned(), "lists no nodes"),
            (
                two(r#""node_id":"b","rpc_url":"localhost:3","api_url":"127.0.0.1:3""#),
                "api_url of b are the same address, 127.0.0.1:3",
            ),
        ] {
            let error = read(&text, "c").unwrap_err();
            assert!(error.contains(want), "{text}: {error}");
        }
    }

    #[test]
    fn node_with_one_address_uses_a_single_port() {
        let text = r#"[{"node_id":"a","rpc_url":"h:1","api_url":"http://h:1"}]"#;
        let settings = read(text, "a").unwrap();
        assert_eq!(settings.get("peer-listen"), None);
        assert_eq!(settings["single-port"], "true");
        assert_eq!(settings["expect"], "1");
    }
}
