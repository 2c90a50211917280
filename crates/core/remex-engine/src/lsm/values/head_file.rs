//! [`HeadFile`]: a copy of the heads of the values in one value file.
//!
//! The file is derived, so it is never synced. If it is missing or damaged, reads use the values until it is built again.
//!
//! ```text
//! blocks   frames with the address of their first value,
//!          for each value: u64 address, u32 length of the rest, u8 length of the head, the head
//! extents  as in a value file: one for each block, and one for the end of the blocks
//! end      u64 offset of the extents
//! ```

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Buf, BufMut, Bytes};

use super::cached_file::CachedFile;
use super::extent::{Extent, decode_extents, encode_extents};
use super::format::{decode_frame, encode_frame, is_intact};
use crate::lsm::key_index::Indexing;
use crate::lsm::library::Slice;
use crate::pacing::will_need;
use crate::{HeadLength, ValueHead};

/// Blocks are small, because a listing after random overwrites needs another one for each key.
const BLOCK_BYTES: usize = 1024;

const END_BYTES: u64 = 8;

pub(super) struct HeadFile {
    id: u64,
    path: PathBuf,
    descriptor: CachedFile,
    indexing: Arc<Indexing>,
    /// The length of the file, or 0 if it is missing or damaged.
    bytes: AtomicU64,
    /// They are read at the first use.
    extents: Mutex<Option<Arc<[Extent]>>>,
}

impl HeadFile {
    /// Returns the file for the value file with this id. It counts as missing at first.
    pub(super) fn new(path: PathBuf, indexing: &Arc<Indexing>, id: u64) -> Self {
        Self {
            id,
            path,
            // Ids are random, so no value file has the inverted one.
            descriptor: CachedFile::new(indexing, !id),
            indexing: Arc::clone(indexing),
            bytes: AtomicU64::new(0),
            extents: Mutex::default(),
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(super) fn is_missing(&self) -> bool {
        self.bytes() == 0
    }

    /// Records the length of the file on disk, and forgets what was read from an earlier one.
    pub(super) fn reset(&self, bytes: u64) {
        let mut extents = self.extents.lock().unwrap_or_else(PoisonError::into_inner);
        *extents = None;
        self.descriptor.close();
        self.bytes.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn write(&self, heads: Heads) -> io::Result<()> {
        let stored = heads.finish()?;
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(&self.path)?;
        // A partial file would keep the last free bytes of a full disk.
        file.write_all(&stored).inspect_err(|_| self.delete())?;
        self.reset(stored.len() as u64);
        Ok(())
    }

    /// After an error, the next start deletes the file.
    pub(super) fn delete(&self) {
        fs::remove_file(&self.path).ok();
    }

    /// Returns the head of the value with this address, if the file has it.
    pub(super) fn get(&self, address: u64) -> Option<ValueHead> {
        if self.is_missing() {
            return None;
        }
        let Ok(block) = self.find_block(address) else {
            self.reset(0);
            return None;
        };
        find_head(&block?, address)
    }

    fn find_block(&self, address: u64) -> io::Result<Option<Slice>> {
        let extents = self.extents()?;
        let position = extents.partition_point(|it| it.address <= address);
        let ([.., block], [next, ..]) = extents.split_at(position) else { return Ok(None) };
        let caches = &self.indexing.caches;
        if let Some(content) = caches.frame(self.id, block.address) {
            return Ok(Some(content));
        }
        let frame = self.read(block.offset, next.offset)?;
        if !is_intact(block.address, &frame) {
            return Err(damage());
        }
        let content = decode_frame(&frame).ok_or_else(damage)?;
        caches.insert_frame(self.id, block.address, &content);
        Ok(Some(content))
    }

    fn extents(&self) -> io::Result<Arc<[Extent]>> {
        let mut known = self.extents.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(extents) = &*known {
            return Ok(Arc::clone(extents));
        }
        // Overwrites soon need most of the blocks, and a cheap disk takes about as long for one as for the whole file.
        will_need(&*self.descriptor.open(&self.path)?, 0, self.bytes());
        let end = self.bytes().checked_sub(END_BYTES).ok_or_else(damage)?;
        let start = self.read(end, end + END_BYTES)?.as_slice().get_u64_le();
        let extents = decode_extents(&self.read(start, end)?).ok_or_else(damage)?;
        Ok(Arc::clone(known.insert(extents.into())))
    }

    fn read(&self, start: u64, end: u64) -> io::Result<Vec<u8>> {
        if start > end || end > self.bytes() {
            return Err(damage());
        }
        let mut stored = vec![0; usize::try_from(end - start).map_err(io::Error::other)?];
        self.descriptor.open(&self.path)?.read_exact_at(&mut stored, start)?;
        Ok(stored)
    }
}

fn find_head(mut block: &[u8], wanted: u64) -> Option<ValueHead> {
    loop {
        let address = block.try_get_u64_le().ok()?;
        let unread_bytes = block.try_get_u32_le().ok()? as usize;
        let head_bytes = usize::from(block.try_get_u8().ok()?);
        let head = block.split_off(..head_bytes)?;
        if address == wanted {
            return Some(ValueHead { start: Bytes::copy_from_slice(head), unread_bytes });
        }
    }
}

fn damage() -> io::Error {
    io::ErrorKind::InvalidData.into()
}

/// Collects the content of a [`HeadFile`], in the order of the addresses. Packs get an unused head, because a frame does not
/// show whether it is one.
pub(super) struct Heads {
    length: HeadLength,
    stored: Vec<u8>,
    extents: Vec<Extent>,
    block: Vec<u8>,
}

impl Heads {
    pub(super) fn new(length: HeadLength) -> Self {
        Self { length, stored: Vec::new(), extents: Vec::new(), block: Vec::new() }
    }

    pub(super) fn add(&mut self, address: u64, value: &[u8]) -> io::Result<()> {
        let head_bytes = (self.length)(value);
        let Some((head, rest)) = value.split_at_checked(head_bytes.into()) else { return Ok(()) };
        self.block.put_u64_le(address);
        self.block.put_u32_le(u32::try_from(rest.len()).map_err(io::Error::other)?);
        self.block.put_u8(head_bytes);
        self.block.put_slice(head);
        if self.block.len() >= BLOCK_BYTES { self.end_block() } else { Ok(()) }
    }

    /// Adds the value of an intact frame.
    pub(super) fn add_frame(&mut self, address: u64, frame: &[u8]) -> io::Result<()> {
        self.add(address, &decode_frame(frame).ok_or_else(damage)?)
    }

    fn end_block(&mut self) -> io::Result<()> {
        let Ok(address) = self.block.as_slice().try_get_u64_le() else { return Ok(()) };
        let mut frame = Vec::new();
        encode_frame(address, &self.block, &mut frame)?;
        self.extents.push(Extent { address, offset: self.stored.len() as u64 });
        self.stored.extend(frame);
        self.block.clear();
        Ok(())
    }

    fn finish(mut self) -> io::Result<Vec<u8>> {
        self.end_block()?;
        let offset = self.stored.len() as u64;
        self.extents.push(Extent { address: u64::MAX, offset });
        self.stored.extend(encode_extents(&self.extents));
        self.stored.put_u64_le(offset);
        Ok(self.stored)
    }
}
