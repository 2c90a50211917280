//! Opens the file of a snapshot, which is plain, has a [`padding`], or is a [container](remex_model::container).

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

use remex_model::container::{MARK, MARK_OFFSET, Place};
use remex_model::padding;
use remex_state::snapshot::{self, OmittedValues, Reader, SnapshotError};

use crate::disk::file_ops::open_file;

/// Maximum length of a value, a block or a list in a container. Such a list describes a terabyte.
const PLACE_BYTES_MAX: u64 = 256 << 20;

type Input = Box<dyn Read + Send>;

/// Opens a snapshot. If it [`has_hash`], the caller must verify that, because nothing else protects the values of a container.
pub(crate) fn open_snapshot(path: &Path) -> Result<Reader<Input>, SnapshotError> {
    let file = open_file(path)?;
    let Some([rest, table]) = container_lists(&file)? else {
        let bytes = unpadded_bytes(&file)?.unwrap_or(u64::MAX);
        return Reader::new(Box::new(BufReader::new(file.take(bytes))) as Input);
    };
    let table = BufReader::new(Blocks::open(&file, table)?);
    let values = Values { table, places: Places::of(&file)?, next_row: None };
    Ok(Reader::new(Box::new(Blocks::open(&file, rest)?) as Input)?.with_values(values))
}

/// Returns whether a file must end with its SHA-256.
pub(crate) fn has_hash(file: &File) -> io::Result<bool> {
    Ok(container_lists(file)?.is_some() || unpadded_bytes(file)?.is_some())
}

/// Returns the length of the snapshot in a file that has a padding.
fn unpadded_bytes(file: &File) -> io::Result<Option<u64>> {
    let (bytes, mut end) = (file.metadata()?.len(), [0; padding::END_BYTES]);
    let Some(offset) = bytes.checked_sub(end.len() as u64) else { return Ok(None) };
    file.read_exact_at(&mut end, offset)?;
    Ok(padding::snapshot_bytes(bytes, &end))
}

/// Returns the places that follow the mark of a container.
fn container_lists(file: &File) -> io::Result<Option<[Place; 2]>> {
    let (mut start, mut mark) = ([0; 8], [0; 40]);
    if file.metadata()?.len() < MARK_OFFSET + mark.len() as u64 {
        return Ok(None);
    }
    file.read_exact_at(&mut start, 0)?;
    file.read_exact_at(&mut mark, MARK_OFFSET)?;
    // A plain snapshot has the names of its members there.
    match mark.strip_prefix(&MARK).filter(|_| !snapshot::is_snapshot(&start)) {
        Some(mut lists) => Ok(Some([Place::read(&mut lists)?, Place::read(&mut lists)?])),
        None => Ok(None),
    }
}

/// Reads places of a container. They never overlap, so together they are not longer than the file.
#[derive(Debug)]
struct Places {
    file: File,
    unread_bytes: u64,
}

impl Places {
    fn of(file: &File) -> io::Result<Self> {
        Ok(Self { file: file.try_clone()?, unread_bytes: file.metadata()?.len() })
    }

    fn read(&mut self, Place { offset, bytes }: Place) -> io::Result<Vec<u8>> {
        if bytes > self.unread_bytes.min(PLACE_BYTES_MAX) {
            let reason = format!("the part at byte {offset} has the invalid length {bytes}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        self.unread_bytes -= bytes;
        let mut data = vec![0; usize::try_from(bytes).map_err(io::Error::other)?];
        self.file.read_exact_at(&mut data, offset)?;
        Ok(data)
    }
}

/// Reads the blocks of a list one after another.
#[derive(Debug)]
struct Blocks {
    places: Places,
    list: Cursor<Vec<u8>>,
    block: Cursor<Vec<u8>>,
}

impl Blocks {
    fn open(file: &File, list: Place) -> io::Result<Self> {
        let mut places = Places::of(file)?;
        Ok(Self { list: Cursor::new(places.read(list)?), places, block: Cursor::default() })
    }
}

impl Read for Blocks {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.block.fill_buf()?.is_empty() && !self.list.fill_buf()?.is_empty() {
            self.block = Cursor::new(self.places.read(Place::read(&mut self.list)?)?);
        }
        self.block.read(out)
    }
}

#[derive(Debug)]
struct Values {
    table: BufReader<Blocks>,
    places: Places,
    /// The row whose place is next in the table.
    next_row: Option<u64>,
}

impl OmittedValues for Values {
    fn read(&mut self, row: u64) -> io::Result<Option<Vec<u8>>> {
        if self.next_row.is_none() && !self.table.fill_buf()?.is_empty() {
            let mut number = [0; 8];
            self.table.read_exact(&mut number)?;
            self.next_row = Some(u64::from_le_bytes(number));
        }
        if self.next_row.take_if(|next| *next == row).is_none() {
            return Ok(None);
        }
        self.places.read(Place::read(&mut self.table)?).map(Some)
    }
}
