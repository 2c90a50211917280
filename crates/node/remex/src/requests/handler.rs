//! [`RequestHandler`]: connects the requests of clients to the replica that currently runs.
//!
//! The replica stops and starts again for a repair or a snapshot, and a node that joins has none at first. Clients should not
//! notice that, so a request waits here until a replica has data, or until its deadline. Once the node *drains*, which is the
//! first step of its shutdown, waiting and new requests fail, and their clients can use another node.
//!
//! This file has the state that all requests share, and the waits that precede a read. The modules `authorize`, `write` and
//! `commit` add the other steps.

use std::sync::{Arc, Mutex};
use std::time::Instant;

use arc_swap::{ArcSwap, ArcSwapOption};
use remex_command::Proposal;
use remex_engine::LsmEngine;
use remex_model::{Consistency, Context, Effect, Error, ErrorCode, Revision};
use remex_state::{BackupsView, ForgottenView, MaintenanceView, State};
use tokio::sync::{Notify, Semaphore, oneshot, watch};

use crate::Config;
use crate::disk::identity::Phase;
use crate::membership::parts::MembershipParts;
use crate::replica::handle::{ReplicaHandle, RequestFailure, remaining_time, stopped};
use crate::requests::pacer::Pacer;
use crate::requests::passwords::Passwords;
use crate::requests::queue::{ActiveRequest, RequestQueue};
use crate::requests::relay::Relay;
use crate::requests::scanner::SCANS_MAX;
use crate::shared::clock::LogClock;
use crate::shared::driver_inbox::{Input, ResponseSender};
use crate::shared::limits::NodeLimits;
use crate::shared::measurements::Measurements;
use crate::shared::rules::NodeRules;
use crate::unpoisoned::read;

/// Maximum number of large deletes that a node carries out at the same time.
pub(crate) const LARGE_DELETES_MAX: usize = 1;

/// Maximum number of places in the request queue for clients that may have no credentials.
const CATCH_UPS_MAX: usize = 64;

/// Handles client requests. It exists as long as the node, even while the replica restarts.
#[derive(Debug)]
pub(crate) struct RequestHandler {
    pub(crate) limits: Arc<NodeLimits>,
    /// Limits the requests that the replica handles at the same time.
    queue: RequestQueue,
    draining: watch::Sender<bool>,
    /// Empty while no replica runs.
    replica: ArcSwapOption<ReplicaHandle>,
    /// Wakes the requests that wait for a replica.
    started: Notify,
    pub(crate) membership: Arc<MembershipParts>,
    /// Whether a new node neither creates nor joins a cluster by itself, but waits until a member adds it.
    waits_for_invitation: bool,
    pub(super) measurements: Arc<Measurements>,
    /// One permit for each range delete in steps that may run.
    pub(crate) large_deletes: Semaphore,
    /// One permit for each scan that may be open.
    pub(crate) scans: Arc<Semaphore>,
    /// Makes commands that replace much data take turns.
    pub(crate) pacer: Pacer,
    /// Users, roles and tokens, as far as this node has applied the log.
    pub(crate) rules: Arc<NodeRules>,
    pub(crate) clock: Arc<LogClock>,
    // These three views belong to the last replica with data, so that for example the compaction mark does not vanish
    // during a restart.
    pub(crate) maintenance: ArcSwap<MaintenanceView>,
    pub(crate) forgotten: ArcSwap<ForgottenView>,
    pub(crate) backups: ArcSwap<BackupsView>,
    pub(crate) passwords: Arc<Passwords>,
    /// One permit for the recovery of root, which must not wait for the password checks that strangers can request.
    pub(crate) recovery_thread: Arc<Semaphore>,
    /// One permit for each request that may wait in [`Self::catch_up`].
    pub(super) catch_ups: Semaphore,
    /// Commands with audit records that are not stored yet.
    pub(crate) audit_queue: Mutex<Vec<Proposal>>,
    pub(super) relay: Relay,
}

impl RequestHandler {
    pub(crate) fn new(
        config: &Config,
        membership: Arc<MembershipParts>,
        rules: Arc<NodeRules>,
        measurements: Arc<Measurements>,
    ) -> Self {
        Self {
            limits: Arc::new(NodeLimits::new(config.limits.fitted())),
            queue: RequestQueue::new(config.pending_bytes_max),
            draining: watch::Sender::new(false),
            replica: ArcSwapOption::empty(),
            started: Notify::new(),
            rules,
            membership,
            clock: Arc::default(),
            waits_for_invitation: config.wait,
            measurements,
            large_deletes: Semaphore::new(LARGE_DELETES_MAX),
            scans: Arc::new(Semaphore::new(SCANS_MAX)),
            pacer: Pacer::default(),
            maintenance: ArcSwap::default(),
            forgotten: ArcSwap::default(),
            backups: ArcSwap::default(),
            passwords: Arc::new(Passwords::new()),
            recovery_thread: Arc::new(Semaphore::new(1)),
            catch_ups: Semaphore::new(CATCH_UPS_MAX),
            audit_queue: Mutex::default(),
            relay: Relay::default(),
        }
    }

    /// Uses the settings and rules of a replica that starts.
    pub(crate) fn adopt_state(&self, state: &State<LsmEngine>) {
        self.limits.apply(state.settings());
        // The node learns of large values when they are written, so it knows all of them only in a store without writes.
        self.limits.large_values.set_complete(state.revision() == Revision(1));
        self.limits.large_values.set_unseen_huge(state.has_huge_values());
        // A state without members is the empty one of a node that still fetches its data. Its rules would allow everything,
        // so the previous ones stay in force.
        if !state.membership().is_empty() {
            self.rules.replace(state.rules());
            self.maintenance.store(Arc::new(state.maintenance().clone()));
            self.forgotten.store(Arc::new(state.forgotten().clone()));
            self.backups.store(Arc::new(state.backups().clone()));
        }
    }

    /// Passes requests to this replica from now on.
    pub(crate) fn start(&self, replica: ReplicaHandle) {
        self.replica.store(Some(Arc::new(replica)));
        self.started.notify_waiters();
    }

    /// Makes requests wait until a replica runs again.
    pub(crate) fn stop(&self) {
        self.replica.store(None);
    }

    pub(crate) fn replica(&self) -> Option<Arc<ReplicaHandle>> {
        self.replica.load_full()
    }

    /// Returns the running replica. Returns `None` if it has no data yet, because the node has just joined
    /// and still fetches a snapshot.
    pub(crate) fn ready_replica(&self) -> Option<Arc<ReplicaHandle>> {
        self.replica().filter(|replica| replica.has_state)
    }

    /// Rejects new requests, and ends waiting ones.
    pub(crate) fn drain(&self) {
        self.announce_stop();
        self.draining.send_replace(true);
    }

    pub(crate) fn announce_stop(&self) {
        if let Some(replica) = self.replica() {
            replica.cluster.announce_stop();
        }
    }

    pub(crate) fn is_draining(&self) -> bool {
        *self.draining.borrow()
    }

    /// Returns whether a caller still waits for the result of a read or write.
    pub(crate) fn has_waiting_callers(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Waits for `what`. Returns the error of `late` at the deadline of the request, and another one if the node drains.
    pub(crate) async fn wait<T>(
        &self,
        context: &Context<'_>,
        what: impl Future<Output = T>,
        late: impl FnOnce() -> Error,
    ) -> Result<T, Error> {
        tokio::select! {
            done = tokio::time::timeout_at(context.deadline.into(), what) => {
                done.map_err(|_elapsed| self.limits.refusals.note(late()))
            }
            () = self.drained() => Err(stopped(Effect::None)),
        }
    }

    /// Waits for a running replica until the deadline. Returns an error at once if the node only waits for an
    /// invitation.
    pub(super) async fn wait_for_replica(
        &self,
        context: &Context<'_>,
    ) -> Result<Arc<ReplicaHandle>, Error> {
        if let Some(replica) = self.ready_replica() {
            return Ok(replica);
        }
        if self.waits_for_invitation && self.membership.local.identity.phase() == Phase::Fresh {
            let address = self.membership.local.member().peer_address;
            let detail = "this node is not part of a cluster; it waits until a member adds it";
            return Err(Error::new(ErrorCode::NotReady, detail)
                .hint(format!(
                    "add this node to a cluster: remex cluster add {address} -e URL_OF_A_MEMBER"
                ))
                .retry_after(1000));
        }
        let late = || {
            Error::new(
                ErrorCode::NotReady,
                "this node cannot serve requests yet: it has not joined a cluster, or is still \
                 fetching its data",
            )
            .hint("use another node; to see what this node waits for, run: remex status")
            .retry_after(1000)
        };
        // Requests rarely get here. The box keeps the future of all others small.
        Box::pin(self.wait(context, self.next_replica(), late)).await
    }

    /// Waits for a running replica without a deadline.
    pub(crate) async fn next_replica(&self) -> Arc<ReplicaHandle> {
        loop {
            // The subscription precedes the check, or a start between the two would be missed.
            let started = self.started.notified();
            if let Some(replica) = self.ready_replica() {
                return replica;
            }
            started.await;
        }
    }

    /// Waits until the node rejects new requests.
    pub(crate) async fn drained(&self) {
        let mut draining = self.draining.subscribe();
        drop(draining.wait_for(|&draining| draining).await);
    }

    /// Waits until the replica may handle a request with a command of this size.
    pub(super) async fn enter_queue(
        &self,
        context: &Context<'_>,
        command_bytes: usize,
    ) -> Result<ActiveRequest<'_>, Error> {
        let remaining = context.deadline.saturating_duration_since(Instant::now());
        let entered = self.queue.enter(command_bytes, remaining).await;
        entered.map_err(|error| self.explain_full_queue(error))
    }

    /// Waits until the queue is short enough for a long write.
    pub(crate) async fn wait_for_capacity(&self, context: &Context<'_>) -> Result<(), Error> {
        let remaining = context.deadline.saturating_duration_since(Instant::now());
        let has_capacity = self.queue.wait_for_capacity(remaining).await;
        has_capacity.map_err(|error| self.explain_full_queue(error))
    }

    /// Waits until this node has applied all writes that were acknowledged before the call.
    pub(super) async fn wait_linearizable(
        &self,
        context: &Context<'_>,
    ) -> Result<Arc<ReplicaHandle>, Error> {
        let _active = self.enter_queue(context, 0).await?;
        loop {
            let replica = self.wait_for_replica(context).await?;
            let (reply, replied) = oneshot::channel();
            let timeout = remaining_time(context)?;
            let reply = ResponseSender::Read(reply);
            replica.inbox.push_request(Input::Read { timeout, reply }).await;
            match replica.wait(context, replied, Effect::None).await {
                Ok(()) => return Ok(replica),
                // The replica restarts. A read changes nothing, so it can simply ask the next one.
                Err(RequestFailure::GenerationEnded) if !self.is_draining() => {}
                Err(unanswered) => return Err(unanswered.error(Effect::None)),
            }
        }
    }

    /// Waits for a replica that can serve a stale read. That needs no leader, except shortly after a start.
    async fn wait_recovered(&self, context: &Context<'_>) -> Result<Arc<ReplicaHandle>, Error> {
        let replica = self.wait_for_replica(context).await?;
        // An initial member creates an empty state by itself, even if the cluster has had data for long.
        if replica.has_only_initial_state() {
            return Box::pin(self.wait_linearizable(context)).await;
        }
        let Some(until) = replica.confirmation_deadline() else {
            return Ok(replica);
        };
        // Clients may have seen the last entries of the recovered log, or the member may have been removed meanwhile. A
        // leader would know. But a stale read must also work without one, so it waits for at most half of its time.
        let deadline = until.min(Instant::now() + remaining_time(context)? / 2);
        let confirming = Context { deadline, ..*context };
        let confirmed = Box::pin(self.wait_linearizable(&confirming)).await;
        Ok(confirmed.unwrap_or(replica))
    }

    /// Lets a stale read find a revision that another member has just acknowledged. Even the leader may not have it yet.
    pub(crate) async fn catch_up_to(&self, context: &Context<'_>, revision: Option<Revision>) {
        let (Consistency::Stale, Some(revision)) = (context.consistency, revision) else { return };
        let Some(replica) = self.ready_replica() else { return };
        if revision <= replica.cluster.status.revision() || replica.cluster.leader().is_none() {
            return;
        }
        // After a failure, the read needs time to report that the revision is in the future.
        let deadline = Instant::now() + remaining_time(context).unwrap_or_default() / 2;
        drop(Box::pin(self.wait_linearizable(&Context { deadline, ..*context })).await);
    }

    /// Waits until a read with this consistency and minimum revision is possible.
    pub(crate) async fn wait_readable(
        &self,
        context: &Context<'_>,
        min_revision: Option<Revision>,
    ) -> Result<Arc<ReplicaHandle>, Error> {
        let replica = match context.consistency {
            Consistency::Linearizable => self.wait_linearizable(context).await?,
            Consistency::Stale => self.wait_recovered(context).await?,
        };
        if let Some(revision) = min_revision {
            let reached = replica.cluster.status.revision_reached(revision);
            let late = || {
                let now = read(&replica.state).revision();
                let detail =
                    format!("this node has applied revision {now}, but not yet {revision}");
                Error::new(ErrorCode::Timeout, detail)
                    .hint("retry, or use another node")
                    .retry_after(100)
            };
            Box::pin(self.wait(context, reached, late)).await?;
        }
        Ok(replica)
    }

    /// Returns an error if the node is shutting down.
    pub(crate) fn check_open(&self) -> Result<(), Error> {
        if self.is_draining() { Err(stopped(Effect::None)) } else { Ok(()) }
    }
}
