//! The [`Node`]: starting and stopping one node of a cluster.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_input::memory;
use remex_model::{Admin, Service};
use remex_replica::Step;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::backup::OpenObjectStorage;
use crate::backup::service::BackupService;
use crate::config::security::{SecurityOptions, watch_certificates};
use crate::disk::access::check_unused;
use crate::disk::data_directory::Directory;
use crate::disk::identity::{Identity, Phase};
use crate::disk::incidents::Incidents;
use crate::disk::placement;
use crate::disk::protections::Protections;
use crate::disk::replica_storage::SnapshotDir;
use crate::membership::changes::maintenance;
use crate::membership::exemptions;
use crate::membership::former_cluster::{are_peers_likely, wait_for_former_peers};
use crate::membership::listener;
use crate::membership::local::LocalNode;
use crate::membership::parts::MembershipParts;
use crate::node::admin::NodeAdmin;
use crate::node::generation::Generation;
use crate::node::start_checks::{
    check_before_opening, check_ca_has_no_cluster, check_certificate, check_identity,
    check_unlocked,
};
use crate::node::supervisor::{self, GenerationSlot};
use crate::peers::protocol::port::PeerPort;
use crate::requests::audit::record_in_background;
use crate::requests::cluster_settings::store_first_values;
use crate::requests::context::NodeContext;
use crate::requests::handler::RequestHandler;
use crate::requests::lease_cleanup::clean_up_leases;
use crate::requests::value_files::enable_value_files;
use crate::shared::driver_inbox::Input;
use crate::shared::status::PublishedStatus;
use crate::shared::watch_hub::{Hub, run_hub};
use crate::unpoisoned::lock;
use crate::{Config, Fatal, OpenError, SpaceOptions, backup, monitor};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::node";

/// Longest time that a stopping leader waits until another node is the leader.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// Longest time that a stopping node waits for its pending requests.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);

/// Longest time that a stopping node waits for a replica that is starting or stopping.
const GENERATION_CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// A running node. Dropping it stops the node immediately, like a crash. [`Node::shutdown`] stops it
/// gracefully. Neither loses an acknowledged write.
///
/// The node restarts its replica when it installs a snapshot, joins a cluster or repairs its disk. Requests
/// wait for the restart until their deadline.
#[derive(Debug)]
pub struct Node {
    pub(crate) node_context: Arc<NodeContext>,
    admin: Arc<NodeAdmin>,
    slot: Arc<GenerationSlot>,
    peer_port: PeerPort,
    peer_address: SocketAddr,
    /// Tasks that end with the node, for example the supervisor and the listener.
    tasks: JoinSet<()>,
    /// Whether [`Node::shutdown`] has finished.
    closed: bool,
}

impl Node {
    /// Opens the data directory and starts the node. Returns once the node listens for peers. It may not have
    /// joined a cluster or found a leader by then.
    ///
    /// Must be called within a tokio runtime.
    ///
    /// # Errors
    /// Returns an error if the settings contradict each other, if the data directory cannot be used or
    /// recovered, if the node would have less security than at its last start, or if the peer port is in use.
    /// The message is one line that ends with a solution.
    pub async fn open(config: Config) -> Result<Self, OpenError> {
        Self::open_with(config, &SecurityOptions::default()).await
    }

    /// Like [`Node::open`], for a server that can require client certificates, or to drop a protection.
    ///
    /// # Errors
    /// Fails like [`Node::open`].
    pub async fn open_with(config: Config, options: &SecurityOptions) -> Result<Self, OpenError> {
        Self::open_with_space(config, options, SpaceOptions::default()).await
    }

    /// Like [`Node::open_with`], for a server that offers the quota and the auto-compaction of etcd.
    ///
    /// # Errors
    /// Fails like [`Node::open`].
    pub async fn open_with_space(
        config: Config,
        options: &SecurityOptions,
        space: SpaceOptions,
    ) -> Result<Self, OpenError> {
        Self::start_boxed(config, options, space).await
    }

    /// Without the box, all tasks of a node would be compiled as part of the calling crate, which may not be optimized.
    fn start_boxed(
        config: Config,
        options: &SecurityOptions,
        space: SpaceOptions,
    ) -> Pin<Box<dyn Future<Output = Result<Self, OpenError>> + Send + '_>> {
        Box::pin(Self::start(config, options, space))
    }

    async fn start(
        config: Config,
        options: &SecurityOptions,
        space: SpaceOptions,
    ) -> Result<Self, OpenError> {
        check_before_opening(&config)?;
        remex_tls::dns::prefetch(&config.join);
        let directory =
            Arc::new(Directory::open_with(&config.data_dir, &placement::configured(&config))?);
        let protections = Protections::check(directory.path(), &config.security, options)?;
        let (socket, peer_address) = listen(&config).await?;
        let identity = identity(&config, &directory)?;
        // Earlier releases refuse a directory that has an unknown file and no identity.
        protections.map_or(Ok(()), |changed| changed.store(&directory))?;
        let is_single = identity.phase == Phase::Fresh && config.join.is_empty() && !config.wait;
        let advertised = config.peer_advertise.clone().unwrap_or_else(|| peer_address.to_string());
        let local = LocalNode::new(Arc::clone(&directory), identity, advertised, &config);
        exemptions::load(&local)?;
        let node_context = Arc::new(new_context(config, options, space, directory, local)?);
        let slot = Arc::new(GenerationSlot::default());
        let (peer_port, transferred) = PeerPort::new();
        let mut listening =
            Box::pin(listener::run(socket, transferred, Arc::clone(&node_context.membership)));
        if is_single {
            create_alone(&node_context, &mut listening).await?;
        }
        let started = match node_context.local.identity.joined_cluster() {
            Some(joined) => supervisor::open_first(&node_context, &slot, &joined)?,
            None => Err(Step::Join),
        };
        let mut tasks = JoinSet::new();
        tasks.spawn(supervisor::run(Arc::clone(&node_context), Arc::clone(&slot), started));
        let admin = Arc::new(NodeAdmin::new(Arc::clone(&node_context)));
        spawn_services(&admin, &mut tasks);
        tasks.spawn(listening);
        tasks.spawn(exemptions::store_changes(Arc::clone(&node_context.local)));
        tasks.spawn(Arc::clone(&node_context.membership.conflicts).watch());
        let node =
            Self { node_context, admin, slot, peer_port, peer_address, tasks, closed: false };
        // The node searches for another cluster with the same `--join` list before it serves the first
        // request. So two such clusters never serve clients at the same time.
        match node.node_context.membership.conflicts.find().await {
            Some(conflict) => Err(OpenError::Conflict(conflict)),
            None => Ok(node),
        }
    }

    /// Compares a configuration with the name, the state and the protections in its data directory. Changes and locks
    /// nothing, so the node may be running.
    ///
    /// # Errors
    /// Returns the error with which [`Node::open_with`] would refuse the configuration.
    pub fn check(config: &Config, options: &SecurityOptions) -> Result<(), OpenError> {
        check_unlocked(config, options)
    }

    /// Returns the port for data requests.
    pub fn service(&self) -> Arc<dyn Service> {
        Arc::clone(&self.node_context) as Arc<dyn Service>
    }

    /// Returns the interface for the status and the administration of the node and its cluster.
    pub fn admin(&self) -> Arc<dyn Admin> {
        Arc::clone(&self.admin) as Arc<dyn Admin>
    }

    /// Returns the port that accepts peer connections from another listener. With `Config::single_port`, all
    /// peer connections use it.
    pub fn peer_port(&self) -> PeerPort {
        self.peer_port.clone()
    }

    /// Returns the address at which the node listens for peers. With `Config::single_port`, returns the
    /// configured address.
    pub fn peer_address(&self) -> SocketAddr {
        self.peer_address
    }

    /// Adds a peer address to those of `Config::join`, at which the node searches for members that have new
    /// addresses. The caller may learn the address only after the start, so it passes a future.
    pub fn search_members_at(
        &mut self,
        address: impl Future<Output = Option<String>> + Send + 'static,
    ) {
        let list = Arc::clone(&self.node_context.search_list);
        self.tasks.spawn(async move {
            let address = address.await;
            lock(&list).extend(address);
        });
    }

    /// Lets the node store backups in S3. Without this call, it can use only directories. Only the first call has an effect.
    pub fn set_object_storage(&self, open: OpenObjectStorage) {
        self.admin.backups.access.open_objects.get_or_init(|| open);
    }

    /// Waits until the node fails, and returns the reason. Reasons are a failing disk, damaged data that no
    /// other member can replace, and removal from the cluster. The process should then exit. No acknowledged
    /// write is lost.
    pub async fn failed(&self) -> Fatal {
        self.node_context.status.failed().await
    }

    /// Keeps the leadership from moving to this node, which still serves its last requests. [`Node::drain`] includes this.
    #[doc(hidden)]
    pub fn announce_stop(&self) {
        self.node_context.requests.announce_stop();
    }

    /// Rejects new requests, and ends requests that wait for a revision or for a cluster. [`Node::shutdown`]
    /// does this first. A caller can do it earlier, to close its client connections before the shutdown.
    pub fn drain(&self) {
        self.node_context.requests.drain();
    }

    /// Stops the node gracefully: rejects new requests, transfers leadership, completes pending requests and
    /// flushes the engine. Takes a few seconds at most.
    ///
    /// # Errors
    /// Returns an error if the node failed before or during the shutdown.
    pub async fn shutdown(self) -> Result<(), Fatal> {
        self.close(true).await
    }

    /// Like [`Node::shutdown`], but waits for a running step of compaction, so that the same process can open the
    /// directory again.
    pub(crate) async fn shutdown_and_wait(self) -> Result<(), Fatal> {
        self.close(false).await
    }

    /// `has_limit` limits the wait for the background threads.
    async fn close(mut self, has_limit: bool) -> Result<(), Fatal> {
        let node_context = Arc::clone(&self.node_context);
        node_context.requests.drain();
        let status = &node_context.status;
        if let Some(replica) = node_context.requests.replica() {
            if status.membership().voters().nth(1).is_some() {
                replica.inbox.push(Input::TransferLeadership { to: None });
                let transferred =
                    tokio::time::timeout(TRANSFER_TIMEOUT, status.leadership_lost()).await;
                if transferred.is_err() {
                    // If all nodes of a cluster stop at the same time, no node can take over leadership.
                    tracing::info!(
                        target: LOG_TARGET,
                        "no other node became the leader in time; stopping without a transfer of \
                         leadership"
                    );
                }
            }
            let finished = tokio::time::timeout(FINISH_TIMEOUT, status.nothing_pending()).await;
            if finished.is_err() && node_context.requests.has_waiting_callers() {
                tracing::warn!(
                    target: LOG_TARGET,
                    "stopping before all requests are complete; their clients get an error"
                );
            }
        }
        let closed = match self.slot.close() {
            Some(generation) => {
                // The guard keeps the data directory locked until the replica has stopped, even if the
                // runtime shuts down first.
                let change_guard = self.slot.begin_change().await;
                let closing = tokio::task::spawn_blocking(move || {
                    let closed = generation.close(has_limit);
                    drop(change_guard);
                    closed
                });
                Some(closing.await.map_err(|error| Fatal::Failed(error.to_string()))?)
            }
            None => None,
        };
        self.tasks.shutdown().await;
        self.closed = true;
        let (stopped, flushed) = closed.unwrap_or((true, Ok(())));
        let is_settled = self.slot.is_settled(GENERATION_CHANGE_TIMEOUT).await;
        unlock(&node_context, stopped && is_settled);
        if let Some(fatal) = status.failure() {
            return Err(fatal);
        }
        flushed
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if self.closed {
            return;
        }
        self.node_context.requests.drain();
        // The lock of the data directory is released only if no thread writes to the directory any more.
        let stopped = self.slot.close().is_none_or(Generation::stop) && self.slot.is_settled_now();
        unlock(&self.node_context, stopped);
    }
}

/// Creates the cluster of a new node without `--join`, unless the members of its former cluster connect first.
async fn create_alone(
    node_context: &NodeContext,
    listening: impl Future<Output = ()>,
) -> Result<(), OpenError> {
    let NodeContext { config, local, membership, .. } = node_context;
    check_ca_has_no_cluster(config)?;
    if are_peers_likely(config) {
        // A shared port passes connections only after the start, so the supervisor waits, and then creates the cluster.
        if config.single_port {
            return Ok(());
        }
        tokio::select! {
            () = wait_for_former_peers(local) => {}
            () = listening => {}
        }
    }
    membership.joiner.creator.create_single_node_cluster()
}

/// Builds the parts that exist as long as the node.
fn new_context(
    config: Config,
    options: &SecurityOptions,
    space: SpaceOptions,
    directory: Arc<Directory>,
    local: LocalNode,
) -> Result<NodeContext, OpenError> {
    let (local, rules, measurements) = (Arc::new(local), Arc::default(), Arc::default());
    let membership = Arc::new(MembershipParts::new(
        Arc::clone(&local),
        &config,
        options,
        Arc::clone(&rules),
        Arc::clone(&measurements),
    ));
    let requests =
        RequestHandler::new(&config, Arc::clone(&membership), rules, Arc::clone(&measurements));
    let mut watches = remex_replica::watch::Options::new(crate::disk::random::id()?);
    watches.queue_bytes_max = memory::scale(watches.queue_bytes_max);
    watches.large_bytes_max = memory::scale(watches.large_bytes_max);
    Ok(NodeContext {
        snapshot_dir: SnapshotDir::open(directory.snapshots())?,
        directory,
        requests: Arc::new(requests),
        local,
        membership,
        status: Arc::new(PublishedStatus::default()),
        hub: Arc::new(Hub::new(watches)),
        measurements,
        search_list: Arc::new(config.join.clone().into()),
        started: Instant::now(),
        security_options: options.clone(),
        space_options: space,
        config,
    })
}

/// Starts the tasks that work with every generation of the replica.
fn spawn_services(admin: &NodeAdmin, tasks: &mut JoinSet<()>) {
    let NodeContext { membership, config, security_options, hub, .. } = &*admin.node;
    tasks.spawn(maintenance::run(Arc::clone(&membership.local)));
    tasks.spawn(send_own_requests(Arc::clone(&admin.node), Arc::clone(&admin.backups)));
    tasks.spawn(run_hub(Arc::clone(hub)));
    let incidents = Incidents::read(admin.node.directory.path());
    admin.node.status.update(|values| values.incidents = incidents);
    tasks.spawn(monitor::resources::save_incidents(Arc::clone(&admin.node), incidents));
    for tls in config.security.tls.iter().chain(security_options.client_port.tls()) {
        tasks.spawn(watch_certificates(Arc::clone(tls)));
    }
    let report_source = Arc::downgrade(&admin.monitor);
    membership.report_source.get_or_init(|| report_source);
    let renewer = Arc::downgrade(&admin.node.requests);
    membership.renewer.get_or_init(|| renewer);
    tasks.spawn(monitor::collector::run(Arc::clone(&admin.monitor)));
}

/// Maximum number of connections on the peer port that the node has not accepted yet. The default is only 128.
const BACKLOG: i32 = 4096;

/// Listens for peers, unless they connect through another listener.
async fn listen(config: &Config) -> Result<(Option<TcpListener>, SocketAddr), OpenError> {
    let address = config.peer_listen;
    if config.single_port {
        return Ok((None, address));
    }
    let failed = |source| OpenError::Listen { address, source };
    let socket = TcpListener::bind(address).await.map_err(failed)?;
    rustix::net::listen(&socket, BACKLOG).map_err(|error| failed(error.into()))?;
    let address = socket.local_addr().map_err(failed)?;
    Ok((Some(socket), address))
}

/// Releases the lock of the data directory, unless a thread still writes to it.
fn unlock(node_context: &NodeContext, stopped: bool) {
    if stopped {
        node_context.directory.unlock();
    } else {
        tracing::info!(
            target: LOG_TARGET,
            "background disk work is still running; the data directory stays locked until that \
             work ends"
        );
    }
}

/// Sends the requests that have no client, until the node begins to stop.
async fn send_own_requests(node_context: Arc<NodeContext>, backups: Arc<BackupService>) {
    let settings = store_first_values(Arc::clone(&node_context));
    let audit = record_in_background(Arc::clone(&node_context));
    let leases = clean_up_leases(&node_context);
    let users = monitor::security::warn_without_users(Arc::clone(&node_context));
    let values = enable_value_files(&node_context);
    tokio::select! {
        ((), (), (), (), ()) = async { tokio::join!(settings, audit, leases, users, values) } => {}
        () = node_context.requests.continue_deletes() => {}
        () = node_context.requests.relay_renewals() => {}
        () = backup::runner::run(&backups) => {}
        () = backups.access.test_regularly(&*backups) => {}
        () = node_context.requests.drained() => {}
    }
}

/// Reads the identity of the node. In a new directory, creates one.
fn identity(config: &Config, directory: &Directory) -> Result<Identity, OpenError> {
    if let Some(identity) = directory.read_identity()? {
        check_identity(config, &identity)?;
        if matches!(identity.phase, Phase::Removed { .. }) {
            // A removed node gets a new identity and waits until a member adds it.
            let identity = Identity::new(identity.name, Phase::Fresh)?;
            directory.write_identity(&identity)?;
            return Ok(identity);
        }
        return Ok(identity);
    }
    check_unused(directory.path(), directory.data_dirs())?;
    let name = config.node_name();
    check_certificate(config, &name)?;
    let identity = Identity::new(name, Phase::Fresh)?;
    directory.write_identity(&identity)?;
    Ok(identity)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::unpoisoned::read;

    /// The runtime shuts down while the node is being closed, and does not wait for it.
    #[test]
    fn directory_stays_locked_until_interrupted_close_ends() {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let config = Config::new(folder.path());
        let open = || Directory::open(folder.path());
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let node = runtime.block_on(Node::open(config)).expect("the node opens");
        let node_context = Arc::clone(&node.node_context);
        let replica = node_context.requests.replica().expect("it runs");
        // Without a change in memory, the shutdown would not need the state.
        let put = remex_model::Command::put("a".into(), "1".into());
        let context = remex_model::Context::of_node(Instant::now() + Duration::from_secs(60));
        runtime.block_on(node.service().write(&context, put)).expect("the write succeeds");
        let reading = read(&replica.state);
        drop(runtime.spawn(node.shutdown()));
        // The reader holds a lock on the state, so the node cannot write the state to disk and cannot finish
        // its shutdown.
        while node_context.requests.replica().is_some() {
            std::thread::yield_now();
        }
        runtime.shutdown_background();
        drop(node_context);
        assert!(
            matches!(open(), Err(OpenError::Locked { .. })),
            "the node still writes to the directory"
        );
        drop(reading);
        drop(replica);
        while let Err(error) = open() {
            assert!(matches!(error, OpenError::Locked { .. }), "{error}");
            std::thread::yield_now();
        }
    }
}
