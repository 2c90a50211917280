//! Reads entries from the disk.

use bytes::Bytes;

use crate::contents::Group;
use crate::disk::read_full;
use crate::format::{GroupHeader, Record, records};
use crate::{Corruption, Disk, Log, LogEntry, LogError};

impl<D: Disk> Log<D> {
    /// Reads the entries from `from` up to, but not including, `to_exclusive`. Returns as many as
    /// have at most `bytes_max` bytes in total, but at least one if the range is not empty.
    /// Verifies all checksums. Entries that are not synced yet can be read too.
    ///
    /// # Errors
    /// [`LogError::OutOfRange`] if the log does not contain the whole range. [`LogError::Corrupt`]
    /// if the data is damaged. [`LogError::Read`] if the disk returns an error.
    pub fn read(
        &self,
        from: u64,
        to_exclusive: u64,
        bytes_max: usize,
    ) -> Result<Vec<LogEntry>, LogError> {
        if self.poisoned {
            return Err(LogError::Poisoned);
        }
        let mut entries = Vec::new();
        if from >= to_exclusive {
            return Ok(entries);
        }
        let (first, last) = (self.first_index(), self.last_index());
        let out_of_range = LogError::OutOfRange { from, to_exclusive, first, last };
        if from < first || to_exclusive > last + 1 {
            return Err(out_of_range);
        }
        let (mut next, mut bytes) = (from, 0_usize);
        while next < to_exclusive {
            let Some((group, group_end)) = self.contents.group(next) else {
                return Err(out_of_range);
            };
            let end = group_end.min(to_exclusive);
            for entry in self.read_group(group, next, end)? {
                bytes = bytes.saturating_add(entry.data.len());
                // The first entry may exceed the limit, or a follower could never get past a large entry.
                if bytes > bytes_max && !entries.is_empty() {
                    return Ok(entries);
                }
                entries.push(entry);
            }
            next = end;
        }
        Ok(entries)
    }

    /// Reads the entries `from..end`, which must all be in `group`.
    fn read_group(&self, group: Group, from: u64, end: u64) -> Result<Vec<LogEntry>, LogError> {
        let location = group.location;
        let segment =
            self.segment(location.sequence).expect("valid groups are in existing segments");
        let corrupt = |reason: &str| Corruption {
            file: segment.name.clone(),
            offset: location.offset,
            reason: reason.to_owned(),
        };
        let mut buffer = vec![0; location.bytes];
        let count = read_full(&segment.file, &segment.name, &mut buffer, location.offset)
            .map_err(LogError::Read)?;
        if count < location.bytes {
            return Err(corrupt("the file ends in the middle of a group of log records").into());
        }
        let (header, payload) = GroupHeader::open(buffer.into(), segment.salt, location.offset)
            .ok_or_else(|| {
                corrupt(
                    "a group of log records has a wrong checksum, but was intact when the log was \
                     opened",
                )
            })?;
        let entries = decode_entries(payload, from, end).ok_or_else(|| {
            corrupt("a group of log records has a valid checksum, but invalid records")
        })?;
        if entries.len() as u64 != end - from || header.bytes() != location.bytes {
            return Err(corrupt(
                "a group of log records does not contain the expected log entries",
            )
            .into());
        }
        Ok(entries)
    }
}

fn decode_entries(payload: Bytes, from: u64, end: u64) -> Option<Vec<LogEntry>> {
    let mut entries = Vec::new();
    for record in records(payload) {
        if let Record::Entry(entry) = record.ok()?
            && (from..end).contains(&entry.index)
        {
            if entry.index != from + entries.len() as u64 {
                return None;
            }
            entries.push(entry);
        }
    }
    Some(entries)
}
