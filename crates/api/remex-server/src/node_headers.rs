//! Response headers with the names of the responding node and of the leader, and with notices for the user.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use http::{HeaderMap, HeaderName, HeaderValue};
use remex_model::{Admin, ClusterVersion, NodeId, NodeInfo};

const SERVED_BY: HeaderName = HeaderName::from_static("remex-served-by");
const LEADER: HeaderName = HeaderName::from_static("remex-leader");
const NOTICE: HeaderName = HeaderName::from_static("remex-notice");

/// The values of the headers `remex-served-by` and `remex-leader`.
#[derive(Debug)]
pub(crate) struct NodeHeaders {
    first_name: Arc<str>,
    own: RwLock<OwnName>,
    /// Whether the last request found no leader. Only then can an invitation give this node another name.
    was_leaderless: AtomicBool,
    /// Id and header value of the last leader whose name was known. Looking up the name is expensive.
    leader: RwLock<Option<(NodeId, HeaderValue)>>,
}

#[derive(Clone, Debug)]
struct OwnName {
    text: Arc<str>,
    header: HeaderValue,
}

impl OwnName {
    fn of(node: &NodeInfo) -> Self {
        let text = if node.name.is_empty() { node.id.to_string() } else { node.name.clone() };
        Self { text: text.into(), header: name_or_id(&node.name, node.id) }
    }
}

impl NodeHeaders {
    pub(crate) fn new(node: &NodeInfo) -> Self {
        let own = OwnName::of(node);
        Self {
            first_name: Arc::clone(&own.text),
            own: RwLock::new(own),
            was_leaderless: AtomicBool::new(true),
            leader: RwLock::new(None),
        }
    }

    /// Returns the name of this node, or its id if it has no name.
    pub(crate) fn name(&self, admin: &dyn Admin) -> Arc<str> {
        self.own(admin).text
    }

    pub(crate) fn first_name(&self) -> &str {
        &self.first_name
    }

    fn own(&self, admin: &dyn Admin) -> OwnName {
        if admin.leader().is_none() {
            self.was_leaderless.store(true, Ordering::Relaxed);
        } else if self.was_leaderless.load(Ordering::Relaxed) {
            let current = OwnName::of(&admin.node());
            *self.own.write().unwrap_or_else(PoisonError::into_inner) = current;
            self.was_leaderless.store(false, Ordering::Relaxed);
        }
        self.own.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Adds the headers. Omits `remex-leader` if no leader is known.
    pub(crate) fn add(&self, headers: &mut HeaderMap, admin: &dyn Admin) {
        headers.insert(SERVED_BY, self.own(admin).header);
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
