//! The Raft consensus of one node.
//!
//! [`Core::handle`] first handles all new events. Then it appends the waiting proposals, or
//! forwards them to the leader. Finally it carries out what the Raft library returns, until the
//! library has no more work.
//!
//! | module | task |
//! |---|---|
//! | `election` | elections and their timeouts |
//! | `flow_control` | how many entries a follower gets at a time |
//! | `membership` | membership changes |
//! | `shortcuts` | one round trip for the reads and writes of a follower |
//! | `slowness` | which leaders are only slow, and which must be replaced |
//! | `snapshot` | followers that need a snapshot |
//! | `successor` | which voter gets the leadership in a transfer |
//! | `validation` | messages that must not reach the Raft library |

mod election;
mod flow_control;
mod membership;
mod ready;
mod shortcuts;
mod slowness;
mod snapshot;
mod step;
mod successor;
#[cfg(test)]
mod tests;
mod validation;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use raft::{GetEntriesContext, ProgressState, RawNode, StateRole};
use remex_model::{BatchTime, Index, Membership, NodeId, Term};
use slog::{Discard, Logger, o};

use self::election::ElectionBackoff;
use self::membership::PendingLeave;
use self::shortcuts::{Announcement, Announcements};
use self::slowness::Slowness;
use crate::active_peers::ActivePeers;
use crate::apply_queue::ApplyQueue;
use crate::proposals::Proposals;
use crate::reads::Reads;
use crate::received_forwards::ReceivedForwards;
use crate::tail::Tail;
use crate::timeout::ElectionTimeout;
use crate::{
    Config, Effect, Event, FetchId, InitialState, Leadership, Mark, Marks, Message, PeerFacts,
    Progress, Role, StartError,
};

/// Number of heartbeats without a response after which a peer is inactive.
const CONTACT_HEARTBEATS: usize = 5;

/// Messages that must not be sent before a write is synced.
#[derive(Debug)]
struct HeldMessages {
    /// The number that the Raft library gave to the batch of work (`Ready`) with these messages.
    number: u64,
    /// Whether the `Ready` with these messages also writes to the log. If not, the messages
    /// wait only for earlier writes.
    written: bool,
    /// The tick since which the messages wait for the sync.
    since: u64,
    messages: Vec<raft::eraftpb::Message>,
}

/// The Raft consensus of one node.
pub struct Core {
    config: Config,
    raft: RawNode<Tail>,
    timeout: ElectionTimeout,
    backoff: ElectionBackoff,
    /// Ticks since the start of this run.
    now: u64,
    /// The members of the cluster as of `applied`.
    membership: Arc<Membership>,
    /// Elections have a short timeout up to this tick, because the process of the leader has
    /// exited.
    short_timeout_until: u64,
    active_peers: ActivePeers,
    slowness: Slowness,
    peers: BTreeMap<NodeId, PeerFacts>,
    announcements: Announcements,
    last_announcement: Announcement,
    /// The last entry of the log at each of the recent ticks, the oldest first.
    recent_ends: VecDeque<Index>,
    apply_queue: ApplyQueue,
    leadership: Leadership,
    /// Last entry that was returned in [`Effect::Apply`].
    applied: Index,
    /// On a follower, the last entry of this node that the leader knows, according to its last
    /// heartbeat.
    known_to_leader: Index,
    proposals: Proposals,
    received_forwards: ReceivedForwards,
    reads: Reads,
    held: VecDeque<HeldMessages>,
    pending_leave: PendingLeave,
    /// Number of the last write with a new term or vote, or 0 if it is synced.
    unsynced_vote: u64,
    /// The last hard state that was returned in [`Effect::Persist`].
    written_hard_state: raft::eraftpb::HardState,
    /// The latest hard state of the Raft library.
    latest_hard_state: raft::eraftpb::HardState,
    /// The time that new log entries contain.
    time: BatchTime,
    /// Older log entries that the Raft library has requested and that are being read from disk.
    fetches: BTreeMap<FetchId, Vec<GetEntriesContext>>,
}

impl std::fmt::Debug for Core {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("Core")
            .field("id", &self.config.id)
            .field("leadership", &self.leadership)
            .field("commit", &self.commit())
            .field("applied", &self.applied)
            .field("last", &self.last_index())
            .finish_non_exhaustive()
    }
}

impl Core {
    /// Creates a core from the stored state, which is empty on a new node.
    ///
    /// # Errors
    /// Returns an error if the stored state is inconsistent.
    pub fn new(config: Config, mut start: InitialState) -> Result<Self, StartError> {
        let last = check(&start)?;
        // The stored commit index may be too low. All applied entries are committed.
        start.hard_state.commit = start.hard_state.commit.max(start.applied);
        let hard_state = start.hard_state;
        let tail = Tail::new(&start, last, config.tail_bytes_max);
        let logger = Logger::root(Discard, o!());
        let raft = RawNode::new(&library_config(&config, start.applied), tail, &logger)
            .map_err(|error| StartError::Settings(error.to_string()))?;
        let timeout = ElectionTimeout::new(config.run_id, config.election_ticks);
        let leadership = Leadership { role: Role::Follower, term: hard_state.term, leader: None };
        Ok(Self {
            timeout,
            backoff: ElectionBackoff::default(),
            now: 0,
            short_timeout_until: 0,
            membership: Arc::new(start.membership),
            active_peers: ActivePeers::new(contact_ticks(&config)),
            slowness: Slowness::default(),
            peers: BTreeMap::new(),
            announcements: Announcements::default(),
            last_announcement: Announcement::default(),
            recent_ends: VecDeque::new(),
            apply_queue: ApplyQueue::default(),
            leadership,
            applied: start.applied,
            known_to_leader: Index(0),
            proposals: Proposals::new(config.run_id),
            received_forwards: ReceivedForwards::default(),
            reads: Reads::default(),
            held: VecDeque::new(),
            pending_leave: PendingLeave {
                initial_commit: hard_state.commit.get(),
                ..PendingLeave::default()
            },
            unsynced_vote: 0,
            written_hard_state: hard_state.to_raft(),
            latest_hard_state: hard_state.to_raft(),
            time: BatchTime::default(),
            fetches: BTreeMap::new(),
            raft,
            config,
        })
    }

    /// Handles events and appends the resulting effects to `effects`. New batches contain `time`
    /// (see [`crate::BatchClock`]), which has no other effect here.
    pub fn handle(
        &mut self,
        events: impl IntoIterator<Item = Event>,
        time: BatchTime,
        effects: &mut Vec<Effect>,
    ) {
        self.time = time;
        self.apply_queue.start_slice(self.config.apply_entries_max);
        for event in events {
            self.handle_event(event, effects);
        }
        self.campaign_as_only_voter();
        self.announce_synced(effects);
        self.commit_announced();
        self.process_ready(effects);
        self.leave_joint_membership();
        self.submit_proposals(effects);
        self.start_read_round(effects);
        self.process_ready(effects);
    }

    /// Returns whether committed entries wait for the next call of [`Core::handle`], which needs no event.
    pub fn has_entries_to_apply(&self) -> bool {
        self.apply_queue.len() > 0
    }

    /// Replaces what this node knows about the other members. The caller repeats this at each tick.
    pub fn update_peers(&mut self, facts_of: impl Fn(NodeId) -> PeerFacts) {
        let members = self.membership.members().map(|(member, _)| member.id);
        self.peers = members.map(|id| (id, facts_of(id))).collect();
    }

    /// Returns role, term and leader.
    pub fn leadership(&self) -> Leadership {
        self.leadership
    }

    /// Returns the last entry known to be committed.
    pub fn commit(&self) -> Index {
        Index(self.raft.raft.raft_log.committed)
    }

    /// Returns the last entry that was returned in [`Effect::Apply`].
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// Returns the index and the term of the last entry that was returned in [`Effect::Apply`].
    pub fn applied_mark(&self) -> Mark {
        // The log always knows the term of the last applied entry.
        let term = self.raft.raft.raft_log.term(self.applied.get()).unwrap_or(0);
        Mark { term: Term(term), index: self.applied }
    }

    /// Returns the last entry of the log, which may not be synced.
    pub fn last_index(&self) -> Index {
        Index(self.raft.raft.raft_log.last_index())
    }

    /// Number of requests, messages and entries that wait for an event. Without new requests, the
    /// number returns to 0.
    pub fn unfinished(&self) -> usize {
        let held = self.held.len() + self.pending_leave.entries.len() + self.apply_queue.len();
        held + self.fetches.len() + self.proposals.unfinished() + self.reads.unfinished()
    }

    /// Returns the replication progress of each member. Empty if this node is not the leader.
    pub fn progress(&self) -> Vec<Progress> {
        if self.leadership.role != Role::Leader {
            return Vec::new();
        }
        let known = self.raft.raft.prs();
        let member = |id: NodeId, role| {
            let progress = known.get(id.get())?;
            Some(Progress {
                id,
                role,
                matched: Index(progress.matched),
                announced: self.announcements.to(id),
                active: self.is_active(id),
                needs_snapshot: progress.state == ProgressState::Snapshot,
                is_up_to_date: Index(progress.matched) >= self.commit(),
                received_bytes: self.slowness.links.get(&id).map_or(0, |link| link.received_bytes),
                has_stalled_link: self.has_stalled_link(id),
            })
        };
        self.membership.members().filter_map(|(known, role)| member(known.id, role)).collect()
    }

    /// Records in `marks` what this node has applied. On a leader, also records which term and
    /// applied entry each member has synced.
    pub fn note_marks(&self, marks: &mut Marks) {
        let applied = self.applied_mark();
        marks.note(&self.progress(), applied);
        marks.confirm(applied);
    }

    /// Returns the members of the cluster as of the last entry in [`Effect::Apply`]. Empty if this
    /// node belongs to no cluster yet. A removed node is not in it.
    pub fn membership(&self) -> &Arc<Membership> {
        &self.membership
    }

    fn id(&self) -> NodeId {
        self.config.id
    }

    fn peer(&self, id: NodeId) -> PeerFacts {
        self.peers.get(&id).copied().unwrap_or_default()
    }

    fn send(&self, to: NodeId, message: Message, effects: &mut Vec<Effect>) {
        debug_assert!(to != self.id(), "a node sends no messages to itself");
        effects.push(Effect::Send { to, message });
    }

    /// Reports a new role, term or leader, and restarts the running reads.
    fn note_leadership(&mut self, effects: &mut Vec<Effect>) {
        let raft = &self.raft.raft;
        let role = match raft.state {
            StateRole::Leader => Role::Leader,
            StateRole::Follower => Role::Follower,
            StateRole::Candidate | StateRole::PreCandidate => Role::Candidate,
        };
        let leader = (raft.leader_id != 0).then_some(NodeId(raft.leader_id));
        let now = Leadership { role, term: Term(raft.term), leader };
        if now == self.leadership {
            return;
        }
        assert!(
            role != Role::Leader || leader == Some(self.id()),
            "a leader follows no other node"
        );
        self.leadership = now;
        self.reads.restart_rounds();
        self.announcements = Announcements::default();
        self.slowness.links.clear();
        effects.push(Effect::Leadership(now));
    }
}

/// Checks that the stored state is consistent. Returns the last entry of the log.
fn check(start: &InitialState) -> Result<Index, StartError> {
    let (applied, first_index) = (start.applied, start.first_index);
    if first_index > applied.next() {
        return Err(StartError::Trimmed { applied, first_index });
    }
    if first_index > Index(1) && start.terms.first().is_none_or(|&(run, _)| run >= first_index) {
        return Err(StartError::TermUnknown(Index(first_index.get() - 1)));
    }
    let mut last = start.applied;
    for entry in &start.entries {
        if entry.index != last.next() {
            return Err(StartError::Gap { expected: last.next(), found: entry.index });
        }
        last = entry.index;
    }
    // `terms` covers the whole log. A term that starts after the last loaded entry shows that
    // entries are missing.
    if let Some(&(first, _)) = start.terms.last().filter(|(first, _)| *first > last) {
        return Err(StartError::Gap { expected: last.next(), found: first });
    }
    if start.applied.get() > 0 && start.terms.is_empty() {
        return Err(StartError::AppliedBehindLog { applied: start.applied, last: Index(0) });
    }
    if start.hard_state.commit > last {
        return Err(StartError::CommitBehindLog { commit: start.hard_state.commit, last });
    }
    Ok(last)
}

/// Ticks without a message after which a peer is inactive: some heartbeats, but no longer than an
/// election timeout.
fn contact_ticks(config: &Config) -> u64 {
    (CONTACT_HEARTBEATS * config.heartbeat_ticks).min(config.election_ticks) as u64
}

fn library_config(config: &Config, applied: Index) -> raft::Config {
    raft::Config {
        id: config.id.get(),
        election_tick: config.election_ticks,
        heartbeat_tick: config.heartbeat_ticks,
        applied: applied.get(),
        max_size_per_msg: config.message_bytes_max,
        max_inflight_msgs: config.inflight_messages_max,
        check_quorum: true,
        pre_vote: true,
        max_uncommitted_size: config.uncommitted_bytes_max,
        ..raft::Config::default()
    }
}
