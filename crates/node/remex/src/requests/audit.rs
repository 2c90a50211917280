//! Proposes audit records for administrative actions that are not commands.
//!
//! Such a record needs a quorum and cluster version 3, but its action must work without them. The node then logs the
//! record, and keeps it in memory until the cluster can store it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_command::{Op, Proposal};
use remex_model::audit::AuditRecord;
use remex_model::{
    AdminWrite, ClusterVersion, Context, MemberAction, MemberRequest, Membership, Origin,
    RequestKey, new_lease_id,
};

use crate::requests::context::NodeContext;
use crate::unpoisoned::lock;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::node_audit";

/// Longest time for which a record delays its action.
const TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Maximum number of records that wait for a retry.
const POSTPONED_MAX: usize = 256;
/// Maximum length of a description, which can contain text of the client.
const DETAIL_CHARS_MAX: usize = 4096;

impl NodeContext {
    pub(crate) async fn audit(&self, context: &Context<'_>, action: &str, detail: &str) {
        let (time_ms, revision) =
            (self.requests.clock.now().to_stored_ms(), self.status.revision());
        let user = self.requests.rules.get().identify(&context.caller, time_ms).user;
        let detail: String = detail.chars().take(DETAIL_CHARS_MAX).collect();
        let sender =
            AuditRecord { time_ms, revision, ..AuditRecord::of(Some(&Origin::of(context)), user) };
        let request_key = RequestKey::Text(format!("audit-{:x}", new_lease_id(None)).into());
        let write = AdminWrite::Audit(sender.with_action(action, detail.clone()));
        let command = Proposal::new(Op::Admin(Box::new(write)), Some(request_key));
        // The record is queued first, because the client can cancel this call. The idempotency key prevents duplicates.
        {
            let mut postponed = lock(&self.requests.audit_queue);
            if postponed.len() < POSTPONED_MAX {
                postponed.push(command.clone());
            }
        }
        let timeout = TIMEOUT.min(context.deadline.saturating_duration_since(Instant::now()) / 2);
        if !Box::pin(self.store_audit(command, timeout)).await {
            tracing::info!(
                target: LOG_TARGET,
                action,
                detail,
                user = user.map(tracing::field::display),
                address = context.address.map(tracing::field::display),
                request_id = context.request_id,
                "the cluster cannot store an audit record yet"
            );
        }
    }

    /// Proposes a record, and removes it from the queue. Returns whether the record is stored.
    async fn store_audit(&self, command: Proposal, timeout: Duration) -> bool {
        let context = Context::of_node(Instant::now() + timeout);
        let is_stored = self.status.leader().is_some()
            && self.status.membership().version() >= ClusterVersion::LEASES
            && self.requests.commit(&context, command.clone()).await.is_ok();
        if is_stored {
            lock(&self.requests.audit_queue).retain(|other| *other != command);
        }
        is_stored
    }
}

/// Retries postponed records. On the leader, also records each new membership, because nodes join without a client.
pub(crate) async fn record_in_background(node: Arc<NodeContext>) {
    drop(node.requests.next_replica().await);
    let mut memberships = node.status.watch_membership();
    let mut members = describe_members(&memberships.borrow_and_update());
    loop {
        if tokio::time::timeout(RETRY_PAUSE, memberships.changed()).await.is_ok() {
            let before =
                std::mem::replace(&mut members, describe_members(&memberships.borrow_and_update()));
            if before != members && node.status.leader() == Some(node.local.member().id) {
                let context = Context::of_node(Instant::now() + 2 * TIMEOUT);
                node.audit(&context, "cluster.members", &format!("the members are {members}"))
                    .await;
            }
        }
        let postponed = lock(&node.requests.audit_queue).clone();
        for command in postponed {
            if !node.store_audit(command, TIMEOUT).await {
                break;
            }
        }
    }
}

fn describe_members(membership: &Membership) -> String {
    let members = membership.members().map(|(member, role)| {
        let role = if role.is_voter() { "voter" } else { "learner" };
        format!("{} ({role} {} at {})", member.name, member.id, member.peer_address)
    });
    members.collect::<Vec<_>>().join(", ")
}

/// Returns the action and the description of a requested membership change.
pub(crate) fn describe_request(request: &MemberRequest) -> (String, String) {
    let (verb, member) = match &request.action {
        MemberAction::Add { peer_address, .. } => ("add", peer_address),
        MemberAction::Remove(member) => ("remove", member),
        MemberAction::Promote(member) => ("promote", member),
        MemberAction::Demote(member) => ("demote", member),
    };
    let force = if request.force { " by force" } else { "" };
    (format!("member.{verb}"), format!("request to {verb} the member {member}{force}"))
}
