//! Messages of peers that have lost synced data, and messages that no correct peer sends.

use raft::eraftpb::{self, MessageType};
use remex_model::BatchTime;

use super::*;
use crate::{Marks, RaftMessage};

fn message(kind: MessageType, from: u64, to: u64, term: Term) -> eraftpb::Message {
    let mut message = eraftpb::Message::default();
    message.set_msg_type(kind);
    (message.from, message.to, message.term) = (from, to, term.get());
    message
}

fn deliver(cluster: &mut Cluster, message: eraftpb::Message) {
    let (from, to) = (NodeId(message.from), message.to);
    let message = Message::Raft(RaftMessage(message));
    cluster.handle(to, Event::Message { from, message });
}

/// Returns a cluster with some writes, its leader, a follower, and the term.
fn pair() -> (Cluster, u64, u64, Term) {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    for sequence in 1..=5 {
        cluster.propose(leader, sequence);
    }
    cluster.tick(5);
    let follower = cluster.follower(leader);
    let term = cluster.node(leader).core.leadership().term;
    (cluster, leader, follower, term)
}

#[test]
fn follower_detects_loss_of_acknowledged_entries() {
    let (mut cluster, _, follower, _) = pair();
    let disk = &mut cluster.node_mut(follower).disk;
    disk.entries.truncate(2);
    disk.hard_state.commit = Index(1);
    disk.state = (Index(1), initial_state(3).membership);
    cluster.restart(follower);
    cluster.tick(10);
    assert!(cluster.node(follower).rolled_back.is_some());
}

#[test]
fn node_without_leader_ignores_impossible_positions() {
    let (mut cluster, leader, follower, term) = pair();
    cluster.disconnected = vec![NodeId(follower)];
    cluster.restart(follower);
    let mut heartbeat = message(MessageType::MsgHeartbeat, leader, follower, term);
    heartbeat.commit = 1 << 62;
    let mut offer = message(MessageType::MsgSnapshot, leader, follower, term);
    offer.mut_snapshot().mut_metadata().index = 1 << 62;
    for message in [heartbeat, offer] {
        deliver(&mut cluster, message);
        assert_eq!(cluster.node(follower).rolled_back, None);
        assert_eq!(cluster.node(follower).core.leadership().leader, None);
    }
}

#[test]
fn leader_ignores_false_positions_of_a_follower() {
    let (mut cluster, leader, follower, term) = pair();
    let last = cluster.node(leader).core.last_index().get();
    let numbers = [last + 1, 1 << 62, u64::MAX];
    for (index, reject) in numbers.into_iter().flat_map(|index| [(index, false), (index, true)]) {
        let mut response = message(MessageType::MsgAppendResponse, follower, leader, term);
        (response.index, response.reject, response.reject_hint) = (index, reject, index);
        deliver(&mut cluster, response);
    }
    assert_eq!((&cluster.node(leader).rolled_back, &cluster.node(leader).fatal), (&None, &None));
    cluster.propose(leader, 9);
    assert_eq!(cluster.node(leader).state.0, Index(last + 1));
    assert_eq!(cluster.leader_now(), Some(leader));
}

#[test]
fn last_node_with_a_committed_entry_stops_and_keeps_it() {
    let (mut cluster, _, survivor, _) = pair();
    cluster.disconnected = vec![NodeId(survivor)];
    cluster.committed.clear();
    for id in (1..=3).filter(|&id| id != survivor) {
        let disk = &mut cluster.node_mut(id).disk;
        disk.entries.truncate(2);
        disk.hard_state.commit = Index(1);
        disk.state = (Index(1), initial_state(3).membership);
        cluster.restart(id);
    }
    let leader = cluster.leader();
    cluster.disconnected.clear();
    cluster.tick(10);
    assert!(cluster.node(survivor).fatal.is_some());
    assert!(cluster.node(leader).rolled_back.is_none());
}

#[test]
fn only_the_leader_answers_forwarded_requests() {
    let (mut cluster, leader, follower, _) = pair();
    let other = (1..=3).find(|&id| id != leader && id != follower).unwrap();
    cluster.disconnected = vec![NodeId(leader)];
    cluster.propose(follower, 9);
    cluster.handle(follower, Event::Read { sequence: 10, ttl_ticks: 100 });
    let run_id = cluster.node(follower).core.config.run_id;
    for number in 0..20 {
        let refusal = Message::ForwardRefused { run_id, batch: number };
        let response = Message::ReadResponse { run_id, context: number, index: Index(0) };
        for message in [refusal, response] {
            cluster.handle(follower, Event::Message { from: NodeId(other), message });
        }
    }
    cluster.tick(1);
    assert_eq!(cluster.node(follower).ready_reads, []);
    assert!(!cluster.node(follower).core.proposals.has_waiting());
}

#[test]
fn follower_stops_if_a_leader_contradicts_a_committed_entry() {
    let (cluster, leader, follower, term) = pair();
    let commit = cluster.node(follower).core.commit().get();
    let contradict = |index: u64, log_term: u64, entries: &[(u64, u64)]| {
        let (mut cluster, _, _, _) = pair();
        let mut append = message(MessageType::MsgAppend, leader, follower, Term(term.get() + 1));
        (append.index, append.log_term, append.commit) = (index, log_term, index);
        let entries = entries.iter().map(|&(index, term)| eraftpb::Entry {
            index,
            term,
            ..eraftpb::Entry::default()
        });
        append.entries.extend(entries);
        deliver(&mut cluster, append);
        cluster.node(follower).fatal.is_some()
    };
    assert!(contradict(commit, term.get() + 1, &[]));
    assert!(
        contradict(commit + 1, 1, &[]),
        "the log of the leader is older than the committed one"
    );
    assert!(contradict(commit - 1, term.get(), &[(commit, term.get() + 1)]));
    assert!(!contradict(commit, term.get(), &[(commit + 1, term.get() + 1)]));
    assert!(!contradict(commit - 1, term.get(), &[(commit, term.get())]));
    assert!(!contradict(0, 0, &[]), "the log of the follower starts later");
}

#[test]
fn follower_stops_if_a_snapshot_offer_contradicts_a_committed_entry() {
    let (mut cluster, leader, follower, term) = pair();
    let mut offer = message(MessageType::MsgSnapshot, leader, follower, term);
    let metadata = offer.mut_snapshot().mut_metadata();
    metadata.index = cluster.node(follower).core.commit().get();
    metadata.term = term.get() + 7;
    deliver(&mut cluster, offer);
    assert!(cluster.node(follower).fatal.is_some());
    assert_eq!(cluster.node(follower).needed, []);
}

#[test]
fn snapshot_offer_is_not_used_if_the_log_contains_its_entry() {
    let (mut cluster, leader, follower, term) = pair();
    let mut offer = message(MessageType::MsgSnapshot, leader, follower, term);
    let metadata = offer.mut_snapshot().mut_metadata();
    metadata.index = cluster.node(follower).core.commit().get();
    metadata.term = term.get();
    deliver(&mut cluster, offer);
    assert_eq!(cluster.node(follower).needed, []);
    assert!(cluster.node(follower).fatal.is_none());
}

/// All message types with extreme numbers in all fields. None of them may abort the process.
#[test]
fn extreme_numbers_in_messages_do_not_abort_the_process() {
    let kinds = [
        MessageType::MsgAppend,
        MessageType::MsgAppendResponse,
        MessageType::MsgRequestVote,
        MessageType::MsgRequestVoteResponse,
        MessageType::MsgHeartbeat,
        MessageType::MsgHeartbeatResponse,
        MessageType::MsgRequestPreVote,
        MessageType::MsgRequestPreVoteResponse,
        MessageType::MsgTimeoutNow,
        MessageType::MsgSnapshot,
    ];
    let numbers = [0, 1, 7, 1 << 40, u64::MAX];
    let mut given = 0;
    for kind in kinds {
        let (mut cluster, leader, follower, term) = pair();
        cluster.disconnected = cluster.nodes.keys().copied().collect();
        for code in 0..numbers.len().pow(4) {
            let number = |place: u32| numbers[code / numbers.len().pow(place) % numbers.len()];
            let (from, to) = if code % 2 == 0 { (leader, follower) } else { (follower, leader) };
            let mut message = message(kind, from, to, term);
            (message.index, message.log_term) = (number(0), number(1));
            (message.commit, message.reject_hint) = (number(2), number(3));
            message.commit_term = number(1);
            message.reject = code % 3 == 0;
            let metadata = message.mut_snapshot().mut_metadata();
            (metadata.index, metadata.term) = (number(0), number(1));
            deliver(&mut cluster, message);
            given += 1;
        }
        cluster.tick(40);
    }
    assert_eq!(given, 10 * 625);
}

#[test]
fn follower_ignores_false_positions_from_other_followers() {
    let (mut cluster, leader, follower, term) = pair();
    let other = (1..=3).find(|&id| id != leader && id != follower).unwrap();
    for to in [leader, follower] {
        let mut heartbeat = message(MessageType::MsgHeartbeat, other, to, term);
        heartbeat.commit = 1 << 62;
        deliver(&mut cluster, heartbeat);
        let mut append = message(MessageType::MsgAppend, other, to, Term(term.get() + 1));
        (append.index, append.log_term) = (cluster.node(to).core.commit().get(), 1 << 32);
        deliver(&mut cluster, append);
        assert_eq!((&cluster.node(to).rolled_back, &cluster.node(to).fatal), (&None, &None));
    }
    cluster.propose(leader, 9);
    assert_eq!(cluster.leader_now(), Some(leader));
}

#[test]
fn false_term_does_not_use_up_the_terms() {
    let (mut cluster, leader, follower, term) = pair();
    for kind in [MessageType::MsgHeartbeat, MessageType::MsgAppendResponse] {
        deliver(&mut cluster, message(kind, follower, leader, Term(1 << 62)));
        assert_eq!(cluster.node(leader).core.leadership().term, term);
    }
    // A new node does not know the term of its cluster.
    cluster.join(4);
    deliver(&mut cluster, message(MessageType::MsgHeartbeat, leader, 4, Term(1 << 40)));
    assert_eq!(cluster.node(4).core.leadership().term, Term(1 << 40));
}

#[test]
fn removed_node_gets_no_vote() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let removed = cluster.follower(leader);
    assert_eq!(cluster.change(leader, vec![MemberChange::Remove(NodeId(removed))]), None);
    let other = cluster.nodes.keys().map(|id| id.get()).find(|&id| id != leader && id != removed);
    let other = other.unwrap();
    cluster.handle(other, Event::PeerExited { peer: NodeId(leader) });
    let term = Term(cluster.node(other).core.leadership().term.get() + 1);
    let mut effects = Vec::new();
    let mut request = message(MessageType::MsgRequestPreVote, removed, other, term);
    (request.index, request.log_term) = (1 << 20, term.get());
    let request = Message::Raft(RaftMessage(request));
    let event = Event::Message { from: NodeId(removed), message: request };
    cluster.node_mut(other).core.handle([event], BatchTime::default(), &mut effects);
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Send { .. })), "{effects:?}");
}

#[test]
fn unknown_node_cannot_depose_the_leader() {
    let (mut cluster, leader, _, term) = pair();
    let mut request = message(MessageType::MsgRequestVote, 99, leader, Term(term.get() + 5));
    (request.index, request.log_term) = (1 << 20, term.get());
    // With this context, the Raft library accepts vote requests even while it has a leader.
    request.context = Bytes::from_static(b"CampaignTransfer");
    deliver(&mut cluster, request);
    assert_eq!(cluster.leader_now(), Some(leader));
    assert_eq!(cluster.node(leader).core.leadership().term, term);
}

#[test]
fn leader_marks_the_progress_of_its_members() {
    let (mut cluster, leader, follower, term) = pair();
    let mut marks = Marks::default();
    cluster.node(follower).core.note_marks(&mut marks);
    assert_eq!(marks.get(NodeId(1)), None, "only the leader knows the progress of members");
    cluster.node(leader).core.note_marks(&mut marks);
    for id in 1..=3 {
        let core = &cluster.node(id).core;
        assert_eq!(marks.check(NodeId(id), term, core.last_index()), Ok(()));
        assert!(marks.check(NodeId(id), term, Index(core.commit().get() - 1)).is_err());
    }
    // Uncommitted entries can still be replaced, also on the leader.
    let commit = cluster.node(leader).core.commit();
    cluster.disconnected = cluster.nodes.keys().copied().collect();
    cluster.propose(leader, 9);
    assert!(cluster.node(leader).core.last_index() > commit);
    cluster.node(leader).core.note_marks(&mut marks);
    assert_eq!(marks.check(NodeId(leader), term, commit), Ok(()));
    // The only voter becomes the leader before its term is synced.
    cluster = Cluster::new(1);
    cluster.slow = vec![NodeId(1)];
    cluster.tick(1);
    assert_eq!(cluster.leader_now(), Some(1));
    let mut marks = Marks::default();
    cluster.node(1).core.note_marks(&mut marks);
    assert!(
        marks.get(NodeId(1)).is_none_or(|mark| mark.term < cluster.node(1).core.leadership().term)
    );
}

#[test]
fn empty_node_ignores_append_after_an_entry_that_does_not_exist() {
    let (mut cluster, leader, _, term) = pair();
    cluster.join(9);
    let mut append = message(MessageType::MsgAppend, leader, 9, term);
    (append.index, append.log_term, append.commit) = (40, 0, 41);
    let mut entry = eraftpb::Entry::default();
    (entry.index, entry.term) = (41, term.get());
    append.entries.push(entry);
    deliver(&mut cluster, append);
    assert_eq!((cluster.node(9).core.last_index(), &cluster.node(9).fatal), (Index(0), &None));
}
