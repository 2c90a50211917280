//! `remex as etcd --adopt`: gives an [`Adoption`] the ports, the signals and the output of the process.

use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use remex::Config;
use remex_migrate::adopt::{Adoption, PeerPorts, Progress, Rehearsal};
use tokio::runtime::Builder;

use super::bind::bind;
use super::etcd::{EtcdSettings, sockets};
use super::settings::Server;
use super::{notify, secure};
use crate::stop::{Input, Stop};
use crate::terminal::exit::Failure;
use crate::terminal::output;

/// Creates the data directory of the node if necessary. Returns a lock that keeps etcd from opening its database.
pub(super) async fn run(adoption: &Adoption, server: &Server) -> Result<Option<File>, Failure> {
    let etcd = server.etcd.as_ref().expect("only `remex as etcd` adopts");
    let start = adoption.begin(etcd.accepts_account_loss).await?;
    if let Some(swap) = start.swap {
        let mut config = adoption.first_config(&server.node);
        config.name = config.name.or_else(|| swap.stored_name());
        let ports = open_ports(config, server, etcd).await?;
        Box::pin(swap.run(&server.node, ports, announce)).await?;
    }
    adoption.finish()?;
    Ok(start.lock)
}

pub(super) fn warn_if_empty(server: &Server) {
    if server.etcd.as_ref().is_some_and(|etcd| etcd.misses_data) {
        let path = server.node.data_dir.display();
        tracing::warn!(%path, "--adopt has found no data of etcd, so this node starts empty; check the path and its mount");
    }
}

/// Opens only the peer ports, so that clients are refused at once and use the members that still run etcd.
async fn open_ports(
    mut config: Config,
    server: &Server,
    etcd: &EtcdSettings,
) -> Result<PeerPorts, Failure> {
    // After the swap, etcd cannot start again, so a port in use must show now.
    sockets::check(etcd, false).into_iter().collect::<Result<(), _>>()?;
    config.security = secure::prepare(server).await?;
    config.client_url = server.advertise.clone().unwrap_or_default();
    etcd.configure(&mut config, &mut server.security.options.clone())?;
    let mut sockets = Vec::new();
    for url in &etcd.peers {
        sockets.push(bind(url.address, "other nodes", "--listen-peer-urls").await?);
    }
    Ok(PeerPorts { config, sockets })
}

/// Logs a line, and shows it as the status of the systemd service. That also ends the start of the service, which
/// would otherwise last until the other members are swapped.
fn announce(text: &str) {
    tracing::info!("{text}");
    notify::send_ready(text);
}

/// Describes what [`run`] would do, or returns its error.
pub(super) fn rehearse(
    adoption: &Adoption,
    node: &Config,
    etcd: &EtcdSettings,
    kind: Rehearsal,
) -> Result<Vec<String>, Failure> {
    let accepts_account_loss = etcd.accepts_account_loss;
    let listeners: Vec<_> = etcd.peers.iter().map(|url| url.address).collect();
    until_stopped(|is_canceled| {
        let progress = Progress::new(output::note, is_canceled);
        Ok(adoption.rehearse(node, &listeners, accepts_account_loss, kind, progress)?)
    })
}

/// Runs `work` in a thread, while this one listens for signals. A signal only sets the flag that `work` gets, and does
/// not end the process, so that `work` can delete its files.
fn until_stopped<T: Send>(
    work: impl FnOnce(Arc<AtomicBool>) -> Result<T, Failure> + Send,
) -> Result<T, Failure> {
    let runtime = crate::runtime::build(Builder::new_current_thread().enable_all())?;
    let is_canceled = Arc::new(AtomicBool::new(false));
    let mut stop = runtime.block_on(async { Stop::listen(Input::Ignored) })?;
    let (finished, mut has_finished) = tokio::sync::oneshot::channel::<()>();
    std::thread::scope(|scope| {
        let worker = scope.spawn(|| {
            // Dropping the sender ends the wait below, also after a panic.
            let _finished = finished;
            work(Arc::clone(&is_canceled))
        });
        runtime.block_on(async {
            tokio::select! {
                _ = &mut has_finished => {}
                () = stop.requested() => is_canceled.store(true, Ordering::Relaxed),
            }
        });
        worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
