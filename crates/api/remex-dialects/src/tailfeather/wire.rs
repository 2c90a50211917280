//! JSON bodies of responses.

use serde::Serialize;
use serde_json::value::RawValue;

/// The response to a read or to a compare-and-set.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct KeyBody<'a> {
    pub(crate) state: &'static str,
    pub(crate) key: &'a str,
    /// The value of a key that exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<&'a RawValue>,
    /// True if the key does not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) missing: Option<bool>,
    /// Whether a compare-and-set wrote the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value_changed: Option<bool>,
}

/// The cluster as a node sees it.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Flock {
    pub(crate) current_leader: Option<String>,
    pub(crate) current_term: u64,
    pub(crate) state: String,
    pub(crate) commit_index: u64,
    pub(crate) all_voting_nodes: Vec<Node>,
    /// Learners that become voters when they have all entries.
    pub(crate) promotable_nodes: Vec<Node>,
    pub(crate) non_voting_nodes: Vec<Node>,
}

/// A member.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Node {
    pub(crate) name: String,
    /// The URL for clients; `None` if it is not known.
    pub(crate) uri: Option<String>,
}
