//! The identity of this node while it runs: its ids, and its relation to a cluster.

use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard};

use remex_input::hint::Hint::Rejoin;
use remex_model::{ClusterId, Member};
use remex_replica::Fatal;
use tokio::sync::watch;

use crate::OpenError;
use crate::disk::data_directory::Directory;
use crate::disk::identity::{Identity, Phase};
use crate::unpoisoned::lock;

/// The cluster of this node. `members` are its initial members. The list is empty if the node joined later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JoinedCluster {
    pub(crate) cluster: ClusterId,
    pub(crate) members: Vec<Member>,
}

impl JoinedCluster {
    pub(super) fn of(phase: &Phase) -> Option<Self> {
        let Phase::Member { cluster, initial_members } = phase else { return None };
        Some(Self { cluster: *cluster, members: initial_members.clone() })
    }
}

/// The identity in memory. Each change reaches the disk first.
#[derive(Debug)]
pub(crate) struct StoredIdentity {
    directory: Arc<Directory>,
    current: Mutex<Identity>,
    /// A change wakes a node that waits to join a cluster.
    changes: watch::Sender<()>,
}

impl StoredIdentity {
    pub(super) fn new(directory: Arc<Directory>, identity: Identity) -> Self {
        Self { directory, current: Mutex::new(identity), changes: watch::Sender::new(()) }
    }

    pub(super) fn lock(&self) -> IdentityGuard<'_> {
        IdentityGuard { stored: self, current: lock(&self.current) }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub(crate) fn phase(&self) -> Phase {
        self.lock().phase.clone()
    }

    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.lock().phase.cluster()
    }

    /// Returns the cluster of this node.
    pub(crate) fn joined_cluster(&self) -> Option<JoinedCluster> {
        JoinedCluster::of(&self.lock().phase)
    }

    pub(crate) fn has_log(&self) -> bool {
        self.lock().has_log
    }

    /// Returns the nodes that have joined as voters under ids that the cluster had reserved for them.
    pub(crate) fn claims(&self) -> Vec<Member> {
        self.lock().claims.clone()
    }

    /// Stores in the identity file that the log exists.
    pub(crate) fn record_log(&self) -> Result<(), OpenError> {
        let mut identity = self.lock();
        if identity.has_log {
            return Ok(());
        }
        let next = Identity { has_log: true, ..identity.clone() };
        identity.write(next)
    }

    /// Changes the relation of this node to a cluster from `from` to `to`. Returns false if it is no longer
    /// `from`, because the request of another node has changed it.
    pub(super) fn set_phase_if(&self, from: &Phase, to: Phase) -> Result<bool, OpenError> {
        let mut identity = self.lock();
        if identity.phase != *from {
            return Ok(false);
        }
        identity.set_phase(to).map(|()| true)
    }

    /// Stores that the node was removed from its cluster. Returns the reason why the node stops.
    pub(crate) fn record_removal(&self, reason: &str) -> Fatal {
        let mut identity = self.lock();
        let stored = match identity.phase.cluster() {
            Some(cluster) => identity.set_phase(Phase::Removed { cluster }),
            None => Ok(()),
        };
        match stored {
            Ok(()) => Fatal::Removed(format!("{reason}; {Rejoin}")),
            Err(error) => Fatal::Failed(error.to_string()),
        }
    }

    /// Gives the node a new node id, and its data directory a new random number. A removed node needs them to
    /// join a cluster again. So does a node without its log, because it has forgotten its votes. The old log
    /// and engine move to quarantine when the node joins.
    pub(crate) fn reset(&self, phase: Phase) -> Result<(), OpenError> {
        let mut identity = self.lock();
        let next = Identity::new(identity.name.clone(), phase)?;
        identity.write(next)
    }
}

/// Lets a caller check and change the identity in one step.
pub(super) struct IdentityGuard<'a> {
    stored: &'a StoredIdentity,
    current: MutexGuard<'a, Identity>,
}

impl Deref for IdentityGuard<'_> {
    type Target = Identity;

    fn deref(&self) -> &Identity {
        &self.current
    }
}

impl IdentityGuard<'_> {
    /// Replaces the identity of this node, first on disk and then in memory.
    pub(super) fn write(&mut self, next: Identity) -> Result<(), OpenError> {
        self.stored.directory.write_identity(&next)?;
        *self.current = next;
        self.stored.changes.send_replace(());
        Ok(())
    }

    pub(super) fn set_phase(&mut self, phase: Phase) -> Result<(), OpenError> {
        let mut next = self.current.clone();
        if phase.any_cluster() != next.phase.any_cluster() {
            // The field `claims` lists nodes of the cluster that this node has left.
            next.claims.clear();
        }
        self.write(Identity { phase, ..next })
    }
}
