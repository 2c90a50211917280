//! Host of a simulated replica: passes its outputs to the network, the disk, the clients and the
//! checks.

use std::sync::{Arc, PoisonError};

use remex_command::{Applied, Index, Key, NodeId, Proposal, Receipt};
use remex_consensus::{
    ChangeRefusal, Core, Entry, HardState, Marks, Message, PeerFacts, RaftMessage, Role,
};
use remex_replica::{
    AppliedEntry, Bug, Difference, EntryEffect, Host, Job, LogRequest, LogWrite, NeededLog,
    Response, SharedState, Space, StorageJob,
};
use remex_state::AppliedMembership;

use super::engine::SimulatedEngine;
use super::process::{PendingRequest, Process, Requester, RetriedMessage, reply};
use super::storage::duration;
use super::{Hub, NodeEvent, SimulatedStorage, hub};
use crate::client::{ClientRequest, ClientResponse, RequestId};
use crate::environment::Environment;
use crate::planted_bug::PlantedBug;
use crate::violation::{BrokenInvariant, CheckResult};

/// No log entry is larger than this.
const LONGEST_ENTRY: u64 = 8_000;

pub(super) struct SimulatedHost<'a> {
    pub(super) process: &'a mut Process,
    pub(super) state: &'a SharedState<SimulatedEngine>,
    pub(super) hub: &'a Hub,
    pub(super) storage: &'a SimulatedStorage,
    pub(super) env: &'a mut Environment,
    /// The first invariant that was violated in this turn.
    pub(super) broken: Option<BrokenInvariant>,
}

impl SimulatedHost<'_> {
    fn check(&mut self, check: CheckResult) {
        if let Err(broken) = check {
            self.broken.get_or_insert(broken);
        }
    }

    fn write(&mut self, write: LogWrite) {
        let LogWrite { number, mut hard_state, entries } = write;
        let (process, env) = (&mut *self.process, &mut *self.env);
        env.trace.record([3, number, entries.len() as u64]);
        env.checks.history.appended(&entries, env.now_us);
        let mut appended = env.checks.appended(process.id, hard_state, &entries);
        if appended.is_ok() && process.leads() {
            appended = process.check_batches(&entries, env);
        }
        let machine = process.machine;
        env.print(|| {
            let indexes: Vec<u64> = entries.iter().map(|entry| entry.index.get()).collect();
            format!("n{machine} writes {number}: {hard_state:?}, entries {indexes:?}")
        });
        if hard_state.is_some() && std::mem::replace(&mut process.written, hard_state) == hard_state
        {
            appended = Err(("writes", format!("n{machine} writes {hard_state:?} again")));
        }
        match env.bug {
            Some(PlantedBug::VoteNotSynced) if entries.is_empty() => hard_state = None,
            Some(PlantedBug::CommitNotKept) => {
                hard_state = hard_state.map(|state| HardState { commit: Index(1), ..state });
            }
            Some(_) | None => {}
        }
        process.unsynced.push(number);
        process.needs_sync_mark = true;
        process.log_written_us = env.now_us;
        process.log_requests.push(LogRequest::Write(LogWrite { number, hard_state, entries }));
        self.check(appended);
    }

    fn written(&mut self, request_id: RequestId, proposal: &Proposal, receipt: Receipt) {
        // The checks read the log with the decoder of the product, so it must return what the client has sent.
        let command = proposal.to_bytes();
        if !Proposal::decode(command.clone()).is_ok_and(|decoded| decoded == *proposal) {
            self.check(Err(("codec", format!("{proposal:?} is decoded as another proposal"))));
        }
        let applied = self.state.read().unwrap_or_else(PoisonError::into_inner).applied();
        let (acknowledged, id) = (&self.env.checks.acknowledged, self.process.id);
        let checked = acknowledged.check(id, &command, &receipt, applied);
        reply(request_id, ClientResponse::Written(receipt), self.env);
        self.check(checked);
    }

    fn readable(&mut self, request_id: RequestId, key: &Key) {
        match self.process.leads() {
            true => self.env.coverage.reads_on_leader += 1,
            false => self.env.coverage.reads_on_followers += 1,
        }
        let found = self.state.read().unwrap_or_else(PoisonError::into_inner).get(key, None);
        match found {
            Ok(found) => reply(request_id, ClientResponse::Read(found), self.env),
            Err(error) => self.check(Err(("reads", error.to_string()))),
        }
    }

    /// Handles a request that has timed out.
    fn expired(&mut self, pending: &PendingRequest, may_be_applied: bool) {
        let request_id = pending.request_id;
        if may_be_applied && self.env.bug == Some(PlantedBug::ExpiredProposedAgain) {
            return self.process.request(request_id, pending.request.clone(), self.env);
        }
        let told = may_be_applied && self.env.bug != Some(PlantedBug::ExpiredToldNotApplied);
        let response = if told { ClientResponse::Unknown } else { ClientResponse::NotApplied };
        reply(request_id, response, self.env);
    }

    fn start_storage_job(&mut self, job: StorageJob<SimulatedStorage>) {
        let (process, env) = (&mut *self.process, &mut *self.env);
        let mut checked = Ok(());
        if let StorageJob::Flush { .. } = job {
            let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
            checked = process.record_flush(state.buffer_bytes(), env);
        }
        let after_us = duration(&job, env);
        process.schedule(after_us, NodeEvent::Storage(Box::new(job)), env);
        self.check(checked);
    }

    fn publish_changes(&mut self, applied: &remex_state::AppliedEntry) {
        let before = std::mem::replace(&mut self.process.revision, applied.revision);
        self.hub.publish(&applied.changes);
        // An import has skipped revisions.
        if applied.changes.last().map_or(before, |it| it.revision) < applied.revision {
            self.hub.restart(applied.revision);
        }
        // A change that may withdraw access or erases values is flushed early.
        self.process.flushes.is_wanted |= applied.receipts.iter().any(|(_, receipt)| {
            matches!(receipt.applied, Applied::RulesChanged | Applied::Forgotten)
        });
    }

    fn changed_members(&mut self, index: Index, applied: &AppliedMembership) {
        let (process, env) = (&mut *self.process, &mut *self.env);
        let checked = env.checks.memberships.applied(process.id, index, &applied.membership);
        process.membership = Arc::clone(&applied.membership);
        process.vitals.marks.keep_members(&applied.membership);
        if applied.accepted.is_ok() {
            let machine = process.machine;
            env.print(|| {
                let members = applied.membership.members();
                let members: Vec<_> =
                    members.map(|(member, role)| (member.id.get(), role)).collect();
                format!("n{machine} applies membership {index}: {members:?}")
            });
            process.connected.clear();
            if applied.membership.is_joint() {
                let chance = env.settings.faults.power_cut_in_change;
                process.maybe_cut_power(chance, 50_000, env);
            }
        }
        self.check(checked);
    }
}

impl Host<SimulatedStorage, Requester> for SimulatedHost<'_> {
    fn publish(&mut self, core: &Core) {
        let (process, env) = (&mut *self.process, &mut *self.env);
        let now = core.leadership();
        if std::mem::replace(&mut process.leadership, now) == now {
            return;
        }
        env.trace.record([4, process.machine as u64, now.term.get()]);
        if now.role == Role::Leader {
            env.coverage.elections += 1;
            env.checks.leases.elected(env.now_us);
            let chance = env.settings.faults.power_cut_new_leader;
            process.maybe_cut_power(chance, 20_000, env);
        }
        let checked = env.checks.leadership(process.id, process.run, now);
        self.check(checked);
    }

    fn send(&mut self, to: NodeId, message: &Message) {
        let (process, env) = (&mut *self.process, &mut *self.env);
        let promised = env.checks.sending(process.id, message);
        if process.has_connection_to(to) {
            let paced = match message {
                Message::Forward { batch, .. } => {
                    process.record_send((RetriedMessage::Forward, *batch), env)
                }
                Message::ReadRequest { context, .. } => {
                    process.record_send((RetriedMessage::ReadRequest, *context), env)
                }
                Message::ForwardRefused { .. } => {
                    env.coverage.forwards_refused += 1;
                    Ok(())
                }
                Message::Synced { .. } => {
                    env.coverage.announcements += 1;
                    Ok(())
                }
                Message::Raft(raft) => check_size(raft, env),
                Message::ReadResponse { .. }
                | Message::Busy { .. }
                | Message::Receiving { .. }
                | Message::Resigned { .. } => Ok(()),
            };
            let mut out = Vec::with_capacity(128);
            message.encode(&mut out);
            let (from, machine) = (process.machine, env.node_ids.machine(to));
            process.outbox.push((to, message.lane(), out.into()));
            env.print(|| format!("n{from} -> n{machine} {message:?}"));
            self.check(paced);
        }
        self.check(promised);
    }

    fn deliver(&mut self) {
        for (to, lane, bytes) in std::mem::take(&mut self.process.outbox) {
            self.process.transmit(to, lane, bytes, self.env);
        }
        self.hub.wake();
        hub::schedule(self.hub, self.process.machine, self.env);
    }

    fn peer_facts(&self, peer: NodeId) -> PeerFacts {
        // During an upgrade, every second member counts as release 0.5.
        let has_protocol_0_6 = self.env.settings.is_upgraded || peer.get().is_multiple_of(2);
        // These values are arbitrary, because any successor must be safe.
        let majority_round_trip_us = Some(peer.get() % 3);
        PeerFacts { has_protocol_0_6, is_preferred: false, majority_round_trip_us }
    }

    fn has_time_left(&self) -> bool {
        self.env.settings.disk.read_us_max == 0
    }

    fn applied(&mut self, applied: &AppliedEntry) {
        let AppliedEntry { entry, effect, state_hash } = applied;
        if !self.process.outbox.is_empty() {
            let detail =
                format!("n{} applies entries before it sends its messages", self.process.machine);
            self.check(Err(("messages", detail)));
        }
        let (process, env) = (&mut *self.process, &mut *self.env);
        env.trace.record([2, entry.index.get(), *state_hash]);
        let leads = process.leads();
        let checked = env
            .checks
            .applying(process.id, entry, leads)
            .and_then(|()| env.checks.applied(process.id, entry.index, *state_hash));
        let first = *checked.as_ref().unwrap_or(&false);
        env.coverage.committed += u64::from(first);
        env.coverage.applied += 1;
        env.coverage.applied_again += u64::from(entry.index <= process.applied_before);
        self.check(checked.map(drop));
        match effect {
            EntryEffect::Commands(applied) => {
                self.publish_changes(applied);
                if first {
                    let checked = check_commands(entry, applied, self.env);
                    self.check(checked);
                }
            }
            EntryEffect::Membership(applied) => {
                self.env.coverage.changes_applied += u64::from(first && applied.accepted.is_ok());
                self.changed_members(entry.index, applied);
            }
        }
    }

    fn respond(&mut self, requester: Requester, response: Response) {
        let pending = match requester {
            Requester::Client(number) => self.process.pending.remove(&number),
            Requester::Operator(number) if self.process.changes.remove(&number) => {
                if let Response::ChangeRefused(refusal) = response {
                    count_refusal(&refusal, self.env);
                }
                return;
            }
            Requester::Operator(_) => None,
        };
        let Some(pending) = pending else {
            let detail = format!("node {}: a second {response:?}", self.process.machine);
            return self.check(Err(("one_response", detail)));
        };
        match (&pending.request, response) {
            (ClientRequest::Write(proposal), Response::Written(receipt)) => {
                self.written(pending.request_id, proposal, receipt);
            }
            (ClientRequest::Read(key), Response::Readable) => {
                self.readable(pending.request_id, key);
            }
            (_, Response::Expired { may_be_applied }) => self.expired(&pending, may_be_applied),
            (request, response) => {
                let detail = format!("{request:?} receives {response:?}");
                self.check(Err(("one_response", detail)));
            }
        }
    }

    fn start(&mut self, job: Job<SimulatedStorage>) {
        match job {
            Job::Log(LogRequest::Write(write)) => self.write(write),
            Job::Log(request) => {
                self.process.needs_sync_mark &= !matches!(request, LogRequest::MarkSynced);
                self.process.log_requests.push(request);
            }
            Job::Storage(job) => self.start_storage_job(job),
            Job::FetchSnapshot { from, at_least } => {
                let wanted = self.process.start_snapshot_fetch(from, at_least, self.env);
                self.check(wanted);
            }
            Job::DropSnapshot => {
                self.process.snapshot_fetch = None;
                self.storage.files().snapshot = None;
            }
        }
    }

    fn measured(&mut self, space: &Space) {
        self.process.space = *space;
    }

    fn log_needed(&mut self) -> Option<NeededLog> {
        self.process.log_needed(self.env.now_us)
    }

    fn marks(&mut self) -> Marks {
        self.process.vitals.marks.clone()
    }

    fn state_differs(&mut self, difference: &Difference) {
        self.process.has_reported = true;
        if self.env.coverage.wrong_states > 0 {
            return;
        }
        let detail = format!("node {}: {difference:?}", self.process.machine);
        self.check(Err(("equal_states", detail)));
    }

    fn has_bug(&self, bug: Bug) -> bool {
        self.env.bug == Some(PlantedBug::Replica(bug))
    }
}

/// Checks the effects of an entry that no other node has applied before.
fn check_commands(
    entry: &Entry,
    applied: &remex_state::AppliedEntry,
    env: &mut Environment,
) -> CheckResult {
    let Environment { checks, coverage, now_us, .. } = env;
    coverage.leased_keys_ended +=
        applied.changes.iter().filter(|change| change.is_expired).count() as u64;
    if env.bug == Some(PlantedBug::ChangesLeftOut) {
        let changes = applied.changes.iter().take(1).cloned().collect();
        let applied = remex_state::AppliedEntry {
            changes,
            receipts: applied.receipts.clone(),
            settings: None,
            rules: None,
            updates: Vec::new(),
            ..*applied
        };
        return checks.commands_applied(entry, &applied, *now_us, coverage);
    }
    checks.commands_applied(entry, applied, *now_us, coverage)
}

/// Checks that a message with several entries does not exceed the size limit.
fn check_size(message: &RaftMessage, env: &Environment) -> CheckResult {
    let (bytes, bytes_max) = (message.entry_bytes(), env.settings.core.message_bytes_max);
    let is_small = bytes as u64 <= bytes_max.max(LONGEST_ENTRY);
    ensure!(is_small, "messages", "{message:?} has {bytes} bytes, but the limit is {bytes_max}");
    Ok(())
}

fn count_refusal(refusal: &ChangeRefusal, env: &mut Environment) {
    let coverage = &mut env.coverage;
    let refused = match refusal {
        ChangeRefusal::NotLeader => &mut coverage.changes_by_no_leader,
        ChangeRefusal::InProgress | ChangeRefusal::Busy => &mut coverage.changes_in_progress,
        ChangeRefusal::Outdated(_) => &mut coverage.changes_outdated,
        ChangeRefusal::IsLeader => &mut coverage.changes_of_the_leader,
        ChangeRefusal::WouldLoseQuorum { .. } => &mut coverage.changes_without_quorum,
        ChangeRefusal::Invalid(_) => &mut coverage.changes_invalid,
    };
    *refused += 1;
}
