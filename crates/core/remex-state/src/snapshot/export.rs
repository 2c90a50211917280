//! Writes a snapshot of the state in an engine.

use std::io::Write;
use std::ops::Bound;

use remex_engine::{Direction, Engine};
use remex_model::expendable::ExpendableKeys;
use remex_model::{ClusterId, Revision};

use super::writer::Writer;
use super::{Header, SnapshotError, Summary, format};
use crate::layers::rows;
use crate::tables::audit::AuditIndex;
use crate::tables::droppable::is_expired;
use crate::tables::forgotten::Forgotten;
use crate::tables::history::History;
use crate::tables::meta::Meta;
use crate::tables::settings::StoredSettings;

/// Writes a snapshot of the engine at this moment, which is the state at [`crate::State::durable`].
/// Writes and compactions can continue and do not change the snapshot, but the data that they
/// replace stays on disk until the function returns. To cancel, return an error from `out`.
///
/// # Errors
/// Returns an error if the engine is empty or cannot be read, or if `out` cannot be written.
pub fn export<E: Engine>(
    engine: &E,
    cluster: ClusterId,
    out: impl Write,
) -> Result<Summary, SnapshotError> {
    export_with(engine, cluster, None, out)
}

/// Like [`export`], for a node with expendable keys. It also leaves out the lists of their dropped changes.
///
/// # Errors
/// See [`export`].
pub fn export_with<E: Engine>(
    engine: &E,
    cluster: ClusterId,
    expendable: Option<&'static ExpendableKeys>,
    out: impl Write,
) -> Result<Summary, SnapshotError> {
    // Read before the rows: an older limit only keeps more rows.
    let prefixes =
        StoredSettings::read(engine, expendable, Revision(0))?.folders.limits(&History::default());
    let mut scan = engine.scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward);
    let (key, row) = scan.next().ok_or(SnapshotError::Empty)??;
    if key[..] != [rows::META] {
        return Err(SnapshotError::Empty);
    }
    let meta = Meta::decode(row.clone())?;
    let header = Header {
        cluster,
        index: meta.applied,
        term: meta.term,
        revision: meta.revision,
        time_ms: meta.time_ms,
        hash: meta.digest.0,
        membership: (*meta.membership).clone(),
    };
    let mut writer = Writer::new(out, header, format::salt(cluster, &row))?;
    writer.put(&key, &row)?;
    let (mut audit, mut forgotten) = (AuditIndex::default(), Forgotten::default());
    for row in scan {
        let (key, value) = row?;
        if key[..] == [rows::AUDIT] {
            audit = AuditIndex::decode(value.clone())?;
        } else if key[..] == rows::FORGOTTEN {
            forgotten = Forgotten::decode(value.clone())?;
        }
        // Rows are selected by the retention limits in the row `meta`, not by the current limits.
        // So equal states have equal snapshots.
        if !is_expired(&key, &value, meta.history.oldest(), meta.requests.0, &prefixes)
            && !audit.drops(&key)
            && !forgotten.drops(&key)
        {
            writer.put(&key, &forgotten.without_erased(&key, value)?)?;
        }
    }
    writer.finish()
}
