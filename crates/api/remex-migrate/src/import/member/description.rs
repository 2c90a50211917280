//! [`Description`]: the name and the URLs of a member of etcd.
//!
//! They come from two sources. The peer URLs are set when the member is added, and the member itself publishes its name
//! and its client URLs at each start. etcd stores both as JSON, in its database, its log and its snapshots.

use remex_input::address::Address;
use remex_model::{Member, NodeId};
use serde_json::Value;

/// The name and the URLs of a member.
#[derive(Clone, Debug, Default)]
pub(super) struct Description {
    pub(super) peer_urls: Vec<String>,
    pub(super) published: Published,
}

/// What a member writes to etcd's log at each start. Before its first start, a member has a name only if it is one of those with
/// which the cluster was created. etcd 3.6 logs this in protobuf, with these tags.
#[derive(Clone, prost::Message)]
pub(super) struct Published {
    #[prost(string, tag = 1)]
    pub(super) name: String,
    #[prost(string, repeated, tag = 2)]
    pub(super) client_urls: Vec<String>,
}

impl Description {
    /// Reads the JSON of a member, which may have only some of the fields.
    pub(super) fn of(member: &Value) -> Self {
        let name = member["name"].as_str().unwrap_or_default().to_owned();
        let client_urls = read_urls(&member["clientURLs"]);
        let peer_urls = read_urls(&member["peerURLs"]);
        Self { peer_urls, published: Published { name, client_urls } }
    }

    /// Returns this member in the form of Remex, or `None` if it has no peer URL, or if the first one is no address with a port.
    pub(super) fn convert(&self, id: u64) -> Option<Member> {
        // A member of Remex has only one address of each kind.
        let peer_url = self.peer_urls.first()?;
        let client_url = self.published.client_urls.first().cloned().unwrap_or_default();
        let Ok(Address { host, port: Some(port), .. }) = Address::parse(peer_url) else {
            return None;
        };
        Some(Member {
            id: NodeId(id),
            name: self.published.name.clone(),
            peer_address: format!("{host}:{port}"),
            client_url,
            ..Member::default()
        })
    }
}

/// Returns the strings in a JSON array. A missing field has none.
fn read_urls(field: &Value) -> Vec<String> {
    let Some(urls) = field.as_array() else { return Vec::new() };
    urls.iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Parses the id of a member in a path of etcd's old API v2, such as `/0/members/8e9e05c52164694d`.
pub(super) fn parse_id(name: &str) -> Option<u64> {
    u64::from_str_radix(name, 16).ok()
}
