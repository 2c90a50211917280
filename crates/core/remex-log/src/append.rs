//! Appends entries and hard states to the log. Each write to the disk is one group.

use crate::contents::GroupLocation;
use crate::error::{directory_failed, failed, failed_at, full_or_io};
use crate::format::{
    BLOCK_BYTES, ENTRY_BYTES_MIN, GROUP_HEADER_BYTES, Header, LEAD_BYTES_MAX, Record,
};
use crate::{Disk, DiskFile, HardState, Log, LogEntry, LogError, Position};

/// A larger group is split, because reading one entry reads its whole group.
const GROUP_BYTES_MAX: usize = 1024 * 1024;

/// Entries that are written together, as one group.
struct Planned {
    entries: usize,
    /// Whether these entries need a new segment.
    rotate: bool,
}

impl<D: Disk> Log<D> {
    /// Appends a hard state, entries, or both. Everything is written as one group, unless it is
    /// larger than 1 MiB or than the free space of the segment.
    ///
    /// The indexes must be consecutive. If the first index is not larger than the last index of the
    /// log, the new entries replace all entries from there on. The old entries stay on disk, and a
    /// record marks them as invalid.
    ///
    /// The data is durable only after [`Log::sync`]. After an earlier crash, the log contains any
    /// number of the appended entries from the first on. It may contain the hard state without the
    /// entries.
    ///
    /// # Errors
    /// [`LogError::EntryTooLarge`], [`LogError::NotContiguous`] and [`LogError::Full`] do not
    /// change the log (see [`LogError::Full`] for an exception). After [`LogError::Io`], the log
    /// must be opened again.
    pub fn append(
        &mut self,
        hard_state: Option<HardState>,
        entries: &[LogEntry],
    ) -> Result<(), LogError> {
        self.change(|log| {
            log.check_entries(entries)?;
            let last = log.last_index();
            // The hard state comes first, so that a crash never leaves entries of a term that the log does not know.
            let mut lead = Vec::from_iter(hard_state.map(Record::HardState));
            if let Some(first) = entries.first().filter(|first| first.index <= last) {
                // Overwriting the replaced entries could damage earlier entries of their group, which may be committed.
                let index = first.index - 1;
                let term = log.term(index).expect("`check_entries` has checked the index");
                lead.push(Record::Truncate(Position { index, term }));
            }
            log.append_groups(&lead, entries)?;
            let expected = entries.last().map_or(last, |entry| entry.index);
            assert_eq!(log.last_index(), expected, "the log ends with the last appended entry");
            Ok(())
        })
    }

    /// Removes all entries, because the state up to `position` is durable elsewhere, usually as a
    /// snapshot. The next appended entry follows `position`. The change is atomic: a crash leaves
    /// either the old log or the new one. After [`Log::sync`], [`Log::trim_job`] releases the old
    /// segments.
    ///
    /// Do not call this function if the log contains an entry with the index and term of
    /// `position`. Later entries may have been acknowledged and must stay. Use [`Log::trim_job`]
    /// instead.
    ///
    /// # Errors
    /// [`LogError::Full`] does not change the log. After [`LogError::Io`], the log must be opened
    /// again.
    pub fn start_after(
        &mut self,
        hard_state: Option<HardState>,
        position: Position,
    ) -> Result<(), LogError> {
        self.change(|log| {
            let mut lead = Vec::from_iter(hard_state.map(Record::HardState));
            lead.push(Record::Start(position));
            log.append_groups(&lead, &[])
        })
    }

    /// Makes all appended data durable.
    ///
    /// # Errors
    /// After [`LogError::Io`], the log must be opened again. A failed sync is never retried,
    /// because the kernel may have dropped the unwritten data and would then report success.
    pub fn sync(&mut self) -> Result<(), LogError> {
        self.change(Self::sync_active)
    }

    /// Writes a mark that all earlier groups are synced, if the disk has no such mark yet. Without
    /// the mark, later damage of the last group looks like an incomplete write. The caller should
    /// call this after [`Log::sync`] when the node is idle and before it stops. The mark needs no
    /// sync. The function does nothing if data is not synced, or if the mark needs a new segment.
    ///
    /// # Errors
    /// After [`LogError::Io`], the log must be opened again.
    pub fn mark_synced(&mut self) -> Result<(), LogError> {
        self.change(|log| {
            // The mark is an empty group, and stays unsynced. So an idle node writes it only once.
            let pending = log.synced < log.end || log.proven == log.synced;
            if pending || log.free_space() < BLOCK_BYTES {
                Ok(())
            } else {
                log.write_group(&[], &[])
            }
        })
    }

    fn check_entries(&self, entries: &[LogEntry]) -> Result<(), LogError> {
        let Some(first) = entries.first() else {
            return Ok(());
        };
        let (mut min, mut max) = (self.first_index(), self.last_index() + 1);
        let bytes_max = self.options.entry_bytes_max();
        for entry in entries {
            if entry.index < min || entry.index > max {
                return Err(LogError::NotContiguous { index: entry.index, min, max });
            }
            min = first.index.max(entry.index) + 1;
            max = min;
            let bytes = entry.data.len() as u64;
            if bytes > bytes_max {
                return Err(LogError::EntryTooLarge { index: entry.index, bytes, max: bytes_max });
            }
        }
        Ok(())
    }

    /// Writes `lead`, for example a new hard state, and then the entries. Creates all needed
    /// segment files before the first write.
    fn append_groups(&mut self, lead: &[Record], entries: &[LogEntry]) -> Result<(), LogError> {
        if lead.is_empty() && entries.is_empty() {
            return Ok(());
        }
        let plan = self.plan(lead, entries);
        // A full disk must be noticed before the first group is written, so that the caller can retry the whole append.
        self.reserve_spares(plan.iter().filter(|planned| planned.rotate).count())?;
        let (mut lead, mut rest) = (lead, entries);
        for planned in plan {
            if planned.rotate {
                self.rotate()?;
            }
            let (now, later) = rest.split_at(planned.entries);
            self.write_group(lead, now)?;
            assert!(
                self.end + BLOCK_BYTES <= self.active().bytes,
                "a segment keeps one block for the record that closes it"
            );
            (lead, rest) = (&[], later);
        }
        assert!(rest.is_empty(), "the planned groups contain all entries");
        Ok(())
    }

    /// Divides the entries into groups. A group never spans two segments, because its checksums use the salt of its
    /// segment.
    fn plan(&self, lead: &[Record], entries: &[LogEntry]) -> Vec<Planned> {
        let mut plan = Vec::with_capacity(1);
        let mut free = self.free_space();
        // The header and the seal take one block each.
        let new_segment_space = self.options.segment_size() - 2 * BLOCK_BYTES;
        let mut open = Planned { entries: 0, rotate: free < BLOCK_BYTES };
        if open.rotate {
            free = new_segment_space;
        }
        let lead_bytes = if lead.is_empty() { 0 } else { LEAD_BYTES_MAX };
        let mut bytes = GROUP_HEADER_BYTES + lead_bytes;
        for entry in entries {
            let more = ENTRY_BYTES_MIN + entry.data.len();
            let fits = padded(bytes + more) <= free;
            let begun = bytes > GROUP_HEADER_BYTES;
            // An entry is never split, so a group with a single entry may exceed the limit.
            if !fits || (begun && bytes + more > GROUP_BYTES_MAX) {
                if begun {
                    free -= padded(bytes);
                    plan.push(open);
                    open = Planned { entries: 0, rotate: false };
                    bytes = GROUP_HEADER_BYTES;
                }
                if padded(bytes + more) > free {
                    open.rotate = true;
                    free = new_segment_space;
                }
            }
            bytes += more;
            open.entries += 1;
        }
        plan.push(open);
        plan
    }

    /// Writes a group to the last segment, which must have enough space.
    fn write_group(&mut self, lead: &[Record], entries: &[LogEntry]) -> Result<(), LogError> {
        assert!(self.synced <= self.end, "only written data is synced");
        assert!(self.proven <= self.synced, "a group header proves only synced data");
        self.buffer.clear();
        for record in lead {
            self.buffer.push(record);
        }
        for entry in entries {
            self.buffer.push_entry(entry);
        }
        let segment = self.segments.back().expect("a log has at least one segment");
        let location = GroupLocation {
            sequence: segment.sequence,
            offset: self.end,
            bytes: self.buffer.len(),
        };
        // The group states how far the segment was synced. Recovery needs this to tell damage from an incomplete write.
        let group = self.buffer.finish(segment.salt, self.end, self.synced);
        let written = group.len() as u64;
        let result = segment.file.write_all_at(group, self.end);
        result.map_err(failed_at("write", &segment.name, self.end))?;
        self.end += written;
        self.proven = self.synced;
        for record in lead {
            // Until the sync, a crash can make the invalidated entries valid again, so their segments must stay.
            self.truncation_unsynced |= matches!(record, Record::Truncate(_) | Record::Start(_));
            self.contents.apply(record);
        }
        for entry in entries {
            let position = Position { index: entry.index, term: entry.term };
            let follows = self.contents.push(position, location);
            assert!(follows, "append checked that the entries follow each other");
        }
        Ok(())
    }

    pub(crate) fn sync_active(&mut self) -> Result<(), LogError> {
        if self.synced < self.end {
            let segment = self.active();
            segment.file.sync().map_err(failed("sync", &segment.name))?;
            self.synced = self.end;
        }
        self.truncation_unsynced = false;
        Ok(())
    }

    /// Continues the log in a new segment.
    ///
    /// The old segment is synced first, because the header of the new segment states that. The
    /// record that closes the old segment is written last, so it proves that the new segment
    /// exists.
    ///
    /// Until the rename, a full disk does not change the log. A failed sync of the directory always
    /// stops the log, because it is unknown which of the two segments a crash would leave as the
    /// last one.
    fn rotate(&mut self) -> Result<(), LogError> {
        self.sync_active()?;
        let active = self.segments.back_mut().expect("a log has at least one segment");
        active.end = self.end;
        // The file stays in the list until it has its new name, so that a retry on a full disk can use it.
        let spare = self.spares.last_mut().expect("append reserved a spare");
        assert!(
            spare.bytes >= self.options.segment_size(),
            "a new segment has at least the size that the groups were planned for"
        );
        let header = Header {
            owner: self.options.owner,
            sequence: active.sequence + 1,
            salt: spare.draw_salt(&mut self.salts),
            previous: Some(active.as_previous()),
            // With these two fields, recovery can start at this segment after all earlier segments are released.
            base: self.contents.last(),
            hard_state: self.contents.hard_state,
            segment_bytes: spare.bytes,
            synced_to: BLOCK_BYTES,
        };
        spare.install(&*self.disk, &header).map_err(full_or_io)?;
        // The name must be durable before the seal refers to it, and before any entry in the file is acknowledged.
        self.disk.sync_dir().map_err(directory_failed("sync"))?;
        let next = self.spares.pop().expect("append reserved a spare").into_segment(&header);
        // Without the seal, a log that has lost its newest file would look complete. The seal is synced now, because
        // later syncs reach only the new segment.
        self.write_group(&[Record::Seal(next.sequence)], &[])?;
        self.sync_active()?;
        assert_eq!(self.synced, self.end, "only the last segment can have unsynced data");
        self.segments.push_back(next);
        self.closed = false;
        (self.end, self.synced, self.proven) = (BLOCK_BYTES, BLOCK_BYTES, BLOCK_BYTES);
        Ok(())
    }
}

fn padded(bytes: usize) -> u64 {
    (bytes as u64).next_multiple_of(BLOCK_BYTES)
}
