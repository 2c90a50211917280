//! Starts a node and its HTTP server, and stops both.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::OptionFuture;
use remex::backup::OpenObjectStorage;
use remex::{Config, Fatal, Node, OpenError, SecurityOptions, offline};
use remex_dialects::IMITATED_STORES;
use remex_http::{Listener, LogControl, NonHttpProtocol, Options, Port, ServerConfig, ServerTls};
use remex_input::hint::NodeOption::{self, Listen};
use remex_migrate::adopt::Adoption;
use remex_migrate::import::{Link, NodeImporter, ProgressLog};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::addresses::{Addresses, client_url};
use crate::bind::bind;
use crate::etcd::sockets::Sockets;
use crate::etcd::{force, member};
use crate::failure::{Failure, FailureKind};
use crate::notify::Notifier;
use crate::peers::{PeerConnections, look_up_peer};
use crate::process::{Process, Serving};
use crate::settings::Server;
use crate::{audit_file, join, secure};

/// Log filters of users contain this name, so it does not follow the module.
pub const LOG_TARGET: &str = "remex::commands::serve";

/// Time limit for requests in progress after a request to stop: the default limit of a request.
const DRAIN_MAX_MS: u64 = 5_000;
/// Time in which a stopping node still executes the requests that clients have sent before they learned of the stop. Clients of
/// etcd do not repeat a refused write.
const LAST_REQUESTS_MAX: Duration = Duration::from_secs(2);
/// Time limit of the whole shutdown.
const STOP_MAX: Duration = Duration::from_millis(9_500);

/// What a node needs beside its settings.
#[expect(missing_debug_implementations, reason = "the link to etcd contains a password")]
pub struct Resources {
    /// The data of etcd that the node takes over before it starts.
    pub adoption: Option<Adoption>,
    /// The link to the etcd of [`Server::mirror`], and its URLs for messages.
    pub mirrored: Option<(Link, String)>,
    /// Lets the API change the log level.
    pub logs: Arc<dyn LogControl>,
    /// Opens the buckets for backups in S3.
    pub open_object_storage: OpenObjectStorage,
}

/// Runs a node until it fails, or until `process` stops it.
pub async fn serve(
    server: &Server,
    resources: Resources,
    process: &mut impl Process,
) -> Result<(), Failure> {
    let _etcd_lock = tokio::select! {
        lock = Box::pin(adopt(resources.adoption, server)) => lock?,
        () = process.stop_requested() => return Ok(()),
    };
    // The ports are opened before the node, because a port in use is the most frequent mistake.
    let listeners = listen(server).await?;
    let mut sockets = Sockets::open(server.etcd.as_ref()).await?;
    let client = sockets.first_address.unwrap_or(server.listen);
    let addresses =
        Addresses::of(&listeners, client, &server.client_port_dialects).map_err(|error| {
            Failure::other(format!("cannot read the address of an open port: {error}"))
        })?;
    let was_member = offline::is_member(&server.node.data_dir);
    let (node, config, security) = tokio::select! {
        opened = Box::pin(open(server, addresses.client, resources.open_object_storage)) => opened?,
        () = process.stop_requested() => return Ok(()),
    };
    process.reload_on_hangup(config.security.tls.clone());
    super::adopt::warn_if_empty(server);
    let log = ProgressLog::default();
    let progress = |progress| log.write(progress);
    let importer =
        resources.mirrored.map(|source| Box::pin(NodeImporter::begin(source, &node, &progress)));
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
    let mut http = http_config(&node, &config, resources.logs, server);
    let mut readiness = None;
    let _more_peers = sockets.attach(&mut ports, &node);
    if let Some(settings) = &server.etcd {
        http.tls = settings.server_tls(&security);
        readiness = Some(super::etcd::wait_until_ready(&node, config.client_url.clone()));
        settings.create_member_folder(&config.data_dir);
    }
    let mut http = tokio::spawn(remex_http::serve_with(ports, http, etcd, drain));
    let notifier = Notifier::start(node.admin(), OptionFuture::from(readiness).map(drop));
    let serving = Serving { node: &node, config: &config, addresses: &addresses, was_member };
    let ended = tokio::select! {
        () = process.while_serving(serving) => Ok(()),
        fatal = node.failed() => return Err(not_running(server, fatal)),
        ended = &mut http => return Err(not_served(ended.map_err(io::Error::other).flatten())),
        Some(failure) = OptionFuture::from(importer.map(|it| Box::pin(it.run()))) => Err(failure.into()),
    };
    tracing::info!(target: LOG_TARGET, "stopping the node");
    node.announce_stop();
    notifier.stopping();
    drop(begin_drain);
    stop_in_time(node, http, process, ended).await
}

/// Stops the node, and returns `ended` if that succeeds.
async fn stop_in_time(
    node: Node,
    http: JoinHandle<io::Result<()>>,
    process: &mut impl Process,
    ended: Result<(), Failure>,
) -> Result<(), Failure> {
    tokio::select! {
        stopped = timeout(STOP_MAX, finish(node, http)) => match stopped {
            Ok(stopped) => {
                tracing::info!(target: LOG_TARGET, "stopped the node");
                stopped.map_err(Failure::from).and(ended)
            }
            Err(_) => Err(Failure::other("the node did not stop in time")
                .remedy("no acknowledged write is lost; the next start recovers the data")),
        },
        () = process.stop_requested() => Err(Failure::new(FailureKind::Interrupted, "")),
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
    open_object_storage: OpenObjectStorage,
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
    let mut node = opened?;
    node.set_object_storage(open_object_storage);
    secure::warn_if_open(server, &config, &security);
    join::resolve_later(&mut node, &server.join_urls, tls.as_ref());
    Ok((node, config, security))
}

/// Returns the failure of a node that stopped by itself.
fn not_running(server: &Server, fatal: Fatal) -> Failure {
    if server.etcd.is_some() && matches!(fatal, Fatal::Removed(_)) {
        super::etcd::log_removal();
    }
    fatal.into()
}

/// Returns the failure of an HTTP server that stopped by itself.
fn not_served(ended: io::Result<()>) -> Failure {
    let why = ended.map_or_else(|error| error.to_string(), |()| "the server stopped".to_owned());
    Failure::other(format!("cannot serve clients: {why}"))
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

fn http_config(
    node: &Node,
    config: &Config,
    logs: Arc<dyn LogControl>,
    server: &Server,
) -> ServerConfig {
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
