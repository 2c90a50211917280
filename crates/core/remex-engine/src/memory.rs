//! An engine in memory, for tests and the simulator.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, io};

use bytes::Bytes;

use crate::engine::{assert_key, is_empty};
use crate::{Direction, DropFilter, Engine, EngineError, Row, RowSink, Rows, Scrub};

/// A value, with its tag if it is large.
type Tagged = (Bytes, Option<u64>);

type Map = BTreeMap<Bytes, Tagged>;

/// This limit is low, so that tests and the simulator have values of both kinds.
const LARGE_BYTES_MIN: usize = 4;

/// An [`Engine`] in memory. Each call of [`Engine::ingest`] is atomic, as on disk.
#[derive(Default)]
pub struct MemoryEngine {
    shared: Mutex<Shared>,
}

#[derive(Default)]
struct Shared {
    /// All rows of the engine. If a scan or a copy of the engine still uses the map, a change
    /// copies the map first.
    rows: Arc<Map>,
    bytes: u64,
    filter: Option<Arc<DropFilter>>,
    is_full: bool,
}

impl MemoryEngine {
    /// Creates an empty engine.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a copy with all completed writes, as a disk would contain them after a crash. The
    /// copy shares its memory with the original until one of the engines changes.
    pub fn image(&self) -> Self {
        let shared = self.lock();
        let rows = Arc::clone(&shared.rows);
        let image = Shared { rows, bytes: shared.bytes, filter: None, is_full: false };
        Self { shared: Mutex::new(image) }
    }

    /// Simulates a full disk: [`Engine::ingest`] fails until `is_full` is reset.
    pub fn set_full(&self, is_full: bool) {
        self.lock().is_full = is_full;
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Shared> {
        // Each change is applied as a whole, so a panic in another thread cannot damage the data.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for MemoryEngine {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("MemoryEngine").finish_non_exhaustive()
    }
}

impl Engine for MemoryEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.lock().rows.get(key).map(|(value, _)| value.clone()))
    }

    fn scan(&self, start: Bound<&[u8]>, end: Bound<&[u8]>, direction: Direction) -> Rows {
        if is_empty(start, end) {
            return Box::new(std::iter::empty());
        }
        let rows = Arc::clone(&self.lock().rows);
        let [start, end] = [start, end].map(|bound| bound.map(Bytes::copy_from_slice));
        Box::new(Scan { rows, start, end, direction })
    }

    fn ingest(
        &self,
        fill: &mut dyn FnMut(&mut dyn RowSink) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        let mut run = Run { engine: self, rows: Vec::new() };
        fill(&mut run)?;
        let mut guard = self.lock();
        if guard.is_full {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        let Shared { rows, bytes, .. } = &mut *guard;
        let map = Arc::make_mut(rows);
        for (key, value) in run.rows {
            let old = match value {
                Some(value) => {
                    *bytes += row_bytes(&key, &value);
                    map.insert(key.clone(), value)
                }
                None => map.remove(&key),
            };
            *bytes -= old.map_or(0, |old| row_bytes(&key, &old));
        }
        assert_eq!(map.is_empty(), *bytes == 0, "the size counts exactly the stored rows");
        Ok(())
    }

    fn set_drop_filter(&self, filter: Box<DropFilter>) {
        self.lock().filter = Some(Arc::from(filter));
    }

    fn maintain(&self) -> Result<bool, EngineError> {
        self.compact()?;
        Ok(false)
    }

    fn compact(&self) -> Result<(), EngineError> {
        let mut guard = self.lock();
        let Some(filter) = guard.filter.clone() else { return Ok(()) };
        let Shared { rows, bytes, .. } = &mut *guard;
        if rows.iter().any(|(key, (value, _))| filter(key, value)) {
            Arc::make_mut(rows).retain(|key, (value, _)| !filter(key, value));
            *bytes = rows.iter().map(|(key, value)| row_bytes(key, value)).sum();
        }
        Ok(())
    }

    fn scrub(&self) -> Scrub {
        Box::new(std::iter::empty())
    }

    fn reclaimable_bytes(&self) -> u64 {
        0
    }

    fn disk_bytes(&self) -> u64 {
        self.lock().bytes
    }
}

fn row_bytes(key: &Bytes, (value, _): &Tagged) -> u64 {
    (key.len() + value.len()) as u64
}

struct Run<'a> {
    engine: &'a MemoryEngine,
    rows: Vec<(Bytes, Option<Tagged>)>,
}

impl Run<'_> {
    fn push(&mut self, key: &[u8], value: Option<Tagged>) {
        assert_key(key);
        if let Some((last, _)) = self.rows.last() {
            assert!(&last[..] < key, "the keys of a run must ascend strictly");
        }
        self.rows.push((Bytes::copy_from_slice(key), value));
    }
}

impl RowSink for Run<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        self.push(key, Some((Bytes::copy_from_slice(value), None)));
        Ok(())
    }

    fn is_large(&self, value_bytes: usize) -> bool {
        value_bytes >= LARGE_BYTES_MIN
    }

    fn put_large(&mut self, key: &[u8], value: &[u8], tag: u64) -> Result<(), EngineError> {
        self.push(key, Some((Bytes::copy_from_slice(value), Some(tag))));
        Ok(())
    }

    fn share(&mut self, key: &[u8], source: &[u8], tag: u64) -> Result<bool, EngineError> {
        let shared = self.engine.lock().rows.get(source).filter(|it| it.1 == Some(tag)).cloned();
        Ok(shared.map(|value| self.push(key, Some(value))).is_some())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), EngineError> {
        self.push(key, None);
        Ok(())
    }
}

/// Iterator over a shared map. It searches for the next key after the previous one for each row.
struct Scan {
    rows: Arc<Map>,
    start: Bound<Bytes>,
    end: Bound<Bytes>,
    direction: Direction,
}

impl Iterator for Scan {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        let [start, end] = [&self.start, &self.end].map(|bound| bound.as_ref().map(|key| &key[..]));
        if is_empty(start, end) {
            return None;
        }
        let mut range = self.rows.range::<[u8], _>((start, end));
        let (key, (value, _)) = match self.direction {
            Direction::Forward => range.next()?,
            Direction::Backward => range.next_back()?,
        };
        let row = (key.clone(), value.clone());
        let passed = Bound::Excluded(key.clone());
        match self.direction {
            Direction::Forward => self.start = passed,
            Direction::Backward => self.end = passed,
        }
        Some(Ok(row))
    }
}
