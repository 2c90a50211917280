//! Internal to Remex: the members of another store with a Raft log become a cluster, with the same ids. See
//! `docs/explanation/decisions/019-adopting-etcd.md`.
//!
//! Each node asks all others for their offers. Once all voters have responded, the one with the newest log creates the
//! cluster from its data, and starts. The others learn this from its next response, start without data, and fetch a snapshot.
//!
//! Invariants:
//! - A node gets a new incarnation whenever its original data has changed. So a cluster that lists the incarnation of a voter
//!   has considered its present data.
//! - A data directory is prepared under another name. So it is complete once it exists, and an earlier crash has no effect.

mod agreement;
mod responder;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

use remex_model::{
    ClusterId, ErrorCode, Incarnation, Member, MemberRole, Membership, NodeId, Term,
};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use self::agreement::Offers;
use self::responder::Responder;
use super::{begin_log, install_state};
use crate::config::timeouts::PeerTimeouts;
pub use crate::disk::contents::ADOPTED;
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{if_exists, read_file, remove_folder, replace};
use crate::disk::identity::{Identity, Phase};
use crate::disk::peer_marks::PeerMarks;
use crate::disk::placement;
use crate::peers::protocol::authenticate::REFUSAL;
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::PeerRequest;
pub use crate::peers::protocol::response::Offer;
use crate::peers::protocol::response::PeerResponse;
use crate::{Config, OpenError};

/// A member of the other store, as its own files describe it.
// Exhaustive: only the program `remex` uses it, through a hidden module.
#[derive(Clone, Debug)]
pub struct Origin {
    pub cluster: ClusterId,
    pub id: NodeId,
    pub members: Vec<(Member, MemberRole)>,
    pub offer: Offer,
    /// A text that changes with the data.
    pub fingerprint: String,
}

/// The result of one round.
// Exhaustive: only the program `remex` uses it, through a hidden module.
#[derive(Debug)]
pub enum Decision {
    /// These voters have not responded, each for the given reason.
    Missing(Vec<String>),
    /// The member with this name will create the cluster.
    Follow(String),
    /// This node has the newest log.
    Create(Founding),
    /// The cluster exists, and lists this node with this incarnation.
    Join(Incarnation),
    /// The member with this name runs a cluster that has not considered the present data of this node.
    Excluded(String),
}

/// What the new cluster begins with.
#[derive(Debug)]
pub struct Founding {
    membership: Membership,
    /// Some clients ignore a member whose term is lower than an earlier one of the same cluster id.
    term: Term,
}

/// A node that takes part in an adoption. The other store must not change its data meanwhile.
#[derive(Debug)]
pub struct Adopter {
    origin: Origin,
    directory: Directory,
    identity: Identity,
    addresses: BTreeSet<String>,
    responder: Arc<Responder>,
    listeners: JoinSet<()>,
}

impl Adopter {
    /// Locks the unfinished data directory of `config`, and begins to respond to the other members.
    pub fn open(
        config: &Config,
        origin: Origin,
        sockets: Vec<TcpListener>,
    ) -> Result<Self, OpenError> {
        config.check()?;
        let directory = Directory::open_with(&config.data_dir, &placement::configured(config))?;
        let (path, fingerprint) = (directory.path(), origin.fingerprint.as_bytes());
        let mut identity =
            Identity { id: origin.id, ..Identity::new(config.node_name(), Phase::Fresh)? };
        let stored = if_exists(read_file(&path.join(ADOPTED)))
            .map_err(|source| OpenError::DataDir { path: path.join(ADOPTED), source })?;
        if stored.is_some_and(|stored| stored == fingerprint)
            && let Some(earlier) = directory.read_identity()?
        {
            identity.incarnation = earlier.incarnation;
        }
        directory.write_identity(&identity)?;
        directory.remove_engine()?;
        remove_folder(&directory.log())
            .and_then(|()| replace(path, ADOPTED, fingerprint))
            .map_err(|source| OpenError::DataDir { path: path.to_owned(), source })?;

        let address = config.peer_advertise.clone().unwrap_or_default();
        let member = identity.member(address, config.client_url.clone());
        let responder = Arc::new(Responder {
            handshake: Handshake::idle(Some(origin.cluster), member),
            security: config.security.clone(),
            timeouts: PeerTimeouts::of(config),
            offer: origin.offer,
        });
        let listeners = sockets.into_iter().map(|it| Arc::clone(&responder).run(it)).collect();
        let others = origin.members.iter().filter(|(member, _)| member.id != origin.id);
        let addresses = others.map(|(member, _)| member.peer_address.clone()).collect();
        Ok(Self { origin, directory, identity, addresses, responder, listeners })
    }

    /// Asks all other members once.
    pub async fn ask(&self) -> Result<Decision, OpenError> {
        let mut requests = JoinSet::new();
        for address in &self.addresses {
            let (local, address) = (Arc::clone(&self.responder), address.clone());
            requests.spawn(async move {
                let Responder { security, handshake, timeouts, .. } = &*local;
                let (request, limit) = (&PeerRequest::Adopt, timeouts.request);
                (send_request(security, handshake, &address, None, request, limit).await, address)
            });
        }
        let Responder { handshake, offer, security, .. } = &*self.responder;
        let (mut offers, mut failures) = (Offers::new(), BTreeMap::new());
        while let Some(Ok((result, address))) = requests.join_next().await {
            let reason = match result {
                Err(error) => explain(&error.source),
                Ok((remote, _)) if remote.cluster != handshake.cluster => {
                    "it runs without the data of this cluster".to_owned()
                }
                Ok((remote, PeerResponse::Offer(offer))) => {
                    offers.insert(remote.node.id, (remote.node, offer));
                    continue;
                }
                Ok((_, PeerResponse::Adopted(incarnation))) => {
                    return Ok(Decision::Join(incarnation));
                }
                Ok((remote, PeerResponse::Error(error))) if error.code == ErrorCode::Conflict => {
                    return Ok(Decision::Excluded(remote.node.name));
                }
                Ok(_) => "it is starting".to_owned(),
            };
            failures.insert(address, reason);
        }
        offers.insert(self.origin.id, (handshake.node.clone(), *offer));
        agreement::decide(&self.origin, &offers, &failures, security.tls.is_some())
    }

    /// Stores the first state of the cluster. Blocks the thread.
    pub fn create(&mut self, founding: Founding, snapshot: &Path) -> Result<(), OpenError> {
        let state =
            install_state(&self.directory, snapshot, founding.membership).map_err(|error| {
                let path = self.directory.path().display();
                OpenError::Recovery(format!(
                    "cannot store the data in {path}: {error}; check this disk"
                ))
            })?;
        begin_log(&self.directory, self.origin.cluster, self.origin.id, &state, founding.term)?;
        self.identity.has_log = true;
        Ok(())
    }

    /// Prepares a node that will fetch the state from the cluster.
    pub fn join(&mut self, incarnation: Incarnation) {
        self.identity.incarnation = incarnation;
    }

    /// After [`Adopter::create`] or [`Adopter::join`], closes the ports, and gives the data directory its final name.
    pub async fn finish(mut self, data_dir: &Path) -> Result<(), OpenError> {
        self.listeners.shutdown().await;
        let phase = Phase::Member { cluster: self.origin.cluster, initial_members: Vec::new() };
        self.directory.write_identity(&Identity { phase, ..self.identity })?;
        // At its first start, the node finds its own address in this file.
        let members = self.origin.members.into_iter().map(|(member, _)| member);
        let marks =
            PeerMarks { membership: Membership::initial(members).into(), ..PeerMarks::default() };
        marks
            .write(&self.directory)
            .and_then(|()| fs::rename(self.directory.path(), data_dir))
            .and_then(|()| File::open(data_dir.join(".."))?.sync_all())
            .map_err(|source| OpenError::DataDir { path: data_dir.to_owned(), source })
    }
}

/// Returns a reason that stays the same while the situation does, so that it is logged once.
fn explain(error: &io::Error) -> String {
    match remex_tls::explain_peer_failure(error, "this node", "that node") {
        Some(reason) => reason,
        None if error.to_string() == REFUSAL => "its security settings differ".to_owned(),
        None => {
            tracing::debug!(%error, "a member has not sent its offer");
            "Remex does not respond there".to_owned()
        }
    }
}
