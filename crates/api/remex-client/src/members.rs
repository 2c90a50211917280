//! Membership changes and transfers of leadership.

use std::time::Duration;

use http::Method;
use serde::Deserialize;
use serde_json::json;

use crate::{Call, Client, Error, Member, Response};

/// Minimum timeout for a membership change. A node responds within 30 seconds.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(35);

/// Options for adding a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddMember {
    /// Address of the node for other nodes, `host:port`.
    pub peer_address: String,
    /// Reject the node if it has another name.
    pub name: Option<String>,
    /// Keep the node a learner, which receives the log but does not count for the quorum. Without this, the
    /// node becomes a voter once it has caught up.
    pub learner: bool,
    /// Make the change even if the reachable voters have no quorum afterwards.
    pub force: bool,
}

impl AddMember {
    /// Creates the call. Adding a member again changes nothing.
    pub fn call(&self) -> Call {
        let mut body = json!({ "peer_url": self.peer_address });
        if let Some(name) = &self.name {
            body["name"] = name.as_str().into();
        }
        if self.learner {
            body["role"] = "learner".into();
        }
        Call::write(Method::POST, "/v1/cluster/members")
            .idempotent()
            .query_option("force", self.force.then_some(true))
            .header("content-type", "application/json")
            .body(body.to_string())
    }
}

/// Options for removing, promoting or demoting a member. The member is given by name or id.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct ChangeMember {
    call: Call,
    force: bool,
}

impl ChangeMember {
    /// Removes a member permanently.
    pub fn remove(member: impl Into<String>) -> Self {
        // A removal must not be repeated: another node may have the same name by then.
        Self { call: Call::write(Method::DELETE, member_path(&member.into())), force: false }
    }

    /// Makes a learner a voter.
    pub fn promote(member: impl Into<String>) -> Self {
        let path = format!("{}/promote", member_path(&member.into()));
        Self { call: Call::write(Method::POST, path).idempotent(), force: false }
    }

    /// Makes a voter a learner permanently.
    pub fn demote(member: impl Into<String>) -> Self {
        let path = format!("{}/demote", member_path(&member.into()));
        Self { call: Call::write(Method::POST, path).idempotent(), force: false }
    }

    /// Makes the change even if the reachable voters have no quorum afterwards.
    pub fn force(mut self) -> Self {
        self.force = true;
        self
    }

    /// Creates the call.
    pub fn call(&self) -> Call {
        self.call.clone().query_option("force", self.force.then_some(true))
    }
}

/// Options for a transfer of leadership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transfer {
    /// Name or id of the new leader. `None` for the voter with the most log entries.
    pub to: Option<String>,
}

impl Transfer {
    /// Creates the call.
    pub fn call(&self) -> Call {
        let call = Call::write(Method::POST, "/v1/cluster/leader/transfer")
            .header("content-type", "application/json");
        match &self.to {
            Some(to) => call.idempotent().body(json!({ "to": to }).to_string()),
            None => call.body("{}"),
        }
    }
}

/// The members of the cluster as one node sees them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Members {
    /// Whether a membership change is in progress.
    #[serde(default)]
    pub changing: bool,
    /// The members, sorted by name.
    pub members: Vec<Member>,
}

/// The leader after a [`Transfer`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Leader {
    /// Id of the leader.
    pub leader: String,
    /// Name of the leader. `None` if the node that responded does not know the name.
    pub name: Option<String>,
    /// Raft term of the leader.
    pub term: u64,
}

impl Client {
    /// Reads the members of the cluster.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn members(&self) -> Result<Members, Error> {
        self.send(&Call::read("/v1/cluster/members")).await?.json()
    }

    /// Reads one member, given by name or id. Returns `None` if the cluster has no such member.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn member(&self, member: &str) -> Result<Option<Member>, Error> {
        match self.send(&Call::read(member_path(member))).await {
            Ok(response) => response.json().map(Some),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Adds a node to the cluster. The node is a learner first. The leader promotes it to a voter later:
    /// [`Client::member`] shows its role.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn add_member(&self, add: &AddMember) -> Result<Member, Error> {
        self.change(&add.call()).await?.json()
    }

    /// Removes, promotes or demotes a member. Returns the state of the member after the change. For a removed
    /// member, returns its state before the removal.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn change_member(&self, change: &ChangeMember) -> Result<Member, Error> {
        self.change(&change.call()).await?.json()
    }

    /// Transfers leadership, and waits until the new leader leads.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn transfer(&self, transfer: &Transfer) -> Result<Leader, Error> {
        self.change(&transfer.call()).await?.json()
    }

    async fn change(&self, call: &Call) -> Result<Response, Error> {
        self.send_within(call, self.options().timeout.max(CHANGE_TIMEOUT)).await
    }
}

fn member_path(member: &str) -> String {
    format!("/v1/cluster/members/{}", Call::text(member))
}
