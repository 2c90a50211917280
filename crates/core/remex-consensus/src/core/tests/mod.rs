//! A test cluster of Raft nodes, with a network and disks in memory.
//!
//! All messages are encoded and decoded. After each event, the cluster checks three invariants. No
//! term has two leaders. All nodes apply the same entries. The Raft code and the state machine of
//! each node have the same membership.

mod chaos;
mod failover;
mod membership;
mod model;
mod replication;
mod slowness;
mod snapshot;
mod transcripts;
mod validation;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use remex_command::{Op, Proposal};
use remex_model::{
    Batch, BatchTime, Incarnation, Index, Key, Member, MemberChange, Membership, MembershipChange,
    NodeId, Term, Value, VotingRole,
};

use super::Core;
use crate::timeout::mix;
use crate::{
    ChangeRefusal, Config, Effect, Entry, EntryKind, Event, HardState, InitialState, Lane, Message,
    PeerFacts, Role,
};

fn member(id: u64) -> Member {
    Member {
        id: NodeId(id),
        incarnation: Incarnation(id),
        name: format!("n{id}"),
        peer_address: String::new(),
        client_url: String::new(),
        promote: true,
    }
}

/// Returns a member that reserves the name of a node that has not started yet.
fn pending_member(id: u64, node: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(0), ..member(node) }
}

/// Limit for the uncommitted entries of a leader, in bytes.
const UNCOMMITTED_BYTES_MAX: u64 = 1024 * 1024;

/// The settings of a node. Only few entries fit into memory, so older entries are read from disk.
fn config(id: NodeId) -> Config {
    Config {
        tail_bytes_max: 1024,
        uncommitted_bytes_max: UNCOMMITTED_BYTES_MAX,
        ..Config::new(id, 1000 + id.get())
    }
}

/// The initial state of all first members. Entry 1 contains the membership.
fn initial_state(size: u64) -> InitialState {
    InitialState {
        hard_state: HardState { term: Term(1), vote: None, commit: Index(1) },
        membership: Membership::initial((1..=size).map(member)),
        applied: Index(1),
        first_index: Index(2),
        terms: vec![(Index(1), Term(1))],
        entries: Vec::new(),
    }
}

/// The synced data of a node, and the state machine that a restart finds.
struct Disk {
    hard_state: HardState,
    first_index: Index,
    /// The term of the entry before `first_index`.
    base_term: Term,
    entries: Vec<Entry>,
    state: (Index, Membership),
}

impl Disk {
    fn of(start: &InitialState) -> Self {
        Self {
            hard_state: start.hard_state,
            first_index: start.first_index,
            base_term: start.terms.first().map_or(Term(0), |&(_, term)| term),
            entries: start.entries.clone(),
            state: (start.applied, start.membership.clone()),
        }
    }

    fn write(&mut self, hard_state: Option<HardState>, entries: Vec<Entry>) {
        self.hard_state = hard_state.unwrap_or(self.hard_state);
        if let Some(first) = entries.first() {
            self.entries.retain(|entry| entry.index < first.index);
            self.entries.extend(entries);
        }
    }

    fn start(&self) -> InitialState {
        let mut terms = vec![(Index(self.first_index.get() - 1), self.base_term)];
        for entry in &self.entries {
            if terms.last().is_some_and(|&(_, term)| term != entry.term) {
                terms.push((entry.index, entry.term));
            }
        }
        let (applied, membership) = self.state.clone();
        let is_unapplied = |entry: &&Entry| entry.index > applied;
        InitialState {
            hard_state: self.hard_state,
            membership,
            applied,
            first_index: self.first_index,
            terms,
            entries: self.entries.iter().filter(is_unapplied).cloned().collect(),
        }
    }

    fn term_of(&self, index: Index) -> Term {
        let found = self.entries.iter().find(|entry| entry.index == index);
        found.map_or(self.base_term, |entry| entry.term)
    }
}

struct Node {
    core: Core,
    disk: Disk,
    /// The last entry that the state machine has applied, and its membership.
    state: (Index, Membership),
    applied: Vec<Entry>,
    ready_reads: Vec<u64>,
    expired: Vec<(u64, bool)>,
    /// Writes that are not synced yet.
    unsynced: VecDeque<(u64, Option<HardState>, Vec<Entry>)>,
    refused: Vec<(u64, ChangeRefusal)>,
    needed: Vec<(Index, Term, NodeId)>,
    fetches: usize,
    removed: bool,
    rolled_back: Option<String>,
    fatal: Option<String>,
}

impl Node {
    fn new(id: NodeId, start: InitialState) -> Self {
        let (disk, state) = (Disk::of(&start), (start.applied, start.membership.clone()));
        Self {
            core: Core::new(config(id), start).unwrap(),
            disk,
            state,
            applied: Vec::new(),
            ready_reads: Vec::new(),
            expired: Vec::new(),
            unsynced: VecDeque::new(),
            refused: Vec::new(),
            needed: Vec::new(),
            fetches: 0,
            removed: false,
            rolled_back: None,
            fatal: None,
        }
    }

    fn apply(&mut self, entry: Entry) {
        if entry.kind == EntryKind::Membership {
            let change = MembershipChange::decode(entry.data.clone()).unwrap();
            drop(self.state.1.apply(&change.changes));
        }
        self.state.0 = entry.index;
        self.applied.push(entry);
    }
}

/// A cluster that delivers messages at once. Nodes in `slow` sync only on [`Cluster::sync`]. Nodes
/// in `disconnected` are disconnected.
#[derive(Default)]
struct Cluster {
    nodes: BTreeMap<NodeId, Node>,
    slow: Vec<NodeId>,
    disconnected: Vec<NodeId>,
    /// Nodes in this list can only reach each other.
    partition: Vec<NodeId>,
    /// Nodes in this list receive messages, but their own are lost.
    muted: Vec<NodeId>,
    /// The data lane from and to this node delivers nothing. Its messages wait in `delayed`.
    stalled: Option<NodeId>,
    delayed: VecDeque<(NodeId, Event)>,
    /// Disconnects the node after this number of events. Its messages in the queue are lost.
    disconnect_after: Option<(usize, NodeId)>,
    /// Requests for old entries return no entries, as if the log had just been trimmed.
    has_no_old_entries: bool,
    /// The nodes take each other for release 0.5, so they use no shortcuts.
    is_plain_raft: bool,
    /// What all nodes know about some members.
    facts: BTreeMap<NodeId, PeerFacts>,
    /// State of the random generator. With a generator, the network loses, duplicates and reorders
    /// messages.
    random: Option<u64>,
    leaders: BTreeMap<Term, NodeId>,
    committed: BTreeMap<Index, Entry>,
    sequence: u64,
    transcript: Option<transcripts::Transcript>,
}

impl Cluster {
    fn new(size: u64) -> Self {
        let mut cluster = Self::default();
        for id in (1..=size).map(NodeId) {
            cluster.nodes.insert(id, Node::new(id, initial_state(size)));
        }
        cluster
    }

    /// Starts a node without data that no other node knows.
    fn join(&mut self, id: u64) {
        let start = InitialState { first_index: Index(1), ..InitialState::default() };
        self.nodes.insert(NodeId(id), Node::new(NodeId(id), start));
    }

    fn node(&self, id: u64) -> &Node {
        &self.nodes[&NodeId(id)]
    }

    fn node_mut(&mut self, id: u64) -> &mut Node {
        self.nodes.get_mut(&NodeId(id)).unwrap()
    }

    /// Crashes and restarts a node. It loses all data that is not synced. Its state machine starts
    /// from `disk.state`.
    fn restart(&mut self, id: u64) {
        let node = self.node_mut(id);
        let start = node.disk.start();
        let disk = std::mem::replace(&mut node.disk, Disk::of(&start));
        *node = Node { disk, ..Node::new(NodeId(id), start) };
    }

    /// Saves the state machine to disk.
    fn flush(&mut self, id: u64) {
        let node = self.node_mut(id);
        node.disk.state = node.state.clone();
    }

    /// Saves the state machine to disk and removes the log before `first_index`.
    fn trim(&mut self, id: u64, first_index: u64) {
        let node = self.node_mut(id);
        let first_index = Index(first_index);
        node.disk.base_term = node.disk.term_of(Index(first_index.get() - 1));
        node.disk.first_index = first_index;
        node.disk.entries.retain(|entry| entry.index >= first_index);
        self.flush(id);
        self.handle(id, Event::Trimmed { first_index });
    }

    /// Installs a snapshot of the node `from` and restarts.
    fn install(&mut self, id: u64, from: u64) {
        let state = self.node(from).state.clone();
        let term = self.node(from).disk.term_of(state.0);
        let disk = &mut self.node_mut(id).disk;
        disk.hard_state.commit = state.0;
        disk.hard_state.term = disk.hard_state.term.max(term);
        (disk.first_index, disk.base_term) = (state.0.next(), term);
        disk.entries.clear();
        disk.state = state;
        self.restart(id);
    }

    fn handle(&mut self, id: u64, event: Event) {
        self.handle_all(VecDeque::from([(NodeId(id), event)]));
    }

    /// Handles events that happen at the same moment, and all events that they cause.
    fn handle_all(&mut self, mut queue: VecDeque<(NodeId, Event)>) {
        while let Some((id, event)) = queue.pop_front() {
            let Some(node) = self.nodes.get_mut(&id) else { continue };
            let default =
                PeerFacts { has_protocol_0_6: !self.is_plain_raft, ..PeerFacts::default() };
            node.core.update_peers(|id| self.facts.get(&id).copied().unwrap_or(default));
            let mut effects = Vec::new();
            node.core.handle([event], BatchTime::default(), &mut effects);
            while node.core.has_entries_to_apply() {
                node.core.handle([], BatchTime::default(), &mut effects);
            }
            if self.transcript.is_some() {
                transcripts::sort_messages(&mut effects);
            }
            for effect in effects {
                self.carry_out(id, effect, &mut queue);
            }
            self.check(id);
            if let Some((left, id)) = self.disconnect_after {
                self.disconnect_after = left.checked_sub(1).map(|left| (left, id));
                if left == 0 {
                    self.disconnected.push(id);
                    queue.retain(
                        |(_, event)| !matches!(event, Event::Message { from, .. } if *from == id),
                    );
                }
            }
        }
    }

    fn connects(&self, from: NodeId, to: NodeId) -> bool {
        if self.muted.contains(&from) {
            return false;
        }
        let is_disconnected = self.disconnected.contains(&to) || self.disconnected.contains(&from);
        !is_disconnected && self.partition.contains(&from) == self.partition.contains(&to)
    }

    fn is_stalled(&self, from: NodeId, to: NodeId, message: &Message) -> bool {
        message.lane() == Lane::Data && (self.stalled == Some(from) || self.stalled == Some(to))
    }

    fn carry_out(&mut self, id: NodeId, effect: Effect, queue: &mut VecDeque<(NodeId, Event)>) {
        self.note(id, &effect);
        let slow = self.slow.contains(&id) || !self.nodes[&id].unsynced.is_empty();
        let node = self.nodes.get_mut(&id).unwrap();
        match effect {
            Effect::Send { to, message } => {
                if self.is_stalled(id, to, &message) {
                    self.delayed.push_back((to, Event::Message { from: id, message }));
                } else if self.connects(id, to) {
                    let mut bytes = Vec::new();
                    message.encode(&mut bytes);
                    let message = Message::decode(bytes.into()).unwrap();
                    for position in self.queue_positions(queue.len()) {
                        let message = message.clone();
                        queue.insert(position, (to, Event::Message { from: id, message }));
                    }
                }
            }
            Effect::Persist { number, hard_state, entries } if slow => {
                node.unsynced.push_back((number, hard_state, entries));
            }
            Effect::Persist { number, hard_state, entries } => {
                node.disk.write(hard_state, entries);
                queue.push_back((id, Event::Persisted { number }));
            }
            Effect::Fetch { fetch, from, to, .. } => {
                let wanted = |entry: &&Entry| (from..to).contains(&entry.index);
                let held = node.disk.entries.iter().filter(|_| !self.has_no_old_entries);
                let entries = held.filter(wanted).cloned().collect();
                node.fetches += 1;
                queue.push_back((id, Event::Fetched { fetch, entries }));
            }
            Effect::Apply { entries } => {
                for entry in entries {
                    let known = self.committed.entry(entry.index).or_insert_with(|| entry.clone());
                    assert_eq!(known, &entry, "{id} applies another entry");
                    node.apply(entry);
                }
            }
            Effect::ReadReady { sequences } => node.ready_reads.extend(sequences),
            Effect::ProposalExpired { sequence, sent } => node.expired.push((sequence, sent)),
            Effect::ReadExpired { .. } | Effect::Leadership(_) => {}
            Effect::ChangeRefused { sequence, refusal } => node.refused.push((sequence, refusal)),
            Effect::NeedSnapshot { index, term, from } => node.needed.push((index, term, from)),
            Effect::Removed => node.removed = true,
            Effect::RolledBack { reason } => node.rolled_back = Some(reason),
            Effect::Fatal { reason } => node.fatal = Some(reason),
        }
    }

    fn random_below(&mut self, sides: u64) -> u64 {
        let random = self.random.as_mut().expect("the random network has a generator");
        *random += 1;
        mix(*random) % sides
    }

    /// Returns the positions in the queue for a message. Empty if the message is lost.
    fn queue_positions(&mut self, waiting: usize) -> Vec<usize> {
        if self.random.is_none() {
            return vec![waiting];
        }
        let copies = match self.random_below(16) {
            0 => 0,
            1 => 2,
            _ => 1,
        };
        let waiting = waiting as u64 + 1;
        (0..copies).map(|_| usize::try_from(self.random_below(waiting)).unwrap()).collect()
    }

    fn check(&mut self, id: NodeId) {
        let node = &self.nodes[&id];
        let leadership = node.core.leadership();
        if leadership.role == Role::Leader {
            let leader = *self.leaders.entry(leadership.term).or_insert(id);
            assert_eq!(leader, id, "{:?} has two leaders", leadership.term);
        }
        assert_eq!(**node.core.membership(), node.state.1, "core and state of {id} differ");
    }

    /// Syncs the oldest write of a slow node.
    fn sync(&mut self, id: u64) {
        let node = self.node_mut(id);
        let Some((number, hard_state, entries)) = node.unsynced.pop_front() else { return };
        node.disk.write(hard_state, entries);
        self.handle(id, Event::Persisted { number });
    }

    fn tick(&mut self, count: usize) {
        for _ in 0..count {
            for id in self.nodes.keys().copied().collect::<Vec<_>>() {
                self.handle(id.get(), Event::Tick);
            }
        }
    }

    /// Waits for a leader that is connected, and returns it.
    fn leader(&mut self) -> u64 {
        for _ in 0..200 {
            self.tick(1);
            if let Some(leader) = self.leader_now() {
                return leader;
            }
        }
        panic!("no leader after 200 ticks");
    }

    fn leader_now(&self) -> Option<u64> {
        let is_leader = |(id, node): &(&NodeId, &Node)| {
            node.core.leadership().role == Role::Leader && !self.disconnected.contains(id)
        };
        self.nodes.iter().find(is_leader).map(|(id, _)| id.get())
    }

    fn propose(&mut self, id: u64, sequence: u64) {
        let command =
            Proposal::from(Op::put(Key::from("k"), Value::raw(sequence.to_string()))).to_bytes();
        self.handle(id, Event::Propose { sequence, command, ttl_ticks: 100 });
    }

    /// Proposes a change. Returns the refusal, if there is one.
    fn change(&mut self, id: u64, changes: Vec<MemberChange>) -> Option<ChangeRefusal> {
        self.change_by(id, changes, false)
    }

    fn change_by(
        &mut self,
        id: u64,
        changes: Vec<MemberChange>,
        force: bool,
    ) -> Option<ChangeRefusal> {
        self.sequence += 1;
        let sequence = 1_000_000 + self.sequence;
        self.handle(id, Event::Change { sequence, changes, force });
        let refused = &self.node(id).refused;
        refused.iter().find(|(refused, _)| *refused == sequence).map(|(_, why)| why.clone())
    }

    /// Returns the members and their roles, as this node has applied them.
    fn roles(&self, id: u64) -> Vec<(u64, VotingRole)> {
        let members = self.node(id).core.membership();
        members.members().map(|(member, role)| (member.id.get(), role)).collect()
    }

    /// Returns the ids of all commands that this node has applied.
    fn commands(&self, id: u64) -> Vec<(u64, u64)> {
        let batch = |entry: &&Entry| entry.kind == EntryKind::Data && !entry.data.is_empty();
        let batches = self.node(id).applied.iter().filter(batch);
        batches
            .flat_map(|entry| Batch::decode(entry.data.clone()).unwrap().commands)
            .map(|proposed| (proposed.id.run_id(), proposed.id.sequence))
            .collect()
    }

    fn follower(&self, leader: u64) -> u64 {
        self.nodes.keys().map(|id| id.get()).find(|&id| id != leader).unwrap()
    }
}

fn voters(ids: &[u64]) -> Vec<(u64, VotingRole)> {
    ids.iter().map(|&id| (id, VotingRole::Voter)).collect()
}
