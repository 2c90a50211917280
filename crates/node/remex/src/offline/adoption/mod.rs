//! Internal to Remex: the members of another store with a Raft log, such as etcd, become a cluster with the same ids.
//! See `docs/explanation/decisions/019-adopting-etcd.md`.
//!
//! This module has the parts that need the peer protocol or the data directory. `remex-migrate` makes all decisions.
//!
//! At the *swap*, each member stops the other store and starts Remex, which drives an [`Adopter`] through these steps:
//!
//! 1. The node converts its own copy of the data ([`Conversion`]). It can do most of this long before the swap.
//! 2. It asks all others about their logs and their data ([`Adopter::ask`]).
//! 3. Once all voters have responded, one member of the majority creates the cluster from its data, and starts. That
//!    data is the *first state* of the cluster.
//! 4. The others learn this from its next response, and fetch the revisions that they lack ([`Adopter::catch_up`]). A
//!    node that cannot do so starts without data, and fetches a snapshot.
//!
//! Invariants:
//! - A node gets a new *incarnation*, the random number that identifies its data directory, whenever its original data
//!   has changed. So a cluster that lists the incarnation of a voter has considered its present data.
//! - A data directory is prepared under another name. So it is complete once it exists, and an earlier crash has no effect.
//! - Only a running node sends the first state, so the cluster has only one. A node uses it only if its keys have the
//!   same [`KeySum`].

mod catch_up;
mod conversion;
mod key_sum;
mod responder;
mod space;
mod unfinished;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread;

use bytes::Bytes;
use remex_model::{
    ClusterId, ErrorCode, Incarnation, Index, Member, MemberRole, Membership, NodeId, Term,
};
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::task::JoinSet;

pub use self::conversion::{Conversion, SmallTables};
pub use self::key_sum::{KeySum, Summand, mix};
use self::responder::Responder;
pub use self::space::{DiskNeed, available_bytes};
pub use self::unfinished::Unfinished;
use super::{begin_log, last_applied};
use crate::config::timeouts::PeerTimeouts;
use crate::disk::comparison::COMPARISON;
pub use crate::disk::comparison::Comparison;
pub use crate::disk::contents::ADOPTED;
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{add_checksum, replace};
use crate::disk::identity::{Identity, Phase};
use crate::disk::names::FIRST_STATE;
use crate::disk::peer_marks::PeerMarks;
use crate::disk::random;
use crate::peers::protocol::client::{RequestError, send_request};
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::refusal::Refusal;
use crate::peers::protocol::request::PeerRequest;
pub use crate::peers::protocol::response::Offer;
use crate::peers::protocol::response::PeerResponse;
use crate::unpoisoned::lock;
use crate::{Config, OpenError};

/// The result of asking one member for its offer.
#[derive(Debug)]
struct Reply {
    address: String,
    result: Result<(Handshake, PeerResponse), RequestError>,
}

/// A member of the other store, as its own files describe it.
// Exhaustive: only the program `remex` uses it, through a hidden module.
#[derive(Clone, Debug)]
pub struct Origin {
    pub cluster: ClusterId,
    pub id: NodeId,
    /// All members, including this one.
    pub members: Vec<(Member, MemberRole)>,
    pub offer: Offer,
    /// A text that changes with the data. It shows whether the other store has run since an earlier attempt.
    pub fingerprint: String,
}

/// Responds to the other members while a node waits for them.
pub trait DescribeData: std::fmt::Debug + Send + Sync {
    /// Describes the data of this member. The question is empty in the first request of a round. Must not block.
    fn describe(&self, question: &[u8]) -> Bytes;
}

/// What a member responds to [`Adopter::ask`].
// Exhaustive: only `remex-migrate` uses it, through a hidden module.
#[derive(Debug)]
pub enum Response {
    /// The node waits for the adoption too, and has sent the result of [`DescribeData::describe`].
    Data(Member, Bytes),
    /// The node waits with a release up to 0.5, which only says how far its log reaches.
    Offer(Member, Offer),
    /// The cluster exists, and lists this node with this incarnation.
    Adopted(Incarnation),
    /// The member with this name runs a cluster that lacks this node, or has this voter with another incarnation.
    Excluded(String),
    /// The member takes no part yet, for this reason.
    Absent(String),
}

/// The responses to one round of requests, in the order of their arrival.
#[derive(Debug)]
pub struct Responses {
    cluster: ClusterId,
    replies: JoinSet<Reply>,
}

impl Responses {
    /// Returns the next response with the peer address of its member.
    pub async fn receive(&mut self) -> Option<(String, Response)> {
        let Reply { address, result } = self.replies.join_next().await?.ok()?;
        let response = match result {
            Err(error) => Response::Absent(explain(&error.source)),
            Ok((remote, _)) if remote.cluster != Some(self.cluster) => {
                Response::Absent("it runs without the data of this cluster".to_owned())
            }
            Ok((remote, PeerResponse::AdoptedData(data))) => Response::Data(remote.node, data),
            Ok((remote, PeerResponse::Offer(offer))) => Response::Offer(remote.node, offer),
            Ok((_, PeerResponse::Adopted(incarnation))) => Response::Adopted(incarnation),
            Ok((remote, PeerResponse::Error(error))) if error.code == ErrorCode::Conflict => {
                Response::Excluded(remote.node.name)
            }
            Ok(_) => Response::Absent("it is starting".to_owned()),
        };
        Some((address, response))
    }
}

/// What the new cluster begins with, apart from its data.
// Exhaustive: only `remex-migrate` uses it, through a hidden module.
#[derive(Debug)]
pub struct Founding {
    pub membership: Membership,
    /// The term and the index of the entry after which the log begins.
    pub term: Term,
    pub index: Index,
}

/// Returns an incarnation for a member that will join later.
pub fn new_incarnation() -> Result<Incarnation, OpenError> {
    random::id().map(Incarnation)
}

/// A node that takes part in an adoption. The other store must not change its data meanwhile.
#[derive(Debug)]
pub struct Adopter {
    origin: Origin,
    directory: Directory,
    identity: Identity,
    /// The peer addresses of the other members.
    addresses: BTreeSet<String>,
    responder: Arc<Responder>,
    /// The tasks that run `responder`, one for each port.
    listeners: JoinSet<()>,
}

impl Adopter {
    /// Locks the unfinished data directory of `config`, and begins to respond to the other members.
    /// `config.data_dir` is the temporary name of the directory, and `finish` gets the final one.
    pub fn open(
        config: &Config,
        origin: Origin,
        data: Arc<dyn DescribeData>,
        sockets: Vec<TcpListener>,
    ) -> Result<Self, OpenError> {
        let Unfinished { directory, identity } = Unfinished::open(config, &origin)?;
        let address = config.peer_advertise.clone().unwrap_or_default();
        let member = identity.member(address, config.client_url.clone());
        let responder = Arc::new(Responder {
            handshake: Handshake::idle(Some(origin.cluster), member),
            security: config.security.clone(),
            timeouts: PeerTimeouts::of(config),
            data,
            not_yet_seen: Mutex::new(origin.members.iter().map(|(member, _)| member.id).collect()),
            newcomer: Notify::new(),
        });
        let mut listeners = JoinSet::new();
        for socket in sockets {
            listeners.spawn(Arc::clone(&responder).run(socket));
        }
        let others = origin.members.iter().filter(|(member, _)| member.id != origin.id);
        let addresses = others.map(|(member, _)| member.peer_address.clone()).collect();
        Ok(Self { origin, directory, identity, addresses, responder, listeners })
    }

    /// Sends a request to several members at the same time.
    fn send(&self, addresses: &BTreeSet<String>, request: &PeerRequest) -> Responses {
        let mut requests = JoinSet::new();
        for address in addresses {
            let local = Arc::clone(&self.responder);
            let address = address.clone();
            let request = request.clone();
            requests.spawn(async move {
                let Responder { security, handshake, timeouts, .. } = &*local;
                let result =
                    send_request(security, handshake, &address, None, &request, timeouts.request)
                        .await;
                Reply { address, result }
            });
        }
        Responses { cluster: self.origin.cluster, replies: requests }
    }

    /// Asks all other members once.
    pub fn ask(&self) -> Responses {
        self.send(&self.addresses, &PeerRequest::Adopt)
    }

    /// Returns whether a member has reached the peer port of this node.
    pub fn was_contacted_by(&self, id: NodeId) -> bool {
        !lock(&self.responder.not_yet_seen).contains(&id)
    }

    /// Sends a question to members that have responded with [`Response::Data`].
    pub fn ask_about_data(&self, addresses: &BTreeSet<String>, question: Bytes) -> Responses {
        self.send(addresses, &PeerRequest::Compare(question))
    }

    /// Returns this node as the other members see it.
    pub fn member(&self) -> &Member {
        &self.responder.handshake.node
    }

    /// Returns the member of the other store whose place this node takes.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Returns whether the members use TLS between each other.
    pub fn has_tls(&self) -> bool {
        self.responder.security.tls.is_some()
    }

    /// Waits until a member asks this node for the first time. The next round can then have another result.
    pub async fn wait_for_newcomer(&self) {
        self.responder.newcomer.notified().await;
    }

    /// Returns the folder for the [`Conversion`].
    pub fn engine(&self) -> PathBuf {
        self.directory.engine()
    }

    /// After [`Response::Adopted`], completes a conversion with the help of any member that runs.
    ///
    /// This writes to the disk on the thread of the caller. Call it outside of the workers of the runtime, which must keep
    /// responding to the other members.
    pub async fn catch_up(&self, conversion: &mut Conversion) -> io::Result<()> {
        self.try_running(async |address| catch_up::run(&self.responder, &address, conversion).await)
            .await
    }

    /// After [`Response::Adopted`], fetches the comparison on which the creator of the cluster has relied.
    pub async fn fetch_comparison(&self) -> io::Result<Comparison> {
        let fetching = self.try_running(async |address| {
            catch_up::fetch(&self.responder, &address, PeerRequest::Comparison).await
        });
        Ok(Comparison::parse(&fetching.await?))
    }

    /// Calls `attempt` with the address of each member that runs, until it succeeds.
    async fn try_running<T>(
        &self,
        mut attempt: impl AsyncFnMut(String) -> io::Result<T>,
    ) -> io::Result<T> {
        // A silent member would delay all attempts after it, so those that respond first are tried first.
        let mut responses = self.ask();
        let mut last_error = io::Error::other("no member responds");
        while let Some((address, response)) = responses.receive().await {
            if !matches!(response, Response::Adopted(_)) {
                continue;
            }
            match attempt(address).await {
                Ok(result) => return Ok(result),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    /// Keeps the comparison for `remex doctor`, and for the members that finish later. Blocks the thread.
    pub fn store_comparison(&self, comparison: &Comparison) -> Result<(), OpenError> {
        let path = self.directory.path();
        replace(path, COMPARISON, comparison.to_text().as_bytes())
            .map_err(|source| OpenError::DataDir { path: path.to_owned(), source })
    }

    /// Makes a complete conversion the data of this node. Blocks the thread.
    pub fn store(&mut self, mut conversion: Conversion) -> Result<(), OpenError> {
        let first = conversion.first.take().expect("the conversion is complete");
        let mut content = first.to_bytes().to_vec();
        add_checksum(&mut content);
        let path = self.directory.path();
        let failed = |source| OpenError::DataDir { path: path.to_owned(), source };
        let Origin { cluster, id, .. } = self.origin;
        let last = last_applied(&conversion.state);
        let create_log = || begin_log(&self.directory, cluster, id, last, first.tables.term);
        // Clients wait for each sync, so those of the log and the engine overlap. Their order does not matter, because
        // the directory counts only after `finish`.
        thread::scope(|scope| {
            let log = thread::Builder::new().spawn_scoped(scope, create_log).map_err(failed)?;
            conversion.flush().map_err(failed)?;
            // The running node sends this file to the members that finish later. Its own state has moved on by then.
            replace(path, FIRST_STATE, &content).map_err(failed)?;
            log.join().unwrap_or_else(|panic| resume_unwind(panic))
        })?;
        self.identity.has_log = true;
        Ok(())
    }

    /// Takes the incarnation under which the cluster lists this node. For a learner that has not taken part, the
    /// creator of the cluster has chosen it.
    pub fn join(&mut self, incarnation: Incarnation) {
        self.identity.incarnation = incarnation;
    }

    /// Closes the ports, and gives the data directory its final name. Without [`Adopter::store`], the node will fetch a
    /// snapshot.
    pub async fn finish(mut self, data_dir: &Path) -> Result<(), OpenError> {
        // The node will listen on the same ports.
        self.listeners.shutdown().await;
        // Without `store`, the engine has a conversion that is incomplete, or differs from the data of the cluster.
        if !self.identity.has_log {
            self.directory.remove_engine()?;
        }
        // As for a node that joins, the list is empty: the membership comes from the converted state or from a snapshot.
        let phase = Phase::Member { cluster: self.origin.cluster, initial_members: Vec::new() };
        self.directory.write_identity(&Identity { phase, ..self.identity })?;
        // At its first start, the node finds its own address in this file.
        let members = self.origin.members.into_iter().map(|(member, _)| member);
        let marks =
            PeerMarks { membership: Membership::initial(members).into(), ..PeerMarks::default() };
        let failed = |source| OpenError::DataDir { path: data_dir.to_owned(), source };
        marks.write(&self.directory).map_err(failed)?;
        // The rename comes last, because the next start takes a directory with this name for complete.
        fs::rename(self.directory.path(), data_dir).map_err(failed)?;
        // It survives a power failure only after a sync of the parent.
        let parent = File::open(data_dir.join("..")).map_err(failed)?;
        parent.sync_all().map_err(failed)
    }
}

/// Explains why a member has not responded. The text stays the same while the situation does, so that it is logged once.
fn explain(error: &io::Error) -> String {
    match remex_tls::explain_peer_failure(error, "this node", "that node") {
        Some(reason) => reason,
        None if Refusal::is_authentication(error) => "its security settings differ".to_owned(),
        None if matches!(error.get_ref(), Some(cause) if cause.is::<Refusal>()) => {
            error.to_string()
        }
        None => {
            tracing::debug!(%error, "a member has not sent its offer");
            "Remex does not respond there".to_owned()
        }
    }
}
