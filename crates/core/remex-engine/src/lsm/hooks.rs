//! What a compaction does with each row.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use super::library;
use super::library::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use super::values::Reference;
use super::view::View;
use super::writeback::Writeback;
use crate::engine::END;
use crate::{DropFilter, EngineError, Pacer};

/// The functions that the storage library calls for each row of a compaction. The state machine
/// sets the drop filter later, because it must read the store first.
#[derive(Default)]
pub(super) struct Hooks {
    pub(super) filter: RwLock<Option<Arc<DropFilter>>>,
    pub(super) directory: PathBuf,
    pub(super) pacer: Arc<Pacer>,
    /// The running compaction writes tables with this or a higher number.
    pub(super) first_table: AtomicU64,
    /// While this is set, compaction moves the values in the packs of this view back to the tables.
    pub(super) unpacked: RwLock<Option<Arc<View>>>,
}

impl Hooks {
    pub(super) fn drop_filter(&self) -> Option<Arc<DropFilter>> {
        self.filter.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Asks the drop filter about a row of a table.
pub(super) fn is_unneeded(filter: &DropFilter, key: &[u8], row: &[u8]) -> bool {
    // A value in a value file is not read for the filter, which gets an empty one instead of the reference.
    let value: &[u8] = if Reference::decode(row).is_some() { &[] } else { row };
    // The row `END` has the engine's list of value files, so no filter may remove it.
    filter(key, value) && key < END
}

impl Factory for Hooks {
    fn name(&self) -> &'static str {
        "remex"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let filter = self.drop_filter();
        let writeback =
            Writeback::new(&self.directory, self.first_table.load(Ordering::Relaxed), &self.pacer);
        let unpacked = self.unpacked.read().unwrap_or_else(PoisonError::into_inner).clone();
        Box::new(Filter { filter, unpacked, writeback })
    }
}

struct Filter {
    filter: Option<Arc<DropFilter>>,
    unpacked: Option<Arc<View>>,
    writeback: Writeback,
}

impl CompactionFilter for Filter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> library::Result<Verdict> {
        let value = item.value()?;
        self.writeback.add(item.key().len() + value.len())?;
        // `Destroy` removes the row without a tombstone. This is correct because its key was
        // written only once.
        if self.filter.as_deref().is_some_and(|filter| is_unneeded(filter, item.key(), &value)) {
            return Ok(Verdict::Destroy);
        }
        if let Some(view) = &self.unpacked
            && let Some(reference) = Reference::decode(&value).filter(|it| it.part().is_some())
            && let Some(value) = view.reader().read(item.key(), reference).map_err(to_io_error)?
        {
            self.writeback.add(value.len())?;
            return Ok(Verdict::ReplaceValue(value[..].into()));
        }
        Ok(Verdict::Keep)
    }
}

fn to_io_error(error: EngineError) -> io::Error {
    match error {
        EngineError::Io(error) => error,
        EngineError::Corrupt(what) => io::Error::new(io::ErrorKind::InvalidData, what),
    }
}
