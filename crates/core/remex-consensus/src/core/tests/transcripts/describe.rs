//! Converts Raft messages, effects of the consensus core, and the status of nodes to text.

use raft::StateRole;
use raft::eraftpb::{self, MessageType};
use remex_model::Write;

use super::super::*;

/// Returns two lines about a node: its role and log, and its members.
pub(super) fn status(id: NodeId, node: &Node) -> Vec<String> {
    let id = name(id);
    let raft = &node.core.raft.raft;
    let leader = node.core.leadership().leader;
    let role = match (raft.state, leader) {
        (StateRole::Leader, _) => "leader".to_owned(),
        (StateRole::Candidate, _) => "candidate".to_owned(),
        (StateRole::PreCandidate, _) => "pre-candidate".to_owned(),
        (StateRole::Follower, Some(leader)) => format!("follower of {}", name(leader)),
        (StateRole::Follower, None) => "follower without leader".to_owned(),
    };
    let (last, last_term) = (raft.raft_log.last_index(), raft.raft_log.last_term());
    let first = match node.disk.first_index.get() {
        0..=2 => String::new(),
        first => format!("log starts at {first}, "),
    };
    let log = format!("{first}last entry {last} (term {last_term}), commit {}", node.core.commit());
    let members: Vec<String> = node.core.membership().members().map(show_member).collect();
    vec![
        format!("{id}: {role}, term {}, {log}", raft.term),
        match &members[..] {
            [] => format!("{id}: no members"),
            members => format!("{id}: members {}", members.join(", ")),
        },
    ]
}

pub(super) fn name(id: NodeId) -> String {
    format!("n{}", id.get())
}

fn show_member((member, role): (&Member, VotingRole)) -> String {
    let id = name(member.id);
    match role {
        VotingRole::Voter => id,
        VotingRole::Learner => format!("{id} (learner)"),
        VotingRole::Incoming => format!("{id} (new voter)"),
        VotingRole::Demoted => format!("{id} (old voter, then learner)"),
        VotingRole::Leaving => format!("{id} (old voter, then removed)"),
    }
}

/// Describes an effect of the consensus core. Returns `None` for a new role or leader, because
/// [`status`] shows it.
pub(super) fn effect(cluster: &Cluster, node: NodeId, effect: &Effect) -> Option<String> {
    let id = name(node);
    let line = match effect {
        Effect::Send { to, message } => {
            let is_stalled = cluster.is_stalled(node, *to, message);
            let lost = if cluster.connects(node, *to) && !is_stalled { "" } else { " (lost)" };
            format!("{id} → {}: {}{lost}", name(*to), describe_message(message))
        }
        Effect::Persist { hard_state, entries, .. } => {
            format!("{id} writes {}", written(cluster, node, *hard_state, entries))
        }
        Effect::Apply { entries } => {
            let entries: Vec<_> = entries.iter().map(|it| entry(&it.to_raft(), it.term)).collect();
            format!("{id} applies {}", entries.join(", "))
        }
        Effect::ReadReady { sequences } => {
            let reads = sequences.iter().map(|_| "read").collect::<Vec<_>>().join(" and ");
            format!("{id} responds to {reads}: {}", value(cluster, node))
        }
        Effect::ReadExpired { .. } => format!("{id} responds to read: timeout"),
        Effect::Fetch { from, to, .. } => {
            format!("{id} reads entries {from} to {} from its disk", to.get() - 1)
        }
        Effect::ChangeRefused { refusal, .. } => format!("{id} refuses: {refusal}"),
        Effect::NeedSnapshot { index, from, .. } => {
            format!("{id} needs a snapshot from {} that includes entry {index}", name(*from))
        }
        Effect::Removed => format!("{id} has applied its own removal"),
        Effect::RolledBack { reason } | Effect::Fatal { reason } => {
            format!("{id} stops: {reason}")
        }
        Effect::Leadership(_) | Effect::ProposalExpired { .. } => return None,
    };
    Some(line)
}

/// Describes a write to the log.
fn written(
    cluster: &Cluster,
    id: NodeId,
    hard_state: Option<HardState>,
    entries: &[Entry],
) -> String {
    let node = &cluster.nodes[&id];
    let earlier = node.unsynced.iter().rev().find_map(|(_, hard_state, _)| *hard_state);
    let before = earlier.unwrap_or(node.disk.hard_state);
    let now = hard_state.unwrap_or(before);
    let mut parts = Vec::new();
    if now.term != before.term {
        parts.push(format!("term {}", now.term));
    }
    if let Some(vote) = now.vote.filter(|_| (now.term, now.vote) != (before.term, before.vote)) {
        parts.push(format!("vote for {}", name(vote)));
    }
    match entries {
        [] if parts.is_empty() => parts.push(format!("commit {}", now.commit)),
        [] => {}
        [entry] => parts.push(format!("entry {}", entry.index)),
        [first, .., last] => parts.push(format!("entries {} to {}", first.index, last.index)),
    }
    let waits = cluster.slow.contains(&id) || !node.unsynced.is_empty();
    let synced = if waits { " (not synced yet)" } else { "" };
    parts.join(", ") + synced
}

/// Returns the value that a read of this node returns.
fn value(cluster: &Cluster, id: NodeId) -> String {
    let applied = cluster.nodes[&id].state.0;
    let entries = cluster.committed.range(..=applied).rev();
    let last = entries.filter_map(|(_, entry)| commands(entry).pop()).next();
    last.map_or("no value".to_owned(), |(_, value)| value)
}

/// Returns the number and the value of each write in an entry.
pub(super) fn commands(entry: &Entry) -> Vec<(u64, String)> {
    if entry.kind == EntryKind::Membership || entry.data.is_empty() {
        return Vec::new();
    }
    let batch = Batch::decode(entry.data.clone()).unwrap();
    let value = |command: Bytes| match Proposal::decode(command).unwrap().op.as_writes().last() {
        Some(Write::Put { value, .. }) => String::from_utf8(value.bytes.to_vec()).unwrap(),
        other => panic!("transcripts contain only put commands, not {other:?}"),
    };
    batch.commands.into_iter().map(|it| (it.id.sequence, value(it.command))).collect()
}

/// Returns the membership change in an entry.
pub(super) fn change(entry: &Entry) -> Option<MembershipChange> {
    let is_change = entry.kind == EntryKind::Membership;
    is_change.then(|| MembershipChange::decode(entry.data.clone()).unwrap())
}

/// Returns index and content of a log entry, and its term if it differs from `term`.
fn entry(entry: &eraftpb::Entry, term: Term) -> String {
    let index = match entry.term == term.get() {
        true => entry.index.to_string(),
        false => format!("{} (term {})", entry.index, entry.term),
    };
    let content = match EntryKind::of_raft(entry) {
        EntryKind::Membership => {
            let change = change(&Entry::from_raft(entry.clone())).expect("a membership change");
            let steps: Vec<String> = change.changes.iter().map(describe_step).collect();
            if steps.is_empty() { "leave joint membership".to_owned() } else { steps.join(" and ") }
        }
        EntryKind::Data if entry.data.is_empty() => "no-op".to_owned(),
        EntryKind::Data => {
            let values = commands(&Entry::from_raft(entry.clone())).into_iter();
            values.map(|(_, value)| format!("put {value}")).collect::<Vec<_>>().join(" and ")
        }
    };
    format!("{index} {content}")
}

fn describe_step(step: &MemberChange) -> String {
    match step {
        MemberChange::Add(member) => format!("add {}", name(member.id)),
        MemberChange::Promote(id) => format!("promote {}", name(*id)),
        MemberChange::Demote(id) => format!("demote {}", name(*id)),
        MemberChange::Remove(id) => format!("remove {}", name(*id)),
        MemberChange::Update(member) => format!("update {}", name(member.id)),
        MemberChange::RaiseVersion(version) => format!("raise version to {version:?}"),
    }
}

fn describe_message(message: &Message) -> String {
    match message {
        Message::Raft(raft) => describe_raft(&raft.0),
        Message::Forward { term, commands, .. } => {
            let count = commands.len();
            format!("forward of {count} write{} for term {term}", if count == 1 { "" } else { "s" })
        }
        Message::ForwardRefused { .. } => "forward refused".to_owned(),
        Message::Busy { .. } | Message::Receiving { .. } | Message::Resigned { .. } => {
            message.name().to_owned()
        }
        Message::Synced { term, index } => {
            format!("announcement: term {term}, synced up to entry {index}")
        }
        Message::ReadRequest { context, term: Some(term), .. } => {
            format!("read request {context}: term {term}")
        }
        Message::ReadRequest { context, .. } => format!("read request {context}"),
        Message::ReadResponse { context, index, .. } => {
            format!("read response {context}: read after applying entry {index}")
        }
    }
}

/// Describes a Raft message: its type, its term, and the fields of this type.
fn describe_raft(message: &eraftpb::Message) -> String {
    let (term, index, commit) = (message.term, message.index, message.commit);
    let last = || format!("term {term}, last entry {index} (term {})", message.log_term);
    let granted = if message.reject { "refused" } else { "granted" };
    match message.get_msg_type() {
        MessageType::MsgRequestPreVote => format!("pre-vote request: {}", last()),
        MessageType::MsgRequestVote => format!("vote request: {}", last()),
        MessageType::MsgRequestPreVoteResponse => format!("pre-vote {granted}: term {term}"),
        MessageType::MsgRequestVoteResponse => format!("vote {granted}: term {term}"),
        MessageType::MsgAppend => {
            let entries: Vec<_> =
                message.entries.iter().map(|it| entry(it, Term(message.term))).collect();
            let entries = match &entries[..] {
                [] => "no entries".to_owned(),
                entries => format!("entries [{}]", entries.join(", ")),
            };
            let after = format!("after entry {index} (term {})", message.log_term);
            format!("append: term {term}, {after}, {entries}, commit {commit}")
        }
        MessageType::MsgAppendResponse if message.reject => {
            let hint = message.reject_hint;
            format!(
                "append refused: term {term}, no match at entry {index}, try after entry {hint}"
            )
        }
        MessageType::MsgAppendResponse => {
            format!("append accepted: term {term}, up to entry {index}")
        }
        MessageType::MsgHeartbeat => {
            format!("heartbeat: term {term}, commit {commit}{}", round(message))
        }
        MessageType::MsgHeartbeatResponse => {
            format!("heartbeat response: term {term}{}", round(message))
        }
        MessageType::MsgSnapshot => {
            let metadata = message.get_snapshot().get_metadata();
            format!("snapshot offer: term {term}, includes entry {}", metadata.index)
        }
        MessageType::MsgTimeoutNow => format!("start an election now: term {term}"),
        other => panic!("{other:?} is never sent to another node"),
    }
}

/// Returns the number of the group of linearizable reads that a heartbeat confirms.
fn round(message: &eraftpb::Message) -> String {
    let round = crate::reads::round_of(&message.context);
    round.map_or(String::new(), |round| format!(", read round {round}"))
}
