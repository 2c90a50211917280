//! The subject of a certificate for this node.

use remex::host_name;
use remex_tls::Subject;

/// Returns a node on this machine.
pub fn with_host_name(name: &str, hosts: Vec<String>) -> Subject {
    let own = Some(host_name()).filter(|host| Subject::is_host(host));
    Subject::node(name, hosts.into_iter().chain(own))
}
