//! Repairs a damaged engine or log without other members, but only if nothing is lost.
//!
//! | damaged | replacement |
//! |---|---|
//! | engine, with a complete log | an empty engine, to which the next start applies all entries |
//! | engine, with a trimmed log | a copy of its rows, if all are readable after the correction of single bits |
//! | log | a copy of the entries that the engine lacks, if all are readable in the same way |
//! | log, over which an older copy of the directory was written | the log of that copy, as if the directory had been emptied first |
//!
//! Both replacements are complete before the first is installed, and each fits the original of the other. The damaged
//! files move to the quarantine.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use remex_consensus::EntryKind;
use remex_engine::{Engine, EngineError, LsmEngine, LsmOptions};
use remex_log::{FileDisk, HardState, Log, Position, ReadOnlyLog, SalvagedLog};
use remex_model::{Index, Membership, MembershipChange, NodeId};
use remex_replica::LogFit;
use remex_state::{Fatal, Options, State};
use rustix::io::Errno;

use crate::disk::applied_file::AppliedFile;
use crate::disk::file_ops::{create_durably, remove_folder};
use crate::disk::placement::DataPart;
use crate::disk::quarantine::replace_part;
use crate::replica::committed::is_only_voter;
use crate::replica::overlay;
use crate::replica::recovery::{RecoveryParameters, StorageSizes, recovery_options};

/// An error that does not prove a loss of data, such as a full disk.
pub(crate) type Failure = Box<dyn Error + Send + Sync>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rebuild {
    Done,
    /// The node continues with an older copy that was written over its files.
    FoundCopy,
    /// Data may be lost, so nothing was changed.
    Impossible,
    /// All files are intact.
    NotNeeded,
}

/// The entry of the state with which a cluster is created.
const FOUNDATION: Position = Position { index: 1, term: 1 };

type OpenState = (Arc<LsmEngine>, State<LsmEngine>);

/// Reads all files of an engine, and opens its state. The inner error is damage.
pub(crate) fn examine_engine(
    opened: Result<Arc<LsmEngine>, EngineError>,
) -> Result<Result<OpenState, Fatal>, Fatal> {
    let examined = opened.map_err(Fatal::from).and_then(|engine| {
        engine.scrub().try_for_each(|part| part.map(drop))?;
        Ok((Arc::clone(&engine), State::open(engine, Options::default(), None)?))
    });
    match examined {
        Err(error) if !error.is_damage() && !is_bad_sector(&error) => Err(error),
        examined => Ok(examined),
    }
}

pub(super) fn is_bad_sector(error: &Fatal) -> bool {
    matches!(error, Fatal::Engine(EngineError::Io(io)) if Errno::from_io_error(io) == Some(Errno::IO))
}

/// Repairs the data of a node whose replica does not run. Blocks the thread.
pub(crate) fn run(parameters: &RecoveryParameters<'_>) -> Result<Rebuild, Failure> {
    let new = [DataPart::Engine, DataPart::Log].map(|part| new_folder(parameters, part));
    let clean = || new.iter().try_for_each(|folder| remove_folder(folder));
    clean()?;
    let result = replace_damaged_parts(parameters);
    clean()?;
    result
}

fn new_folder(parameters: &RecoveryParameters<'_>, part: DataPart) -> PathBuf {
    parameters.directory.data_dirs().folder(part).with_extension("new")
}

fn replace_damaged_parts(parameters: &RecoveryParameters<'_>) -> Result<Rebuild, Failure> {
    let directory = parameters.directory;
    let sizes = StorageSizes::of(parameters.config, directory)?;
    let options = recovery_options(parameters, sizes);
    create_durably(&directory.log())?;
    let intact_log =
        match ReadOnlyLog::open(FileDisk::read_only(directory.log())?, options.log.clone()) {
            Err(error) if error.is_damage() => None,
            opened => opened?,
        };
    let opened = LsmEngine::open(&directory.engine(), sizes.engine).map(Arc::new);
    let intact_state = examine_engine(opened)?.ok().map(|(_, state)| state);
    if let (Some(log), Some(state)) = (&intact_log, &intact_state) {
        let fits = LogFit::of(log, state, false).is_ok();
        return Ok(if fits { Rebuild::NotNeeded } else { Rebuild::Impossible });
    }

    let seen = AppliedFile::read(directory, parameters.cluster).map_or(Index(0), |mark| mark.index);
    if let Some(state) = &intact_state
        && use_log_of_copy(parameters, state, seen, &options.log)?
    {
        return Ok(Rebuild::FoundCopy);
    }

    let log = SalvagedLog::open(&FileDisk::read_only(directory.log())?)?;
    let is_own = log.owners().all(|owner| owner == options.log.owner);
    if !is_own || log.last_index() < seen.get() || log.is_end_lost() && intact_log.is_none() {
        return Ok(Rebuild::Impossible);
    }
    let founded = options.founded.filter(|_| log.continues(FOUNDATION.index));
    let is_complete = founded.is_some();
    let mut replaced = Vec::new();
    let mut state = intact_state;
    if state.is_none() {
        let new = new_folder(parameters, DataPart::Engine);
        state = build_engine(&directory.engine(), &new, sizes.engine, founded)?;
        replaced.push(DataPart::Engine);
    }
    let Some(state) = state.filter(|state| log.continues(state.applied().get())) else {
        return Ok(Rebuild::Impossible);
    };
    if intact_log.is_none() {
        // A lost record may have been a vote, which matters only if another node can be elected.
        if !stays_only_voter(&state, &log, parameters.node)? {
            return Ok(Rebuild::Impossible);
        }
        let applied = Position { index: state.applied().get(), term: state.applied_term().get() };
        let base = if is_complete { FOUNDATION } else { applied };
        build_log(&log, base, &new_folder(parameters, DataPart::Log), options.log)?;
        replaced.push(DataPart::Log);
    }
    drop(state);
    for part in replaced {
        replace_part(directory.data_dirs(), part, &new_folder(parameters, part))?;
    }
    Ok(Rebuild::Done)
}

/// Replaces the log by an older copy that was written over it, and returns whether there is one. The engine and `seen`, the
/// entry in the file `applied`, must come from the same copy. Otherwise, only a part of the directory has gone back in time.
fn use_log_of_copy(
    parameters: &RecoveryParameters<'_>,
    state: &State<LsmEngine>,
    seen: Index,
    options: &remex_log::Options,
) -> Result<bool, Failure> {
    let new = new_folder(parameters, DataPart::Log);
    if !overlay::extract(&parameters.directory.log(), &new)? {
        return Ok(false);
    }
    let copy = match ReadOnlyLog::open(FileDisk::read_only(&new)?, options.clone()) {
        Err(error) if error.is_damage() => None,
        opened => opened?,
    };
    let is_whole = copy.is_some_and(|log| {
        log.last_index() >= seen.get() && LogFit::of(&log, state, false).is_ok()
    });
    if !is_whole {
        remove_folder(&new)?;
        return Ok(false);
    }
    replace_part(parameters.directory.data_dirs(), DataPart::Log, &new)?;
    Ok(true)
}

/// Creates the engine of the new cluster `founded`, or else a copy of the damaged one. Returns `None` if that lacks rows.
fn build_engine(
    damaged: &Path,
    new: &Path,
    options: LsmOptions,
    founded: Option<Membership>,
) -> Result<Option<State<LsmEngine>>, Failure> {
    create_durably(new)?;
    let engine = LsmEngine::open(new, options)?;
    if founded.is_none() && !engine.salvage(damaged, 0)?.is_empty() {
        return Ok(None);
    }
    match State::open(Arc::new(engine), Options::default(), founded) {
        Err(error) if error.is_damage() => Ok(None),
        opened => Ok(Some(opened?)),
    }
}

/// Returns whether the node is the only voter after the whole log.
fn stays_only_voter(
    state: &State<LsmEngine>,
    log: &SalvagedLog<FileDisk>,
    node: NodeId,
) -> Result<bool, Failure> {
    let mut membership = Membership::clone(&state.membership());
    for entries in log.read_after(state.applied().get()) {
        for entry in entries?.into_iter().filter(|it| it.kind == EntryKind::Membership.to_byte()) {
            // An invalid change has no effect.
            membership.apply(&MembershipChange::decode(entry.data)?.changes).ok();
        }
    }
    Ok(is_only_voter(&membership, node))
}

fn build_log(
    damaged: &SalvagedLog<FileDisk>,
    base: Position,
    new: &Path,
    options: remex_log::Options,
) -> Result<(), Failure> {
    let HardState { term, commit, .. } = damaged.hard_state();
    let hard_state = HardState {
        term: term.max(base.term),
        vote: options.owner.node,
        commit: commit.max(base.index),
    };
    create_durably(new)?;
    let (mut log, _) = Log::open(FileDisk::open(new)?, options)?;
    log.start_after(Some(hard_state), base)?;
    for entries in damaged.read_after(base.index) {
        log.append(None, &entries?)?;
    }
    log.sync()?;
    Ok(log.mark_synced().and_then(|()| log.sync())?)
}
