//! [`Sorter`]: sorts more records than fit into memory.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Limits for the buffer of each run during the merge.
const BUFFER_BYTES_MIN: usize = 1024;
const BUFFER_BYTES_MAX: usize = 256 * 1024;

/// The numbers by which records are sorted.
pub(super) type Rank = (u64, u64);

/// Returns the writer that appends to a file.
pub(crate) type Pace<'a> = &'a dyn Fn(File) -> Box<dyn Write>;

/// Writes sorted runs to a file without a name, and merges them. A run has `u64, u64, u64 length, bytes` for each record.
pub(super) struct Sorter {
    file: File,
    writer: Box<dyn Write>,
    runs: Vec<Range<u64>>,
    /// The records of the next run, with their positions in `data`.
    records: Vec<(Rank, Range<usize>)>,
    data: Vec<u8>,
    memory_bytes: usize,
}

impl Sorter {
    pub(super) fn new(scratch_dir: &Path, memory_bytes: usize, pace: Pace<'_>) -> io::Result<Self> {
        let file = tempfile::tempfile_in(scratch_dir)?;
        let writer = pace(file.try_clone()?);
        Ok(Self { file, writer, runs: vec![], records: vec![], data: vec![], memory_bytes })
    }

    pub(super) fn add(&mut self, rank: Rank, record: &[u8]) -> io::Result<()> {
        if size_of_val(&self.records[..]) + self.data.len() + record.len() > self.memory_bytes {
            self.write_run()?;
        }
        self.records.push((rank, self.data.len()..self.data.len() + record.len()));
        self.data.extend_from_slice(record);
        Ok(())
    }

    fn write_run(&mut self) -> io::Result<()> {
        self.records.sort_unstable_by_key(|(rank, _)| *rank);
        let mut out = BufWriter::with_capacity(BUFFER_BYTES_MAX, &mut self.writer);
        let start = self.file.stream_position()?;
        for ((first, second), range) in self.records.drain(..) {
            out.write_all(
                [first, second, range.len() as u64].map(u64::to_le_bytes).as_flattened(),
            )?;
            out.write_all(&self.data[range])?;
        }
        out.flush()?;
        self.runs.push(start..self.file.stream_position()?);
        self.data.clear();
        Ok(())
    }

    /// Visits all records in order.
    pub(super) fn finish(
        mut self,
        mut visit: impl FnMut(Rank, Vec<u8>) -> io::Result<()>,
    ) -> io::Result<()> {
        self.write_run()?;
        drop((self.records, self.data));
        let capacity =
            (self.memory_bytes / self.runs.len()).clamp(BUFFER_BYTES_MIN, BUFFER_BYTES_MAX);
        let (mut runs, mut heads) = (Vec::new(), BinaryHeap::new());
        for unread in self.runs {
            let mut run = BufReader::with_capacity(capacity, Run { file: &self.file, unread });
            heads.extend(read_head(&mut run)?.map(|head| Reverse((head, runs.len()))));
            runs.push(run);
        }
        while let Some(Reverse(([first, second, bytes], run))) = heads.pop() {
            let mut record = vec![0; usize::try_from(bytes).map_err(io::Error::other)?];
            runs[run].read_exact(&mut record)?;
            visit((first, second), record)?;
            heads.extend(read_head(&mut runs[run])?.map(|head| Reverse((head, run))));
        }
        Ok(())
    }
}

/// Reads the rank and the length of the next record.
fn read_head(run: &mut impl BufRead) -> io::Result<Option<[u64; 3]>> {
    if run.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut fields = [[0; 8]; 3];
    run.read_exact(fields.as_flattened_mut())?;
    Ok(Some(fields.map(u64::from_le_bytes)))
}

struct Run<'a> {
    file: &'a File,
    unread: Range<u64>,
}

impl Read for Run<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.unread.end - self.unread.start).unwrap_or(usize::MAX);
        let bytes = out.len().min(left);
        self.file.read_exact_at(&mut out[..bytes], self.unread.start)?;
        self.unread.start += bytes as u64;
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_sorted_within_the_memory() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut sorter = Sorter::new(&std::env::temp_dir(), 5_000, &|file| Box::new(file)).unwrap();
        let (mut added, mut sorted) = (Vec::new(), Vec::new());
        for number in 0..2_000 {
            let (rank, record) =
                ((random.u64(..50), number), vec![random.u8(..); random.usize(..2_000)]);
            sorter.add(rank, &record).unwrap();
            assert!(sorter.data.len() <= 5_000);
            added.push((rank, record));
        }
        let keep = |rank, record| {
            sorted.push((rank, record));
            Ok(())
        };
        sorter.finish(keep).unwrap();
        added.sort();
        assert!(sorted == added);
    }
}
