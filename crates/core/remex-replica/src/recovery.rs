//! Recovers the state and the log of a replica after a start.
//!
//! The engine contains the state up to some entry, and the log contains the entries after it. Recovery has two halves:
//!
//! 1. [`Recovery::open`] replaces the engine by a fetched snapshot, if there is one. Then it opens the state and the log.
//!    A node fetches such a snapshot from another member when it cannot catch up from the log.
//! 2. [`Recovery::finish`] checks that the log continues the state, and reads the entries that the replica must apply again.
//!
//! A log that does not reach the state is either older than a snapshot, which is normal, or has lost synced data, which needs
//! a repair. Only the file of the snapshot tells these cases apart. So that file is removed last, and after a crash during recovery,
//! the next start repeats all steps.

use std::sync::Arc;

use remex_consensus::InitialState;
use remex_engine::{Engine, EngineError};
use remex_log::{Disk, Log, LogError, Position};
use remex_model::{ClusterId, Index, Membership, NodeId, Term};
use remex_state::{State, snapshot};
use thiserror::Error;

use crate::convert::{ReadError, entry_from_log, hard_state_from_log};
use crate::{Damage, Damaged, Ending, Storage};

/// Number of log bytes that recovery reads at a time.
const READ_BYTES: usize = 8 * 1024 * 1024;

/// Settings to recover a replica from its files when the node starts.
#[derive(Debug)]
pub struct RecoveryOptions {
    /// The cluster that the replica belongs to.
    pub cluster: ClusterId,
    /// The members that the cluster was created with, if this replica was one of them.
    pub founded: Option<Membership>,
    /// Whether this node id has had a log before. If not, all data on the disk belongs to an
    /// earlier node id, or to a first start that did not finish.
    pub has_log: bool,
    /// Options of the state machine.
    pub state: remex_state::Options,
    /// Options of the log.
    pub log: remex_log::Options,
}

/// What happened to a fetched snapshot when the replica started.
#[derive(Debug)]
pub enum Installation {
    /// No snapshot was ready.
    None,
    /// The snapshot replaced the engine.
    Done(Box<snapshot::Header>),
    /// The engine is newer than the snapshot, which ends at this entry.
    Superseded(Index),
    /// The snapshot was damaged and is removed. The replica fetches another one if necessary.
    Damaged(snapshot::SnapshotError),
}

/// The recovered parts of a replica.
#[derive(Debug)]
pub struct Recovery<S: Storage> {
    /// The engine.
    pub engine: Arc<S::Engine>,
    /// The state in the engine.
    pub state: State<S::Engine>,
    /// The log.
    pub log: Log<S::Disk>,
    /// What was found in the log when it was opened, for example an incomplete write.
    pub log_end: remex_log::RecoverySummary,
    /// What happened to the fetched snapshot.
    pub installation: Installation,
    /// Whether the state may be newer than the log, because it comes from a snapshot or from the
    /// creation of the cluster.
    is_replaced: bool,
}

/// The reason why a recovery failed.
#[derive(Debug, Error)]
pub enum RecoveryError {
    /// The snapshot could not be installed. The next start tries again.
    #[error("{0}")]
    Snapshot(snapshot::SnapshotError),
    /// The snapshot belongs to another cluster.
    #[error("the snapshot belongs to another cluster, {0}")]
    OtherCluster(ClusterId),
    /// The engine or the state in it could not be read.
    #[error("{0}")]
    Engine(remex_state::Fatal),
    /// The data directory could not be used.
    #[error("{0}")]
    Directory(std::io::Error),
    /// The state shows that this node was removed from the cluster.
    #[error("this node was removed from the cluster")]
    Removed,
    /// The log could not be opened.
    #[error("{0}")]
    Log(remex_log::OpenError),
    /// The log has disappeared.
    #[error("the Raft log is missing, so this node has lost votes and acknowledged writes")]
    LogGone,
    /// Entries between the state and the start of the log are missing.
    #[error("the log starts at entry {first}, but only entries up to {applied} were applied")]
    Gap {
        /// The first entry of the log.
        first: Index,
        /// The last entry that the state includes.
        applied: Index,
    },
    /// The log ends before the last applied entry.
    #[error(
        "the log ends at entry {last}, but entry {applied} of term {term} was applied: synced data has been lost"
    )]
    EndLost {
        /// The last entry of the log.
        last: Index,
        /// The last entry that the state includes.
        applied: Index,
        /// The term of the entry `applied`.
        term: Term,
    },
    /// The log could not be written.
    #[error("{0}")]
    Write(LogError),
    /// The entries of the log could not be read.
    #[error("{0}")]
    Read(ReadError),
}

impl RecoveryError {
    /// Returns the damaged part, if only other members can restore it.
    pub fn damaged(&self) -> Option<Damaged> {
        let (part, is_damaged) = match self {
            Self::Engine(error) => (Damaged::Engine, error.is_damage()),
            Self::Gap { .. } => (Damaged::Engine, true),
            Self::Log(error) => (Damaged::Log, error.is_damage()),
            Self::Read(error) => (Damaged::Log, error.is_damage()),
            Self::LogGone | Self::EndLost { .. } => (Damaged::Log, true),
            Self::Snapshot(_)
            | Self::OtherCluster(_)
            | Self::Directory(_)
            | Self::Removed
            | Self::Write(_) => return None,
        };
        if is_damaged { Some(part) } else { None }
    }

    /// Returns the [`Ending`] that has the same consequences as this error: damaged data or the
    /// removal of the node. Returns `None` for other errors. `place` names the damaged files.
    pub fn ending(&self, place: &str) -> Option<Ending> {
        if matches!(self, Self::Removed) {
            return Some(Ending::Removed(self.to_string()));
        }
        let part = self.damaged()?;
        let detail = format!("{place}: {self}");
        Some(Ending::Damaged(Damage { part, detail }))
    }

    /// Returns whether the disk is full. No data is lost then, and the next attempt continues.
    pub fn is_full(&self) -> bool {
        match self {
            Self::Snapshot(error) => error.is_full(),
            Self::Engine(error) => error.is_full(),
            Self::Log(error) => matches!(error, remex_log::OpenError::Full { .. }),
            Self::Write(error) => matches!(error, LogError::Full(_)),
            Self::OtherCluster(_)
            | Self::Directory(_)
            | Self::Removed
            | Self::LogGone
            | Self::Gap { .. }
            | Self::EndLost { .. }
            | Self::Read(_) => false,
        }
    }
}

/// Whether the log continues the state in the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFit {
    /// The log contains the last applied entry, so the later entries are valid.
    Continues,
    /// The log does not contain the last applied entry, because the state comes from a snapshot.
    /// Raft discards such a log (paper §7), because its later entries may never have been
    /// committed.
    Superseded,
}

impl LogFit {
    /// Checks whether the log belongs to the state. `is_replaced` means that the state may be newer
    /// than the log, because it comes from a snapshot or from the creation of the cluster.
    ///
    /// # Errors
    /// Returns an error if synced data is missing.
    pub fn of<D: Disk, E: Engine>(
        log: &Log<D>,
        state: &State<E>,
        is_replaced: bool,
    ) -> Result<Self, RecoveryError> {
        let applied = state.applied();
        let term = state.applied_term();
        // Entries with the same index and term are equal, and so are all before them (Raft §5.3).
        if log.term(applied.get()) == Some(term.get()) {
            return Ok(Self::Continues);
        }
        // The log deletes only entries that the engine has, so here the engine has lost data.
        let first = Index(log.first_index());
        if applied.get() + 1 < first.get() {
            return Err(RecoveryError::Gap { first, applied });
        }
        if is_replaced {
            return Ok(Self::Superseded);
        }
        // Only synced entries are applied, so here the log has lost data.
        Err(RecoveryError::EndLost { last: Index(log.last_index()), applied, term })
    }
}

impl<S: Storage> Recovery<S> {
    /// Installs the fetched snapshot, if there is one, and opens engine, state and log.
    ///
    /// # Errors
    /// Returns an error if a part cannot be opened, or if the node was removed from the cluster.
    pub fn open(storage: &S, options: RecoveryOptions) -> Result<Self, RecoveryError> {
        let RecoveryOptions { cluster, founded, has_log, state, log } = options;
        if !has_log {
            // Whatever is on the disk does not belong to this node id, and must not become its state or its votes.
            // The quarantine moves the log and the engine aside.
            storage.quarantine().map_err(RecoveryError::Directory)?;
        }
        let installation = install(storage, cluster)?;
        let engine = storage.engine().map_err(cannot_open)?;
        let state =
            State::open(Arc::clone(&engine), state, founded).map_err(RecoveryError::Engine)?;
        // The options of the log name the node that owns it, which is this one.
        if state.membership().was_removed(NodeId(log.owner.node)) {
            return Err(RecoveryError::Removed);
        }
        let (log, log_end) = open_log(storage, log, has_log)?;
        let is_replaced = !has_log || matches!(installation, Installation::Done(_));
        Ok(Self { engine, state, log, log_end, installation, is_replaced })
    }

    /// Returns whether the log continues the state.
    ///
    /// # Errors
    /// Returns an error if synced data is missing.
    pub fn log_fit(&self) -> Result<LogFit, RecoveryError> {
        LogFit::of(&self.log, &self.state, self.is_replaced)
    }

    /// Makes the log start after the state if necessary, and removes the installed snapshot.
    /// Returns the initial state of the consensus core.
    ///
    /// # Errors
    /// Returns an error if synced data is missing, or the disk fails.
    pub fn finish(&mut self, storage: &S) -> Result<InitialState, RecoveryError> {
        if self.log_fit()? == LogFit::Superseded {
            let applied = self.state.applied();
            let term = self.state.applied_term();
            empty_log(&mut self.log, applied, term).map_err(RecoveryError::Write)?;
        }
        // The log fits the state now, so the next start no longer needs the snapshot to explain a difference.
        if matches!(self.installation, Installation::Done(_) | Installation::Superseded(_)) {
            remove_snapshot(storage)?;
        }
        initial_core_state(&self.log, &self.state).map_err(RecoveryError::Read)
    }
}

/// Opens the log. With `has_log`, this node id has had a log before, so it must exist.
pub(crate) fn open_log<S: Storage>(
    storage: &S,
    options: remex_log::Options,
    has_log: bool,
) -> Result<(Log<S::Disk>, remex_log::RecoverySummary), RecoveryError> {
    let disk = storage.log().map_err(RecoveryError::Directory)?;
    // `Log::open` would create an empty log, and the node could then vote twice in a term.
    if has_log && disk.list().map_err(RecoveryError::Directory)?.is_empty() {
        return Err(RecoveryError::LogGone);
    }
    Log::open(disk, options).map_err(RecoveryError::Log)
}

fn cannot_open(error: EngineError) -> RecoveryError {
    RecoveryError::Engine(error.into())
}

/// Replaces the engine by the fetched snapshot. The snapshot is removed later, after the log has
/// been adapted to it.
fn install<S: Storage>(storage: &S, cluster: ClusterId) -> Result<Installation, RecoveryError> {
    let snapshot = storage.snapshot().map_err(|error| RecoveryError::Snapshot(error.into()))?;
    let Some(snapshot) = snapshot else { return Ok(Installation::None) };
    let reader = match snapshot::Reader::new(snapshot) {
        Ok(reader) => reader,
        Err(error) => return discard_if_damaged(storage, error),
    };
    let header = reader.header().clone();
    if header.cluster != cluster {
        return Err(RecoveryError::OtherCluster(header.cluster));
    }
    if engine_is_ahead(storage, header.index) {
        return Ok(Installation::Superseded(header.index));
    }
    match storage.replace_engine(reader) {
        Ok(()) => Ok(Installation::Done(Box::new(header))),
        Err(error) => discard_if_damaged(storage, error),
    }
}

/// Handles a failed installation. A damaged snapshot would fail every start, so it is removed. After other errors, such as
/// a full disk, it stays for the next attempt.
fn discard_if_damaged<S: Storage>(
    storage: &S,
    error: snapshot::SnapshotError,
) -> Result<Installation, RecoveryError> {
    if !error.is_damage() {
        return Err(RecoveryError::Snapshot(error));
    }
    remove_snapshot(storage)?;
    Ok(Installation::Damaged(error))
}

fn remove_snapshot<S: Storage>(storage: &S) -> Result<(), RecoveryError> {
    storage.remove_snapshot().map_err(|error| RecoveryError::Snapshot(error.into()))
}

/// Returns whether the engine is readable and newer than a snapshot that ends at `index`. If both
/// end at the same entry, the node may have crashed before it emptied the log. Then it installs the
/// snapshot again.
fn engine_is_ahead<S: Storage>(storage: &S, index: Index) -> bool {
    let Ok(engine) = storage.engine() else { return false };
    let state = State::open(engine, remex_state::Options::default(), None);
    state.is_ok_and(|state| state.durable() > index)
}

/// Reads the initial state of the consensus core from the log and the state.
fn initial_core_state<D: Disk, E: Engine>(
    log: &Log<D>,
    state: &State<E>,
) -> Result<InitialState, ReadError> {
    let applied = state.applied();
    let last = log.last_index();
    let mut entries = Vec::new();
    let mut next = applied.get() + 1;
    while next <= last {
        for entry in log.read(next, last + 1, READ_BYTES)? {
            next = entry.index + 1;
            entries.push(entry_from_log(entry)?);
        }
    }
    Ok(InitialState {
        hard_state: hard_state_from_log(log.hard_state()),
        membership: (*state.membership()).clone(),
        applied,
        first_index: Index(log.first_index()),
        terms: runs_of_terms(log),
        entries,
    })
}

/// Removes all entries of a log, and makes it continue after `applied`, an entry of the term
/// `term`. The state on disk must include all entries up to this one.
///
/// # Errors
/// Returns an error if the log cannot be written.
pub fn empty_log<D: Disk>(log: &mut Log<D>, applied: Index, term: Term) -> Result<(), LogError> {
    let known = log.hard_state();
    let mut hard_state = remex_log::HardState { commit: applied.get(), ..known };
    // A vote stays valid for its term. The node cannot have voted in a term that it has not known.
    if term.get() > known.term {
        hard_state.term = term.get();
        hard_state.vote = 0;
    }
    log.start_after(Some(hard_state), Position { index: applied.get(), term: term.get() })?;
    log.sync()
}

/// Returns the first index and the term of each run of entries with the same term. The first run
/// includes the entry before the log, whose term a leader needs to send the first entry.
fn runs_of_terms<D: Disk>(log: &Log<D>) -> Vec<(Index, Term)> {
    let mut runs = Vec::new();
    // Indexes begin at 1, so a log that begins there has no entry before it.
    let mut start = (log.first_index() - 1).max(1);
    while start <= log.last_index() {
        let term = log.term(start).unwrap_or_default();
        runs.push((Index(start), Term(term)));
        start = end_of_run(log, start, term);
    }
    runs
}

/// Returns the index after the last entry of `term`, which is the term of the entry `start`. Terms never decrease along the
/// log, so a binary search finds it.
fn end_of_run<D: Disk>(log: &Log<D>, start: u64, term: u64) -> u64 {
    let mut inside = start;
    let mut after = log.last_index() + 1;
    while after - inside > 1 {
        let middle = inside + (after - inside) / 2;
        if log.term(middle).unwrap_or_default() == term {
            inside = middle;
        } else {
            after = middle;
        }
    }
    after
}
