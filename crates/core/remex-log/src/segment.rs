//! Names of segment files, and the conversion of a spare file to a segment.

use crate::error::{IoFailure, failed, failed_at};
use crate::format::{COUNTER_MAX, Header, Previous};
use crate::{Disk, DiskFile, Spare};

const SEGMENT_SUFFIX: &str = ".log";
const SPARE_SUFFIX: &str = ".spare";

pub(crate) struct Segment<F> {
    pub(crate) sequence: u64,
    pub(crate) salt: u64,
    pub(crate) name: String,
    pub(crate) file: F,
    /// Size of the file.
    pub(crate) bytes: u64,
    /// End of the groups. Not used for the last segment, whose end is in [`crate::Log::end`].
    pub(crate) end: u64,
}

impl<F> Segment<F> {
    /// Returns the description of this segment for the header of the next one.
    pub(crate) fn as_previous(&self) -> Previous {
        Previous { sequence: self.sequence, salt: self.salt, end: self.end }
    }
}

/// Kind and number of a file, from its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Name {
    Segment(u64),
    Spare(u64),
    /// A file that does not belong to the log and is never changed.
    Foreign,
}

impl Name {
    pub(crate) fn parse(name: &str) -> Self {
        let number = |suffix| {
            let digits = name.strip_suffix(suffix)?;
            let number = u64::from_str_radix(digits, 16).ok()?;
            // File names have exactly 16 lower-case hexadecimal digits.
            (format!("{number:016x}") == digits).then_some(number)
        };
        if let Some(sequence) = number(SEGMENT_SUFFIX) {
            return Self::Segment(sequence);
        }
        match number(SPARE_SUFFIX) {
            Some(number) if number <= COUNTER_MAX => Self::Spare(number),
            Some(_) | None => Self::Foreign,
        }
    }
}

pub(crate) fn segment_name(sequence: u64) -> String {
    format!("{sequence:016x}{SEGMENT_SUFFIX}")
}

pub(crate) fn spare_name(number: u64) -> String {
    format!("{number:016x}{SPARE_SUFFIX}")
}

impl<D: Disk> Spare<D> {
    /// Turns this spare file into a log segment: writes the segment header, syncs the file and
    /// renames it. The caller must already have written all log records up to the offset
    /// `header.synced_to`. So every file with the name of a segment is complete.
    ///
    /// After an error, the file is still a spare one. After success, the caller must sync the
    /// directory before it calls [`Spare::into_segment`]. If this sync fails, it is unknown which
    /// name the file has after a crash.
    pub(crate) fn install(&mut self, disk: &D, header: &Header) -> Result<(), IoFailure> {
        // Even a failed write may leave this salt in the file, so the next attempt must avoid it.
        self.salt = header.salt;
        let written = self.file.write_all_at(&header.encode(), 0);
        written.map_err(failed_at("write the segment header to", &self.name, 0))?;
        // Without this sync, a power cut could leave a segment with an old or empty header, which counts as damage.
        self.file.sync().map_err(failed("sync", &self.name))?;
        let name = segment_name(header.sequence);
        disk.rename(&self.name, &name).map_err(failed("rename a spare file to", &name))
    }

    /// Converts the spare file to a segment.
    pub(crate) fn into_segment(self, header: &Header) -> Segment<D::File> {
        let Self { file, bytes, .. } = self;
        let (sequence, salt) = (header.sequence, header.salt);
        Segment { sequence, salt, name: segment_name(sequence), file, bytes, end: header.synced_to }
    }
}
