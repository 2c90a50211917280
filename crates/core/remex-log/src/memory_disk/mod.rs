//! A [`Disk`] in memory that simulates faults, for tests and the simulator.
//!
//! The simulated disk stores the page cache and the durable content separately, in sectors of 512
//! bytes. It has all weaknesses that a real disk may have:
//!
//! - After a power failure, each unsynced sector has its old or its new content.
//! - A file that grew may have its old size again.
//! - Each change of a file name may be lost until [`Disk::sync_dir`].
//! - A failed sync loses some sectors. Programs still read their new content from the page cache,
//!   and the next sync reports success without writing them.
//! - A failed write has changed some sectors.
//! - On request, any bit can flip.
//!
//! Synced data changes only if a test flips a bit. The seed of the disk determines all simulated
//! faults, so the same calls have the same results.

mod image;
mod power;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use self::image::{Image, Inode, NameChange};
use self::power::Power;
use crate::split_mix::SplitMix;
use crate::{Disk, DiskFile};

/// Size of a sector. Each sector is written completely or not at all.
pub const SECTOR_BYTES: usize = 512;

/// Part of the unsynced changes that survives a power failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survivors {
    /// No change survives.
    None,
    /// Each change survives or is lost at random, depending on the seed.
    Some,
    /// All changes survive.
    All,
}

impl Survivors {
    /// Returns the probability that a change survives in percent, if it is the same for all files.
    fn percent(self) -> Option<u64> {
        match self {
            Self::None => Some(0),
            Self::Some => None,
            Self::All => Some(100),
        }
    }
}

/// A disk in memory. Its clones share the same content.
#[derive(Clone, Debug)]
pub struct MemoryDisk {
    image: Arc<Mutex<Image>>,
}

/// An open file of a [`MemoryDisk`].
#[derive(Debug)]
pub struct MemoryFile {
    image: Arc<Mutex<Image>>,
    inode: u64,
    /// Restart counter of the machine when the file was opened.
    boot: u64,
}

fn lock(image: &Mutex<Image>) -> MutexGuard<'_, Image> {
    image.lock().unwrap_or_else(PoisonError::into_inner)
}

impl MemoryDisk {
    /// Creates an empty disk. `seed` determines its faults.
    pub fn new(seed: u64) -> Self {
        let image = Image {
            rng: SplitMix::new(seed),
            boot: 0,
            inodes: BTreeMap::new(),
            next_inode: 1,
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            name_changes: Vec::new(),
            power: Power::default(),
        };
        Self { image: Arc::new(Mutex::new(image)) }
    }

    /// Returns a separate disk with the same content. Open files still belong to the original disk.
    pub fn fork(&self) -> Self {
        Self { image: Arc::new(Mutex::new(lock(&self.image).clone())) }
    }

    /// Simulates a power failure and a restart. Unsynced data may be lost or incomplete, and all
    /// open files return errors. Cancels all planned faults.
    pub fn power_cut(&self) {
        self.power_cut_with(Survivors::Some, Survivors::Some);
    }

    /// Like [`MemoryDisk::power_cut`], but with a given part of the written sectors and file names
    /// that survives.
    pub fn power_cut_with(&self, bytes: Survivors, names: Survivors) {
        lock(&self.image).power_cut(bytes, names);
    }

    /// Simulates the end of the process. The page cache stays unchanged, and all open files return
    /// errors. Cancels all planned faults.
    pub fn kill_process(&self) {
        lock(&self.image).reboot();
    }

    /// Empties the page cache. After a failed sync, programs then read the old content of some
    /// sectors.
    pub fn drop_caches(&self) {
        for inode in lock(&self.image).inodes.values_mut() {
            inode.drop_caches();
        }
    }

    /// Plans a power failure during the change with this number, counted from now. This change is
    /// incomplete, and all later operations fail until [`MemoryDisk::power_cut`].
    pub fn cut_power_at(&self, nth: u64) {
        let mut image = lock(&self.image);
        image.power.cut_at = Some(image.power.changes + nth);
    }

    /// Plans an error of the write with this number, counted from now.
    pub fn fail_write_at(&self, nth: u64) {
        let mut image = lock(&self.image);
        image.power.fail_write_at = Some(image.power.writes + nth);
    }

    /// Plans an error of the sync with this number, counted from now. Syncs of the directory count
    /// too.
    pub fn fail_sync_at(&self, nth: u64) {
        let mut image = lock(&self.image);
        image.power.fail_sync_at = Some(image.power.syncs + nth);
    }

    /// Makes the disk full, or frees its space. Existing data of a full disk can be overwritten.
    pub fn set_full(&self, full: bool) {
        lock(&self.image).power.full = full;
    }

    /// Plans that the disk becomes full at the change with this number, counted from now.
    pub fn set_full_at(&self, nth: u64) {
        let mut image = lock(&self.image);
        image.power.full_at = Some(image.power.changes + nth);
    }

    /// Limits the total size of all files. There is no limit at first.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        lock(&self.image).power.capacity = bytes;
    }

    /// Whether a planned power failure has happened, and [`MemoryDisk::power_cut`] was not called
    /// yet.
    pub fn is_powered_off(&self) -> bool {
        lock(&self.image).power.is_cut
    }

    /// Returns the number of changes: writes, syncs, and changes of file names.
    pub fn changes(&self) -> u64 {
        lock(&self.image).power.changes
    }

    /// Returns the content of a file in the page cache, which may not be durable yet.
    pub fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        let image = lock(&self.image);
        let inode = image.inodes.get(image.names.get(name)?)?;
        Some(inode.visible.clone())
    }

    /// Creates a file with durable content.
    pub fn put(&self, name: &str, bytes: Vec<u8>) {
        let mut image = lock(&self.image);
        let number = image.add_inode(Inode {
            durable: bytes.clone(),
            visible: bytes,
            dirty: BTreeSet::new(),
        });
        image.names.insert(name.to_owned(), number);
        image.durable_names.insert(name.to_owned(), number);
    }

    /// Flips a bit of a file in the page cache and on the disk. Returns false if the byte does not
    /// exist.
    pub fn flip_bit(&self, name: &str, offset: usize, bit: u8) -> bool {
        let mut image = lock(&self.image);
        let Some(&number) = image.names.get(name) else { return false };
        let Some(inode) = image.inodes.get_mut(&number) else { return false };
        let Some(visible) = inode.visible.get_mut(offset) else { return false };
        *visible ^= 1 << (bit % 8);
        if let Some(durable) = inode.durable.get_mut(offset) {
            *durable ^= 1 << (bit % 8);
        }
        true
    }
}

fn not_found(name: &str) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("file {name} does not exist"))
}

impl Disk for MemoryDisk {
    type File = MemoryFile;

    fn location(&self) -> String {
        "a directory in memory".to_owned()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let image = lock(&self.image);
        image.power.check()?;
        Ok(image.names.keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<MemoryFile> {
        let mut image = lock(&self.image);
        image.power.change_names()?;
        image.check_growth(0)?;
        let inode = image.add_inode(Inode::default());
        image.change_name(NameChange::Link { name: name.to_owned(), inode });
        Ok(MemoryFile { image: Arc::clone(&self.image), inode, boot: image.boot })
    }

    fn open(&self, name: &str) -> io::Result<MemoryFile> {
        let image = lock(&self.image);
        image.power.check()?;
        let inode = *image.names.get(name).ok_or_else(|| not_found(name))?;
        Ok(MemoryFile { image: Arc::clone(&self.image), inode, boot: image.boot })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut image = lock(&self.image);
        image.power.change_names()?;
        if !image.names.contains_key(from) {
            return Err(not_found(from));
        }
        image.change_name(NameChange::Rename { from: from.to_owned(), to: to.to_owned() });
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut image = lock(&self.image);
        image.power.change_names()?;
        if !image.names.contains_key(name) {
            return Err(not_found(name));
        }
        image.change_name(NameChange::Unlink { name: name.to_owned() });
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        lock(&self.image).sync_names()
    }
}

impl MemoryFile {
    /// Returns the disk, or an error if the machine has restarted since the file was opened.
    fn image(&self) -> io::Result<MutexGuard<'_, Image>> {
        let image = lock(&self.image);
        image.power.check()?;
        if image.boot == self.boot {
            Ok(image)
        } else {
            Err(io::Error::other("the file was opened before the simulated restart"))
        }
    }
}

impl DiskFile for MemoryFile {
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.image()?.write(self.inode, bytes, offset)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let image = self.image()?;
        let inode = image.inodes.get(&self.inode).ok_or_else(|| not_found("with this inode"))?;
        let visible = usize::try_from(offset).ok().and_then(|offset| inode.visible.get(offset..));
        let visible = visible.unwrap_or_default();
        let count = visible.len().min(buffer.len());
        buffer.split_at_mut(count).0.copy_from_slice(visible.split_at(count).0);
        Ok(count)
    }

    fn sync(&self) -> io::Result<()> {
        self.image()?.sync(self.inode)
    }

    fn size(&self) -> io::Result<u64> {
        let image = self.image()?;
        let inode = image.inodes.get(&self.inode).ok_or_else(|| not_found("with this inode"))?;
        Ok(inode.visible.len() as u64)
    }
}
