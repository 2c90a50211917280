//! Creates a cluster of one node from the readable part of a damaged data directory.
//!
//! [`Salvaged::read`] builds the state in a temporary folder, so that the operator sees the real losses before anything
//! changes. [`Salvaged::install`] then continues like a [recovery](super::recover()).

mod rebuilt;
mod report;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use remex_input::lookup;
use remex_log::{FileDisk, SalvagedLog};
use remex_model::{ClusterId, Index, Member, Membership, NodeId, Term};

use self::rebuilt::Rebuilt;
pub use self::report::Report;
use super::recover::{begin, create_workspace, finish, not_recovered, store_snapshot};
use super::survivor::{Replayed, Survivor, check_is_node};
use super::workspace::Workspace;
use super::{NewCluster, is_recovering};
use crate::OpenError;
use crate::disk::applied_file::AppliedFile;
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::if_exists;
use crate::disk::identity::{Identity, Phase};
use crate::disk::peer_marks::PeerMarks;
use crate::disk::quarantine::{LOSSES, describe_failure, keep_file, salvage_hint, store_file};
use crate::disk::replica_storage::pending_in;
use crate::replica::rebuild::{Failure, examine_engine};

/// Reads all files of the engine of a stopped node. [`inspect`](super::inspect) reads only those that it needs.
///
/// # Errors
/// Returns an error that names the remedy if a file is damaged.
pub fn check_engine(data_dir: &Path) -> Result<(), OpenError> {
    let directory = Directory::open_read_only(data_dir)?;
    // The snapshot will replace the engine.
    if pending_in(&directory.snapshots()).is_some() {
        return Ok(());
    }
    let workspace = Workspace::temporary(data_dir)?;
    match examine_engine(workspace.open_engine(&directory.engine())) {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(damage)) => Err(damaged(&directory, &damage)),
        Err(error) => Err(not_recovered(data_dir, &error)),
    }
}

pub(super) fn damaged(directory: &Directory, damage: &dyn std::fmt::Display) -> OpenError {
    OpenError::Recovery(format!(
        "cannot read {}: {damage}. Nothing was changed. A start repairs the node if that loses no \
         data; otherwise {}",
        directory.path().display(),
        salvage_hint(directory.path())
    ))
}

/// The readable data of a stopped node. It keeps the data directory locked.
pub struct Salvaged {
    /// What is missing.
    pub report: Report,
    replayed: Replayed,
    /// The replacement for an unreadable identity.
    new_identity: Option<Identity>,
    workspace: Workspace,
    directory: Directory,
}

impl std::fmt::Debug for Salvaged {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Salvaged").field("report", &self.report).finish_non_exhaustive()
    }
}

impl Salvaged {
    /// Reads a data directory without changing its data. Returns `None` if a recovery of it was interrupted.
    ///
    /// # Errors
    /// Returns an error if the directory is in use or has no data of a member, or if the disk has no space for a copy.
    pub fn read(data_dir: &Path) -> Result<Option<Self>, OpenError> {
        if is_recovering(data_dir)? {
            return Ok(None);
        }
        if !lookup::exists(&data_dir.join("places"))? {
            check_is_node(data_dir)?;
        }
        let directory = Directory::open_damaged(data_dir)?;
        let identity = match directory.read_identity() {
            Err(OpenError::Identity(_)) => None,
            read => read?,
        };
        let workspace = create_workspace(&directory)?;
        let salvaged = Self::build(directory, workspace, identity).map_err(|error| {
            let path = data_dir.display();
            let error = describe_failure(data_dir, &error);
            OpenError::Recovery(format!("cannot salvage {path}: {error}; nothing was changed"))
        })?;
        Ok(Some(salvaged))
    }

    fn build(
        directory: Directory,
        workspace: Workspace,
        identity: Option<Identity>,
    ) -> Result<Self, Failure> {
        let disk = if_exists(FileDisk::read_only(directory.log()))?;
        let log = disk.as_ref().map_or_else(|| Ok(SalvagedLog::missing()), SalvagedLog::open)?;
        let (cluster, node, founders) = find_ids(identity.as_ref(), &log)?;
        let known = PeerMarks::read(&directory).membership;
        let founded = (!founders.is_empty()).then(|| Membership::initial(founders));
        let unnamed =
            Member { id: node, name: crate::config::settings::default_name(), ..Member::default() };
        let fallback = match &founded {
            _ if !known.is_empty() => Membership::clone(&known),
            Some(founded) => founded.clone(),
            None => Membership::initial([unnamed.clone()]),
        };
        let seen = AppliedFile::read(&directory, cluster).map_or(Index(0), |mark| mark.index);
        let is_complete = log.continues(1) && !log.is_end_lost() && log.last_index() >= seen.get();
        let sources =
            rebuilt::Sources { directory: &directory, workspace: &workspace, log: &log, cluster };
        let rebuilt = Rebuilt::open(&sources, founded.filter(|_| is_complete), fallback)?;
        let (engine, state, report) = rebuilt.replay(&log, node, seen)?;

        let membership = state.membership();
        let own = membership.get(node).map_or(&unnamed, |(member, _)| member);
        let new_identity = identity.is_none().then(|| Identity::of_member(own, cluster));
        let survivor = Survivor {
            name: identity.map_or_else(|| own.name.clone(), |identity| identity.name),
            node,
            cluster,
            membership: state.membership(),
            term: Term(log.hard_state().term).max(state.applied_term()),
            commit: Index(log.hard_state().commit).min(state.applied()),
            last_term: state.applied_term(),
            last: state.applied(),
            revision: state.revision(),
            damage: Some("its files are damaged".to_owned()),
        };
        let replayed = Replayed { survivor, committed_membership: membership, state, engine };
        Ok(Self { report, replayed, new_identity, workspace, directory })
    }

    /// Returns the node and its last known membership.
    pub fn survivor(&self) -> &Survivor {
        &self.replayed.survivor
    }

    /// Makes the data that of a new cluster. Also returns the file with the whole report.
    ///
    /// # Errors
    /// Returns an error if the disk fails or is full. The salvage can then be repeated.
    pub fn install(self) -> Result<(NewCluster, PathBuf), OpenError> {
        let Self { report, replayed, new_identity, workspace, directory } = self;
        let failed = |error: std::io::Error| not_recovered(directory.path(), &error);
        store_snapshot(&directory, replayed)?;
        drop(workspace);
        // The report comes before the first change, because the repetition of an interrupted salvage cannot make it again.
        // Each disk gets it, as a sign that its quarantine must stay.
        let text = report.describe(usize::MAX).join("\n") + "\n";
        let mut report_file = PathBuf::new();
        for parent in BTreeSet::from(directory.disks()) {
            report_file = store_file(&parent, LOSSES, text.as_bytes()).map_err(failed)?;
        }
        if let Some(identity) = new_identity {
            keep_file(directory.path(), "identity").map_err(failed)?;
            directory.write_identity(&identity)?;
        }
        begin(&directory)?;
        Ok((finish(&directory)?, report_file))
    }
}

/// Returns the ids of the cluster and of the node, and the members that have created the cluster, if these are known.
fn find_ids(
    identity: Option<&Identity>,
    log: &SalvagedLog<FileDisk>,
) -> Result<(ClusterId, NodeId, Vec<Member>), Failure> {
    let (cluster, node, founders) = match (identity, log.owners().last()) {
        (
            Some(Identity {
                id,
                has_log: true,
                phase: Phase::Member { cluster, initial_members },
                ..
            }),
            _,
        ) => (*cluster, *id, initial_members.clone()),
        (Some(_), _) => return Err("the node has no data of a cluster".into()),
        (None, Some(owner)) => (ClusterId(owner.cluster), NodeId(owner.node), Vec::new()),
        (None, None) => return Err("neither its identity nor its log is readable".into()),
    };
    if let Some(other) =
        log.owners().find(|owner| owner.node != node.get() || owner.cluster != cluster.get())
    {
        return Err(format!("a file of its log belongs to {other}").into());
    }
    Ok((cluster, node, founders))
}
