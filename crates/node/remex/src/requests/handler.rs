//! Accepts client requests, waits until the replica runs, and passes the requests to the driver.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use arc_swap::{ArcSwap, ArcSwapOption};
use bytes::Bytes;
use remex_command::{Applied, Declined, Op, Proposal, Receipt, Touch};
use remex_engine::LsmEngine;
use remex_model::auth::{Identity, Need, Rules};
use remex_model::{
    Caller, ClusterVersion, Consistency, Context, Effect, Encoder, Error, ErrorCode, Failure,
    Revision,
};
use remex_state::{BackupsView, ForgottenView, MaintenanceView, State};
use tokio::sync::{Notify, Semaphore, oneshot, watch};

use crate::Config;
use crate::disk::identity::Phase;
use crate::membership::parts::MembershipParts;
use crate::replica::handle::{ReplicaHandle, RequestFailure, remaining_time, stopped};
use crate::requests::pacer::Pacer;
use crate::requests::passwords::Passwords;
use crate::requests::queue::{ActiveRequest, RequestQueue, SHORT_WRITE_BYTES_MAX};
use crate::requests::scanner::SCANS_MAX;
use crate::shared::clock::LogClock;
use crate::shared::driver_inbox::{Input, ResponseSender};
use crate::shared::limits::NodeLimits;
use crate::shared::measurements::Measurements;
use crate::shared::rules::NodeRules;
use crate::unpoisoned::read;

/// Disk space that a write needs, as a multiple of its size. It is written to the log first and to the engine
/// later.
const DISK_BYTES_FACTOR: usize = 2;

/// Maximum number of large deletes that a node carries out at the same time.
pub(crate) const LARGE_DELETES_MAX: usize = 1;

/// Maximum number of places in the request queue for clients that may have no credentials.
const CATCH_UPS_MAX: usize = 64;
/// Longest time for which a denial waits for newer rules.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

/// A write without a result.
struct PendingWrite {
    command: Bytes,
    /// The cluster version that the command requires.
    version: ClusterVersion,
    has_origin: bool,
    needs_disk_space: bool,
    /// A command with an idempotency key is applied only once. So it can be proposed again after a restart of the replica.
    is_repeatable: bool,
    /// Whether a replica stopped before it reported the result. Then the command may have been applied, even if a later
    /// attempt fails.
    is_in_doubt: bool,
}

/// Handles client requests. It exists as long as the node, even while the replica restarts.
#[derive(Debug)]
pub(crate) struct RequestHandler {
    pub(crate) limits: Arc<NodeLimits>,
    queue: RequestQueue,
    draining: watch::Sender<bool>,
    replica: ArcSwapOption<ReplicaHandle>,
    started: Notify,
    pub(crate) membership: Arc<MembershipParts>,
    waits: bool,
    pub(super) measurements: Arc<Measurements>,
    pub(crate) large_deletes: Semaphore,
    pub(crate) scans: Arc<Semaphore>,
    pub(crate) pacer: Pacer,
    pub(crate) rules: Arc<NodeRules>,
    pub(crate) clock: Arc<LogClock>,
    /// Belongs to the last replica with data, so that the compaction mark does not vanish during a restart.
    pub(crate) maintenance: ArcSwap<MaintenanceView>,
    pub(crate) forgotten: ArcSwap<ForgottenView>,
    pub(crate) backups: ArcSwap<BackupsView>,
    pub(crate) passwords: Arc<Passwords>,
    /// The recovery of root does not wait for password checks, which strangers can request.
    pub(crate) recovery_thread: Arc<Semaphore>,
    catch_ups: Semaphore,
    /// Commands with audit records that are not stored yet.
    pub(crate) audit_queue: Mutex<Vec<Proposal>>,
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
            waits: config.wait,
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
        }
    }

    /// Uses the settings and rules of a replica that starts.
    pub(crate) fn adopt_state(&self, state: &State<LsmEngine>) {
        self.limits.apply(state.settings());
        self.limits.large_values.set_complete(state.revision() == Revision(1));
        self.limits.large_values.set_unseen_huge(state.has_huge_values());
        // While a repair fetches the state, the previous rules stay in force.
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
        self.draining.send_replace(true);
    }

    pub(crate) fn is_draining(&self) -> bool {
        *self.draining.borrow()
    }

    /// Returns whether a caller still waits for the result of a read or write.
    pub(crate) fn has_waiting_callers(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Waits for `what` until the deadline of the request. Returns an error if the node stops.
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
    async fn wait_for_replica(&self, context: &Context<'_>) -> Result<Arc<ReplicaHandle>, Error> {
        if let Some(replica) = self.ready_replica() {
            return Ok(replica);
        }
        if self.waits && self.membership.local.identity.phase() == Phase::Fresh {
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
        Box::pin(self.wait(context, self.next_replica(), late)).await
    }

    /// Waits for a running replica without a deadline.
    pub(crate) async fn next_replica(&self) -> Arc<ReplicaHandle> {
        loop {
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

    pub(crate) fn authorize(
        &self,
        context: &Context<'_>,
        need: Need<'_>,
    ) -> impl Future<Output = Result<Identity, Error>> {
        self.authorize_with(context, move |rules| {
            self.clock.authorize(rules, &context.caller, need)
        })
    }

    /// Checks a request against the rules of this node. Before a denial, the node catches up with the leader, so
    /// that a new token or permission works at once on every node.
    pub(super) async fn authorize_with(
        &self,
        context: &Context<'_>,
        check: impl Fn(&Rules) -> Result<Identity, Error>,
    ) -> Result<Identity, Error> {
        if let Ok(identity) = check(&self.rules.get()) {
            return Ok(identity);
        }
        let caught_up = Box::pin(async {
            let deadline = context.deadline.min(Instant::now() + CATCH_UP_MAX);
            self.catch_up(&Context { deadline, ..*context }).await
        });
        match caught_up.await {
            // The credentials may be newer than the rules of this node, so the client should retry.
            Err(error) if context.caller != Caller::Anonymous => Err(Error {
                detail: format!(
                    "this node cannot confirm the credentials or permissions: {}",
                    error.code.title().to_lowercase()
                ),
                ..error
            }),
            Ok(()) | Err(_) => check(&self.rules.get()),
        }
    }

    /// Authorizes a request, and counts it for the rates of its quotas.
    pub(crate) async fn admit(
        &self,
        context: &Context<'_>,
        need: Need<'_>,
    ) -> Result<Identity, Error> {
        let identity = self.authorize(context, need).await?;
        let admitted = self.limits.quotas.admit(context, &identity, need);
        admitted.map(|()| identity).map_err(|error| self.limits.refusals.note(error))
    }

    /// Checks a request against rules that contain all acknowledged changes.
    pub(crate) async fn authorize_current(
        &self,
        context: &Context<'_>,
        need: Need<'_>,
    ) -> Result<Identity, Error> {
        if !context.caller.is_node() {
            self.wait_linearizable(context).await?;
        }
        self.clock.authorize(&self.rules.get(), &context.caller, need)
    }

    /// Waits until this node has applied all acknowledged changes, for a client that may have no credentials.
    pub(crate) async fn catch_up(&self, context: &Context<'_>) -> Result<(), Error> {
        let late = || {
            Error::new(
                ErrorCode::Overloaded,
                "too many requests wait for a check of their credentials",
            )
            .retry_after(1000)
        };
        let _permit = self.wait(context, self.catch_ups.acquire(), late).await?;
        self.wait_linearizable(context).await.map(drop)
    }

    /// Returns whether the log must contain the sender of a command. An origin needs cluster version 3, so a
    /// write of keys gets one only for users or for the audit log.
    fn needs_origin(&self, context: &Context<'_>, op: &Op) -> bool {
        op.footprint().any(Touch::is_audited)
            || self.limits.audits_keys()
            || (context.caller != Caller::Anonymous && self.rules.get().revision > 0)
    }

    /// Encodes a command at once. The request may wait for seconds, so its values must not be in memory twice.
    pub(crate) fn commit(
        &self,
        context: &Context<'_>,
        mut proposal: Proposal,
    ) -> impl Future<Output = Result<Receipt, Error>> {
        let has_origin = self.needs_origin(context, &proposal.op);
        proposal.origin = has_origin.then(|| Box::new(self.origin_for_log(context)));
        let mut write = PendingWrite {
            command: proposal.to_bytes(),
            version: proposal.since(),
            has_origin,
            needs_disk_space: proposal.op.footprint().any(Touch::needs_disk_space),
            is_repeatable: proposal.request_key.is_some(),
            is_in_doubt: false,
        };
        async move {
            let receipt = self.propose(context, &mut write).await;
            receipt.map_err(|error| if write.is_in_doubt { error.effect_unknown() } else { error })
        }
    }

    /// Proposes a command until there is a result.
    async fn propose(
        &self,
        context: &Context<'_>,
        write: &mut PendingWrite,
    ) -> Result<Receipt, Error> {
        let _active = self.enter_queue(context, write.command.len()).await?;
        loop {
            let replica = self.wait_for_replica(context).await?;
            if self.membership.restored.is_waiting() {
                Box::pin(self.wait_for_voters(context, &replica)).await?;
            }
            if write.version > ClusterVersion::FIRST {
                Box::pin(self.require_version(context, write.version)).await?;
            }
            if write.command.len() > SHORT_WRITE_BYTES_MAX {
                let pause = replica.cluster.status.values().write_pause;
                if !pause.is_zero() {
                    tokio::time::sleep(pause.min(remaining_time(context)? / 2)).await;
                }
            }
            let disk_bytes = DISK_BYTES_FACTOR * write.command.len();
            if write.needs_disk_space && !replica.reserve_disk_space(context, disk_bytes).await {
                return Err(replica.no_space());
            }
            let (reply, replied) = oneshot::channel();
            let (timeout, begun) = (remaining_time(context)?, Instant::now());
            let reply = ResponseSender::Write(reply);
            replica
                .inbox
                .push_request(Input::Write { command: write.command.clone(), timeout, reply })
                .await;
            match replica.wait(context, replied, Effect::Unknown).await {
                Err(RequestFailure::GenerationEnded)
                    if write.is_repeatable && !self.is_draining() =>
                {
                    write.is_in_doubt = true;
                }
                Ok(Receipt {
                    applied: Applied::Declined(Declined::Failed(Failure::Rejected(error))),
                    ..
                }) => {
                    let lacks_origin = !write.has_origin && context.caller != Caller::Anonymous;
                    if !lacks_origin || error.code != ErrorCode::Unauthenticated {
                        return Err(self.limits.refusals.note(*error));
                    }
                    // This node did not know yet that the cluster has users.
                    let mut bytes = Vec::new();
                    self.origin_for_log(context).encode(&mut Encoder::new(&mut bytes));
                    bytes.extend_from_slice(&write.command);
                    (write.command, write.has_origin) = (bytes.into(), true);
                }
                Ok(receipt) => {
                    self.measurements.commit.record(begun.elapsed());
                    return Ok(receipt);
                }
                Err(unanswered) => {
                    self.measurements.proposals_failed.add();
                    return Err(unanswered.error(Effect::Unknown));
                }
            }
        }
    }

    /// Waits until enough nodes have joined a node that was restored from a snapshot.
    async fn wait_for_voters(
        &self,
        context: &Context<'_>,
        replica: &ReplicaHandle,
    ) -> Result<(), Error> {
        let mut memberships = replica.cluster.status.watch_membership();
        loop {
            let membership = Arc::clone(&memberships.borrow_and_update());
            let Err(error) = self.membership.restored.check(&membership) else {
                return Ok(());
            };
            self.wait(context, memberships.changed(), || error).await?.ok();
        }
    }

    /// Waits until the replica may handle a request with a command of this size.
    async fn enter_queue(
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

    /// Waits until this node has applied all writes that were acknowledged before the call, also across a restart of the replica.
    async fn wait_linearizable(&self, context: &Context<'_>) -> Result<Arc<ReplicaHandle>, Error> {
        let _active = self.enter_queue(context, 0).await?;
        loop {
            let replica = self.wait_for_replica(context).await?;
            let (reply, replied) = oneshot::channel();
            let timeout = remaining_time(context)?;
            replica
                .inbox
                .push_request(Input::Read { timeout, reply: ResponseSender::Read(reply) })
                .await;
            match replica.wait(context, replied, Effect::None).await {
                Err(RequestFailure::GenerationEnded) if !self.is_draining() => {}
                Ok(()) => return Ok(replica),
                Err(unanswered) => return Err(unanswered.error(Effect::None)),
            }
        }
    }

    /// Waits for a replica that has applied its recovered log. If no leader confirms the last entries of this log
    /// in time, the replica serves stale reads without them.
    async fn wait_recovered(&self, context: &Context<'_>) -> Result<Arc<ReplicaHandle>, Error> {
        let replica = self.wait_for_replica(context).await?;
        if replica.has_only_initial_state() {
            return Box::pin(self.wait_linearizable(context)).await;
        }
        let Some(until) = replica.confirmation_deadline() else {
            return Ok(replica);
        };
        let deadline = until.min(Instant::now() + remaining_time(context)? / 2);
        let confirming = Context { deadline, ..*context };
        Ok(Box::pin(self.wait_linearizable(&confirming)).await.unwrap_or(replica))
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
