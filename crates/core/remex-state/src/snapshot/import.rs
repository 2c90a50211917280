//! Imports a snapshot into an engine.

use std::io::Read;
use std::ops::Bound;
use std::sync::Arc;

use remex_engine::{Direction, Engine, EngineError, RowSink};
use remex_model::Membership;

use super::reader::Reader;
use super::{SnapshotError, Summary};
use crate::layers::record::StoredRecord;
use crate::layers::record_sink::RecordSink;
use crate::layers::rows;
use crate::tables::meta::Meta;

/// Writes the rows of a snapshot to an empty engine as one atomic run. After success, the state is
/// durable. After an error or a crash, the engine is still empty.
///
/// With `membership`, this membership replaces the one in the snapshot, so that a new cluster can
/// be created from the data of another one. The returned summary describes the original snapshot.
///
/// # Errors
/// Returns an error if the engine is not empty or cannot be written, or if the snapshot is damaged,
/// incomplete or cannot be read.
pub fn import<E: Engine, R: Read>(
    engine: &E,
    mut reader: Reader<R>,
    membership: Option<Membership>,
) -> Result<Summary, SnapshotError> {
    if let Some(row) = engine.scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward).next() {
        row?;
        return Err(SnapshotError::Occupied);
    }
    engine.keep_heads(StoredRecord::head_length);
    let mut membership = membership.map(Arc::new);
    let mut failure = None;
    let ingested = engine.ingest(&mut |sink| {
        copy_rows(&mut reader, sink, membership.take()).map_err(|error| {
            failure = Some(error);
            EngineError::Io(std::io::Error::other("the import of the snapshot has failed"))
        })
    });
    match (failure, ingested) {
        (Some(error), _) => Err(error),
        (None, Err(error)) => Err(error.into()),
        (None, Ok(())) => Ok(reader.into_summary()),
    }
}

fn copy_rows<R: Read>(
    reader: &mut Reader<R>,
    sink: &mut dyn RowSink,
    mut membership: Option<Arc<Membership>>,
) -> Result<(), SnapshotError> {
    let mut sink = RecordSink::new(sink, reader.header().membership.version());
    while let Some((key, value)) = reader.next_row()? {
        // The first row is `meta`. The reader has checked it.
        match membership.take() {
            Some(mut membership) => {
                let meta = Meta::decode(value)?;
                // The stored data may need the cluster version, for example leases.
                Arc::make_mut(&mut membership).raise_version(meta.membership.version());
                Meta { membership, ..meta }.fill(sink.rows)?;
            }
            None if matches!(key[..], [rows::CURRENT | rows::HISTORY, ..])
                && sink.is_large(&value) =>
            {
                sink.put(&key, &StoredRecord::decode("current or history", value)?)?;
            }
            None => sink.rows.put(&key, &value)?,
        }
    }
    Ok(())
}
