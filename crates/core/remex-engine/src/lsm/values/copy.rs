//! Copies the needed frames of a group of files.
//!
//! Most of them are history, which expires in the order in which it was written. In a single file, the frames that expire
//! last would be copied again and again. So those that expire together get a file of their own, which is later deleted whole.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::file::{Folder, ValueFile};
use super::list::FileList;
use super::pieces::Pieces;
use super::plan::Needed;
use super::reader::Window;
use super::writer::FileWriter;
use crate::EngineError;
use crate::lsm::library::SeqNo;

/// A sibling gets at least this fraction of the usual size of a file (1/16). Smaller ones would be deleted sooner, but each
/// costs a sync and an entry in the list.
const SIBLING_PART: u64 = 16;

/// Writes siblings with these frames, which are ordered by their addresses. `file_bytes` is the usual size of a file.
pub(super) fn copy(
    folder: &Folder,
    list: &FileList,
    frames: &[Needed],
    file_bytes: u64,
) -> Result<Vec<Arc<ValueFile>>, EngineError> {
    let Some(first) = frames.first() else { return Ok(Vec::new()) };
    let mut writers = BTreeMap::new();
    for expiry in first_expiries(frames, file_bytes / SIBLING_PART) {
        writers.insert(expiry, FileWriter::create(folder, first.span.address)?);
    }
    let (mut windows, mut source) = (BTreeMap::<u64, Window>::new(), 0);
    let mut pieces = Pieces::default();
    for &Needed { span, expiry } in frames {
        let (file, offset) = list.locate(span.address)?.expect("only this plan removes frames");
        let (_, writer) =
            writers.range_mut(..=expiry).next_back().expect("the earliest expiry starts a file");
        // Only siblings are read at the same time.
        if std::mem::replace(&mut source, file.entry.first_address) != source {
            windows.clear();
        }
        pieces.request(file, offset, span.bytes, &folder.indexing.pacer)?;
        let window = windows.entry(file.entry.id).or_default();
        writer.push(span.address, &window.frame(file, offset, span)?)?;
    }
    // Reads try siblings in this order, so the current values come first.
    Ok(writers.into_values().rev().map(FileWriter::finish).collect::<Result<_, _>>()?)
}

/// Divides frames into files, and returns the earliest expiry in each. Only the last file may be smaller than `bytes_min`.
fn first_expiries(frames: &[Needed], bytes_min: u64) -> Vec<SeqNo> {
    let mut sizes = BTreeMap::<SeqNo, u64>::new();
    for frame in frames {
        *sizes.entry(frame.expiry).or_default() += u64::from(frame.span.bytes);
    }
    let (mut expiries, mut missing_bytes) = (Vec::new(), 0);
    for (expiry, bytes) in sizes {
        if missing_bytes == 0 {
            expiries.push(expiry);
            missing_bytes = bytes_min;
        }
        missing_bytes = missing_bytes.saturating_sub(bytes);
    }
    expiries
}
