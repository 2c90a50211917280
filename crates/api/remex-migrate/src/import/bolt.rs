//! Reads a database of bbolt, the storage library of etcd.
//!
//! The file consists of pages. Each table, or *bucket*, is a B+ tree of branches and leaves, and one further tree has the
//! buckets as its values. The pages 0 and 1 point to that tree, and transactions overwrite them in turn. Numbers are
//! little-endian:
//!
//! ```text
//! page:           u64 id, u16 kind, u16 number of elements, u32 number of further pages, elements, keys and values
//! pages 0 and 1:  u32 magic, u32 version, u32 page size, u32 flags, bucket, u64 free list, u64 number of pages,
//!                 u64 transaction, u64 FNV-1a of these fields
//! branch element: u32 distance to the key, u32 key length, u64 page
//! leaf element:   u32 flags, u32 distance to the key, u32 key length, u32 value length
//! bucket:         u64 root page, u64 sequence; if the root is 0, the only leaf follows
//! ```
//!
//! Only one page is in memory. A walk reads no more pages than the file has, so it ends even if the tree has a cycle.
#![warn(clippy::indexing_slicing)]

use std::fs::File;
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;

pub(crate) const MAGIC: u32 = 0xED0C_DAED;
pub(crate) const VERSION: u32 = 2;
pub(crate) const HEADER_BYTES: usize = 16;
pub(crate) const ELEMENT_BYTES: usize = 16;
const BUCKET_BYTES: usize = 16;
const META_BYTES: usize = HEADER_BYTES + 64;
pub(crate) const BRANCH: u16 = 1;
pub(crate) const LEAF: u16 = 2;

/// Maximum size of a page with its further pages. A leaf with large values has at most four of them.
const PAGE_BYTES_MAX: u64 = 256 << 20;

/// Maximum number of pages that a walk has found but not read yet.
const PENDING_PAGES_MAX: usize = 1 << 20;

/// Number of bytes that [`is_start`] needs.
pub(crate) const START_BYTES: usize = HEADER_BYTES + 4;

/// Returns whether a file with this start is a database.
pub(crate) fn is_start(start: &[u8]) -> bool {
    field(start, HEADER_BYTES).is_ok_and(|magic| u32::from_le_bytes(magic) == MAGIC)
}

pub(crate) fn damaged(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.into())
}

/// Decodes the value of an entry, which etcd stores as protobuf.
pub(crate) fn decode<M: prost::Message + Default>(bytes: &[u8]) -> io::Result<M> {
    M::decode(bytes).map_err(|error| damaged(format!("an entry is invalid: {error}")))
}

/// Returns the bytes at a position, which may come from a damaged page.
fn field<const N: usize>(bytes: &[u8], at: usize) -> io::Result<[u8; N]> {
    let found = bytes.get(at..).and_then(<[u8]>::first_chunk);
    found.copied().ok_or_else(|| damaged("a field is outside of its page"))
}

/// Reads a `u32`.
fn length(bytes: &[u8], at: usize) -> io::Result<usize> {
    Ok(u32::from_le_bytes(field(bytes, at)?) as usize)
}

/// Reads a `u64`.
fn number(bytes: &[u8], at: usize) -> io::Result<u64> {
    field(bytes, at).map(u64::from_le_bytes)
}

/// Returns the FNV-1a hash.
pub(crate) fn checksum(bytes: &[u8]) -> u64 {
    let add = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, add)
}

/// One key of a bucket.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    /// Position of the value in the file.
    pub(crate) offset: u64,
}

type Visit<'a> = &'a mut dyn FnMut(Entry<'_>) -> io::Result<ControlFlow<()>>;

/// The content of the page 0 or 1.
#[derive(Clone, Copy, Debug)]
struct Meta {
    page_bytes: u64,
    root: u64,
    pages: u64,
    transaction: u64,
}

impl Meta {
    fn read(file: &File, offset: u64) -> Option<Self> {
        let mut page = [0; META_BYTES];
        file.read_exact_at(&mut page, offset).ok()?;
        let (fields, sum) = page.get(HEADER_BYTES..)?.split_last_chunk()?;
        let meta = Self {
            page_bytes: length(fields, 8).ok()? as u64,
            root: number(fields, 16).ok()?,
            pages: number(fields, 40).ok()?,
            transaction: number(fields, 48).ok()?,
        };
        let is_valid = is_start(&page)
            && field(fields, 4).ok()? == VERSION.to_le_bytes()
            && checksum(fields) == u64::from_le_bytes(*sum)
            && meta.page_bytes >= 512;
        is_valid.then_some(meta)
    }
}

#[derive(Debug)]
pub(crate) struct Database<'a> {
    file: &'a File,
    meta: Meta,
}

impl<'a> Database<'a> {
    /// Opens the database in the first `bytes` of a file.
    pub(crate) fn open(file: &'a File, bytes: u64) -> io::Result<Self> {
        // Both headers must be valid. With one damaged header, the other one may describe an older state.
        let invalid = || damaged("its header is damaged or incomplete");
        let first = Meta::read(file, 0).ok_or_else(invalid)?;
        let second = Meta::read(file, first.page_bytes).ok_or_else(invalid)?;
        let meta = if first.transaction >= second.transaction { first } else { second };
        let needed = meta.pages.saturating_mul(meta.page_bytes);
        if needed > bytes {
            return Err(damaged(format!("it is incomplete: it has {bytes} of {needed} bytes")));
        }
        Ok(Self { file, meta })
    }

    /// Returns the number of the transaction that has written this state.
    pub(crate) fn transaction(&self) -> u64 {
        self.meta.transaction
    }

    /// Visits the entries of a bucket in order. Returns false if the bucket does not exist.
    pub(crate) fn visit(
        &self,
        bucket: &str,
        visit: &mut dyn FnMut(Entry<'_>) -> io::Result<()>,
    ) -> io::Result<bool> {
        self.visit_from(bucket, &[], &mut |entry| visit(entry).map(ControlFlow::Continue))
    }

    /// Like [`Database::visit`], but begins at the key `start`, and ends when `visit` wants to.
    pub(crate) fn visit_from(
        &self,
        bucket: &str,
        start: &[u8],
        visit: Visit<'_>,
    ) -> io::Result<bool> {
        let mut found = None;
        self.walk(self.meta.root, &[], &mut |entry| {
            if entry.key != bucket.as_bytes() {
                return Ok(ControlFlow::Continue(()));
            }
            found = Some((entry.value.to_vec(), entry.offset));
            Ok(ControlFlow::Break(()))
        })?;
        let Some((header, offset)) = found else { return Ok(false) };
        let root = number(&header, 0)?;
        if root != 0 {
            self.walk(root, start, visit)?;
        } else if let Some(leaf) = header.get(BUCKET_BYTES..) {
            // A small bucket has no page of its own.
            visit_leaf(leaf, offset + BUCKET_BYTES as u64, start, visit).map(drop)?;
        }
        Ok(true)
    }

    /// Visits the entries of one tree in order, from the key `start` on.
    fn walk(&self, root: u64, start: &[u8], visit: Visit<'_>) -> io::Result<()> {
        let mut pending = vec![root];
        let mut unread = self.meta.pages;
        let mut page = Vec::new();
        while let Some(id) = pending.pop() {
            let pages = self.read_page(id, &mut page)?;
            // In a tree, no page comes twice.
            if pages > unread || pending.len() >= PENDING_PAGES_MAX {
                return Err(damaged("its pages do not form a tree"));
            }
            unread -= pages;
            if u16::from_le_bytes(field(&page, 8)?) == BRANCH {
                add_children(&page, start, &mut pending)?;
            } else if visit_leaf(&page, id * self.meta.page_bytes, start, visit)?.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Reads a page with its further pages, and returns their number.
    fn read_page(&self, id: u64, page: &mut Vec<u8>) -> io::Result<u64> {
        let invalid = || damaged(format!("the page {id} is invalid"));
        if !(2..self.meta.pages).contains(&id) {
            return Err(invalid());
        }
        let offset = id * self.meta.page_bytes;
        let mut header = [0; HEADER_BYTES];
        self.file.read_exact_at(&mut header, offset)?;
        let pages = length(&header, 12)? as u64 + 1;
        let bytes = pages.saturating_mul(self.meta.page_bytes);
        if number(&header, 0)? != id || pages > self.meta.pages - id || bytes > PAGE_BYTES_MAX {
            return Err(invalid());
        }
        page.resize(usize::try_from(bytes).map_err(io::Error::other)?, 0);
        self.file.read_exact_at(page, offset)?;
        Ok(pages)
    }
}

/// Returns the position of each element of a page.
fn elements(page: &[u8]) -> io::Result<impl DoubleEndedIterator<Item = usize> + use<>> {
    let count = usize::from(u16::from_le_bytes(field(page, 10)?));
    Ok((0..count).map(|index| HEADER_BYTES + index * ELEMENT_BYTES))
}

/// Adds the children of a branch that can have keys from `start` on, the last one first.
fn add_children(page: &[u8], start: &[u8], pending: &mut Vec<u64>) -> io::Result<()> {
    for element in elements(page)?.rev() {
        pending.push(number(page, element + 8)?);
        let key = element.saturating_add(length(page, element)?);
        let first_key = page.get(key..key.saturating_add(length(page, element + 4)?));
        // The earlier children have only keys before `start`.
        if first_key.is_some_and(|first_key| !start.is_empty() && first_key <= start) {
            break;
        }
    }
    Ok(())
}

/// Visits the entries of a leaf from the key `start` on. `offset` is the position of the leaf in the file.
fn visit_leaf(
    page: &[u8],
    offset: u64,
    start: &[u8],
    visit: Visit<'_>,
) -> io::Result<ControlFlow<()>> {
    if u16::from_le_bytes(field(page, 8)?) != LEAF {
        return Err(damaged(format!("the page at byte {offset} has an unexpected kind")));
    }
    let invalid = || damaged(format!("the page at byte {offset} has an invalid entry"));
    let mut previous_end = 0;
    for element in elements(page)? {
        let key_start = element.saturating_add(length(page, element + 4)?);
        let value_start = key_start.saturating_add(length(page, element + 8)?);
        let end = value_start.saturating_add(length(page, element + 12)?);
        // Entries must not overlap, so that the work for a page is proportional to its size.
        if key_start < previous_end {
            return Err(invalid());
        }
        previous_end = end;
        let key = page.get(key_start..value_start).ok_or_else(invalid)?;
        let value = page.get(value_start..end).ok_or_else(invalid)?;
        let offset = offset.saturating_add(value_start as u64);
        if key >= start && visit(Entry { key, value, offset })?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}
