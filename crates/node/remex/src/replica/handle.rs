//! Gives client requests access to the running replica.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use remex_command::Receipt;
use remex_engine::LsmEngine;
use remex_input::hint::{Reader, for_http};
use remex_model::auth::{Need, Verb};
use remex_model::{
    Context, Effect, Error, ErrorCode, HistoryEnd, Index, Key, LeasePage, List, ListResponse,
    ReadLeases, Revision, Transaction,
};
use remex_ops::history::retention_hint;
use remex_replica::watch::HistoryPage;
use remex_replica::{Ending, SharedState, Shortage, Space};
use remex_state::ReadError;
use tokio::sync::{Semaphore, oneshot};

use crate::config::timeouts::millis;
use crate::disk::incidents::resource;
use crate::peers::cluster::Cluster;
use crate::replica::background::Rewrites;
use crate::replica::forward_timeout::ForwardTimeout;
use crate::replica::short_reads::ShortReads;
use crate::replica::snapshots::SnapshotServer;
use crate::shared::clock::LogClock;
use crate::shared::driver_inbox::{DriverInbox, Input};
use crate::shared::watch_hub::HistoryReader;
use crate::unpoisoned::read;

/// Extra time after the deadline of a request. The driver responds at the deadline, unless the disk blocks
/// it.
const GRACE: Duration = Duration::from_secs(1);

/// Puts wait this long for disk space, which is enough for a full node to drop its history or to hand over its leadership.
const SPACE_WAIT_MS: u64 = 2000;

/// While compaction frees space, puts wait this long instead.
const FREEING_WAIT_MS: u64 = 10_000;

/// With less free space, a large delete can stop halfway and block the reads.
const DELETE_BYTES_MIN: u64 = 1 << 20;

/// Interval at which a waiting put checks the disk space.
const SPACE_PAUSE: Duration = Duration::from_millis(20);

/// Maximum number of threads that read ranges. Each thread needs a few megabytes of memory.
const READ_THREADS_MAX: usize = 8;

/// The parts of a running replica that requests use.
#[derive(Debug)]
pub(crate) struct ReplicaHandle {
    pub(crate) inbox: Arc<DriverInbox>,
    pub(crate) state: SharedState<LsmEngine>,
    pub(crate) engine: Arc<LsmEngine>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) clock: Arc<LogClock>,
    pub(crate) snapshot_server: Arc<SnapshotServer>,
    /// Whether the replica has the data of its cluster. A node that has just joined runs a replica without
    /// data until it has fetched a snapshot.
    pub(crate) has_state: bool,
    /// Until this time, stale reads ask the leader first. It is set if the recovered log ends with entries that
    /// may be committed: after a power failure, the node does not know whether it had applied them.
    pub(crate) confirms_until: Option<Instant>,
    /// Until this time, stale reads wait for a leader, because the member may have been removed while it was stopped.
    pub(crate) expects_leader_until: Instant,
    pub(crate) forward_timeout: ForwardTimeout,
    /// Start of the monotonic clock of the replica.
    pub(crate) started: Instant,
    /// One permit for each thread that may read a range.
    pub(crate) read_threads: Arc<Semaphore>,
    pub(crate) short_reads: Arc<ShortReads>,
    /// Has one permit. See [`Self::long_changes`].
    pub(crate) long_history: Arc<Semaphore>,
    pub(crate) rewrites: Rewrites,
    /// The time after `started` since which no put has got disk space, or 0.
    pub(crate) lacks_space_since_ms: AtomicU64,
}

/// Why no changes could be read.
#[derive(Debug)]
pub(crate) enum ChangesError {
    /// The changes are no longer stored.
    Compacted(Box<HistoryEnd>),
    /// The changes contain an erased value. The watch can continue after `oldest`.
    Forgotten { key: Key, oldest: Revision },
    /// The position of the watch belongs to a former cluster.
    RolledBack(Error),
    /// The replica has stopped or is stopping.
    GenerationEnded,
}

/// Why a request failed.
#[derive(Debug)]
pub(crate) enum RequestFailure {
    Error(Error),
    /// The replica stopped before the request was complete.
    GenerationEnded,
}

impl RequestFailure {
    pub(crate) fn error(self, effect: Effect) -> Error {
        match self {
            Self::Error(error) => error,
            Self::GenerationEnded => stopped(effect),
        }
    }
}

impl ReplicaHandle {
    /// Returns the permits for the threads of a new replica.
    pub(crate) fn new_read_threads() -> Arc<Semaphore> {
        Arc::new(Semaphore::new(remex_input::memory::scale(READ_THREADS_MAX).max(2)))
    }

    /// Returns whether the replica has not applied any entry of a leader yet. An initial member creates its empty state by
    /// itself, even if it starts long after the others.
    pub(crate) fn has_only_initial_state(&self) -> bool {
        // The status needs no lock on the state, but follows it with a delay.
        self.cluster.status.revision() <= Revision(1) && read(&self.state).applied() <= Index(1)
    }

    /// Returns whether the replica has just started, and the other members may still report its removal.
    pub(crate) fn may_be_removed(&self) -> bool {
        Instant::now() < self.expects_leader_until && self.cluster.status.leader().is_none()
    }

    /// Returns the time until which a stale read asks the leader first, if it must.
    pub(crate) fn confirmation_deadline(&self) -> Option<Instant> {
        match self.confirms_until {
            Some(until) if Instant::now() < until => Some(until),
            _ if self.may_be_removed() => Some(self.expects_leader_until),
            _ => None,
        }
    }

    /// Returns the result of a read if the replica is still running. After it has stopped, the files of the
    /// engine may be replaced during the read.
    pub(crate) fn check_running<T>(&self, read: Result<T, ReadError>) -> Result<T, Error> {
        if self.snapshot_server.is_closed() {
            return Err(stopped(Effect::None));
        }
        read.map_err(|error| self.cannot_read(&error))
    }

    /// Reads the next changes of a watch from the stored history. Returns `None` if they need [`Self::long_changes`].
    pub(crate) fn changes(
        &self,
        reader: &HistoryReader,
    ) -> Option<Result<HistoryPage, ChangesError>> {
        let page = self.short_reads.run(|| reader.read_short(&read(&self.state)))?.transpose()?;
        Some(self.check_changes(page))
    }

    /// Reads a long revision, or any revision on a slow disk, in another thread. Watchers take turns, so that those of the same
    /// keys share what the first one has read.
    pub(crate) async fn long_changes(
        self: &Arc<Self>,
        reader: HistoryReader,
    ) -> Result<HistoryPage, ChangesError> {
        let turn = Arc::clone(&self.long_history).acquire_owned().await;
        let reading = self.read_in_thread(move |replica| {
            let _turn = turn;
            Ok(reader.read(|| read(&replica.state)))
        });
        self.check_changes(reading.await.or(Err(ChangesError::GenerationEnded))?)
    }

    fn check_changes(
        &self,
        read: Result<HistoryPage, ReadError>,
    ) -> Result<HistoryPage, ChangesError> {
        if self.snapshot_server.is_closed() {
            return Err(ChangesError::GenerationEnded);
        }
        read.map_err(|error| match error {
            ReadError::Compacted { end, .. } => ChangesError::Compacted(end),
            ReadError::Forgotten { key, oldest } => ChangesError::Forgotten { key, oldest },
            ReadError::RolledBack { .. } | ReadError::NotMirrored(_) => {
                ChangesError::RolledBack(self.cannot_read(&error))
            }
            error @ (ReadError::Future { .. } | ReadError::Stopped | ReadError::Fatal(_)) => {
                drop(self.cannot_read(&error));
                ChangesError::GenerationEnded
            }
        })
    }

    /// Reads leases with their remaining time.
    pub(crate) fn leases(
        &self,
        context: &Context<'_>,
        leases: &ReadLeases,
    ) -> Result<LeasePage, Error> {
        let state = read(&self.state);
        let identity = self.clock.authorize(state.rules(), &context.caller, Need::User)?;
        let owner = (!identity.is_unrestricted).then_some(identity.user_id);
        let page = state.read_leases(leases, owner, self.started.elapsed(), self.clock.now());
        let page = self.check_running(page.map_err(ReadError::Fatal))?;
        for lease in &page.leases {
            let mut owner = state.lease_owner(lease.id).unwrap_or_default();
            // The reader of a key may learn when it expires.
            if !identity.is_unrestricted
                && owner != identity.user_id
                && self.check_running(
                    state.has_readable_key(lease.id, &identity).map_err(ReadError::Fatal),
                )?
            {
                owner = 0;
            }
            let need = Need::Lease { lease: lease.id, owner, verb: Verb::Read, keys: &lease.keys };
            self.clock.authorize(state.rules(), &context.caller, need)?;
        }
        Ok(page)
    }

    /// Checks a finished read against rules that are at least as new as the data that was read.
    pub(crate) fn authorize_read(
        &self,
        context: &Context<'_>,
        need: Need<'_>,
    ) -> Result<(), Error> {
        self.clock.authorize(read(&self.state).rules(), &context.caller, need).map(drop)
    }

    /// Returns the error for a put that finds no disk space, and remembers the refusal.
    pub(crate) fn no_space(&self) -> Error {
        let status = &self.cluster.status;
        let Space { disk, shortage, missing_bytes, deleting_helps, .. } =
            status.read(|values| values.space);
        let free = format!("only {} bytes are free on this node's disk", disk.free_bytes);
        // If other files have filled the disk, a user could delete all keys and gain nothing.
        let mut remedy = match deleting_helps {
            true if disk.free_bytes < DELETE_BYTES_MIN => {
                "free space on the disk, because deletes need some too"
            }
            true => "free space on the disk, or delete keys",
            false => "free space on the disk, because deleting keys cannot free enough",
        };
        let detail = if self.follows() && !disk.full {
            // Only the leader knows whether deleting keys helps.
            remedy = "free space on the leader's disk";
            "the leader's disk is full: puts are refused".to_owned()
        } else {
            status.note_refused_put();
            match shortage {
                Shortage::Bytes if disk.full => {
                    format!("{free}: puts are refused until {missing_bytes} more are free")
                }
                Shortage::Bytes => {
                    format!("{free}, which is too little for this put and the reserve")
                }
                Shortage::Inodes | Shortage::Quota => {
                    remedy = resource(shortage).remedy();
                    format!("{} on this node: puts are refused", resource(shortage).cause())
                }
            }
        };
        Error::new(ErrorCode::NoSpace, detail)
            .hint(format!("{remedy}: puts are then accepted again without a restart"))
            .retry_after(1000)
    }

    /// Returns whether another node is the leader.
    fn follows(&self) -> bool {
        self.cluster.status.leader().is_some_and(|it| it != self.cluster.local_member.id)
    }

    /// Lists a page of keys.
    pub(crate) async fn list(
        self: &Arc<Self>,
        context: &Context<'_>,
        list: List,
    ) -> Result<ListResponse, Error> {
        let read_short = || remex_state::list_short(|| read(&self.state), &list);
        if let Some(page) = self.short_reads.run(read_short).flatten() {
            // A request may list thousands of short pages, and other requests must run in between.
            tokio::task::yield_now().await;
            return self.check_running(Ok(page));
        }
        let deadline = context.deadline;
        self.read_in_thread(move |replica| {
            let state = || read(&replica.state);
            let go_on = || Instant::now() < deadline && !replica.snapshot_server.is_closed();
            remex_state::list(state, &list, go_on)
        })
        .await
    }

    /// Executes a transaction without writes.
    pub(crate) async fn read_transaction(
        self: &Arc<Self>,
        transaction: Transaction,
    ) -> Result<Receipt, Error> {
        let execute = move |replica: &Self| {
            read(&replica.state).read_transaction(transaction).map_err(ReadError::from)
        };
        self.read_in_thread(execute).await
    }

    /// Reads the state in a separate thread, because a range with many deleted keys takes long.
    pub(crate) async fn read_in_thread<T: Send + 'static>(
        self: &Arc<Self>,
        execute: impl FnOnce(&Self) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, Error> {
        let replica = Arc::clone(self);
        let permit = Arc::clone(&self.read_threads).acquire_owned().await;
        let reader = Reader::current();
        let reading = tokio::task::spawn_blocking(move || {
            let _entered = reader.enter();
            // The thread keeps the permit even if the client disconnects.
            let _permit = permit;
            replica.check_running(execute(&replica))
        });
        match reading.await {
            Ok(result) => result,
            Err(error) => match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                // The read was cancelled because the tokio runtime is shutting down.
                Err(_cancelled) => Err(stopped(Effect::None)),
            },
        }
    }

    /// Waits for the response of the driver.
    pub(crate) async fn wait<T>(
        &self,
        context: &Context<'_>,
        replied: oneshot::Receiver<Result<T, Error>>,
        effect: Effect,
    ) -> Result<T, RequestFailure> {
        let answering = tokio::time::timeout_at((context.deadline + GRACE).into(), replied);
        let (cluster, forward_timeout) = (&self.cluster, self.forward_timeout);
        // The leader measures its commits instead, because it may have no clients of its own.
        let is_forwarded_write =
            effect == Effect::Unknown && cluster.status.leader() != Some(cluster.local_member.id);
        let link = &self.snapshot_server.snapshot_dir.link;
        let probe = if is_forwarded_write { link.probe() } else { None };
        let answered = tokio::select! {
            biased;
            answered = answering => answered,
            leader = forward_timeout.expired(&cluster.status, cluster.local_member.id) => {
                let error = forward_timeout.timeout_error(&cluster.name(leader), effect);
                return Err(RequestFailure::Error(error));
            }
        };
        if let (Some(probe), Ok(Ok(Ok(_)))) = (probe, &answered) {
            probe.finish();
        }
        match answered {
            Ok(Ok(answer)) => answer.map_err(|error| RequestFailure::Error(with_advice(error))),
            Ok(Err(_closed)) => Err(RequestFailure::GenerationEnded),
            Err(_elapsed) => {
                let detail = "the main thread of this node is blocked; the disk may not respond";
                let mut error = Error::new(ErrorCode::Timeout, detail).retry_after(1000);
                error.effect = effect;
                Err(RequestFailure::Error(error))
            }
        }
    }

    /// Reserves disk space for a put of this size, and waits while the node may free some. Returns false if the node must
    /// refuse the put. All puts share the waiting time, so a disk that stays full refuses them at once.
    pub(crate) async fn reserve_disk_space(&self, context: &Context<'_>, bytes: usize) -> bool {
        let (status, since) = (&self.cluster.status, &self.lacks_space_since_ms);
        loop {
            // A follower reserves nothing, because the disk of the leader decides.
            let follows = self.follows();
            if !status.refuses_puts() && (follows || status.reserve_disk_space(bytes)) {
                if since.load(Ordering::Relaxed) != 0 {
                    since.store(0, Ordering::Relaxed);
                }
                return true;
            }
            let now_ms = millis(self.started.elapsed());
            let earlier = since.compare_exchange(0, now_ms, Ordering::Relaxed, Ordering::Relaxed);
            let waited_ms = now_ms.saturating_sub(earlier.err().unwrap_or(now_ms));
            if waited_ms >= self.space_wait_ms() {
                if !follows {
                    self.inbox.push(Input::PutRefused);
                }
                return false;
            }
            // The client must get the refusal before its own time limit ends.
            if Instant::now() + 10 * SPACE_PAUSE >= context.deadline {
                return false;
            }
            Box::pin(tokio::time::sleep(SPACE_PAUSE)).await;
        }
    }

    /// Returns how long puts may wait for disk space.
    fn space_wait_ms(&self) -> u64 {
        let (frees_space, freed_at) =
            self.cluster.status.read(|values| (values.frees_space, values.freed_space_at));
        // Puts get the freed space only with the next measurement of the disk, which can be a second away.
        let has_just_freed = freed_at.is_some_and(|at| millis(at.elapsed()) < SPACE_WAIT_MS);
        if frees_space || has_just_freed { FREEING_WAIT_MS } else { SPACE_WAIT_MS }
    }

    /// Returns the error for a failed read. If the state is damaged, also stops the replica, so that the node
    /// repairs its data.
    fn cannot_read(&self, error: &ReadError) -> Error {
        let too_old = |oldest: Revision, advice: &str| {
            Error::new(ErrorCode::Compacted, error.to_string())
                .hint(format!("read at revision {oldest} or later, or without a revision{advice}"))
                .at_revision(oldest)
        };
        match error {
            ReadError::Compacted { oldest, end } => too_old(*oldest, &retention_hint(end)),
            ReadError::Forgotten { oldest, .. } => too_old(*oldest, ""),
            ReadError::NotMirrored(gap) => too_old(gap.next, ""),
            ReadError::RolledBack { next, .. } => {
                Error::new(ErrorCode::Compacted, error.to_string())
                    .hint("read the keys again without a revision, and continue from that read")
                    .at_revision(*next)
            }
            ReadError::Future { current } => {
                Error::new(ErrorCode::FutureRevision, error.to_string())
                    .hint(for_http("to wait for this revision, use min_revision"))
                    .at_revision(*current)
            }
            ReadError::Stopped => {
                let detail = "the range has too many keys to read them all in time";
                Error::new(ErrorCode::Timeout, detail)
                    .hint("list a smaller range, or do not count its keys")
                    .retry_after(1000)
            }
            ReadError::Fatal(fatal) => {
                self.inbox.end(Ending::of_state("cannot read the stored data", fatal));
                let detail = format!("this node cannot read its state: {fatal}");
                Error::new(ErrorCode::NotReady, detail)
                    .hint("send the request to another node of the cluster")
                    .retry_after(1000)
            }
        }
    }
}

/// Adds the hint to a write that the driver could not confirm. The thread of the driver does not know who reads it.
fn with_advice(error: Error) -> Error {
    if error.code != ErrorCode::Timeout || error.effect != Effect::Unknown || error.hint.is_some() {
        return error;
    }
    error.hint(for_http(
        "read the key to see whether the write was applied, or retry soon with the same \
         Idempotency-Key",
    ))
}

/// Returns the time until the deadline of a request.
pub(crate) fn remaining_time(context: &Context<'_>) -> Result<Duration, Error> {
    let left = context.deadline.saturating_duration_since(Instant::now());
    if left.is_zero() {
        let detail = "the deadline passed before the request started";
        return Err(Error::new(ErrorCode::Timeout, detail).retry_after(100));
    }
    Ok(left)
}

/// Returns the error for a request that was not finished when the node stopped. `effect` tells whether a
/// write may have been applied.
pub(crate) fn stopped(effect: Effect) -> Error {
    let mut error =
        Error::new(ErrorCode::Draining, "this node stopped before the request was complete")
            .hint("send the request to another node of the cluster")
            .retry_after(1000);
    error.effect = effect;
    error
}
