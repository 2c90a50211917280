//! Finds a file for a new log segment during recovery, also on a full disk.
//!
//! Spare files are created in advance for later log segments. Recovery prefers a spare file of the
//! usual size, and otherwise creates one. On a full disk, it uses a spare file of any sufficient
//! size. If all spare files are too small, it deletes them and creates the smallest possible file.
//! If this fails too, the data is rewritten in place (`rewrite`).

use std::sync::Arc;

use crate::disk::read_full;
use crate::error::{IoFailure, directory_failed, failed};
use crate::format::{BLOCK_BYTES, Header};
use crate::segment::spare_name;
use crate::spare::make;
use crate::{Disk, DiskFile, OpenError, Options, Spare};

/// Additional space for votes and new terms, if the disk has it. Each needs one block, and without
/// them the node cannot take part in elections.
const EXTRA_BYTES: u64 = 16 * BLOCK_BYTES;

pub(super) struct Spares<D: Disk> {
    disk: Arc<D>,
    segment_bytes: u64,
    /// Spare files of the usual size. There is one more than configured, because recovery uses one.
    fitting: Vec<Spare<D>>,
    /// Spare files that have another size, or exceed the configured number. Recovery deletes them
    /// before it returns the log.
    others: Vec<Spare<D>>,
    /// The highest number in the name of a spare file.
    last_number: u64,
}

impl<D: Disk> Spares<D> {
    /// Opens the spare files with these numbers. Deletes unreadable ones, because their content
    /// does not matter.
    pub(super) fn find(
        disk: &Arc<D>,
        options: &Options,
        numbers: Vec<u64>,
    ) -> Result<Self, OpenError> {
        let mut spares = Self {
            disk: Arc::clone(disk),
            segment_bytes: options.segment_size(),
            fitting: Vec::new(),
            others: Vec::new(),
            last_number: numbers.last().copied().unwrap_or_default(),
        };
        for number in numbers {
            let name = spare_name(number);
            match open_spare(&**disk, &name) {
                Ok(spare)
                    if spare.bytes == spares.segment_bytes
                        && spares.fitting.len() <= options.spares =>
                {
                    spares.fitting.push(spare);
                }
                Ok(spare) => spares.others.push(spare),
                Err(failure) if failure.is_unreadable() => {
                    disk.remove(&name).map_err(failed("remove", &name))?;
                }
                Err(failure) => return Err(OpenError::Read(failure)),
            }
        }
        Ok(spares)
    }

    /// Returns a spare file of at least `bytes_min` bytes. Creates one if necessary.
    pub(super) fn take(&mut self, bytes_min: u64) -> Result<Spare<D>, IoFailure> {
        match self.take_fitting(bytes_min) {
            Some(spare) => Ok(spare),
            None => self.make(self.segment_bytes.max(bytes_min)),
        }
    }

    fn take_fitting(&mut self, bytes_min: u64) -> Option<Spare<D>> {
        self.fitting.pop_if(|spare| spare.bytes >= bytes_min)
    }

    /// Returns a spare file of at least `bytes_min` bytes. The disk is full, so the file may have
    /// an unusual size.
    pub(super) fn take_any(&mut self, bytes_min: u64) -> Result<Spare<D>, IoFailure> {
        if let Some(spare) = self.take_fitting(bytes_min) {
            return Ok(spare);
        }
        if let Some(position) = self.others.iter().position(|spare| spare.bytes >= bytes_min) {
            return Ok(self.others.swap_remove(position));
        }
        // These files are too small, and their space may be enough for a larger file.
        self.remove_others()?;
        let mut made = self.make(self.segment_bytes.max(bytes_min));
        for bytes in [bytes_min + EXTRA_BYTES, bytes_min] {
            match made {
                Err(failure) if failure.is_full() => made = self.make(bytes),
                Ok(_) | Err(_) => return made,
            }
        }
        made
    }

    fn make(&mut self, bytes: u64) -> Result<Spare<D>, IoFailure> {
        self.last_number += 1;
        make(&*self.disk, spare_name(self.last_number), bytes)
    }

    /// Deletes the spare files that are not used.
    pub(super) fn remove_others(&mut self) -> Result<(), IoFailure> {
        if self.others.is_empty() {
            return Ok(());
        }
        for Spare { file, name, .. } in self.others.drain(..) {
            drop(file);
            self.disk.remove(&name).map_err(failed("remove", &name))?;
        }
        self.disk.sync_dir().map_err(directory_failed("sync"))
    }

    /// Returns the spare files and the highest number in their names.
    pub(super) fn into_parts(self) -> (Vec<Spare<D>>, u64) {
        (self.fitting, self.last_number)
    }
}

fn open_spare<D: Disk>(disk: &D, name: &str) -> Result<Spare<D>, IoFailure> {
    let file = disk.open(name).map_err(failed("open", name))?;
    let bytes = file.size().map_err(failed("measure", name))?;
    let mut salt = [0; 8];
    read_full(&file, name, &mut salt, Header::SALT_OFFSET)?;
    let (name, salt) = (name.to_owned(), u64::from_le_bytes(salt));
    Ok(Spare { file, name, bytes, salt, spare_jobs: None })
}
