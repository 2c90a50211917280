//! Restores the keys of a moment from a snapshot, and tests a snapshot with a restore.

use std::ops::{Bound, Range};
use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use remex_engine::{Direction, Engine, LsmEngine};
use remex_model::{HistoryEnd, KeyRange, Moment, Revision};
use remex_state::snapshot::{Header, SnapshotError};
use remex_state::{Fatal, Options, ReadError, Rewound, State, revision_at};
use sha2::{Digest, Sha256};

use super::{CreateError, NewCluster, restore_with};
use crate::OpenError;
use crate::disk::replica_storage::{import_engine, open_snapshot};
use crate::shared::clock::WallTime;

/// The moments whose keys a snapshot contains.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Coverage {
    /// The first moment, and the setting that has removed the earlier ones.
    pub first: HistoryEnd,
    /// The last revision.
    pub last_revision: Revision,
    /// The last time, in milliseconds since 1970.
    pub last_ms: u64,
    /// The times that are missing in between: from the end of an earlier backup until its restore.
    pub gaps_ms: Vec<Range<u64>>,
}

/// The result of [`test_restore`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TestedRestore {
    /// The header of the snapshot.
    pub header: Header,
    /// The SHA-256 of all rows, which is equal in the snapshot and in the restored store.
    pub rows_sha256: [u8; 32],
    /// The moments that [`restore_at`] accepts.
    pub coverage: Coverage,
    /// The revision at the requested moment, if the snapshot covers it.
    pub revision_at: Option<Revision>,
}

/// Like [`restore`](super::restore), but the keys get their values of a moment, as new revisions. Users and settings have no
/// history, so they are those of the snapshot. If the snapshot does not cover the moment, the inner result has the moments that
/// it covers, and the directory stays empty.
///
/// # Errors
/// See [`restore`](super::restore).
pub fn restore_at(
    snapshot: &Path,
    data_dir: &Path,
    name: Option<String>,
    moment: Moment,
) -> Result<Result<(NewCluster, Rewound), Coverage>, OpenError> {
    let (mut rewound, mut uncovered) = (Rewound::default(), None);
    let created = restore_with(snapshot, data_dir, name, |state| {
        let coverage = coverage(state).map_err(SnapshotError::State)?;
        let Some(to) = resolve(state, &coverage, moment).map_err(SnapshotError::State)? else {
            uncovered = Some(coverage);
            return Err(CreateError::Open(OpenError::Config("the moment is not covered".into())));
        };
        super::skip_used_revisions(state)?;
        rewound = state.rewind(to).map_err(|error| match error {
            ReadError::Fatal(fatal) => SnapshotError::State(fatal),
            other => std::io::Error::other(other).into(),
        })?;
        Ok(())
    });
    uncovered.map_or_else(|| created.map(|it| Ok((it, rewound))), |it| Ok(Err(it)))
}

/// Restores a snapshot into an empty temporary directory, and compares the hashes of the restored store and the snapshot.
///
/// # Errors
/// Returns an error if the snapshot is damaged, if the directory has no space for it, or if the hashes differ.
pub fn test_restore(
    snapshot: &Path,
    temporary: &Path,
    moment: Option<Moment>,
) -> Result<TestedRestore, SnapshotError> {
    super::verify_hash(snapshot)?;
    let (mut reader, mut expected) = (open_snapshot(snapshot)?, Sha256::new());
    let header = reader.header().clone();
    while let Some((key, value)) = reader.next_row()? {
        add_row(&mut expected, &key, &value);
    }
    drop(import_engine(temporary, open_snapshot(snapshot)?, None)?);
    // The engine is opened again, so that the rows come from its files.
    let (engine, mut found) = (LsmEngine::open(temporary, Default::default())?, Sha256::new());
    for row in engine.scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward) {
        let (key, value) = row?;
        add_row(&mut found, &key, &value);
    }
    let state = State::open(Arc::new(engine), Options::default(), None)?;
    let rows_sha256: [u8; 32] = found.finalize().into();
    if expected.finalize()[..] != rows_sha256 || state.hash() != header.hash {
        return Err(std::io::Error::other("the restored store has another hash").into());
    }
    let coverage = coverage(&state)?;
    let revision_at = moment.map(|it| resolve(&state, &coverage, it)).transpose()?.flatten();
    Ok(TestedRestore { header, rows_sha256, coverage, revision_at })
}

fn add_row(hash: &mut Sha256, key: &[u8], value: &[u8]) {
    for part in [key, value] {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part);
    }
}

fn coverage(state: &State<LsmEngine>) -> Result<Coverage, Fatal> {
    let (first, gaps_ms) = (state.rewind_limit()?, state.time_gaps()?);
    Ok(Coverage { first, last_revision: state.revision(), last_ms: state.time_ms(), gaps_ms })
}

/// Returns the revision at a moment, or `None` if the state does not cover it.
fn resolve(
    state: &State<LsmEngine>,
    coverage: &Coverage,
    moment: Moment,
) -> Result<Option<Revision>, Fatal> {
    let time = match moment {
        Moment::Revision(revision) => {
            let is_covered = |it: &Revision| *it <= coverage.last_revision && state.can_rewind(*it);
            return Ok(Some(Revision(revision)).filter(is_covered));
        }
        Moment::Time(time) => time.duration_since(UNIX_EPOCH).ok(),
        // Without a cluster, only the wall clock tells the current time.
        Moment::Ago(age) => WallTime::now().since_1970().checked_sub(age),
        _ => None,
    };
    let time_ms = time.and_then(|it| it.as_millis().try_into().ok());
    let is_covered =
        |it: &u64| *it <= coverage.last_ms && !coverage.gaps_ms.iter().any(|gap| gap.contains(it));
    let Some(time_ms) = time_ms.filter(is_covered) else { return Ok(None) };
    // A time before the first write is more likely a mistake than the wish for an empty store.
    let found = revision_at(|| state, &KeyRange::all(), time_ms)?.ok();
    Ok(found.filter(|revision| *revision > Revision(1)))
}
