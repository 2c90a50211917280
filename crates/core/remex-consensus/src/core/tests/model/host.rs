//! One node of the model: a real core with a disk in memory.

use std::collections::VecDeque;
use std::fmt::{Debug, Write};

use remex_command::{Op, Proposal};
use remex_model::{BatchTime, Index, Key, MemberChange, NodeId, Value};

use super::properties::{Facts, Violation};
use super::scenarios::Scenario;
use crate::core::tests::{Disk, initial_state};
use crate::{Config, Core, CoreBug, Effect, Entry, Event, HardState, Message, PeerFacts};

/// No request times out.
const TTL_TICKS: u64 = 100;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Input {
    Put,
    Read,
    Change(&'static [MemberChange]),
    /// A leader sends heartbeats, and a follower repeats its requests.
    Tick,
    /// The node starts an election with a pre-vote.
    Timeout,
    /// The node starts an election without a pre-vote, which needs fewer states.
    Campaign,
    /// The node restarts without its unsynced writes.
    Crash,
    /// The next two events share one turn of the core.
    LongTurn,
    /// The oldest unsynced write reaches the disk.
    Sync,
    Receive {
        from: u64,
        message: Box<Message>,
    },
}

/// An input for a certain node.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Action {
    pub(super) node: u64,
    pub(super) input: Input,
}

#[derive(Clone, Copy)]
pub(super) enum ReadEvent {
    Began { sequence: u64 },
    Ended { sequence: u64, index: Index },
}

/// The results of one input.
#[derive(Default)]
pub(super) struct Output {
    pub(super) actions: Vec<Action>,
    pub(super) reads: Vec<ReadEvent>,
    pub(super) violation: Option<Violation>,
}

struct UnsyncedWrite {
    number: u64,
    hard_state: Option<HardState>,
    entries: Vec<Entry>,
}

pub(super) struct Host {
    core: Core,
    disk: Disk,
    has_slow_disk: bool,
    unsynced: VecDeque<UnsyncedWrite>,
    /// The last entry in the state machine, which a crash resets.
    state_index: Index,
    /// All entries that this node has applied in any of its runs.
    ever_applied: Vec<Entry>,
    write_count: u64,
    read_count: u64,
    has_long_turn: bool,
}

impl Host {
    pub(super) fn new(node: u64, scenario: &Scenario, bug: Option<CoreBug>) -> Self {
        let defaults = Config::new(NodeId(node), 100 * node);
        // With one entry in each message, a follower can get an old entry without the first one of the new leader.
        let config =
            Config { message_bytes_max: 1, heartbeat_ticks: 1, retry_ticks: 1, bug, ..defaults };
        let start = initial_state(scenario.nodes);
        let disk = Disk::of(&start);
        Self {
            core: start_core(config, &disk),
            disk,
            has_slow_disk: scenario.slow_disks.contains(&node),
            unsynced: VecDeque::new(),
            state_index: start.applied,
            ever_applied: Vec::new(),
            write_count: 0,
            read_count: 0,
            has_long_turn: false,
        }
    }

    pub(super) fn handle(&mut self, input: &Input) -> Output {
        let mut output = Output::default();
        let event = self.prepare_event(input);
        if let Some(Event::Read { sequence, .. }) = event {
            output.reads.push(ReadEvent::Began { sequence });
        }
        self.turn(event, &mut output);
        while !self.has_slow_disk
            && let Some(persisted) = self.sync()
        {
            self.turn(Some(persisted), &mut output);
        }
        output
    }

    /// Does the host's part of an input, and returns the event for the core.
    fn prepare_event(&mut self, input: &Input) -> Option<Event> {
        match input {
            Input::Put => {
                self.write_count += 1;
                let command = Proposal::from(Op::put(Key::from("k"), Value::raw("v"))).to_bytes();
                Some(Event::Propose { sequence: self.write_count, command, ttl_ticks: TTL_TICKS })
            }
            Input::Read => {
                self.read_count += 1;
                Some(Event::Read { sequence: self.read_count, ttl_ticks: TTL_TICKS })
            }
            Input::Change(changes) => {
                Some(Event::Change { sequence: 0, changes: changes.to_vec(), force: true })
            }
            Input::Tick => Some(Event::Tick),
            Input::Timeout | Input::Campaign => {
                self.campaign(*input == Input::Timeout);
                None
            }
            Input::Crash => {
                self.restart();
                None
            }
            Input::LongTurn => {
                self.has_long_turn = true;
                None
            }
            Input::Sync => self.sync(),
            Input::Receive { from, message } => {
                Some(Event::Message { from: NodeId(*from), message: Message::clone(message) })
            }
        }
    }

    fn campaign(&mut self, has_pre_vote: bool) {
        let library = &mut self.core.raft;
        if library.raft.promotable() {
            library.raft.pre_vote = has_pre_vote;
            library.campaign().unwrap();
            library.raft.pre_vote = true;
        }
    }

    fn restart(&mut self) {
        let mut config = self.core.config.clone();
        config.run_id += 1;
        self.core = start_core(config, &self.disk);
        self.state_index = self.core.applied();
        self.unsynced.clear();
    }

    fn sync(&mut self) -> Option<Event> {
        let write = self.unsynced.pop_front()?;
        self.disk.write(write.hard_state, write.entries);
        Some(Event::Persisted { number: write.number })
    }

    fn turn(&mut self, event: Option<Event>, output: &mut Output) {
        let mut effects = Vec::new();
        match event {
            Some(event) if self.has_long_turn => {
                self.has_long_turn = false;
                self.core.handle_event(event, &mut effects);
            }
            event => self.core.handle(event, BatchTime::default(), &mut effects),
        }
        for effect in effects {
            self.carry_out(effect, output);
        }
    }

    fn carry_out(&mut self, effect: Effect, output: &mut Output) {
        let node = self.core.id().get();
        match effect {
            Effect::Send { to, message } => {
                let input = Input::Receive { from: node, message: Box::new(message) };
                output.actions.push(Action { node: to.get(), input });
            }
            Effect::Persist { number, hard_state, entries } => {
                self.unsynced.push_back(UnsyncedWrite { number, hard_state, entries });
                if self.has_slow_disk {
                    output.actions.push(Action { node, input: Input::Sync });
                }
            }
            Effect::Apply { entries } => {
                for entry in entries {
                    self.state_index = entry.index;
                    if !self.ever_applied.contains(&entry) {
                        self.ever_applied.push(entry);
                    }
                }
            }
            Effect::ReadReady { sequences } => {
                for sequence in sequences {
                    output.reads.push(ReadEvent::Ended { sequence, index: self.state_index });
                }
            }
            Effect::Leadership(_) | Effect::ChangeRefused { .. } | Effect::Removed => {}
            other => output.violation = Some(Violation::Failure(format!("{other:?}"))),
        }
    }

    pub(super) fn facts(&self) -> Facts {
        Facts::new(self.core.id(), &self.disk, self.ever_applied.clone())
    }

    /// Returns a text that is equal for two hosts only if they behave equally within the bounds of the model. A field that
    /// is missing here hides runs from the search.
    ///
    /// It leaves out the fields that only serve snapshots, transfers and long timeouts, and the numbers of writes, of which
    /// only the order matters. The log and the membership follow from the writes and the applied index.
    pub(super) fn fingerprint(&self) -> String {
        let mut text = String::new();
        let mut add = |fields: &[&dyn Debug]| write!(text, "{fields:?}").unwrap();
        // This pattern names all fields, so that a new one needs a decision here.
        let core @ Core {
            config,
            now,
            leadership,
            applied,
            active_peers,
            announcements,
            last_announcement,
            reads,
            proposals,
            received_forwards,
            raft: _,
            pending_leave: _,
            held: _,
            slowness: _,
            timeout: _,
            backoff: _,
            membership: _,
            short_timeout_until: _,
            peers: _,
            recent_ends: _,
            apply_queue: _,
            known_to_leader: _,
            unsynced_vote: _,
            written_hard_state: _,
            latest_hard_state: _,
            time: _,
            fetches: _,
        } = &self.core;
        add(&[&config.run_id, &self.write_count, &self.read_count, &self.has_long_turn]);
        add(&[now, leadership, applied, active_peers]);
        add(&[announcements, last_announcement, reads, proposals, received_forwards]);
        add(&[&core.pending_leave.entries, &core.pending_leave.initial_commit]);
        add(&[&self.disk.hard_state, &self.disk.entries, &self.ever_applied]);
        for write in &self.unsynced {
            let ends_leave = write.number == core.pending_leave.write_number;
            add(&[&write.hard_state, &write.entries, &ends_leave]);
        }
        for held in &core.held {
            add(&[&held.written, &held.messages]);
        }
        for (member, link) in &core.slowness.links {
            add(&[member, &link.responded_at]);
        }

        let raft = &core.raft.raft;
        let log = &raft.raft_log;
        add(&[&raft.state, &raft.term, &raft.vote, &raft.leader_id, raft.prs().votes()]);
        add(&[&raft.pending_conf_index, &raft.lead_transferee, &raft.msgs, &raft.read_states]);
        add(&[&log.committed, &log.persisted, &log.unstable.entries]);
        for context in &raft.read_only.read_index_queue {
            let round = &raft.read_only.pending_read_index[context];
            add(&[context, &round.index, &round.acks]);
        }
        // An election resets the progress, so it matters only on a leader.
        if core.is_leader() {
            for (member, known) in raft.prs().iter() {
                add(&[member, &known.state, &known.matched, &known.next_idx, &known.paused]);
            }
        }
        text
    }
}

fn start_core(config: Config, disk: &Disk) -> Core {
    let mut core = Core::new(config, disk.start()).unwrap();
    core.update_peers(|_| PeerFacts { has_protocol_0_6: true, ..PeerFacts::default() });
    // No rule may rely on a clock, so a node votes even if it has just heard from its leader.
    core.raft.raft.check_quorum = false;
    core
}
