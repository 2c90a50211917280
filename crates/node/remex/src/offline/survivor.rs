//! Reads the data directory of a stopped node without changing it.

use std::path::Path;
use std::sync::Arc;

use remex_engine::LsmEngine;
use remex_input::lookup;
use remex_input::resource::Exhausted;
use remex_log::{FileDisk, ReadOnlyLog};
use remex_model::{ClusterId, Index, Membership, NodeId, Revision, Term};
use remex_replica::{LogFit, entry_from_log};
use remex_state::snapshot::SnapshotError;
use remex_state::{Fatal, Options, State};

use super::salvage::damaged;
use super::workspace::Workspace;
use super::{Contents, is_recovering};
use crate::disk::access::check_unused;
use crate::disk::applied_file::AppliedFile;
use crate::disk::data_directory::Directory;
use crate::disk::identity::{Identity, Phase};
use crate::disk::random;
use crate::disk::replica_storage::pending_in;
use crate::replica::committed::is_only_voter;
use crate::replica::recovery::log_options;
use crate::{Config, OpenError};

const READ_BYTES: usize = 8 * 1024 * 1024;

/// The state of a stopped node after all entries of its log. It shows whether the node can replace a cluster
/// that has lost its quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// Name of the node.
    pub name: String,
    /// Id of the node.
    pub node: NodeId,
    /// Cluster of the node.
    pub cluster: ClusterId,
    /// The last membership that the node knew.
    pub membership: Arc<Membership>,
    /// The newest term that the node knew.
    pub term: Term,
    /// The last entry that the node knew to be committed.
    pub commit: Index,
    /// The term of the last entry. The stopped node with the highest last term has all committed entries that
    /// any stopped node knows. With equal terms, it is the node with the highest last index (Raft paper
    /// §5.4.1).
    pub last_term: Term,
    /// The last entry. Entries after `commit` may have been acknowledged, so a recovery keeps them.
    pub last: Index,
    /// The revision of the store after all entries.
    pub revision: Revision,
    /// Why log entries after `last` are missing. `None` if the log is intact.
    pub damage: Option<String>,
}

impl Survivor {
    /// Returns whether these members are a quorum. While the voters are being changed, they must be a
    /// majority of the old and of the new voters.
    pub fn is_quorum(&self, members: &[NodeId]) -> bool {
        !self.membership.quorum(|id| members.contains(&id)).is_lost()
    }
}

/// Reads the data directory of a stopped node, or a copy of it, without changing it. Returns `None` if a
/// recovery of the directory was interrupted.
///
/// # Errors
/// Returns an error if the directory is in use, if it belongs to no member, or if its state cannot be read.
pub fn inspect(data_dir: &Path) -> Result<Option<Survivor>, OpenError> {
    if is_recovering(data_dir)? {
        return Ok(None);
    }
    check_is_node(data_dir)?;
    let directory = Directory::open_read_only(data_dir)?;
    let identity = directory.read_identity()?.ok_or_else(|| not_a_node(data_dir))?;
    let workspace = Workspace::temporary(data_dir)?;
    replay(&directory, identity, &workspace, |_| Ok(())).map(|replayed| Some(replayed.survivor))
}

/// The error names the other data that the directory has, if any.
pub(super) fn check_is_node(data_dir: &Path) -> Result<(), OpenError> {
    if lookup::exists(&data_dir.join("identity"))? {
        return Ok(());
    }
    Contents::of(data_dir)?.check(data_dir)?;
    if lookup::exists(&data_dir.join("places"))? {
        check_unused(data_dir, Directory::open_read_only(data_dir)?.data_dirs())?;
    }
    Err(not_a_node(data_dir))
}

fn not_a_node(data_dir: &Path) -> OpenError {
    OpenError::Identity(format!(
        "{} is not the data directory of a node: it has no file `identity`",
        data_dir.display()
    ))
}

/// The description of a stopped node ([`Survivor`]), and its state after all entries of its log.
pub(super) struct Replayed {
    pub(super) survivor: Survivor,
    /// The membership after the last entry that the node knew to be committed.
    pub(super) committed_membership: Arc<Membership>,
    pub(super) state: State<LsmEngine>,
    /// The engine in the temporary directory. The newest changes are only in the memory of `state`.
    pub(super) engine: Arc<LsmEngine>,
}

/// Opens the state of a stopped node and applies its whole log. Changes no file of the directory. Calls
/// `before_unconfirmed` before the first entry that the cluster may not have committed.
pub(super) fn replay(
    directory: &Directory,
    identity: Identity,
    workspace: &Workspace,
    before_unconfirmed: impl FnOnce(&mut State<LsmEngine>) -> Result<(), SnapshotError>,
) -> Result<Replayed, OpenError> {
    let Identity { id, name, has_log, phase, .. } = identity;
    let Phase::Member { cluster, initial_members } = phase else {
        return Err(OpenError::Identity(format!(
            "the node in {} is not part of a cluster: there is nothing to recover",
            directory.path().display()
        )));
    };
    let founded = (!initial_members.is_empty()).then(|| Membership::initial(initial_members));
    let opened = open_state(directory, workspace, cluster, has_log, founded)?;
    let Opened { engine, mut state, installed } = opened;
    let applied = state.applied();
    let mut committed_membership = state.membership();
    let is_alone = is_only_voter(&committed_membership, id);
    let log = has_log.then(|| open_log(directory, cluster, id, is_alone)).transpose()?;
    let (hard_state, damage) = match log.transpose() {
        Ok(None) => (remex_log::HardState::default(), None),
        Ok(Some(log)) => {
            let damage = match LogFit::of(&log, &state, installed) {
                Ok(LogFit::Continues) => {
                    committed_membership = apply_log(&mut state, &log, id, before_unconfirmed)
                        .map_err(|error| match error.downcast_ref() {
                            Some(fatal) => unusable_state(directory, fatal),
                            None => unreadable(directory, &error),
                        })?;
                    None
                }
                Ok(LogFit::Superseded) => None,
                Err(error) => Some(format!(
                    "the log in {} cannot be used: {error}",
                    directory.log().display()
                )),
            };
            (log.hard_state(), damage)
        }
        Err(damage) => (remex_log::HardState::default(), Some(damage)),
    };
    let last = state.applied();
    let survivor = Survivor {
        name,
        node: id,
        cluster,
        membership: state.membership(),
        term: Term(hard_state.term).max(state.applied_term()),
        // The engine contains only committed entries. The log may contain an older commit index.
        commit: Index(hard_state.commit).min(last).max(applied),
        last_term: state.applied_term(),
        last,
        revision: state.revision(),
        damage,
    };
    Ok(Replayed { survivor, committed_membership, state, engine })
}

/// The state of a stopped node, before its log is applied.
struct Opened {
    engine: Arc<LsmEngine>,
    state: State<LsmEngine>,
    /// Whether the state comes from a snapshot that the node had fetched, but not installed yet.
    installed: bool,
}

impl Opened {
    fn new(
        engine: Arc<LsmEngine>,
        founded: Option<Membership>,
        installed: bool,
    ) -> Result<Self, Fatal> {
        let state = State::open(Arc::clone(&engine), Options::default(), founded)?;
        Ok(Self { engine, state, installed })
    }
}

fn open_state(
    directory: &Directory,
    workspace: &Workspace,
    cluster: ClusterId,
    has_log: bool,
    founded: Option<Membership>,
) -> Result<Opened, OpenError> {
    let failed = |error: &dyn std::fmt::Display| unreadable(directory, error);
    // A node without a log has not used its engine directory yet. Files in it belong to an earlier node.
    let source = if has_log { directory.engine() } else { directory.path().join("engine.none") };
    let create_cluster = workspace
        .open_engine(&source)
        .map_err(Fatal::from)
        .and_then(|engine| Opened::new(engine, founded, false));
    let Some(path) = pending_in(&directory.snapshots()) else {
        return create_cluster.map_err(|error| unusable_state(directory, &error));
    };
    let imported =
        workspace.import(&path, cluster).and_then(|engine| Ok(Opened::new(engine, None, true)?));
    match (create_cluster, imported) {
        (Ok(create_cluster), Ok(imported))
            if create_cluster.state.applied() > imported.state.applied() =>
        {
            Ok(create_cluster)
        }
        (_, Ok(imported)) => Ok(imported),
        (Ok(create_cluster), Err(error)) if error.is_damage() => Ok(create_cluster),
        (Err(fatal), Err(error)) if error.is_damage() => Err(unusable_state(directory, &fatal)),
        (_, Err(error)) => Err(failed(&error)),
    }
}

/// Opens the log for reading. The inner error describes its damage. A lack of resources is no damage, because a
/// recovery would then drop an intact log.
fn open_log(
    directory: &Directory,
    cluster: ClusterId,
    node: NodeId,
    is_only_voter: bool,
) -> Result<Result<ReadOnlyLog<FileDisk>, String>, OpenError> {
    let path = directory.log();
    let lost = |error: &dyn std::fmt::Display| {
        format!("the log in {} cannot be used: {error}", path.display())
    };
    let disk = match FileDisk::read_only(&path) {
        Ok(disk) => disk,
        Err(source) if Exhausted::of(&source).is_some() => {
            return Err(OpenError::DataDir { path, source });
        }
        Err(error) => return Ok(Err(lost(&error))),
    };
    let segment_bytes = Config::new(directory.path()).segment_bytes;
    let seed = random::id()?;
    let mut options = log_options(cluster, node, segment_bytes, seed);
    // As at a start, the only voter must not take damage in its last write for an incomplete write.
    if is_only_voter {
        options.synced_index =
            AppliedFile::read(directory, cluster).map_or(0, |mark| mark.index.get());
    }
    match ReadOnlyLog::open(disk, options) {
        Ok(log) => Ok(log.ok_or_else(|| lost(&"it is empty"))),
        Err(remex_log::OpenError::Read(failure) | remex_log::OpenError::Io(failure))
            if Exhausted::of(&failure.source).is_some() =>
        {
            Err(OpenError::DataDir { path, source: failure.source })
        }
        Err(error) => Ok(Err(lost(&error))),
    }
}

/// Applies all entries of the log that the state does not contain yet. Returns the last committed membership.
fn apply_log(
    state: &mut State<LsmEngine>,
    log: &ReadOnlyLog<FileDisk>,
    node: NodeId,
    before_unconfirmed: impl FnOnce(&mut State<LsmEngine>) -> Result<(), SnapshotError>,
) -> Result<Arc<Membership>, Box<dyn std::error::Error>> {
    apply_through(state, log, log.hard_state().commit.min(log.last_index()))?;
    let committed = state.membership();
    if state.applied().get() < log.last_index() && !is_on_quorum(log, &committed, node) {
        before_unconfirmed(state)?;
    }
    apply_through(state, log, log.last_index())?;
    Ok(committed)
}

/// Returns whether a quorum has the whole log of a node, so that no leader can have replaced an entry. The stored commit
/// index does not show this for the last entry.
fn is_on_quorum(log: &ReadOnlyLog<FileDisk>, membership: &Membership, node: NodeId) -> bool {
    let is_quorum = |other| !membership.quorum(|id| id == node || id == other).is_lost();
    // A node that has not voted for itself got the entries of its term from another voter, which has its whole log.
    let remex_log::HardState { term, vote, .. } = log.hard_state();
    let is_follower = vote != node.get() && log.term(log.last_index()) == Some(term);
    let mut others = membership.members().filter(|(it, role)| role.is_voter() && it.id != node);
    is_quorum(node) || (is_follower && others.all(|(leader, _)| is_quorum(leader.id)))
}

fn apply_through(
    state: &mut State<LsmEngine>,
    log: &ReadOnlyLog<FileDisk>,
    last: u64,
) -> Result<(), Box<dyn std::error::Error>> {
    while state.applied().get() < last {
        let next = state.applied().get() + 1;
        for entry in log.read(next, last + 1, READ_BYTES)? {
            let entry = entry_from_log(entry)?;
            match entry.kind {
                remex_consensus::EntryKind::Data => {
                    state.apply(entry.index, entry.term, entry.data).map(drop)?;
                }
                remex_consensus::EntryKind::Membership => {
                    state.apply_membership(entry.index, entry.term, entry.data).map(drop)?;
                }
            }
        }
    }
    Ok(())
}

fn unusable_state(directory: &Directory, error: &Fatal) -> OpenError {
    if error.is_damage() { damaged(directory, error) } else { unreadable(directory, error) }
}

fn unreadable(directory: &Directory, error: &dyn std::fmt::Display) -> OpenError {
    OpenError::Recovery(format!("cannot read {}: {error}", directory.path().display()))
}
