//! Keeps a first node that has lost its data from serving a second cluster.
//!
//! Without `--join`, such a node cannot distinguish the loss from its first start. But its *former peers* keep connecting:
//! they pass its authentication, belong to another cluster, and expect a member with its name at its address.
//!
//! | this node | reaction to a former peer |
//! |---|---|
//! | has not created a cluster yet, or nothing was written to it | serves nothing until it has rejoined their cluster |
//! | has acknowledged writes | stops, keeps its data, and refuses to start: see [`second_cluster`] |
//!
//! Addresses get reused, so only a node that has created an empty cluster at its current address reacts, and only while it is
//! the only member. A restored, recovered, adopted or moved node never does.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use remex_model::{ClusterId, NodeId};
use remex_replica::{Damage, Damaged, Fatal, Step};
use remex_tls::Verified;

use super::joining::invitation::Invitations;
use super::local::{LocalNode, RunningReplica};
use super::pristine::Pristine;
use crate::config::timeouts::{ALIVE, FORMER_PEERS_WAIT};
use crate::disk::identity::Phase;
use crate::disk::second_cluster;
use crate::peers::protocol::handshake::{Handshake, Purpose};
use crate::shared::measurements::Measurements;
use crate::unpoisoned::lock;
use crate::{Config, OpenError};

/// Maximum number of addresses at which the node asks to rejoin.
const ADDRESSES_MAX: usize = 16;

/// A connection of a former peer is forgotten after this time.
const CONTACT_AGE_MAX: Duration = Duration::from_secs(60);

/// Returns whether the settings of a node without `--join` suggest that other nodes exist.
pub(crate) fn are_peers_likely(config: &Config) -> bool {
    let authenticates = config.security.tls.is_some() || config.security.peer_secret.is_some();
    // A shared port is open for the clients anyway.
    let is_open = !config.single_port && !config.peer_listen.ip().to_canonical().is_loopback();
    authenticates || is_open
}

/// Gives former peers the time to connect, before a new node creates a cluster. The listener must be running.
pub(crate) async fn wait_for_former_peers(local: &LocalNode) {
    tracing::info!("this node has no data; waiting briefly for members of an existing cluster");
    let mut changes = local.identity.subscribe();
    if local.identity.phase() == Phase::Fresh {
        tokio::time::timeout(FORMER_PEERS_WAIT, changes.changed()).await.ok();
    }
}

/// Recognizes former peers.
#[derive(Debug)]
pub(super) struct FormerCluster {
    local: Arc<LocalNode>,
    invitations: Arc<Invitations>,
    measurements: Arc<Measurements>,
    starts_alone: bool,
    /// The first former peer that has connected since this node has data, and when it did.
    first_contact: Mutex<Option<(NodeId, Instant)>>,
}

impl FormerCluster {
    pub(super) fn new(
        local: Arc<LocalNode>,
        invitations: Arc<Invitations>,
        measurements: Arc<Measurements>,
        config: &Config,
    ) -> Self {
        let starts_alone = config.join.is_empty() && !config.wait;
        Self { local, invitations, measurements, starts_alone, first_contact: Mutex::default() }
    }

    /// Reacts if an authenticated node that connects as a peer is a former peer.
    pub(super) fn note_peer(&self, remote: &Handshake, certificate: Option<&Verified>) {
        let Some(former) = remote.cluster else { return };
        if self.local.identity.cluster() == Some(former) || !self.is_expected(remote, certificate) {
            return;
        }
        if let Err(error) = self.react(remote, former) {
            tracing::warn!(reason = %error, "cannot store the former cluster of this node");
        }
    }

    /// Returns whether the other node looks for a member with the name of this node.
    fn is_expected(&self, remote: &Handshake, certificate: Option<&Verified>) -> bool {
        // A node that repairs its data asks any address for a snapshot.
        if remote.purpose != Purpose::Replicate {
            return false;
        }
        if let Some(name) = &remote.expected_name {
            return *name == self.local.member().name;
        }
        // An earlier release sends its handshake only after it has found the expected name in the certificate of this node.
        let tls = self.local.security.tls.as_ref();
        certificate.is_some() && tls.is_some_and(|tls| tls.node_name().is_some())
    }

    fn react(&self, remote: &Handshake, former: ClusterId) -> Result<(), OpenError> {
        let (identity, address) = (&self.local.identity, &remote.node.peer_address);
        let rejoining = Phase::Rejoining { cluster: former, addresses: vec![address.clone()] };
        let phase = identity.phase();
        if phase == Phase::Fresh && self.starts_alone {
            if identity.set_phase_if(&phase, rejoining)? {
                self.report_rejoin(remote);
            }
            return Ok(());
        }
        if let Phase::Rejoining { cluster, mut addresses } = phase.clone() {
            // The first former peer may fail before this node has rejoined.
            if cluster == former && !addresses.contains(address) && addresses.len() < ADDRESSES_MAX
            {
                addresses.push(address.clone());
                identity.set_phase_if(&phase, Phase::Rejoining { cluster, addresses })?;
            }
            return Ok(());
        }
        let Some(replica) = self.find_lone_replica(&phase) else { return Ok(()) };
        let pristine = Pristine::of(&replica.cluster.status);
        if pristine == Pristine::Yes && self.invitations.leave_cluster(&replica, rejoining) {
            self.report_rejoin(remote);
        }
        if pristine == Pristine::No && self.is_confirmed(remote.node.id) {
            return self.stop(&replica, remote);
        }
        // If the state is still unknown, the next attempt of the former peer decides.
        Ok(())
    }

    /// Returns the replica if this node has created its cluster alone at its current address, and is still alone.
    fn find_lone_replica(&self, phase: &Phase) -> Option<Arc<RunningReplica>> {
        let Phase::Member { initial_members, .. } = phase else { return None };
        let [creator] = &initial_members[..] else { return None };
        let replica = self.local.running_replica()?;
        let is_alone = replica.cluster.membership().len() == 1;
        (is_alone && creator.peer_address == self.local.peer_address).then_some(replica)
    }

    /// A member that has missed the removal of this name connects until it has caught up. So a node with data stops only for a
    /// second former peer, or for one that keeps connecting.
    fn is_confirmed(&self, peer: NodeId) -> bool {
        let mut contact = lock(&self.first_contact);
        contact.take_if(|(_, since)| since.elapsed() > CONTACT_AGE_MAX);
        let (first, since) = *contact.get_or_insert_with(|| (peer, Instant::now()));
        first != peer || since.elapsed() >= ALIVE
    }

    fn report_rejoin(&self, remote: &Handshake) {
        let detail = format!(
            "{} has no data of the member that {remote} expects here, so this node rejoins that \
             cluster under a new node id",
            self.local.directory.path().display()
        );
        self.measurements.report_repair(&Damage { part: Damaged::Log, detail });
    }

    /// Stops the node, even if the reason cannot be stored.
    fn stop(&self, replica: &RunningReplica, remote: &Handshake) -> Result<(), OpenError> {
        let (directory, own) = (&self.local.directory, replica.cluster.id);
        let peer = format!("{remote} at {}", remote.node.peer_address);
        let stored = second_cluster::write(directory, own, &peer);
        let reason = second_cluster::describe(directory.path(), own, &peer);
        replica.inbox.end(Step::Fail(Fatal::Conflict(reason)));
        stored
    }
}
