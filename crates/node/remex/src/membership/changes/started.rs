//! Finds the nodes of [`pending`](super::pending) members once they have started.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use remex_model::{Member, MemberChange, MemberRole, NodeId, VotingRole};
use tokio::task::JoinSet;

use super::add::Admission;
use super::pending::is_unreachable;
use super::propose::{CHANGE_TIMEOUT, LeaderError, Proposer};
use super::reservation::is_url_of;
use crate::membership::local::{LocalNode, NodeDescription, RunningReplica};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_changes::pending";

#[derive(Debug)]
pub(super) struct StartedNodes {
    local: Arc<LocalNode>,
    /// For each member that was added before its node started: the last logged reason why the node could not
    /// join. The same reason is logged only once.
    logged_reasons: BTreeMap<NodeId, String>,
}

impl StartedNodes {
    pub(super) fn new(local: Arc<LocalNode>) -> Self {
        Self { local, logged_reasons: BTreeMap::default() }
    }

    /// Contacts the addresses of members that were added before their nodes started. Adds the nodes that run
    /// now.
    pub(super) async fn add_all(&mut self, replica: &RunningReplica) -> Result<(), LeaderError> {
        let membership = replica.cluster.membership();
        self.logged_reasons.retain(|id, _| membership.get(*id).is_some());
        let mut contacts = JoinSet::new();
        // The leader does not contact voters whose nodes have never started. Such a node joins under its
        // reserved id with the consent of other members.
        let pending =
            |(member, part): &(&Member, VotingRole)| member.is_pending() && !part.is_voter();
        for (member, _) in membership.members().filter(pending) {
            let (local, member) = (Arc::clone(&self.local), member.clone());
            contacts.spawn(async move {
                let found = local.describe_node(&member.peer_address).await;
                (member, found)
            });
        }
        while let Some(contacted) = contacts.join_next().await {
            // The tasks that contact the nodes fail only while the tokio runtime stops.
            let Ok((member, found)) = contacted else { continue };
            let reason = match found {
                Ok(found) => match self.add_one(replica, &member, found).await {
                    Ok(member) => {
                        tracing::info!(
                            target: LOG_TARGET,
                            member = %member.name, "node of a member that was added earlier has started now"
                        );
                        continue;
                    }
                    Err(LeaderError::Error(error)) => error.to_string(),
                    Err(moved @ LeaderError::LeaderChanged { .. }) => return Err(moved),
                },
                Err(error) if is_unreachable(&error.source) => continue,
                Err(error) => error.to_string(),
            };
            if self.logged_reasons.get(&member.id) != Some(&reason) {
                let (name, address) = (&member.name, &member.peer_address);
                tracing::warn!(
                    target: LOG_TARGET,
                    member = %name, %address, reason = %reason,
                    "node of a member that was added earlier has started, but cannot join yet; \
                     still retrying"
                );
                self.logged_reasons.insert(member.id, reason);
            }
        }
        Ok(())
    }

    /// Adds a node that has started at the address of `pending`, a member that was added before. If this
    /// member has its address as its name, the node can have any name.
    async fn add_one(
        &self,
        replica: &RunningReplica,
        pending: &Member,
        found: NodeDescription,
    ) -> Result<Member, LeaderError> {
        let role = if pending.promote { MemberRole::Voter } else { MemberRole::Learner };
        let proposer = Proposer::new(replica, Instant::now() + CHANGE_TIMEOUT);
        let address = &pending.peer_address;
        let name = Some(&*pending.name).filter(|name| name != address && !is_url_of(name, address));
        let (member, _) = Admission::new(&self.local, proposer).invite(found, name, role).await?;
        if member.name != pending.name && member.id != pending.id {
            proposer.propose(vec![MemberChange::Remove(pending.id)]).await?;
        }
        Ok(member)
    }
}
