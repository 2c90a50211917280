//! The status of this node, and the cluster as it sees it. No view needs a request to another node.

use remex_consensus::Role;
use remex_engine::Engine;
use remex_model::{
    ClusterId, ClusterProblem, ClusterVersion, ClusterView, EngineUsage, LogUsage, Member,
    MemberRole, MemberView, Membership, NodeRole, NodeStatus, QuorumView, Revision, Term, VERSION,
    VotingRole,
};

use super::readiness::describe_stage;
use crate::config::timeouts::millis;
use crate::membership::changes::ChangedMember;
use crate::peers::cluster::Cluster;
use crate::peers::no_leader::lost_quorum;
use crate::replica::handle::ReplicaHandle;
use crate::requests::context::NodeContext;
use crate::shared::status::{Stage, StatusValues};
use crate::unpoisoned::read;

pub(crate) fn status(node: &NodeContext) -> NodeStatus {
    let replica = node.requests.replica();
    let snapshot = replica.as_ref().map(|it| it.cluster.status.values()).unwrap_or_default();
    let mut status = NodeStatus {
        role: match node.status.stage() {
            Stage::Waiting | Stage::Running => NodeRole::Waiting,
            Stage::Repairing => NodeRole::Repairing,
        },
        term: snapshot.leadership.term,
        leader: snapshot.leadership.leader,
        commit_index: snapshot.commit,
        applied_index: snapshot.applied,
        revision: Revision(0),
        oldest_revision: Revision(0),
        uptime_ms: millis(node.started.elapsed()),
        pending: snapshot.pending,
        log: LogUsage {
            first_index: snapshot.log_first,
            last_index: snapshot.last,
            disk_bytes: snapshot.log_bytes,
        },
        engine: EngineUsage::default(),
        disk: snapshot.disk,
    };
    if let Some(replica) = replica {
        let state = read(&replica.state);
        status.role = role(&replica, &snapshot);
        (status.revision, status.oldest_revision) = (state.revision(), state.oldest_revision());
        status.engine = EngineUsage {
            disk_bytes: replica.engine.disk_bytes(),
            buffer_bytes: state.buffer_bytes() as u64,
            durable_index: state.durable(),
        };
    }
    status
}

pub(crate) fn cluster(node: &NodeContext) -> ClusterView {
    let Some(replica) = node.requests.replica() else {
        return view_without_replica(
            &node.local.member(),
            node.local.identity.cluster(),
            &node.status.membership(),
        );
    };
    let (cluster, snapshot) = (&replica.cluster, replica.cluster.status.values());
    let membership = replica.cluster.membership();
    let members = membership
        .members()
        .map(|(member, part)| member_view(cluster, member, part, &snapshot))
        .collect();
    ClusterView {
        id: Some(cluster.id),
        term: snapshot.leadership.term,
        leader: snapshot.leadership.leader,
        version: membership.version(),
        changing: membership.is_joint(),
        quorum: cluster.quorum(&membership),
        members: sorted(members),
    }
}

pub(crate) fn problems(node: &NodeContext) -> Vec<ClusterProblem> {
    let Some(replica) = node.requests.ready_replica() else {
        let name = node.local.member().name;
        let detail = format!("{name} is {}", describe_stage(node));
        let hint = format!("wait for {name}, read its log, or ask another member");
        let problem = ClusterProblem::new(None, "not_ready", detail, hint);
        return node.local.identity.cluster().map(|_| problem).into_iter().collect();
    };
    let (cluster, membership) = (&replica.cluster, replica.cluster.membership());
    let is_expected =
        |(member, part): &(&Member, VotingRole)| !member.is_pending() || part.is_voter();
    let members = membership.members().filter(is_expected).filter_map(|(member, _)| {
        let (id, obstacle) = (member.id, cluster.obstacle(member.id)?);
        let cause = obstacle.cause;
        let step = cause.step(&cluster.name(id));
        let problem = ClusterProblem::new(Some(id), cause.code(), obstacle.detail, step);
        Some(problem.with_command(cause.command()))
    });
    let restored = node.membership.restored.check(&membership).err().map(|error| {
        ClusterProblem::new(None, "not_ready", error.detail, error.hint.unwrap_or_default())
    });
    lost_quorum(cluster).or(restored).into_iter().chain(members).collect()
}

/// Returns the current view of a member. A node that has not applied the change yet uses the result of
/// the leader instead.
pub(crate) fn changed_member(node: &NodeContext, (member, role): &ChangedMember) -> MemberView {
    let is_current = |view: &MemberView| view.id == member.id && view.role == *role;
    let found = cluster(node).members.into_iter().find(is_current);
    let part = match role {
        MemberRole::Voter => VotingRole::Voter,
        MemberRole::Learner => VotingRole::Learner,
    };
    found.unwrap_or_else(|| view(member, part, false))
}

fn role(replica: &ReplicaHandle, snapshot: &StatusValues) -> NodeRole {
    let membership = replica.cluster.membership();
    let part = membership.get(replica.cluster.local_member.id).map(|(_, part)| part);
    match snapshot.leadership.role {
        Role::Follower if !part.is_some_and(|part| part.is_voter() || part.was_voter()) => {
            NodeRole::Learner
        }
        Role::Follower => NodeRole::Follower,
        Role::Candidate => NodeRole::Candidate,
        Role::Leader => NodeRole::Leader,
    }
}

/// Returns the cluster status that a node reports while it has no running replica, for example before it
/// joins. A member also lists the other members that it knows, so that clients can ask them.
fn view_without_replica(local: &Member, id: Option<ClusterId>, known: &Membership) -> ClusterView {
    let members = match known.get(local.id).and(id) {
        Some(_) => known.members().map(|(member, part)| view(member, part, false)).collect(),
        None => vec![view(local, VotingRole::Learner, false)],
    };
    ClusterView {
        id,
        term: Term(0),
        leader: None,
        version: ClusterVersion::FIRST,
        changing: false,
        quorum: QuorumView { voters: 0, reachable: 0, needed: 1 },
        members: sorted(members),
    }
}

fn sorted(mut members: Vec<MemberView>) -> Vec<MemberView> {
    members.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
    members
}

fn view(member: &Member, part: VotingRole, leader: bool) -> MemberView {
    MemberView {
        id: member.id,
        name: member.name.clone(),
        role: if part.is_voter() { MemberRole::Voter } else { MemberRole::Learner },
        auto_promote: part == VotingRole::Learner && member.promote,
        pending: member.is_pending(),
        leader,
        client_url: member.client_url.clone(),
        peer_address: member.peer_address.clone(),
        version: None,
        match_index: None,
        lag: None,
        last_contact_ms: None,
        disk: None,
    }
}

fn member_view(
    cluster: &Cluster,
    member: &Member,
    part: VotingRole,
    snapshot: &StatusValues,
) -> MemberView {
    let leader = snapshot.leadership.leader == Some(member.id);
    // The node of the member reports its name and addresses. The membership decides whether the member
    // becomes a voter, so `auto_promote` comes from there.
    let auto_promote = view(member, part, leader).auto_promote;
    if member.id == cluster.local_member.id {
        return MemberView {
            auto_promote,
            version: Some(VERSION.to_owned()),
            match_index: leader.then_some(snapshot.last),
            lag: leader.then_some(0),
            last_contact_ms: Some(0),
            disk: Some(snapshot.disk),
            ..view(&cluster.own_entry(), part, leader)
        };
    }
    let Some(peer) = cluster.peers().get(&member.id).cloned() else {
        return view(member, part, leader);
    };
    let (known, vitals) = (peer.info(), peer.vitals());
    let progress = snapshot.progress.iter().find(|progress| progress.id == member.id);
    MemberView {
        auto_promote,
        version: known.version,
        match_index: progress.map(|progress| progress.matched),
        lag: progress.map(|progress| snapshot.last.get().saturating_sub(progress.matched.get())),
        last_contact_ms: cluster.since_contact(&peer).map(millis),
        // All values are 0 until the member has measured its disk.
        disk: vitals.map(|vitals| vitals.disk).filter(|disk| disk.used_bytes > 0),
        ..view(&known.member, part, leader)
    }
}
