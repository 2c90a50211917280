//! A generation is one run of a node's replica, from its recovery to its stop, with its threads and
//! connections.
//!
//! The node stops its replica to install a snapshot, to join another cluster or to repair its disk. It then
//! starts the replica again in the same process, with the same steps as at the start of the process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use remex_consensus::Leadership;
use remex_input::resource::Exhausted;
use remex_log::{FileDisk, Log};
use remex_model::Index;
use remex_replica::{Replica, Settings, Step, StorageJob};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::config::timeouts::CONFIRM_LOG_MAX;
use crate::disk::applied_file::AppliedFile;
use crate::disk::peer_marks::{PeerMarks, PeerMarksFile};
use crate::disk::random;
use crate::disk::replica_storage::NodeStorage;
use crate::membership::identity::JoinedCluster;
use crate::membership::local::RunningReplica;
use crate::peers::cluster::Cluster;
use crate::peers::connections;
use crate::replica::background::BackgroundThreads;
use crate::replica::committed::is_only_voter;
use crate::replica::compactor::Compactor;
use crate::replica::driver::{BusySignal, Driver, LogRunner, OutputHandler};
use crate::replica::forward_timeout::ForwardTimeout;
use crate::replica::handle::ReplicaHandle;
use crate::replica::indexer::Indexer;
use crate::replica::recovery::{
    self, RecoveredReplica, RecoveryFailure, RecoveryParameters, StorageSizes,
};
use crate::replica::short_reads::ShortReads;
use crate::replica::snapshots::{SnapshotFetcher, SnapshotServer};
use crate::requests::context::NodeContext;
use crate::shared::driver_inbox::{DriverInbox, Input};
use crate::unpoisoned::read;
use crate::{Config, Fatal, OpenError};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::generation";

/// Interval at which the node checks whether the file `members` is outdated.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// Time in which running members tell a replica that has started of its removal.
const REMOVAL_NOTICE_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Generation {
    node_context: Arc<NodeContext>,
    inbox: Arc<DriverInbox>,
    snapshot_server: Arc<SnapshotServer>,
    driver: Option<JoinHandle<Step>>,
    background: BackgroundThreads,
    /// Connections to the peers, and other tasks that end together with the replica.
    _tasks: JoinSet<()>,
}

/// Receives the next [`Step`] of the node when the replica stops.
pub(crate) type Ended = oneshot::Receiver<Step>;

/// Returns the next step of a node whose driver thread has panicked.
pub(crate) fn driver_panicked() -> Step {
    Step::Fail(Fatal::Failed("the driver thread panicked because of a defect in Remex".to_owned()))
}

impl Generation {
    /// Recovers the replica from the disk and starts it. Blocks the thread. Must be called within a tokio
    /// runtime.
    pub(crate) fn open(
        node_context: &Arc<NodeContext>,
        joined_cluster: &JoinedCluster,
    ) -> Result<(Self, Ended), RecoveryFailure> {
        let run_id = random::id()?;
        let NodeContext { config, directory, local, status, measurements, .. } = &**node_context;
        let member = local.member();
        let parameters = RecoveryParameters {
            config,
            space: node_context.space_options,
            directory,
            cluster: joined_cluster.cluster,
            node: member.id,
            initial_members: &joined_cluster.members,
            has_log: local.identity.has_log(),
            run_id,
        };
        if !parameters.has_log {
            let path = directory.path().to_owned();
            PeerMarks::forget(directory).map_err(|source| OpenError::DataDir { path, source })?;
        }
        let parts = recovery::open(&parameters, &node_context.snapshot_dir)?;
        local.identity.record_log()?;
        if parts.installed {
            measurements.snapshots_installed.add();
        }
        let membership = read(&parts.state).membership();
        if is_only_voter(&membership, member.id) {
            PeerMarks::create_if_missing(directory, membership);
        }
        let PeerMarks { mut marks, .. } = PeerMarks::read(directory);
        marks.delete_after(parts.position);
        status.update(|snapshot| {
            snapshot.leadership.term = parts.position.term;
            snapshot.last = parts.position.index;
        });
        let cluster = Cluster::new(
            joined_cluster.cluster,
            member,
            run_id,
            Arc::clone(status),
            marks,
            node_context.config.security.clone(),
        );
        let membership = {
            let state = read(&parts.state);
            status.set_revision(state.revision());
            state.membership()
        };
        cluster.update(&membership);
        Ok(Self::start(node_context, parts, Arc::new(cluster))?)
    }

    /// Starts the threads and tasks of a replica after its recovery.
    fn start(
        node_context: &Arc<NodeContext>,
        parts: RecoveredReplica,
        cluster: Arc<Cluster>,
    ) -> Result<(Self, Ended), OpenError> {
        let NodeContext { config, local, requests, status, hub, measurements, .. } =
            &**node_context;
        let inbox = Arc::new(DriverInbox::default());
        let snapshot_server = snapshot_server(node_context, &cluster, &parts, &inbox);
        let measured = Arc::clone(measurements);
        parts.engine.observe_commits(move |took| measured.disk.engine_commit.record(took));
        let (mut background, jobs, rewrites) = BackgroundThreads::start(
            Compactor::new(cluster.local_member.id, &parts, status, &inbox),
            parts.storage,
            &parts.sizes,
            &parts.engine,
            Arc::clone(&snapshot_server),
            Arc::clone(status),
            &inbox,
        )
        .map_err(thread_error)?;
        let indexer = Indexer::new(Arc::clone(&parts.state));
        background.start_indexer(indexer, &inbox).map_err(thread_error)?;
        let (fetcher, started) = (Arc::new(SnapshotFetcher::default()), Instant::now());
        let settings = replica_settings(config, &parts.sizes, &cluster);
        let (engine, state) = (Arc::clone(&parts.engine), Arc::clone(&parts.state));
        let has_unconfirmed_entries = parts.core.commit() < parts.core.last_index();
        let snapshots = (Arc::clone(&snapshot_server), Arc::clone(&fetcher));
        let outputs = output_handler(node_context, &cluster, &inbox, parts.log, jobs, snapshots);
        let commit = parts.core.commit();
        let short_reads = Arc::new(ShortReads::new());
        let mut driver = Driver {
            outputs: OutputHandler { recoverable: commit, replayed: commit, ..outputs },
            replica: Replica::new(parts.core, engine, state, settings, Duration::ZERO),
            _busy_signal: BusySignal::start(&cluster, &short_reads, config.heartbeat_ms)
                .map_err(thread_error)?,
            started,
            inbox: Arc::clone(&inbox),
        };
        // After a snapshot, the state has skipped revisions. Open watches must read them from the stored
        // history.
        hub.restart(status.revision());
        let is_replayed = driver.replay().map_err(|ending| inbox.end(ending)).is_ok();
        requests.adopt_state(&read(&parts.state));
        let (driver, runtime, ended) = spawn_driver(driver).map_err(thread_error)?;
        local.set_running(RunningReplica {
            cluster: Arc::clone(&cluster),
            inbox: Arc::clone(&inbox),
            runtime,
            snapshot_server: Some(Arc::clone(&snapshot_server)),
        });
        let _tasks = tasks(node_context, &cluster, &inbox, fetcher);
        requests.start(ReplicaHandle {
            clock: Arc::clone(&requests.clock),
            inbox: Arc::clone(&inbox),
            state: parts.state,
            engine: parts.engine,
            cluster,
            snapshot_server: Arc::clone(&snapshot_server),
            has_state: is_replayed && !status.membership().is_empty(),
            confirms_until: has_unconfirmed_entries.then(|| Instant::now() + CONFIRM_LOG_MAX),
            expects_leader_until: Instant::now() + REMOVAL_NOTICE_MAX,
            forward_timeout: ForwardTimeout::new(config.forward_timeout_ms),
            started,
            short_reads,
            read_threads: ReplicaHandle::new_read_threads(),
            long_history: Arc::new(tokio::sync::Semaphore::new(1)),
            rewrites,
            lacks_space_since_ms: Default::default(),
        });
        let (driver, node_context) = (Some(driver), Arc::clone(node_context));
        Ok((Self { node_context, inbox, snapshot_server, driver, background, _tasks }, ended))
    }

    /// Stops the replica without writing its state to the storage engine. Returns false if a compaction is
    /// still running.
    pub(crate) fn stop(mut self) -> bool {
        self.stop_driver(true);
        self.background.stop(true)
    }

    /// Stops the replica, and waits until no thread uses its files.
    pub(crate) fn stop_and_wait(mut self) {
        self.stop_driver(true);
        self.background.stop(false);
    }

    /// Writes the state to the storage engine, and stops the replica. The first value is false if a
    /// compaction is still running, which is only possible with `has_limit`.
    pub(crate) fn close(mut self, has_limit: bool) -> (bool, Result<(), Fatal>) {
        let closed = match self.stop_driver(false) {
            Step::Fail(fatal) => Err(fatal),
            Step::Repair(damage) => Err(Fatal::Failed(damage.to_string())),
            _ => Ok(()),
        };
        (self.background.stop(has_limit), closed)
    }

    /// Stops the driver thread. Before that, writes the state to the storage engine, unless `at_once` is set.
    fn stop_driver(&mut self, at_once: bool) -> Step {
        let NodeContext { local, requests, status, .. } = &*self.node_context;
        requests.stop();
        local.clear_running();
        match at_once {
            true => self.inbox.end(Step::Stop),
            false => self.inbox.push_urgent(Input::Stop),
        }
        let ending = self.driver.take().map(JoinHandle::join);
        self.inbox.close();
        status.clear();
        self.snapshot_server.close();
        ending.unwrap_or(Ok(Step::Stop)).unwrap_or_else(|_| driver_panicked())
    }
}

impl Drop for Generation {
    fn drop(&mut self) {
        if self.driver.is_some() {
            self.stop_driver(true);
            self.background.stop(true);
        }
    }
}

fn snapshot_server(
    node_context: &NodeContext,
    cluster: &Cluster,
    parts: &RecoveredReplica,
    inbox: &Arc<DriverInbox>,
) -> Arc<SnapshotServer> {
    Arc::new(SnapshotServer::new(
        node_context.snapshot_dir.clone(),
        cluster.id,
        Arc::clone(&parts.state),
        Arc::clone(&parts.engine),
        Arc::clone(inbox),
        Arc::clone(&node_context.measurements),
        Arc::clone(&node_context.status),
    ))
}

/// Connects the outputs of a replica to the other parts of the node.
fn output_handler(
    node_context: &NodeContext,
    cluster: &Arc<Cluster>,
    inbox: &Arc<DriverInbox>,
    log: Log<FileDisk>,
    jobs: Sender<StorageJob<NodeStorage>>,
    (snapshot_server, fetcher): (Arc<SnapshotServer>, Arc<SnapshotFetcher>),
) -> OutputHandler {
    let NodeContext { directory, requests, status, hub, measurements, .. } = node_context;
    OutputHandler {
        cluster: Arc::clone(cluster),
        status: Arc::clone(status),
        hub: Arc::clone(hub),
        limits: Arc::clone(&requests.limits),
        rules: Arc::clone(&requests.rules),
        clock: Arc::clone(&requests.clock),
        inbox: Arc::clone(inbox),
        log: LogRunner::new(
            log,
            Arc::clone(inbox),
            Arc::clone(measurements),
            Arc::clone(status),
            Arc::clone(&node_context.snapshot_dir.pacer),
        ),
        applied_file: AppliedFile::new(Arc::clone(directory), cluster.id),
        recoverable: Index(0),
        replayed: Index(0),
        jobs,
        snapshot_server,
        fetcher,
        snapshot_dir: node_context.snapshot_dir.clone(),
        measurements: Arc::clone(measurements),
        election_timeout: Duration::from_millis(node_context.config.election_timeout_ms),
        leadership: Leadership::default(),
        last_leader: None,
        has_logged_full_disk: false,
        frames: BTreeMap::new(),
        turn_started: Instant::now(),
    }
}

/// Starts the tasks that end together with the replica.
fn tasks(
    node_context: &Arc<NodeContext>,
    cluster: &Arc<Cluster>,
    inbox: &Arc<DriverInbox>,
    fetcher: Arc<SnapshotFetcher>,
) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let timeouts = node_context.local.timeouts;
    let join = Arc::clone(&node_context.search_list);
    let logs_etcd_phrases = node_context.requests.membership.logs_etcd_phrases;
    tasks.spawn(connections::run(
        Arc::clone(cluster),
        Arc::clone(inbox),
        timeouts,
        join,
        logs_etcd_phrases,
    ));
    let snapshot_dir = node_context.snapshot_dir.clone();
    let directory = Arc::clone(&node_context.directory);
    tasks.spawn(fetcher.run(Arc::clone(cluster), directory, snapshot_dir, Arc::clone(inbox)));
    tasks.spawn(save_peer_marks(Arc::clone(node_context), Arc::clone(cluster)));
    tasks
}

fn thread_error(error: std::io::Error) -> OpenError {
    // The runtime of a thread also needs file descriptors.
    let exhausted = Exhausted::of(&error).unwrap_or(Exhausted::Threads);
    OpenError::Config(format!("cannot start a thread: {error}: {exhausted}"))
}

fn replica_settings(config: &Config, sizes: &StorageSizes, cluster: &Cluster) -> Settings {
    Settings {
        node: cluster.local_member.id,
        run_id: cluster.run_id,
        tick: Duration::from_millis(recovery::tick_ms(config)),
        buffer_bytes_max: sizes.buffer_bytes.saturating_mul(3),
        segment_bytes: sizes.segment_bytes,
        log_keep_bytes: sizes.log_keep_bytes,
    }
}

/// Starts the driver thread, and returns the handle of its runtime. If the driver panics, the receiver gets an
/// error. Otherwise the node would seem to run.
fn spawn_driver(driver: Driver) -> std::io::Result<(JoinHandle<Step>, Handle, Ended)> {
    // Before the driver sleeps, it lets other threads run. They often add more inputs for the next call of
    // `Replica::turn`. That saves most thread switches under load, and costs less than 1 µs
    // otherwise.
    let runtime =
        Builder::new_current_thread().on_thread_park(thread::yield_now).enable_all().build()?;
    let handle = runtime.handle().clone();
    let (sender, ended) = oneshot::channel();
    let thread = thread::Builder::new().name("remex-driver".to_owned()).spawn(move || {
        let driver = runtime.spawn(driver.run());
        let ending = runtime.block_on(driver).unwrap_or_else(|_| driver_panicked());
        drop(sender.send(ending.clone()));
        ending
    })?;
    Ok((thread, handle, ended))
}

/// Keeps the file `members` up to date. It contains the membership and the last known log positions.
async fn save_peer_marks(node_context: Arc<NodeContext>, cluster: Arc<Cluster>) {
    let mut saved = PeerMarksFile::read(&node_context.directory);
    loop {
        let known =
            PeerMarks { membership: node_context.status.membership(), marks: cluster.marks() };
        let revisions =
            (node_context.status.revision(), node_context.requests.rules.get().revision);
        saved.note_revisions(revisions, node_context.status.read(|values| values.applied));
        if saved.is_due(&known) {
            let directory = Arc::clone(&node_context.directory);
            let saving = tokio::task::spawn_blocking(move || {
                saved.save(known, &directory);
                saved
            });
            match saving.await {
                Ok(after) => saved = after,
                Err(error) => {
                    tracing::error!(
                        target: LOG_TARGET,
                        reason = %error, "cannot save the list of members; after a loss of data, this node may not find the other members"
                    );
                    return;
                }
            }
        }
        tokio::time::sleep(SAVE_INTERVAL).await;
    }
}
