//! Sorts any number of entries by their keys, in bounded memory.
//!
//! A value is appended to a scratch file at once. The keys are sorted in runs, which follow in the same file, and a
//! [`Cursor`] merges the runs. A small spool needs no file.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;
use remex_model::{Error, ErrorCode, Key, Value};

use super::entry::{Content, Entry};

/// Memory for the keys of a run.
const RUN_BYTES: usize = 4 << 20;
/// Memory for the end of the scratch file.
const TAIL_BYTES: usize = 1 << 20;

/// The kinds of [`Content`] in a [`Head`].
const RAW: u64 = 0;
const JSON: u64 = 1;
const FILE: u64 = 2;
const DELETE: u64 = 3;

/// An entry without the bytes of its value. The order of the fields is the sort order.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Head {
    key: Key,
    /// The number, the kind, the lease, its time to live, and the offset and length of the value.
    fields: [u64; 6],
}

/// Bytes that are only appended.
#[derive(Debug)]
struct Scratch {
    /// A file without a name, so that it disappears with the process.
    file: Option<File>,
    file_bytes: u64,
    tail: Vec<u8>,
    tail_bytes_max: usize,
}

/// Collects entries.
#[derive(Debug)]
pub(crate) struct Spool {
    scratch: Scratch,
    heads: Vec<Head>,
    heads_bytes: usize,
    runs: Vec<Range<u64>>,
    len: u64,
}

/// Entries in the order of their keys and numbers.
#[derive(Clone, Debug)]
pub(crate) struct Sorted {
    runs: Vec<Run>,
    len: u64,
}

#[derive(Clone, Debug)]
struct Run {
    scratch: Arc<Scratch>,
    /// The unread part of the run.
    range: Range<u64>,
    /// Precedes each key.
    prefix: Bytes,
}

/// Reads [`Sorted`] entries.
#[derive(Debug)]
pub(crate) struct Cursor {
    runs: Vec<BufReader<Run>>,
    /// The next entry of each run, with the position of the run.
    heads: BinaryHeap<Reverse<(Head, usize)>>,
}

impl Scratch {
    fn len(&self) -> u64 {
        self.file_bytes + self.tail.len() as u64
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.tail.extend_from_slice(bytes);
        if self.tail.len() > self.tail_bytes_max {
            let file = self.file.take().map_or_else(tempfile::tempfile, Ok).map_err(failed)?;
            self.file.insert(file).write_all(&self.tail).map_err(failed)?;
            self.file_bytes = self.len();
            self.tail.clear();
        }
        Ok(())
    }
}

impl Default for Spool {
    fn default() -> Self {
        Self::with_tail(TAIL_BYTES)
    }
}

impl Spool {
    /// Returns a spool that never creates a file. Its caller must limit the entries.
    pub(crate) fn in_memory() -> Self {
        Self::with_tail(usize::MAX)
    }

    fn with_tail(tail_bytes_max: usize) -> Self {
        let scratch = Scratch { file: None, file_bytes: 0, tail: Vec::new(), tail_bytes_max };
        Self { scratch, heads: Vec::new(), heads_bytes: 0, runs: Vec::new(), len: 0 }
    }

    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    pub(crate) fn push(&mut self, entry: &Entry) -> Result<(), Error> {
        let (kind, lease, ttl_ms) = match &entry.content {
            Content::Value { value, lease, ttl_ms } => {
                (if value.json { JSON } else { RAW }, *lease, *ttl_ms)
            }
            Content::File(_) => (FILE, 0, 0),
            Content::Delete => (DELETE, 0, 0),
        };
        let value = entry.content.bytes();
        let fields = [entry.number, kind, lease, ttl_ms, self.scratch.len(), value.len() as u64];
        self.scratch.append(value)?;
        // The key may be a part of a larger buffer, which a clone would keep.
        self.heads.push(Head { key: Key::new(entry.key.as_bytes().to_vec()), fields });
        self.heads_bytes += size_of::<Head>() + entry.key.as_bytes().len();
        self.len += 1;
        if self.heads_bytes > RUN_BYTES { self.end_run() } else { Ok(()) }
    }

    fn end_run(&mut self) -> Result<(), Error> {
        let start = self.scratch.len();
        self.heads.sort_unstable();
        for Head { key, fields } in self.heads.drain(..) {
            self.scratch.append(&(key.as_bytes().len() as u64).to_le_bytes())?;
            self.scratch.append(key.as_bytes())?;
            self.scratch.append(fields.map(u64::to_le_bytes).as_flattened())?;
        }
        self.heads_bytes = 0;
        self.runs.push(start..self.scratch.len());
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<Sorted, Error> {
        self.end_run()?;
        let scratch = Arc::new(self.scratch);
        let run = |range| Run { scratch: Arc::clone(&scratch), range, prefix: Bytes::new() };
        Ok(Sorted { runs: self.runs.into_iter().map(run).collect(), len: self.len })
    }
}

impl Sorted {
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Puts a prefix before all keys.
    pub(crate) fn set_prefix(&mut self, prefix: &Key) {
        self.runs.iter_mut().for_each(|run| run.prefix = prefix.bytes().clone());
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.runs.extend(other.runs);
        self.len += other.len;
    }

    pub(crate) fn cursor(&self) -> Result<Cursor, Error> {
        let runs = self.runs.iter().cloned().map(BufReader::new).collect();
        let mut cursor = Cursor { runs, heads: BinaryHeap::new() };
        (0..self.runs.len()).try_for_each(|run| cursor.refill(run)).map_err(failed)?;
        Ok(cursor)
    }
}

impl Read for Run {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (scratch, Range { start, end }) = (&*self.scratch, self.range.clone());
        let length = buffer.len().min(to_usize(end - start));
        let buffer = &mut buffer[..length];
        let read = match scratch.file.as_ref().filter(|_| start < scratch.file_bytes) {
            Some(file) => file.read_at(buffer, start)?,
            None => (&scratch.tail[to_usize(start - scratch.file_bytes)..]).read(buffer)?,
        };
        self.range.start += read as u64;
        Ok(read)
    }
}

impl Cursor {
    pub(crate) fn next(&mut self) -> Result<Option<Entry>, Error> {
        let Some((Head { key, fields }, run)) = self.pop()? else { return Ok(None) };
        let [number, kind, lease, ttl_ms, offset, length] = fields;
        let mut bytes = vec![0; to_usize(length)];
        let mut value = Run { range: offset..offset + length, ..self.runs[run].get_ref().clone() };
        value.read_exact(&mut bytes).map_err(failed)?;
        let content = match kind {
            DELETE => Content::Delete,
            FILE => Content::File(bytes.into()),
            _ => {
                let value = Value { bytes: bytes.into(), json: kind == JSON };
                Content::Value { value, lease, ttl_ms }
            }
        };
        Ok(Some(Entry { key, content, number }))
    }

    pub(crate) fn next_key(&mut self) -> Result<Option<Key>, Error> {
        Ok(self.pop()?.map(|(head, _)| head.key))
    }

    /// Skips the entries before a key, and returns whether the next entry has this key.
    pub(crate) fn skip_to(&mut self, key: &Key) -> Result<bool, Error> {
        while let Some(Reverse((next, _))) = self.heads.peek() {
            if next.key >= *key {
                return Ok(next.key == *key);
            }
            self.pop()?;
        }
        Ok(false)
    }

    fn pop(&mut self) -> Result<Option<(Head, usize)>, Error> {
        let Some(Reverse((head, run))) = self.heads.pop() else { return Ok(None) };
        self.refill(run).map_err(failed)?;
        Ok(Some((head, run)))
    }

    fn refill(&mut self, run: usize) -> io::Result<()> {
        let input = &mut self.runs[run];
        if input.fill_buf()?.is_empty() {
            return Ok(());
        }
        let (mut length, mut fields) = ([0; 8], [[0; 8]; 6]);
        input.read_exact(&mut length)?;
        let mut key = input.get_ref().prefix.to_vec();
        let start = key.len();
        key.resize(start + to_usize(u64::from_le_bytes(length)), 0);
        input.read_exact(&mut key[start..])?;
        input.read_exact(fields.as_flattened_mut())?;
        let head = Head { key: Key::new(key), fields: fields.map(u64::from_le_bytes) };
        self.heads.push(Reverse((head, run)));
        Ok(())
    }
}

fn to_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

fn failed(error: io::Error) -> Error {
    let directory = std::env::temp_dir();
    let detail = format!("cannot use a temporary file in {}: {error}", directory.display());
    Error::new(ErrorCode::Internal, detail)
        .hint("set TMPDIR to a directory with twice as much free space as the data has")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_merges_runs_from_the_file_and_from_memory() {
        let mut entries: Vec<Entry> = (0..6_000_u64)
            .map(|number| {
                let value = Value::raw(vec![b'v'; to_usize(number % 700)]);
                let content = Content::Value { value, lease: number, ttl_ms: 7 };
                Entry { key: format!("{:02000}", number * 7_919 % 5_000).into(), content, number }
            })
            .collect();
        let mut spool = Spool::default();
        entries.iter().for_each(|entry| spool.push(entry).unwrap());
        let sorted = spool.finish().unwrap();
        assert!(sorted.runs.len() > 2 && sorted.runs[0].scratch.file.is_some());
        entries.sort_by_key(|entry| (entry.key.clone(), entry.number));
        let mut cursor = sorted.cursor().unwrap();
        assert!(std::iter::from_fn(|| cursor.next().unwrap()).eq(entries));
    }
}
