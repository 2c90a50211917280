//! The replica. [`Replica::turn`] handles its inputs.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use remex_consensus::{BatchClock, Core, Effect, Event, Role};
use remex_model::{Index, LogTime, NodeId};
use remex_state::State;

use crate::leases::LeaseClock;
use crate::maintenance::Maintenance;
use crate::{
    Bug, Checkpoint, Checkpoints, Damage, Damaged, Difference, Ending, Host, Input, Job, LogDone,
    LogRequest, LogWrite, Now, Response, Storage, StorageJob, Vitals,
};

/// The state machine. The replica writes it, and requests read it.
pub type SharedState<E> = Arc<RwLock<State<E>>>;

/// After this time without a write, the end of the log is marked as synced.
const IDLE: Duration = Duration::from_millis(200);

/// A removed node continues for this time, because other nodes may need its vote to learn of the
/// removal.
const REMOVED_STAY: Duration = Duration::from_secs(2);

/// Interval of the tasks that are needed only once a second.
const SECOND: Duration = Duration::from_secs(1);

/// The longest interval between two checks of memory and disk usage.
const MAINTENANCE_PAUSE: Duration = Duration::from_millis(50);

/// Settings of a replica.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The id of this node.
    pub node: NodeId,
    /// Random number of this run of the process. It makes proposal ids unique and seeds the
    /// election timeouts.
    pub run_id: u64,
    /// Duration of one tick of the consensus core.
    pub tick: Duration,
    /// Limit for the changes in memory, in bytes. Above this limit, the replica waits for a flush.
    pub buffer_bytes_max: usize,
    /// Size of a log segment, in bytes.
    pub segment_bytes: u64,
    /// Size of the log that is kept for lagging members, in bytes.
    pub log_keep_bytes: u64,
}

/// One replica of the store: consensus core, state machine, and the requests without a response.
pub struct Replica<S: Storage, R> {
    pub(crate) settings: Settings,
    pub(crate) core: Core,
    pub(crate) state: SharedState<S::Engine>,
    /// Size of the changes in memory after the last applied entry, in bytes.
    pub(crate) buffer_bytes: usize,
    pub(crate) checkpoints: Checkpoints,
    /// The newest log entry whose state hash is sent to the peers for comparison.
    checkpoint: Option<Checkpoint>,
    last_sequence: u64,
    /// Writes and reads without a response, by sequence.
    pub(crate) requests: BTreeMap<u64, R>,
    /// Membership changes without a response, by sequence.
    pub(crate) changes: BTreeMap<u64, R>,
    /// For each peer that has sent its status: whether its disk is full.
    pub(crate) full_peers: BTreeMap<NodeId, bool>,
    pub(crate) maintenance: Maintenance<S>,
    pub(crate) clock: BatchClock,
    pub(crate) lease_clock: LeaseClock,
    pub(crate) now: Duration,
    /// The wall clock in the last turn, in milliseconds since 1970.
    pub(crate) wall_ms: u64,
    /// The time of the next tick of the consensus core. It may be in the past while the replica is
    /// blocked.
    next_tick: Duration,
    next_maintenance: Duration,
    next_second: Duration,
    /// If the log has no new writes until this time, the replica marks the whole log as synced.
    /// Recovery then reports damage at its end, and does not take it for an incomplete write.
    mark_log_at: Option<Duration>,
    /// Whether writes of the log wait for free disk space.
    pub(crate) log_is_full: bool,
    /// Index of the first log entry that was not deleted yet.
    pub(crate) log_first_index: Index,
    /// The snapshot that is being fetched: the member that serves it, and the entry that it must
    /// include.
    pub(crate) fetches: Option<(NodeId, Index)>,
    /// The time when this node applied its own removal.
    removed_at: Option<Duration>,
    /// After a stop request: the replica ends once the engine includes this entry.
    stops_after: Option<Index>,
    /// The empty write that this leader has proposed so that the time of leases passes.
    pub(crate) lease_write: Option<u64>,
    /// Events for the next call of the consensus core.
    pub(crate) events: Vec<Event>,
    /// Effects that wait for a flush. The first one has the entries that did not fit into memory.
    pub(crate) postponed: Vec<Effect>,
}

impl<S: Storage, R> fmt::Debug for Replica<S, R> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Replica").field("core", &self.core).finish_non_exhaustive()
    }
}

impl<S: Storage, R> Replica<S, R> {
    /// Creates a replica from a recovered core and state.
    pub fn new(
        core: Core,
        engine: Arc<S::Engine>,
        state: SharedState<S::Engine>,
        settings: Settings,
        now: Duration,
    ) -> Self {
        Self {
            settings,
            core,
            state,
            buffer_bytes: 0,
            checkpoints: Checkpoints::default(),
            checkpoint: None,
            last_sequence: 0,
            requests: BTreeMap::new(),
            changes: BTreeMap::new(),
            full_peers: BTreeMap::new(),
            maintenance: Maintenance::new(engine, now),
            clock: BatchClock::default(),
            lease_clock: LeaseClock::new(now),
            now,
            wall_ms: 0,
            next_tick: now + settings.tick,
            next_maintenance: now + settings.tick.min(MAINTENANCE_PAUSE),
            next_second: now + SECOND,
            mark_log_at: None,
            log_is_full: false,
            log_first_index: Index(0),
            fetches: None,
            removed_at: None,
            stops_after: None,
            lease_write: None,
            events: Vec::new(),
            postponed: Vec::new(),
        }
    }

    /// Returns the consensus core, for example to read its progress.
    pub fn core(&self) -> &Core {
        &self.core
    }

    /// Returns the latest time at which the host must call [`Replica::turn`] again, even without
    /// inputs.
    pub fn wake_at(&self) -> Duration {
        match self.is_blocked() {
            true => self.next_maintenance,
            false if !self.events.is_empty() => self.now,
            false => self.next_maintenance.min(self.next_tick),
        }
    }

    /// Returns whether the changes in memory have reached their limit. Then the replica applies
    /// nothing until a flush has freed memory. The host should pass only results of jobs and
    /// [`Input::Stop`]. A leader that is blocked for long loses its leadership to another node.
    pub fn is_blocked(&self) -> bool {
        self.buffer_bytes > self.settings.buffer_bytes_max
    }

    /// Returns the size of the changes in memory, in bytes.
    pub fn buffer_bytes(&self) -> usize {
        self.buffer_bytes
    }

    /// Returns the number of writes and reads without a response.
    pub fn pending(&self) -> usize {
        self.requests.len()
    }

    /// Updates the status message that this node sends to the other members. The leader also
    /// reports the last known log position of each member. The caller adds the values that the
    /// replica does not know.
    pub fn report(&self, vitals: &mut Vitals) {
        vitals.leads = self.core.leadership().role == Role::Leader;
        (vitals.disk, vitals.checkpoint) = (self.space().disk, self.checkpoint);
        self.core.note_marks(&mut vitals.marks);
    }

    /// Handles all inputs, carries out their effects, and starts the jobs that are due.
    ///
    /// # Errors
    /// Returns an error if the replica has ended. The caller must drop it then.
    pub fn turn(
        &mut self,
        now: Now,
        inputs: &mut Vec<Input<S, R>>,
        host: &mut impl Host<S, R>,
    ) -> Result<(), Ending> {
        (self.now, self.wall_ms) = (now.monotonic, now.wall_ms);
        for input in inputs.drain(..) {
            self.take(input, host)?;
        }
        self.resume(host)?;
        if self.now >= self.next_maintenance {
            self.next_maintenance = self.now + self.settings.tick.min(MAINTENANCE_PAUSE);
            self.maintain(host);
        }
        if self.now >= self.next_tick && !self.is_blocked() {
            self.tick(host)?;
        }
        if let Some(last) = self.stops_after
            && self.flush_before_stop(last, host)
        {
            return Err(Ending::Stopped);
        }
        let has_events = !self.events.is_empty() && !self.is_blocked();
        if has_events || self.has_entries_to_apply() {
            self.run_core(host)?;
        }
        self.apply_further_slices(host)
    }

    /// Passes the waiting events to the consensus core, and carries out its effects.
    pub(crate) fn run_core(&mut self, host: &mut impl Host<S, R>) -> Result<(), Ending> {
        let time = self.batch_time(host);
        let mut effects = Vec::new();
        self.core.handle(self.events.drain(..), time, &mut effects);
        host.publish(&self.core);
        host.publish_time(LogTime::from_stored_ms(time.wall_ms));
        if host.has_bug(Bug::ReadBeforeApplied) {
            effects.sort_by_key(|effect| !matches!(effect, Effect::ReadReady { .. }));
        }
        self.carry_out_all(effects, host)
    }

    fn take(&mut self, input: Input<S, R>, host: &mut impl Host<S, R>) -> Result<(), Ending> {
        match input {
            Input::Write { command, timeout, reply } => {
                let (sequence, ttl_ticks) = (self.next_sequence(), self.ticks(timeout));
                self.requests.insert(sequence, reply);
                self.events.push(Event::Propose { sequence, command, ttl_ticks });
            }
            Input::Read { timeout, reply } => {
                let (sequence, ttl_ticks) = (self.next_sequence(), self.ticks(timeout));
                self.requests.insert(sequence, reply);
                self.events.push(Event::Read { sequence, ttl_ticks });
            }
            Input::Change { changes, force, reply } => {
                let sequence = self.next_sequence();
                self.changes.insert(sequence, reply);
                self.events.push(Event::Change { sequence, changes, force });
            }
            Input::TransferLeadership { to } => {
                let to = to.or_else(|| self.successor_with_space());
                self.events.push(Event::Transfer { to });
            }
            Input::Message { from, message } => self.events.push(Event::Message { from, message }),
            Input::PeerExited(peer) => self.events.push(Event::PeerExited { peer }),
            Input::PartArrived(from) => self.events.push(Event::PartArrived { from }),
            Input::LogDone(done) => self.log_done(done, host),
            Input::StorageDone(done) => self.storage_done(done, host),
            Input::Flush => self.maintenance.flush_is_wanted = true,
            Input::PutRefused => self.maintenance.put_was_refused = true,
            Input::Stop => {
                self.stops_after.get_or_insert(self.core.applied());
            }
            Input::PeerStatus { from, disk_is_full, checkpoint } => {
                self.full_peers.insert(from, disk_is_full);
                if let Some(theirs) = checkpoint {
                    self.compare(from, theirs, host)?;
                }
            }
            Input::SnapshotFetched { index } => {
                let is_wanted = self.fetches.take().is_some() && index > self.core.applied();
                if is_wanted && !host.has_bug(Bug::SnapshotIgnored) {
                    return Err(Ending::Install);
                }
                // The snapshot is no longer needed, because the replica has applied the entries
                // from the log.
                host.start(Job::DropSnapshot);
            }
        }
        Ok(())
    }

    pub(crate) fn next_sequence(&mut self) -> u64 {
        self.last_sequence += 1;
        self.last_sequence
    }

    pub(crate) fn ticks(&self, timeout: Duration) -> u64 {
        let ticks = timeout.as_nanos().div_ceil(self.settings.tick.as_nanos());
        u64::try_from(ticks).unwrap_or(u64::MAX)
    }

    fn log_done(&mut self, done: LogDone<S::Disk>, host: &mut impl Host<S, R>) {
        (self.log_is_full, self.maintenance.log_bytes) = (done.is_full, done.bytes);
        self.maintenance.log_exceeds_quota = done.exceeds_quota;
        if std::mem::replace(&mut self.log_first_index, done.first_index) != done.first_index {
            let durable = self.state.read().unwrap_or_else(PoisonError::into_inner).durable();
            assert!(
                done.first_index <= durable.next() || host.has_bug(Bug::TrimmedTooFar),
                "the log keeps all entries that the engine lacks"
            );
            self.events.push(Event::Trimmed { first_index: done.first_index });
        }
        // On a full disk, the job that creates a log segment in advance is dropped. The log returns
        // it again later.
        let make_segment = done.make_segment.filter(|_| !self.space().disk.full);
        // The log keeps up to four segments, and they never shrink. So they may only grow into half of the space for puts.
        let segment_bytes_max = self.space().available_bytes / 8;
        let make_segment = make_segment.map(|job| job.limit_growth(segment_bytes_max));
        let jobs = make_segment.map(StorageJob::MakeSegment).into_iter();
        let jobs = jobs.chain(done.remove_segment.map(StorageJob::RemoveSegment));
        for job in jobs.chain(done.released.into_iter().map(StorageJob::FreeSegment)) {
            host.start(Job::Storage(job));
        }
        self.events.extend(done.synced.map(|number| Event::Persisted { number }));
        let read = done.read.into_iter();
        self.events.extend(read.map(|(fetch, entries)| Event::Fetched { fetch, entries }));
    }

    /// Compares the state hash of a member with the one of this node.
    fn compare(
        &mut self,
        member: NodeId,
        theirs: Checkpoint,
        host: &mut impl Host<S, R>,
    ) -> Result<(), Ending> {
        let voters: Vec<NodeId> = self.core.membership().voters().collect();
        let Some(difference) = self.checkpoints.compare(member, theirs, &voters) else {
            return Ok(());
        };
        host.state_differs(&difference);
        match difference {
            Difference::Theirs { .. } => Ok(()),
            Difference::Mine { index, mine, theirs } => {
                let detail = format!(
                    "the state of this node is wrong: at entry {index} its hash is {mine:016x}, but a \
                     majority of the voters has {theirs:016x}"
                );
                Err(Ending::Damaged(Damage { part: Damaged::Engine, detail }))
            }
        }
    }

    /// Handles a tick, which may be late. After a pause of the process, messages of the peers still
    /// wait in the sockets. So the missed ticks do not count for election timeouts.
    fn tick(&mut self, host: &mut impl Host<S, R>) -> Result<(), Ending> {
        let (missed, next_tick) = after_tick(self.next_tick, self.now, self.settings.tick);
        if missed > 0 {
            self.events.push(Event::MissedTicks { ticks: missed.into() });
        }
        self.events.push(Event::Tick);
        self.next_tick = next_tick;
        self.core.update_peers(|id| host.peer_facts(id));
        self.advance_leases(host);
        if self.log_is_full {
            host.start(Job::Log(LogRequest::Retry));
        }
        if self.mark_log_at.take_if(|at| *at <= self.now).is_some() {
            host.start(Job::Log(LogRequest::MarkSynced));
        }
        if self.removed_at.is_some_and(|at| self.now - at >= REMOVED_STAY) {
            return Err(Ending::Removed("this node was removed from the cluster".to_owned()));
        }
        if self.now >= self.next_second {
            (self.next_second, self.checkpoint) =
                (self.now + SECOND, self.checkpoints.next_to_send());
            // A leader with a full disk refuses puts, and cannot apply entries if its log is full.
            if (self.log_is_full || self.space().disk.full)
                && !host.has_bug(Bug::FullLeaderStays)
                && let Some(to) = self.successor_with_space()
            {
                self.events.push(Event::Transfer { to: Some(to) });
            }
        }
        Ok(())
    }

    pub(crate) fn carry_out(
        &mut self,
        effect: Effect,
        host: &mut impl Host<S, R>,
    ) -> Result<(), Ending> {
        match effect {
            Effect::Send { to, message } => host.send(to, &message),
            Effect::Persist { number, hard_state, entries } => {
                let bug = match self.core.leadership().role {
                    Role::Leader => Bug::LeaderCountsUnsynced,
                    Role::Follower | Role::Candidate => Bug::FollowerAcksUnsynced,
                };
                if host.has_bug(bug) {
                    self.events.push(Event::Persisted { number });
                }
                self.mark_log_at = Some(self.now + IDLE);
                let write = LogWrite { number, hard_state, entries };
                host.start(Job::Log(LogRequest::Write(write)));
            }
            Effect::Apply { entries } => {
                host.deliver();
                self.apply(entries, host)?;
            }
            Effect::ReadReady { sequences } => {
                for sequence in sequences {
                    self.respond(sequence, Response::Readable, host);
                }
            }
            Effect::ReadExpired { sequence } => {
                self.respond(sequence, Response::Expired { may_be_applied: false }, host);
            }
            Effect::ProposalExpired { .. } if host.has_bug(Bug::ExpiryForgotten) => {}
            Effect::ProposalExpired { sequence, sent } => {
                self.respond(sequence, Response::Expired { may_be_applied: sent }, host);
            }
            Effect::Fetch { .. } if host.has_bug(Bug::FetchForgotten) => {}
            Effect::Fetch { fetch, from, to, bytes_max } => {
                host.start(Job::Log(LogRequest::Read { fetch, from, to, bytes_max }));
            }
            Effect::Leadership(leadership) => {
                if leadership.role != Role::Leader {
                    for reply in std::mem::take(&mut self.changes).into_values() {
                        host.respond(reply, Response::ChangeLost);
                    }
                }
            }
            Effect::ChangeRefused { sequence, refusal } => {
                if let Some(reply) = self.changes.remove(&sequence) {
                    host.respond(reply, Response::ChangeRefused(refusal));
                }
            }
            // The leader repeats its snapshot offer with a later index each time. The first
            // requested snapshot is good enough, and only its transfer can continue after an
            // interruption. But a leader that has restarted can offer an earlier index, and may
            // need this node to commit the requested one again.
            Effect::NeedSnapshot { index, from, .. } => {
                if self.fetches.is_none_or(|(source, at_least)| source != from || index < at_least)
                {
                    self.fetches = Some((from, index));
                    host.start(Job::FetchSnapshot { from, at_least: index });
                }
            }
            Effect::Removed => self.removed_at = Some(self.now),
            Effect::RolledBack { reason } => {
                let part = Damaged::RolledBack;
                return Err(Ending::Damaged(Damage { part, detail: reason }));
            }
            Effect::Fatal { reason } => return Err(Ending::Failed(reason)),
        }
        Ok(())
    }

    /// Responds to a write or read.
    pub(crate) fn respond(
        &mut self,
        sequence: u64,
        response: Response,
        host: &mut impl Host<S, R>,
    ) {
        if self.lease_write.take_if(|write| *write == sequence).is_some() {
            return self.continue_leases(host);
        }
        let reply = self.requests.remove(&sequence);
        // A write can be applied after it has timed out. Its client already has a response then.
        debug_assert!(reply.is_some() || matches!(response, Response::Written(_)), "{response:?}");
        if let Some(reply) = reply {
            host.respond(reply, response);
        }
    }
}

/// Returns how many more ticks were due by `now`, and the time of the next tick. That time does not
/// depend on the delay of this tick. Otherwise all request timeouts would become longer with each
/// delay.
fn after_tick(due: Duration, now: Duration, tick: Duration) -> (u32, Duration) {
    let missed = u32::try_from((now - due).as_nanos() / tick.as_nanos()).unwrap_or(u32::MAX);
    (missed, due + tick * missed.saturating_add(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seed 101265 of the simulator: a request timed out 150 ms too late after several short
    /// pauses.
    #[test]
    fn late_ticks_do_not_delay_later_ticks() {
        let (tick, mut due) = (Duration::from_millis(50), Duration::from_millis(50));
        let mut ticks = 0;
        for late_ms in [0, 49, 49, 120, 49] {
            let (missed, next) = after_tick(due, due + Duration::from_millis(late_ms), tick);
            (ticks, due) = (ticks + 1 + missed, next);
        }
        assert_eq!((ticks, due), (7, Duration::from_millis(400)));
    }
}
