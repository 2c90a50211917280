//! [`Description`]: the name and the URLs of a member of etcd.

use remex_input::address::Address;
use remex_model::{Member, NodeId};
use serde_json::Value;

/// The name and the URLs of a member.
#[derive(Clone, Debug, Default)]
pub(super) struct Description {
    pub(super) peer_urls: Vec<String>,
    pub(super) published: Published,
}

/// What a member writes to the log at each start. Before its first start, only a founding member has a name.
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
        let read_urls = |field: &str| {
            let urls = member[field].as_array().into_iter().flatten();
            urls.filter_map(Value::as_str).map(str::to_owned).collect()
        };
        let name = member["name"].as_str().unwrap_or_default().to_owned();
        let published = Published { name, client_urls: read_urls("clientURLs") };
        Self { peer_urls: read_urls("peerURLs"), published }
    }

    /// Returns `None` if the member has no peer URL that Remex can use.
    pub(super) fn convert(&self, id: u64) -> Option<Member> {
        let Address { host, port, .. } = Address::parse(self.peer_urls.first()?).ok()?;
        Some(Member {
            id: NodeId(id),
            name: self.published.name.clone(),
            peer_address: format!("{host}:{}", port?),
            client_url: self.published.client_urls.first().cloned().unwrap_or_default(),
            ..Member::default()
        })
    }
}

/// Parses the id of a member in a path of the API v2.
pub(super) fn parse_id(name: &str) -> Option<u64> {
    u64::from_str_radix(name, 16).ok()
}
