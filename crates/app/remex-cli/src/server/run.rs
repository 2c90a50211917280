//! Starts a node and its HTTP server, and stops both.

use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use std::{future, io};

use futures_util::future::OptionFuture;
use remex::{Config, Fatal, Node, OpenError, SecurityOptions, offline};
use remex_dialects::IMITATED_STORES;
use remex_http::{Listener, NonHttpProtocol, Options, Port, ServerConfig, ServerTls};
use remex_input::hint::NodeOption::{self, Listen};
use remex_migrate::adopt::Adoption;
use remex_migrate::import::{NodeImporter, ProgressLog};
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;

use super::announce::{Addresses, announce, client_url};
use super::bind::bind;
use super::etcd::sockets::Sockets;
use super::etcd::{EtcdSettings, force, member};
use super::exit_codes::{failed, not_opened};
use super::logs::{LogFormat, Logs};
use super::notify::Notifier;
use super::peers::{PeerConnections, look_up_peer};
use super::settings::{Flags, Layers, Server};
use super::{audit_file, foreign_files, join, secure};
use crate::options::Globals;
use crate::runtime;
use crate::stop::{Input, Stop};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;
use crate::version::DEBUG_BUILD_REMEDY;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::commands::serve";

/// Time limit for requests in progress after a request to stop: the default limit of a request.
const DRAIN_MAX_MS: u64 = 5_000;
/// Time in which a stopping node still executes the requests that clients have sent before they learned of the stop. Clients of
/// etcd do not repeat a refused write.
const LAST_REQUESTS_MAX: Duration = Duration::from_secs(2);
/// Time limit of the whole shutdown.
const STOP_MAX: Duration = Duration::from_millis(9_500);
/// Maximum number of threads for requests, if `--worker-threads` is not given.
const WORKER_THREADS_MAX: usize = 4;
/// Number of further threads that a node needs: for Raft, its log, background work, and a few reads.
const NODE_THREADS: usize = 12;

/// Options for running a node with the command line of `remex serve`, or with that of another store
/// (`remex as`).
#[derive(Default)]
pub(crate) struct RunOptions {
    /// The settings file.
    pub(crate) config: Option<PathBuf>,
    pub(crate) input: Input,
    /// Lines that the node prints before it starts.
    pub(crate) notes: Vec<String>,
    /// Text to print when the node has started, instead of the banner of `remex serve`.
    pub(crate) greeting: Option<String>,
    /// A task that runs while the node serves requests. If the task fails, the node stops.
    pub(crate) background: Option<Background>,
    pub(crate) etcd: Option<EtcdSettings>,
    pub(crate) adoption: Option<Adoption>,
}

type Background = Pin<Box<dyn Future<Output = Result<(), Failure>> + Send>>;

/// Runs a node until a request to stop.
pub(crate) fn run(flags: Flags, mut options: RunOptions, globals: &Globals) -> Result<(), Failure> {
    let (layers, mut server) = read(flags, options.config.as_deref())
        .inspect_err(|_| options.notes.iter().for_each(|line| output::note(line)))?;
    if let Some(etcd) = options.etcd.take() {
        server.add_etcd(etcd);
    }
    let color = output::is_colored(globals.color);
    let (logs, log_queue) = Logs::start(&server.log_level, server.log_format, color)
        .map_err(|error| runtime::no_thread(&error))?;
    let result = run_server(&layers, &server, logs, options, globals.quiet);
    // If standard error is blocked, printing the failure would block the exit.
    match log_queue.flush() {
        true => result,
        false => result.map_err(|failure| Failure::silent(failure.exit)),
    }
}

fn run_server(
    layers: &Layers,
    server: &Server,
    logs: Logs,
    options: RunOptions,
    quiet: bool,
) -> Result<(), Failure> {
    let format = server.log_format;
    for line in &options.notes {
        match format {
            LogFormat::Text => output::note(line),
            LogFormat::Json | LogFormat::EtcdJson => tracing::info!(target: LOG_TARGET, "{line}"),
        }
    }
    for warning in layers.warnings() {
        tracing::warn!(target: LOG_TARGET, "{warning}");
    }
    foreign_files::check_server(server, layers, options.adoption.as_ref())
        .map_err(|failure| logged(failure, format))?;
    runtime::raise_open_files_limit();
    runtime::disable_huge_pages();
    let workers = server.worker_threads.unwrap_or_else(|| {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        // One CPU core is left for the thread that runs Raft.
        cores.saturating_sub(1).clamp(1, WORKER_THREADS_MAX)
    });
    runtime::log_memory_limit();
    runtime::check_threads(workers + NODE_THREADS).map_err(|failure| logged(failure, format))?;
    let mut builder = Builder::new_multi_thread();
    // Before a worker sleeps, it lets other threads run, so that it wakes up once for several requests.
    builder.worker_threads(workers).on_thread_park(std::thread::yield_now).enable_all();
    let runtime = runtime::build(&mut builder)?;
    let result = runtime.block_on(serve(server, Arc::new(logs), options, quiet));
    runtime.shutdown_background();
    result.map_err(|failure| logged(failure, format))
}

/// Reads all settings.
pub(crate) fn read(flags: Flags, config: Option<&Path>) -> Result<(Layers, Server), Failure> {
    let layers = Layers::read(flags, config)?;
    let server = Server::from_layers(&layers)?;
    Ok((layers, server))
}

/// With JSON logs, logs the failure instead of printing it, so that every line is a JSON object.
fn logged(failure: Failure, format: LogFormat) -> Failure {
    if format == LogFormat::Text {
        return failure;
    }
    if !failure.message.is_empty() {
        tracing::error!(target: LOG_TARGET, exit_code = failure.exit.code(), "{}", failure.message);
    }
    Failure::silent(failure.exit)
}

async fn serve(
    server: &Server,
    logs: Arc<Logs>,
    options: RunOptions,
    quiet: bool,
) -> Result<(), Failure> {
    let mut stop = Stop::listen(options.input)?;
    let _etcd_lock = tokio::select! {
        lock = Box::pin(adopt(options.adoption, server)) => lock?,
        () = stop.requested() => return Ok(()),
    };
    // The ports are opened before the node, because a port in use is the most frequent mistake.
    let listeners = listen(server).await?;
    let mut sockets = Sockets::open(server.etcd.as_ref()).await?;
    let client = sockets.first_address.unwrap_or(server.listen);
    let addresses =
        Addresses::of(&listeners, client, &server.client_port_dialects).map_err(|error| {
            Failure::new(Exit::Failure, format!("cannot read the address of an open port: {error}"))
        })?;
    let source =
        OptionFuture::from(server.mirror.as_ref().map(|it| it.open())).await.transpose()?;
    let is_member = offline::is_member(&server.node.data_dir);
    let (node, config, security) = tokio::select! {
        opened = Box::pin(open(server, addresses.client)) => opened?,
        () = stop.requested() => return Ok(()),
    };
    stop.certificates.clone_from(&config.security.tls);
    super::adopt::warn_if_empty(server);
    let log = ProgressLog::default();
    let progress = |progress| log.write(progress);
    let importer = source.map(|source| Box::pin(NodeImporter::begin(source, &node, &progress)));
    let importer = OptionFuture::from(importer).await.transpose()?;

    let _audit_file = audit_file::start(server.audit_file.as_deref(), node.admin())?;
    let (begin_drain, drain) = oneshot::channel::<()>();
    let drain = async move {
        drain.await.ok();
    };
    let mut etcd = server.etcd.as_ref().map(|etcd| etcd.api.clone()).unwrap_or_default();
    etcd.election_timeout = Duration::from_millis(config.election_timeout_ms);
    etcd.has_peer_tls = config.security.tls.is_some();
    let etcd =
        move |server: &_| remex_etcd::protocols(server, etcd, remex_migrate::export::write_on_node);
    let mut ports: Vec<Port> = listeners.into_iter().map(Port::from).collect();
    let (mut http, mut announcing) = (http_config(&node, &config, logs, server), JoinSet::new());
    let _more_peers = sockets.attach(&mut ports, &node);
    if let Some(settings) = &server.etcd {
        http.tls = settings.server_tls(&security);
        announcing.spawn(super::etcd::log_ready(node.admin(), config.client_url.clone()));
    }
    let mut http = tokio::spawn(remex_http::serve_with(ports, http, etcd, drain));
    match options.greeting {
        _ if quiet => {}
        // Printing fails only if the parent process has closed standard output.
        Some(greeting) => drop(output::write(greeting.as_bytes())),
        None => announce(&mut announcing, &node, &config, is_member, &addresses),
    }
    if cfg!(debug_assertions) {
        tracing::info!(target: LOG_TARGET, "this is a slow debug build; {DEBUG_BUILD_REMEDY}");
    }
    let notifier = Notifier::ready(node.admin());
    let background = options.background.unwrap_or_else(|| Box::pin(future::pending()));
    let ended = tokio::select! {
        () = stop.requested() => Ok(()),
        fatal = node.failed() => return Err(not_running(server, fatal)),
        ended = &mut http => return Err(not_served(ended.map_err(io::Error::other).flatten())),
        Err(failure) = background => Err(failure),
        Some(failure) = OptionFuture::from(importer.map(|it| Box::pin(it.run()))) => Err(failure.into()),
    };
    tracing::info!(target: LOG_TARGET, "stopping the node");
    node.announce_stop();
    announcing.abort_all();
    notifier.stopping();
    drop(begin_drain);
    stop_in_time(node, http, stop, ended).await
}

/// Stops the node, and returns `ended` if that succeeds.
async fn stop_in_time(
    node: Node,
    http: JoinHandle<io::Result<()>>,
    mut stop: Stop,
    ended: Result<(), Failure>,
) -> Result<(), Failure> {
    tokio::select! {
        stopped = timeout(STOP_MAX, finish(node, http)) => match stopped {
            Ok(stopped) => {
                tracing::info!(target: LOG_TARGET, "stopped the node");
                stopped.map_err(failed).and(ended)
            }
            Err(_) => Err(Failure::new(Exit::Failure, "the node did not stop in time")
                .remedy("no acknowledged write is lost; the next start recovers the data")),
        },
        () = stop.requested() => Err(Failure::silent(Exit::Interrupted)),
    }
}

/// Takes over the data of etcd, if the node has any. Returns the lock on its database.
async fn adopt(adoption: Option<Adoption>, server: &Server) -> Result<Option<File>, Failure> {
    match adoption {
        Some(adoption) => super::adopt::run(&adoption, server).await,
        None => Ok(None),
    }
}

/// Starts the node, and returns it with its settings. `client` is the address of the open port for clients.
async fn open(
    server: &Server,
    client: SocketAddr,
) -> Result<(Node, Config, SecurityOptions), Failure> {
    let mut config = Config { security: secure::prepare(server).await?, ..server.node.clone() };
    config.client_url = server.advertise.clone().unwrap_or_else(|| client_url(client));
    // During the transition, clients without the CA must be able to follow a redirect.
    if config.security.tls.is_some() && !config.security.transition {
        config.client_url = config.client_url.replacen("http://", "https://", 1);
    }
    let mut security = server.security.options.clone();
    if let Some(etcd) = &server.etcd {
        for lockout in etcd.configure(&mut config, &mut security)? {
            tracing::warn!(target: LOG_TARGET, "{lockout}");
        }
        for remark in super::etcd::describe_old_lists(&config, &security) {
            tracing::warn!(target: LOG_TARGET, "{remark}");
        }
        if etcd.forces_new_cluster {
            force::remove_other_members(&config).await?;
        }
        member::update(etcd, &mut config)?;
    }
    if config.single_port {
        config.peer_listen = client;
    }
    secure::list_addresses(server, &config, &mut security);
    let (mut resolved, tls) = (config.clone(), config.security.tls.as_ref().map(|it| it.client()));
    join::resolve(&mut resolved, &server.join_urls, tls.clone()).await;
    let mut space = server.etcd.as_ref().map(|etcd| etcd.space).unwrap_or_default();
    space.expendable = Some(&remex_kube::EXPENDABLE_KEYS);
    let opened = Node::open_with_space(resolved, &security, space).await;
    if server.etcd.is_some() && matches!(opened, Err(OpenError::Removed(_))) {
        super::etcd::log_removal();
    }
    let mut node = opened.map_err(not_opened)?;
    node.set_object_storage(crate::s3::open);
    secure::warn_if_open(server, &config, &security);
    join::resolve_later(&mut node, &server.join_urls, tls.as_ref());
    Ok((node, config, security))
}

/// Returns the failure of a node that stopped by itself.
fn not_running(server: &Server, fatal: Fatal) -> Failure {
    if server.etcd.is_some() && matches!(fatal, Fatal::Removed(_)) {
        super::etcd::log_removal();
    }
    failed(fatal)
}

/// Returns the failure of an HTTP server that stopped by itself.
fn not_served(ended: io::Result<()>) -> Failure {
    let why = ended.map_or_else(|error| error.to_string(), |()| "the server stopped".to_owned());
    Failure::new(Exit::Failure, format!("cannot serve clients: {why}"))
}

/// Waits for the requests in progress, and shuts the node down.
async fn finish(node: Node, mut http: JoinHandle<io::Result<()>>) -> Result<(), Fatal> {
    let served = timeout(LAST_REQUESTS_MAX, &mut http).await;
    node.drain();
    let served = match served {
        Ok(served) => served,
        Err(_elapsed) => http.await,
    };
    if let Err(error) = served.map_err(io::Error::other).flatten() {
        tracing::warn!(target: LOG_TARGET, %error, "the HTTP server stopped with an error");
    }
    node.shutdown().await
}

fn http_config(node: &Node, config: &Config, logs: Arc<Logs>, server: &Server) -> ServerConfig {
    let peers = || Arc::new(PeerConnections(node.peer_port())) as Arc<dyn NonHttpProtocol>;
    ServerConfig {
        logs: Some(logs),
        tls: config
            .security
            .tls
            .clone()
            .map(|certificates| ServerTls { certificates, clients: server.security.clients }),
        peer_lookup: Some(look_up_peer),
        protocols: IMITATED_STORES.iter().map(|store| store.protocol).collect(),
        non_http: server.node.single_port.then(peers),
        options: Options {
            request_timeout_ms: server.request_timeout_ms,
            drain_timeout_ms: DRAIN_MAX_MS,
            allow_get_writes: server.allow_get_writes.iter().map(|it| it.protocol()).collect(),
            allow_hosts: server.allow_hosts.clone(),
            on_request: server.client_port_dialects.iter().map(|it| it.protocol()).collect(),
            ..Options::default()
        },
        ..ServerConfig::new(node.service(), node.admin())
    }
}

/// Opens the client port, and then the ports for the APIs of other stores (dialects). The URLs of etcd are [`Sockets`].
async fn listen(server: &Server) -> Result<Vec<Listener>, Failure> {
    let mut listeners = Vec::new();
    if server.etcd.is_none() {
        listeners.push(bind(server.listen, "clients", &Listen.to_string()).await?.into());
    }
    for &(dialect, address) in &server.dialects {
        let clients = format!("clients of {dialect}");
        let option = NodeOption::render_dialect(dialect.protocol().name, "=ADDR");
        let socket = bind(address, &clients, &option).await?;
        listeners.push(Listener { socket, protocol: Some(dialect.protocol()) });
    }
    Ok(listeners)
}
