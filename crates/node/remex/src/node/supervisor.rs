//! The supervisor task lets the node join a cluster, and starts its replica. When the replica stops, the task
//! repairs damaged data if necessary, and starts the replica again. [`remex_replica::Step`] decides the order.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use remex_replica::{Damage, Step};
use tokio::sync::OwnedMutexGuard;

use crate::disk::identity::Phase;
use crate::membership::identity::JoinedCluster;
use crate::node::generation::{Ended, Generation, driver_panicked};
use crate::node::{repair, rescue};
use crate::replica::recovery::RecoveryFailure;
use crate::requests::context::NodeContext;
use crate::shared::status::Stage;
use crate::unpoisoned::lock;
use crate::{Fatal, OpenError};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::supervisor";

/// Pause before the next attempt to open the data on a full disk.
const FULL_PAUSE: Duration = Duration::from_secs(1);

/// The running replica of a node (see [`Generation`]), if there is one.
#[derive(Debug, Default)]
pub(crate) struct GenerationSlot {
    state: Mutex<SlotState>,
    /// Locked while a thread starts or stops the replica. If the supervisor task is dropped, that thread
    /// continues and keeps the lock.
    change: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct SlotState {
    running: Option<Generation>,
    /// Whether the node is stopping. Then no replica may start.
    closed: bool,
}

impl GenerationSlot {
    /// Waits until no other thread starts or stops the replica, and prevents others from doing so until the
    /// guard is dropped.
    pub(crate) async fn begin_change(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.change).lock_owned().await
    }

    /// Waits until no thread is starting or stopping the replica. Returns false after `limit`.
    pub(crate) async fn is_settled(&self, limit: Duration) -> bool {
        tokio::time::timeout(limit, self.change.lock()).await.is_ok()
    }

    /// Returns whether no thread is starting or stopping the replica.
    pub(crate) fn is_settled_now(&self) -> bool {
        self.change.try_lock().is_ok()
    }

    /// Stores a replica that has started. If the node is stopping, stops the replica instead.
    pub(crate) fn put(&self, generation: Generation) {
        let mut state = lock(&self.state);
        if state.closed {
            drop(state);
            generation.stop();
            return;
        }
        state.running = Some(generation);
    }

    /// Returns the running replica, so that the caller can stop it. Another one can start afterwards.
    pub(crate) fn take(&self) -> Option<Generation> {
        lock(&self.state).running.take()
    }

    /// Returns the running replica, so that the caller can stop it. No replica can start afterwards.
    pub(crate) fn close(&self) -> Option<Generation> {
        let mut state = lock(&self.state);
        state.closed = true;
        state.running.take()
    }
}

/// The result of starting a replica. `Ok` is a channel that receives the next [`Step`] of the node when the
/// replica stops. `Err` is the next step if no replica was started.
pub(crate) type Started = Result<Ended, Step>;

/// Carries out each [`Step`] of a node, for example to run its replica or to repair its data, until the node
/// stops or fails.
pub(crate) async fn run(
    node_context: Arc<NodeContext>,
    slot: Arc<GenerationSlot>,
    mut started: Started,
) {
    loop {
        let mut step = match started {
            Ok(ended) => {
                let step = ended.await.unwrap_or_else(|_| driver_panicked());
                stop_generation(&slot).await;
                step
            }
            Err(step) => step,
        };
        // The data directory may have been moved. Then its files are missing, but not damaged. A repair would
        // change the files of another node that uses the same path now.
        if step != Step::Stop
            && let Err(error) = node_context.directory.check()
        {
            step = Step::Fail(Fatal::Failed(error.to_string()));
        }
        let done = match step {
            Step::Stop => return,
            Step::Fail(fatal) => Err(fatal),
            // A member joins no other cluster, unless it has accepted an invitation.
            Step::Join | Step::Run => open(&node_context, &slot).await,
            Step::Leave(reason) => leave(&node_context, &reason).map(Err),
            Step::Repair(damage) => begin_repair(&node_context, &slot, damage).await.map(Err),
            step => repair::run(&node_context, &step).await.map(Err),
        };
        started = match done {
            Ok(started) => started,
            Err(fatal) => {
                if let Fatal::Failed(reason) = &fatal {
                    tracing::error!(
                        target: LOG_TARGET,
                        %reason, "node has failed and serves no more requests"
                    );
                }
                node_context.status.fail(fatal);
                return;
            }
        };
    }
}

/// Repairs damage from the node's own files, or returns the step that repairs it with the help of other members.
async fn begin_repair(
    node_context: &Arc<NodeContext>,
    slot: &GenerationSlot,
    damage: Damage,
) -> Result<Step, Fatal> {
    // The guard keeps the data directory locked if the node stops meanwhile.
    let change = slot.begin_change().await;
    let step = Step::Repair(damage.clone());
    let shared = Arc::clone(node_context);
    let rescuing = tokio::task::spawn_blocking(move || {
        let rescued = rescue::run(&shared, &damage);
        drop(change);
        rescued
    });
    match rescuing.await {
        Ok(Ok(Some(next))) => Ok(next),
        Ok(Ok(None)) => repair::run(node_context, &step).await,
        Ok(Err(error)) => Err(Fatal::Failed(error.to_string())),
        Err(error) => Err(Fatal::Failed(format!("cannot repair the data of this node: {error}"))),
    }
}

/// Stops the replica of the node, and waits until all threads of the replica have ended.
async fn stop_generation(slot: &GenerationSlot) {
    let change = slot.begin_change().await;
    if let Some(generation) = slot.take() {
        let stopping = tokio::task::spawn_blocking(move || {
            generation.stop_and_wait();
            drop(change);
        });
        drop(stopping.await);
    }
}

/// Stores that the node was removed from its cluster. If the settings allow it, the node gets a new identity,
/// and waits until a member adds it.
fn leave(node_context: &NodeContext, reason: &str) -> Result<Step, Fatal> {
    let removed = node_context.local.identity.record_removal(reason);
    if !node_context.config.wait_after_removal || !matches!(removed, Fatal::Removed(_)) {
        return Err(removed);
    }
    let reset = node_context.local.identity.reset(Phase::Fresh);
    reset.map_err(|error| Fatal::Failed(error.to_string()))?;
    node_context.requests.rules.note_removal();
    node_context.status.set_stage(Stage::Waiting);
    tracing::info!(
        target: LOG_TARGET,
        "this node was removed from its cluster; it waits for an invitation under a new node id"
    );
    Ok(Step::Join)
}

/// Joins a cluster if the node is not a member yet, and starts the replica. Waits while the disk is full.
async fn open(
    node_context: &Arc<NodeContext>,
    slot: &Arc<GenerationSlot>,
) -> Result<Started, Fatal> {
    let NodeContext { config, status, .. } = &**node_context;
    let failed = |error: OpenError| Fatal::Failed(error.to_string());
    if node_context.local.identity.phase() == Phase::Fresh {
        status.set_stage(Stage::Waiting);
    }
    let entering =
        node_context.membership.joiner.enter_cluster(&config.join, config.expected(), config.wait);
    let joined_cluster = entering.await.map_err(failed)?;
    let mut is_logged = false;
    loop {
        let change = slot.begin_change().await;
        let (node_context, slot, joined_cluster) =
            (Arc::clone(node_context), Arc::clone(slot), joined_cluster.clone());
        let opening = tokio::task::spawn_blocking(move || {
            let (generation, ended) = Generation::open(&node_context, &joined_cluster)?;
            slot.put(generation);
            drop(change);
            Ok(ended)
        });
        match opening.await {
            Ok(Ok(ended)) => {
                status.set_stage(Stage::Running);
                return Ok(Ok(ended));
            }
            Ok(Err(RecoveryFailure::Ended(ending))) => return Ok(Err(ending.into())),
            Ok(Err(RecoveryFailure::Error(OpenError::Full(reason)))) => {
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::error!(
                        target: LOG_TARGET,
                        %reason, "disk is full; the node starts once disk space is free"
                    );
                }
                tokio::time::sleep(FULL_PAUSE).await;
            }
            Ok(Err(RecoveryFailure::Error(error))) => return Err(failed(error)),
            Err(error) => {
                return Err(Fatal::Failed(format!("cannot open the data of this node: {error}")));
            }
        }
    }
}

/// Starts the replica of a node that is a member, when the process starts. Returns an error for damage that
/// cannot be repaired.
pub(crate) fn open_first(
    node_context: &Arc<NodeContext>,
    slot: &GenerationSlot,
    joined_cluster: &JoinedCluster,
) -> Result<Started, OpenError> {
    let ending = match Generation::open(node_context, joined_cluster) {
        Ok((generation, ended)) => {
            slot.put(generation);
            node_context.status.set_stage(Stage::Running);
            return Ok(Ok(ended));
        }
        // The supervisor retries until there is disk space.
        Err(RecoveryFailure::Error(OpenError::Full(_))) => return Ok(Err(Step::Run)),
        Err(RecoveryFailure::Error(error)) => return Err(error),
        Err(RecoveryFailure::Ended(ending)) => ending,
    };
    match Step::from(ending) {
        Step::Leave(reason) => leave(node_context, &reason)
            .map(Err)
            .map_err(|fatal| OpenError::Removed(fatal.to_string())),
        Step::Repair(damage) if repair::addresses(node_context).is_empty() => {
            Ok(Err(rescue::run(node_context, &damage)?.unwrap_or(Step::Repair(damage))))
        }
        step => Ok(Err(step)),
    }
}
