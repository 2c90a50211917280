//! Waits for the other members, and creates the data directory of the node.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use remex::Config;
use remex::offline::adoption::{Adopter, Decision, Origin};
use remex_etcd::import::{EtcdSnapshot, Importer, Progress};
use remex_input::lookup;

use super::{Adoption, FOLDER, Found};
use crate::server::bind::bind;
use crate::server::conversion::{create_snapshot, failed};
use crate::server::settings::Server;
use crate::server::{not_opened, notify, secure};
use crate::terminal::exit::Failure;

/// Pause between two rounds. A member that still runs etcd logs each of them.
const PAUSE: Duration = Duration::from_millis(300);

/// Interval at which a waiting node repeats its reason.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn run(adoption: &Adoption, found: Found, server: &Server) -> Result<(), Failure> {
    let Found { origin, state } = found;
    // The first swapped member must refuse, while the others still run etcd and have a quorum.
    let accepted_losses = match (&state, &server.etcd) {
        (Ok(_), Some(etcd)) => adoption.check_accounts(etcd)?,
        _ => Vec::new(),
    };
    let unfinished = adoption.first_config(&server.node).data_dir;
    let (mut adopter, scratch) =
        (open(origin, &unfinished, server).await?, unfinished.join("import"));
    remove(&scratch)?;
    let mut logged = (String::new(), Instant::now());
    loop {
        let reason = match adopter.ask().await.map_err(not_opened)? {
            Decision::Missing(members) => format!(
                "waiting until all voters run Remex with --adopt: {}; if one cannot start, start \
                 etcd again, and remove that member first",
                members.join(", ")
            ),
            Decision::Follow(name) => format!("waiting for {name}, which has the newest data"),
            Decision::Excluded(name) => return Err(excluded(adoption, &name)),
            Decision::Join(incarnation) => {
                tracing::info!("the cluster has adopted the data of etcd; this node fetches it");
                adopter.join(incarnation);
                break;
            }
            Decision::Create(founding) => {
                let converted =
                    Box::pin(convert(adoption, state?, &accepted_losses, &scratch, &server.node))
                        .await;
                let created = converted.and_then(|it| Ok(adopter.create(founding, &it)?));
                created.and(remove(&scratch))?;
                break;
            }
        };
        if reason != logged.0 || logged.1.elapsed() >= REMINDER_INTERVAL {
            announce(&reason);
            logged = (reason, Instant::now());
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(adopter.finish(&server.node.data_dir).await?)
}

/// Opens only the peer ports, so that clients are refused at once and use the members that still run etcd.
async fn open(origin: Origin, unfinished: &Path, server: &Server) -> Result<Adopter, Failure> {
    let etcd = server.etcd.as_ref().expect("only `remex as etcd` adopts");
    let stored = origin.members.iter().find(|(it, _)| it.id == origin.id && !it.name.is_empty());
    let mut config = Config {
        name: server.node.name.clone().or_else(|| stored.map(|(it, _)| it.name.clone())),
        data_dir: unfinished.to_owned(),
        security: secure::prepare(server).await?,
        client_url: server.advertise.clone().unwrap_or_default(),
        ..server.node.clone()
    };
    etcd.configure(&mut config, &mut server.security.options.clone())?;
    let mut sockets = Vec::new();
    for url in &etcd.peers {
        sockets.push(bind(url.address, "other nodes", "--listen-peer-urls").await?);
    }
    Adopter::open(&config, origin, sockets).map_err(not_opened)
}

/// Returns the path of a snapshot with the data.
async fn convert(
    adoption: &Adoption,
    state: EtcdSnapshot,
    accepted_losses: &[String],
    scratch: &Path,
    node: &Config,
) -> Result<PathBuf, Failure> {
    adoption.check_state(&state, node)?;
    announce("this member has the newest data of etcd, and converts it in a temporary node");
    let (needs, logged) = (state.needs(), Cell::new(Instant::now()));
    let progress = |progress| {
        if let Progress::Copying { keys, total } = progress
            && logged.get().elapsed() >= PROGRESS_INTERVAL
        {
            announce(&format!("converted {keys} of {total} keys"));
            logged.set(Instant::now());
        }
    };
    let fill = async |target| {
        let importer = Importer::copy(state, target, false, &progress).await.map_err(failed)?;
        importer.finish_without_gap().await.map_err(failed)
    };
    let (snapshot, summary) = Box::pin(create_snapshot(scratch, node, &needs, fill)).await?;
    for omission in &summary.accounts.omissions {
        tracing::warn!("{omission}");
    }
    if summary.accounts.omissions.len() > accepted_losses.len() {
        let cause = "the conversion has failed for the accounts above";
        return Err(adoption.refuse(cause).remedy("start Remex again, or start etcd"));
    }
    if let Some(Err(status)) = &summary.authentication {
        let cause = format!("Remex cannot enable its users: {}", status.message());
        return Err(adoption.refuse(cause).remedy("start etcd again, and correct the user root"));
    }
    let (keys, leases, users) = (summary.keys, summary.leases, summary.accounts.users);
    tracing::info!(keys, leases, users, revision = summary.revision, "converted the data of etcd");
    Ok(snapshot)
}

fn announce(text: &str) {
    tracing::info!("{text}");
    notify::send_ready(text);
}

fn remove(folder: &Path) -> Result<(), Failure> {
    if lookup::exists(folder)? { fs::remove_dir_all(folder).map_err(failed) } else { Ok(()) }
}

fn excluded(adoption: &Adoption, name: &str) -> Failure {
    let cause = format!("{name} runs Remex with the data of an earlier adoption");
    adoption.refuse(cause).remedy(format!(
        "to continue with the data of etcd, stop all members, and move {} away on each; to continue \
         with the data of {name}, start this node with an empty --data-dir and --wait",
        adoption.quote(FOLDER)
    ))
}
