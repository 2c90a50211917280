//! Writes a database of bbolt from sorted entries, in the format that [`crate::import::bolt`] describes.
//!
//! A tree grows from its leaves to its root, so each page is written once, and only one page of each level is in memory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::FileExt;

use bytes::BufMut;

use crate::import::bolt::{BRANCH, ELEMENT_BYTES, HEADER_BYTES, LEAF, MAGIC, VERSION, checksum};

const PAGE_BYTES: usize = 4096;
const META: u16 = 4;
const FREE_LIST: u16 = 16;

/// The flag of a leaf element whose value is a bucket.
const IS_BUCKET: u32 = 1;

/// A branch with this many keys of revisions fits into a page.
const CHILDREN: usize = 116;

/// A leaf grows by further pages until at most this fraction (1/16) of it is unused. Unused bytes count for etcd's quota.
const UNUSED_PART: usize = 16;

/// A database that is being written.
pub(crate) struct Pages<'a> {
    file: &'a File,
    out: BufWriter<Box<dyn Write + 'a>>,
    count: u64,
    /// The root page of each complete bucket.
    buckets: BTreeMap<&'static str, u64>,
}

impl<'a> Pages<'a> {
    /// Begins a database in an empty file.
    pub(crate) fn new(file: &'a File) -> io::Result<Self> {
        Self::with_writer(file, Box::new(file))
    }

    /// Like [`Self::new`]. `writer` appends to the file.
    pub(super) fn with_writer(file: &'a File, writer: Box<dyn Write + 'a>) -> io::Result<Self> {
        let out = BufWriter::with_capacity(64 * PAGE_BYTES, writer);
        let mut pages = Self { file, out, count: 0, buckets: BTreeMap::new() };
        pages.append(META, 0, [&[], &[]])?;
        pages.append(META, 0, [&[], &[]])?;
        Ok(pages)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.count * PAGE_BYTES as u64
    }

    /// Writes a page from its elements and their data, and returns its id.
    fn append(&mut self, kind: u16, elements: usize, body: [&[u8]; 2]) -> io::Result<u64> {
        let (id, bytes) = (self.count, HEADER_BYTES + body[0].len() + body[1].len());
        let pages = bytes.div_ceil(PAGE_BYTES);
        let mut header = id.to_le_bytes().to_vec();
        header.put_u16_le(kind);
        header.put_u16_le(narrow(elements)?);
        header.put_u32_le(narrow(pages - 1)?);
        let padding = &[0; PAGE_BYTES][..pages * PAGE_BYTES - bytes];
        for part in [&header[..], body[0], body[1], padding] {
            self.out.write_all(part)?;
        }
        self.count += pages as u64;
        Ok(id)
    }

    pub(crate) fn add_bucket<T>(&mut self, name: &'static str, tree: Tree<T>) -> io::Result<()> {
        let root = tree.finish(self)?;
        self.buckets.insert(name, root);
        Ok(())
    }

    /// Writes a bucket whose entries fit into memory. They can have any order.
    pub(super) fn add_small_bucket(
        &mut self,
        name: &'static str,
        mut entries: Vec<(&str, Vec<u8>)>,
    ) -> io::Result<()> {
        entries.sort_unstable();
        let mut tree = Tree::<()>::new();
        for (key, value) in entries {
            tree.put(self, key.as_bytes(), &value, None)?;
        }
        self.add_bucket(name, tree)
    }

    /// Writes the list of the buckets, and both headers.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        let mut names = Tree::<()> { flags: IS_BUCKET, ..Tree::new() };
        for (name, root) in std::mem::take(&mut self.buckets) {
            names.put(&mut self, name.as_bytes(), &[root.to_le_bytes(), [0; 8]].concat(), None)?;
        }
        let root = names.finish(&mut self)?;
        let free_list = self.append(FREE_LIST, 0, [&[], &[]])?;
        self.out.flush()?;
        // bbolt numbers its first change 2, and stores it in page 0.
        for transaction in 0..2 {
            let mut fields =
                [MAGIC, VERSION, narrow(PAGE_BYTES)?, 0].map(u32::to_le_bytes).concat();
            fields.extend(
                [root, 0, free_list, self.count, transaction].map(u64::to_le_bytes).concat(),
            );
            fields.put_u64_le(checksum(&fields));
            let offset = transaction * PAGE_BYTES as u64 + HEADER_BYTES as u64;
            self.file.write_all_at(&fields, offset)?;
        }
        Ok(())
    }
}

/// A bucket that is being written. An entry can have a tag `T`, to learn where its value is stored.
#[derive(Debug)]
pub(crate) struct Tree<T> {
    flags: u32,
    /// The lengths of the keys and values in the current leaf, and their tags.
    elements: Vec<(usize, usize, Option<T>)>,
    data: Vec<u8>,
    /// The first keys and the ids of the pages without a parent, for each level from the leaves upward.
    levels: Vec<Vec<(Vec<u8>, u64)>>,
    /// The tags of written entries, with the positions of their values in the file.
    pub(super) placed: Vec<(T, u64)>,
}

impl<T> Tree<T> {
    pub(crate) fn new() -> Self {
        Self { flags: 0, elements: vec![], data: vec![], levels: vec![], placed: vec![] }
    }

    /// Adds an entry whose key is greater than all earlier ones.
    pub(crate) fn put(
        &mut self,
        pages: &mut Pages<'_>,
        key: &[u8],
        value: &[u8],
        tag: Option<T>,
    ) -> io::Result<()> {
        let used = HEADER_BYTES + self.elements.len() * ELEMENT_BYTES + self.data.len();
        let unused = used.next_multiple_of(PAGE_BYTES) - used;
        if ELEMENT_BYTES + key.len() + value.len() > unused && unused <= used / UNUSED_PART {
            self.end_leaf(pages)?;
        }
        self.elements.push((key.len(), value.len(), tag));
        self.data.put_slice(key);
        self.data.put_slice(value);
        Ok(())
    }

    /// Writes all entries so far.
    pub(super) fn end_leaf(&mut self, pages: &mut Pages<'_>) -> io::Result<()> {
        let Some(&(key_bytes, ..)) = self.elements.first() else { return Ok(()) };
        let (first, count) = (self.data[..key_bytes].to_vec(), self.elements.len());
        let (mut elements, mut position) = (Vec::<u8>::new(), count * ELEMENT_BYTES);
        for (key_bytes, value_bytes, tag) in self.elements.drain(..) {
            let distance = narrow(position - elements.len())?;
            for field in [self.flags, distance, narrow(key_bytes)?, narrow(value_bytes)?] {
                elements.put_u32_le(field);
            }
            let offset = pages.bytes() + (HEADER_BYTES + position + key_bytes) as u64;
            self.placed.extend(tag.map(|tag| (tag, offset)));
            position += key_bytes + value_bytes;
        }
        let id = pages.append(LEAF, count, [&elements, &self.data])?;
        self.data.clear();
        self.add_page(pages, 0, (first, id))
    }

    fn add_page(
        &mut self,
        pages: &mut Pages<'_>,
        level: usize,
        page: (Vec<u8>, u64),
    ) -> io::Result<()> {
        if level == self.levels.len() {
            self.levels.push(Vec::new());
        }
        self.levels[level].push(page);
        // Two pages stay for the last branch, because bbolt panics at a delete below a branch with one child.
        if self.levels[level].len() == CHILDREN + 2 {
            self.write_branch(pages, level, CHILDREN)?;
        }
        Ok(())
    }

    /// Writes the parent of the first `count` pages of a level.
    fn write_branch(
        &mut self,
        pages: &mut Pages<'_>,
        level: usize,
        count: usize,
    ) -> io::Result<()> {
        let first = self.levels[level][0].0.clone();
        let (mut elements, mut keys) = (Vec::<u8>::new(), Vec::<u8>::new());
        for (key, child) in self.levels[level].drain(..count) {
            elements.put_u32_le(narrow(count * ELEMENT_BYTES + keys.len() - elements.len())?);
            elements.put_u32_le(narrow(key.len())?);
            elements.put_u64_le(child);
            keys.extend(key);
        }
        let id = pages.append(BRANCH, count, [&elements, &keys])?;
        self.add_page(pages, level + 1, (first, id))
    }

    /// Writes the remaining pages, and returns the root.
    fn finish(mut self, pages: &mut Pages<'_>) -> io::Result<u64> {
        self.end_leaf(pages)?;
        let mut level = 0;
        while let Some(children) = self.levels.get(level) {
            if let [(_, root)] = children[..] {
                return Ok(root);
            }
            self.write_branch(pages, level, children.len())?;
            level += 1;
        }
        pages.append(LEAF, 0, [&[], &[]])
    }
}

fn narrow<N: TryFrom<usize>>(number: usize) -> io::Result<N> {
    N::try_from(number).ok().ok_or_else(|| io::Error::other("an entry is too large for etcd"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::bolt::Database;

    #[test]
    fn trees_of_every_height_have_their_entries_and_no_branch_with_one_child() {
        for leaves in
            [0, 1, 2, CHILDREN + 1, CHILDREN + 2, 2 * CHILDREN + 1, CHILDREN * (CHILDREN + 1) + 2]
        {
            let file = tempfile::tempfile().unwrap();
            let (mut pages, mut tree) = (Pages::new(&file).unwrap(), Tree::new());
            for key in (0..leaves).map(usize::to_be_bytes) {
                tree.put(&mut pages, &key, b"value", Some(key.to_vec())).unwrap();
                tree.end_leaf(&mut pages).unwrap();
            }
            let (placed, mut found) = (std::mem::take(&mut tree.placed), Vec::new());
            pages.add_bucket("a", tree).unwrap();
            pages.finish().unwrap();
            let bytes = file.metadata().unwrap().len();
            let visited = Database::open(&file, bytes).unwrap().visit("a", &mut |entry| {
                found.push((entry.key.to_vec(), entry.offset));
                Ok(())
            });
            assert!(visited.unwrap() && found == placed && found.len() == leaves, "{leaves}");
            for page in (0..bytes).step_by(PAGE_BYTES) {
                let mut kind_and_count = [[0; 2]; 2];
                file.read_exact_at(kind_and_count.as_flattened_mut(), page + 8).unwrap();
                assert_ne!(kind_and_count.map(u16::from_le_bytes), [BRANCH, 1], "{leaves}");
            }
        }
    }
}
