//! Measures the disk space of a range of rows. Compression can make it a hundredth of the size of their values.

use std::collections::BTreeSet;
use std::ops::{Bound, Range};
use std::sync::Arc;

use super::LsmEngine;
use super::hooks::is_unneeded;
use super::library::{self, Table};
use super::values::Reference;
use crate::{DropFilter, EngineError, Pacer};

impl LsmEngine {
    /// Returns the disk space that becomes free if the drop filter also accepts all rows of a range. Reads the tables
    /// of the range, but no value file.
    ///
    /// # Errors
    /// Fails if a table cannot be read.
    pub fn measure_range(&self, keys: &Range<&[u8]>) -> Result<u64, EngineError> {
        let view = self.views.current();
        let filter = self.hooks.drop_filter();
        let bounds = (Bound::Included(keys.start), Bound::Excluded(keys.end));
        let mut frames = BTreeSet::new();
        let mut bytes = 0;
        for indexed in view.tables().filter(|it| it.table.overlaps(bounds)) {
            bytes +=
                measure_table(&indexed.table, self.pacer(), keys, filter.as_deref(), &mut frames)
                    .map_err(|error| self.locate_damage(error))?;
        }
        Ok(bytes)
    }
}

/// `frames` has the addresses that are counted already, because several rows can share a frame of a value file.
fn measure_table(
    table: &Table,
    pacer: &Arc<Pacer>,
    keys: &Range<&[u8]>,
    filter: Option<&DropFilter>,
    frames: &mut BTreeSet<u64>,
) -> library::Result<u64> {
    let mut key = Vec::new();
    let mut bytes = 0;
    for block in table.read_blocks(pacer)? {
        let block = block?;
        let mut rows = 0;
        for row in block.rows() {
            row.write_key(block.data(), &mut key);
            let Some(value) = block.value(&row) else { continue };
            if !keys.contains(&key.as_slice())
                || filter.is_some_and(|it| is_unneeded(it, &key, value))
            {
                continue;
            }
            rows += 1;
            if let Some(reference) = Reference::decode(value)
                && frames.insert(reference.span.address)
            {
                bytes += u64::from(reference.span.bytes);
            }
        }
        bytes += block.stored_bytes() * rows / block.row_count().max(1) as u64;
    }
    Ok(bytes)
}
