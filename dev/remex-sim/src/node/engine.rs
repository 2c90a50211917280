//! The engine of a simulated node.
//!
//! Reads and sizes come from a [`MemoryEngine`], because real files have random names and sizes that would change the run.
//! In some seeds, the shipped [`LsmEngine`] gets the same writes in a temporary folder. It compacts, sweeps its value files,
//! and is opened again after each crash. Each time, it must still have the same rows.

use std::ops::Bound::{self, Unbounded};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

use bytes::Bytes;
use remex_engine::{
    Direction, DropFilter, Engine, EngineError, LsmEngine, LsmOptions, MemoryEngine, RowSink, Rows,
    Scrub,
};
use remex_state::FIRST_EXPIRING_ROW;
use remex_testkit::TempDir;

#[derive(Debug, Default)]
pub(crate) struct SimulatedEngine {
    memory: MemoryEngine,
    disk: Option<DiskEngine>,
}

#[derive(Debug)]
struct DiskEngine {
    engine: LsmEngine,
    folder: TempDir,
    steps: AtomicU64,
}

impl SimulatedEngine {
    pub(super) fn new(has_files: bool) -> Self {
        let disk = has_files.then(|| DiskEngine::open(None).expect("an empty engine opens"));
        Self { memory: MemoryEngine::new(), disk }
    }

    /// Returns an empty engine of the same kind.
    pub(super) fn to_empty(&self) -> Self {
        Self::new(self.disk.is_some())
    }

    /// See [`MemoryEngine::image`].
    pub(super) fn image(&self) -> Self {
        let reopen = |old: &DiskEngine| {
            let new = DiskEngine::open(Some(old.folder.path()))?;
            new.compare(&self.memory).map(|()| new)
        };
        let disk = self.disk.as_ref().map(reopen).transpose();
        Self { memory: self.memory.image(), disk: disk.expect("the files survive a crash") }
    }

    pub(super) fn set_full(&self, is_full: bool) {
        self.memory.set_full(is_full);
    }

    pub(super) fn has_value_files(&self) -> bool {
        self.disk.as_ref().is_some_and(|disk| disk.folder.path().join("values").exists())
    }
}

impl DiskEngine {
    /// Opens a copy of a folder, or an empty engine.
    fn open(source: Option<&Path>) -> Result<Self, EngineError> {
        let folder = TempDir::new()?;
        source.map_or(Ok(()), |source| copy_folder(source, folder.path()))?;
        let options = LsmOptions {
            cache_bytes: 1 << 20,
            pending_tables_max: 4,
            table_bytes: 16 << 10,
            large_bytes_min: 128,
        };
        let engine = LsmEngine::open(folder.path(), options)?;
        Ok(Self { engine, folder, steps: AtomicU64::new(0) })
    }

    /// Takes only one step, so that flushes and crashes also happen between the steps of a sweep.
    fn step(&self) -> Result<(), EngineError> {
        match self.steps.fetch_add(1, Ordering::Relaxed) % 16 {
            3 => self.engine.mark_unneeded(FIRST_EXPIRING_ROW),
            4..=6 => self.engine.reclaim().map(drop),
            15 => self.engine.compact(),
            _ => self.engine.maintain().map(drop),
        }
    }

    /// Checks that the files have all rows of `memory`. They may keep expired rows longer.
    fn compare(&self, memory: &MemoryEngine) -> Result<(), EngineError> {
        let mut missing = memory.scan(Unbounded, Unbounded, Direction::Forward).count();
        for row in self.engine.scan(Unbounded, Unbounded, Direction::Forward) {
            let (key, value) = row?;
            let expected = memory.get(&key)?;
            missing -= usize::from(expected.is_some());
            let is_right = expected.map_or(&key[..] >= FIRST_EXPIRING_ROW, |it| it == value);
            assert!(is_right, "the files of the engine have a wrong row {key:?}");
        }
        assert_eq!(missing, 0, "the files of the engine have lost rows");
        Ok(())
    }
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let name = entry?.file_name();
        let (from, to) = (from.join(&name), to.join(&name));
        if from.is_dir() { copy_folder(&from, &to) } else { fs::copy(from, to).map(drop) }
    })
}

impl Engine for SimulatedEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.memory.get(key)
    }

    fn expect_gets_below(&self, bound: &[u8]) {
        if let Some(disk) = &self.disk {
            disk.engine.expect_gets_below(bound);
        }
    }

    fn scan(&self, start: Bound<&[u8]>, end: Bound<&[u8]>, direction: Direction) -> Rows {
        self.memory.scan(start, end, direction)
    }

    fn ingest(
        &self,
        fill: &mut dyn FnMut(&mut dyn RowSink) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        let Some(DiskEngine { engine, .. }) = &self.disk else { return self.memory.ingest(fill) };
        // A simulated full disk fails the inner call, which aborts the sorted run in the files too.
        engine.ingest(&mut |disk| {
            self.memory.ingest(&mut |memory| fill(&mut BothSinks { memory, disk: &mut *disk }))
        })
    }

    fn set_drop_filter(&self, filter: Box<DropFilter>) {
        let filter: Arc<DropFilter> = Arc::from(filter);
        if let Some(disk) = &self.disk {
            let filter = Arc::clone(&filter);
            disk.engine.set_drop_filter(Box::new(move |key, value| filter(key, value)));
        }
        self.memory.set_drop_filter(Box::new(move |key, value| filter(key, value)));
    }

    fn maintain(&self) -> Result<bool, EngineError> {
        self.compact().map(|()| false)
    }

    fn compact(&self) -> Result<(), EngineError> {
        self.memory.compact()?;
        let Some(disk) = &self.disk else { return Ok(()) };
        disk.step()?;
        disk.compare(&self.memory)
    }

    fn scrub(&self) -> Scrub {
        self.memory.scrub()
    }

    fn disk_bytes(&self) -> u64 {
        self.memory.disk_bytes()
    }

    fn reclaimable_bytes(&self) -> u64 {
        self.memory.reclaimable_bytes()
    }
}

struct BothSinks<'a> {
    memory: &'a mut dyn RowSink,
    disk: &'a mut dyn RowSink,
}

impl RowSink for BothSinks<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        self.memory.put(key, value)?;
        self.disk.put(key, value)
    }

    fn put_cold(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        self.memory.put_cold(key, value)?;
        self.disk.put_cold(key, value)
    }

    fn is_large(&self, value_bytes: usize) -> bool {
        self.memory.is_large(value_bytes)
    }

    fn put_large(&mut self, key: &[u8], value: &[u8], tag: u64) -> Result<(), EngineError> {
        self.memory.put_large(key, value, tag)?;
        // Almost all simulated values count as large, so packs get those that no row will share.
        match key >= FIRST_EXPIRING_ROW {
            true => self.disk.put_cold(key, value),
            false => self.disk.put_large(key, value, tag),
        }
    }

    fn share(&mut self, key: &[u8], source: &[u8], tag: u64) -> Result<bool, EngineError> {
        let is_shared = self.memory.share(key, source, tag)?;
        assert_eq!(self.disk.share(key, source, tag)?, is_shared, "only one engine shares {key:?}");
        Ok(is_shared)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), EngineError> {
        self.memory.delete(key)?;
        self.disk.delete(key)
    }
}
