//! Finds the segments of a log. The header of each segment contains the number of the previous one.

use std::collections::{BTreeMap, VecDeque};

use crate::disk::read_full;
use crate::error::{directory_failed, failed};
use crate::format::{BLOCK, BLOCK_BYTES, Header, HeaderError, VERSION};
use crate::segment::{Name, Segment, segment_name};
use crate::{Corruption, Disk, DiskFile, OpenError, Options};

pub(super) struct Chain<F> {
    /// All segments except the last one, oldest first.
    pub(super) older: VecDeque<SegmentWithHeader<F>>,
    pub(super) last: SegmentWithHeader<F>,
    /// Segments whose data was copied to a later one. The process died before it deleted them.
    pub(super) superseded: Vec<Segment<F>>,
}

pub(super) struct SegmentWithHeader<F> {
    pub(super) segment: Segment<F>,
    pub(super) header: Header,
}

/// The segments of a log, and the numbers of its spare files in ascending order.
type Found<F> = (Option<Chain<F>>, Vec<u64>);

/// Reads the headers of all segments and connects the segments. Finds no [`Chain`] in an empty
/// directory.
pub(super) fn find<D: Disk>(disk: &D, options: &Options) -> Result<Found<D::File>, OpenError> {
    let mut spares = Vec::new();
    let mut sequences = Vec::new();
    let names = disk.list().map_err(directory_failed("list")).map_err(OpenError::Read)?;
    for name in names {
        match Name::parse(&name) {
            Name::Segment(sequence) => sequences.push(sequence),
            Name::Spare(number) => spares.push(number),
            Name::Foreign => {}
        }
    }
    spares.sort_unstable();
    sequences.sort_unstable();
    let mut segments = BTreeMap::new();
    for sequence in sequences {
        segments.insert(sequence, read_header(disk, sequence, options)?);
    }
    // The chain is followed backward, because only the newest segment knows which older files a recovery has replaced.
    let chain = match segments.pop_last() {
        None => None,
        Some((_, last)) => Some(link(last, segments)?),
    };
    Ok((chain, spares))
}

fn read_header<D: Disk>(
    disk: &D,
    sequence: u64,
    options: &Options,
) -> Result<SegmentWithHeader<D::File>, OpenError> {
    let name = segment_name(sequence);
    let corrupt =
        |reason: String| Err(OpenError::from(Corruption { file: name.clone(), offset: 0, reason }));
    let file = disk.open(&name).map_err(failed("open", &name)).map_err(OpenError::Read)?;
    let bytes = file.size().map_err(failed("measure", &name)).map_err(OpenError::Read)?;
    let mut block = vec![0; BLOCK];
    let count = read_full(&file, &name, &mut block, 0).map_err(OpenError::Read)?;
    if count < BLOCK {
        return corrupt("the log file ends in the middle of its header".to_owned());
    }
    let header = match Header::decode(&block) {
        Ok(header) => header,
        Err(HeaderError::Version(found)) => {
            return Err(OpenError::Version { file: name, found, supported: VERSION });
        }
        Err(HeaderError::Damaged(field)) => {
            return corrupt(format!("the header of the log file has an invalid {field}"));
        }
    };
    if header.owner != options.owner {
        let (found, expected) = (header.owner, options.owner);
        return Err(OpenError::Owner { file: name, found, expected });
    }
    if header.sequence != sequence {
        return corrupt(format!("the file has the header of {}", segment_name(header.sequence)));
    }
    if header.segment_bytes != bytes {
        return corrupt(format!("the file has {bytes} bytes instead of {}", header.segment_bytes));
    }
    if header.synced_to < BLOCK_BYTES || header.synced_to > bytes {
        return corrupt(
            "the header of the log file refers to a synced position outside of the file".to_owned(),
        );
    }
    // This value of `end` is temporary. The header of the next segment contains the offset where
    // the data of this segment ends.
    let segment = Segment { sequence, salt: header.salt, name, file, bytes, end: BLOCK_BYTES };
    Ok(SegmentWithHeader { segment, header })
}

/// Orders the segments. The header of each segment names the previous one.
fn link<F>(
    last: SegmentWithHeader<F>,
    mut others: BTreeMap<u64, SegmentWithHeader<F>>,
) -> Result<Chain<F>, OpenError> {
    let mut older = VecDeque::new();
    let mut superseded = Vec::new();
    let (mut name, mut next) = (last.segment.name.clone(), last.header.previous);
    while let Some(previous) = next {
        // No header names these segments as the previous one. An earlier recovery has copied their
        // data to a newer segment, and the process died before it deleted them.
        let between = others.split_off(&previous.sequence.saturating_add(1));
        superseded.extend(between.into_values().map(|other| other.segment));
        let Some(mut other) = others.remove(&previous.sequence) else {
            break;
        };
        if other.header.salt != previous.salt || previous.end > other.segment.bytes {
            let file = other.segment.name;
            let reason = format!("the segment is not the predecessor of {name}");
            return Err(Corruption { file, offset: 0, reason }.into());
        }
        other.segment.end = previous.end;
        (name, next) = (other.segment.name.clone(), other.header.previous);
        older.push_front(other);
    }
    match next {
        None => superseded.extend(others.into_values().map(|other| other.segment)),
        // The log releases its oldest segment first. So a segment is missing if an older one still
        // exists.
        Some(missing) => {
            if let Some((_, oldest)) = others.pop_last() {
                let reason = format!(
                    "it is the predecessor of {name}, and the older segment {} exists",
                    oldest.segment.name
                );
                return Err(OpenError::Missing { file: segment_name(missing.sequence), reason });
            }
        }
    }
    Ok(Chain { older, last, superseded })
}
