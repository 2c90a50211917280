//! Response headers with the names of the responding node and of the leader, and with notices for the user.

use std::sync::{PoisonError, RwLock};

use http::{HeaderMap, HeaderName, HeaderValue};
use remex_model::{Admin, ClusterVersion, NodeId, NodeInfo};

const SERVED_BY: HeaderName = HeaderName::from_static("remex-served-by");
const LEADER: HeaderName = HeaderName::from_static("remex-leader");
const NOTICE: HeaderName = HeaderName::from_static("remex-notice");

/// The values of the headers `remex-served-by` and `remex-leader`.
#[derive(Debug)]
pub(crate) struct NodeHeaders {
    name: String,
    served_by: HeaderValue,
    /// Id and header value of the last leader whose name was known. Looking up the name is expensive.
    leader: RwLock<Option<(NodeId, HeaderValue)>>,
}

impl NodeHeaders {
    pub(crate) fn new(node: &NodeInfo) -> Self {
        let name = if node.name.is_empty() { node.id.to_string() } else { node.name.clone() };
        Self { served_by: name_or_id(&node.name, node.id), name, leader: RwLock::new(None) }
    }

    /// Returns the name of this node, or its id if it has no name.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Adds the headers. Omits `remex-leader` if no leader is known.
    pub(crate) fn add(&self, headers: &mut HeaderMap, admin: &dyn Admin) {
        headers.insert(SERVED_BY, self.served_by.clone());
        if let Some(id) = admin.leader() {
            headers.insert(LEADER, self.leader(id, admin));
        }
    }

    fn leader(&self, id: NodeId, admin: &dyn Admin) -> HeaderValue {
        // A thread that panics cannot leave a partial value, so a poisoned lock is harmless.
        if let Some((known, value)) = &*self.leader.read().unwrap_or_else(PoisonError::into_inner)
            && *known == id
        {
            return value.clone();
        }
        let members = admin.cluster().members;
        let name = members.iter().find(|member| member.id == id).map_or("", |member| &member.name);
        let value = name_or_id(name, id);
        if !name.is_empty() {
            let leader = Some((id, value.clone()));
            *self.leader.write().unwrap_or_else(PoisonError::into_inner) = leader;
        }
        value
    }
}

/// Adds the notice that the cluster version has risen.
pub(crate) fn add_version_notice(headers: &mut HeaderMap, version: ClusterVersion) {
    let notice = format!(
        "the cluster version has risen to {version}, so a downgrade to a release before {} is no \
         longer possible",
        version.first_release()
    );
    headers.insert(NOTICE, HeaderValue::from_str(&notice).expect("the notice is printable ASCII"));
}

/// Returns the name as a header value, or the id if the name is empty or not valid in a header.
fn name_or_id(name: &str, id: NodeId) -> HeaderValue {
    match HeaderValue::from_str(name) {
        Ok(value) if !name.is_empty() => value,
        _ => HeaderValue::from_str(&id.to_string()).expect("an id has 16 hexadecimal digits"),
    }
}
