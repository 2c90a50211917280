//! `remex as etcd --adopt`: gives an [`Adoption`] the ports and the log of the node.

use std::fs::File;

use remex::Config;
use remex_migrate::adopt::{Adoption, PeerPorts};

use super::bind::bind;
use super::etcd::{EtcdSettings, sockets};
use super::settings::Server;
use super::{notify, secure};
use crate::failure::Failure;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::server::adopt";

/// Creates the data directory of the node if necessary. Returns a lock that keeps etcd from opening its database.
pub(super) async fn run(adoption: &Adoption, server: &Server) -> Result<Option<File>, Failure> {
    let etcd = server.etcd.as_ref().expect("only `remex as etcd` adopts");
    let start = adoption.begin().await?;
    if let Some(swap) = start.swap {
        let mut config = adoption.first_config(&server.node);
        config.name = config.name.or_else(|| swap.stored_name());
        let ports = open_ports(config, server, etcd).await?;
        // Without `READY`, a script that swaps one machine after the other would never reach the second one.
        Box::pin(swap.run(&server.node, ports, announce, notify::send_ready)).await?;
    }
    adoption.finish()?;
    Ok(start.lock)
}

pub(super) fn warn_if_empty(server: &Server) {
    if server.etcd.as_ref().is_some_and(|etcd| etcd.misses_data) {
        let path = server.node.data_dir.display();
        tracing::warn!(target: LOG_TARGET, %path, "--adopt has found no data of etcd, so this node starts empty; check the path and its mount");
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

/// Logs a line, and shows it as the status of the systemd service.
fn announce(text: &str) {
    tracing::info!(target: LOG_TARGET, "{text}");
    notify::send_progress(text);
}
