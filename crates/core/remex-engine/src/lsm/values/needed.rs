//! Finds the frames to which needed rows refer.
//!
//! It reads each table by itself, because merging dozens of runs would compare each key several times. The indexes
//! show whether an indexed key was replaced. Any other row keeps its frame until the drop filter accepts it or compaction
//! removes it.

use std::sync::Arc;

use super::file::ValueFile;
use super::format::Reference;
use super::list::siblings;
use super::plan::{Group, Needed};
use crate::lsm::LsmEngine;
use crate::lsm::key_index::IndexedTable;
use crate::lsm::library::{self, SeqNo};
use crate::lsm::view::View;
use crate::{DropFilter, EngineError};

/// What the rows of a view need from its value files.
#[derive(Default)]
pub(super) struct Needs {
    /// A group for each file, with siblings in one list.
    pub(super) files: Vec<Vec<Group>>,
    /// See [`super::Sweeper::unneeded_packed_bytes`].
    pub(super) unneeded_packed_bytes: u64,
}

impl LsmEngine {
    pub(super) fn find_needed(&self, view: &View) -> Result<Needs, EngineError> {
        let (files, filter) = (&view.values.files, self.hooks.drop_filter());
        if files.is_empty() {
            return Ok(Needs::default());
        }
        let firsts = siblings(files).filter_map(|files| files.first());
        let starts: Vec<u64> = firsts.map(|file| file.entry.first_address).collect();
        let mut needed = vec![Vec::<Needed>::new(); starts.len()];
        let mut used_bytes = 0;
        let mut add = |reference: Reference, expiry| {
            let frame = Needed { span: reference.span, expiry };
            used_bytes +=
                reference.part().map_or(frame.span.bytes.into(), |part| part.len() as u64);
            let position = starts.partition_point(|it| *it <= frame.span.address).checked_sub(1);
            if let Some(frames) = position.and_then(|position| needed.get_mut(position))
                && frames.last().is_none_or(|last| last.span != frame.span)
            {
                frames.push(frame);
            }
        };
        for table in view.tables() {
            read_table(view, table, filter.as_deref(), &mut add)
                .map_err(|error| self.locate_damage(error))?;
        }
        let files = siblings(files).zip(needed).map(|(files, frames)| assign(files, frames));
        let files = files.collect::<Result<Vec<_>, _>>()?;
        let frame_bytes: u64 = files.iter().flatten().map(|file| file.needed_bytes).sum();
        Ok(Needs { files, unneeded_packed_bytes: frame_bytes.saturating_sub(used_bytes) })
    }
}

/// Calls `add` for each needed row of a table that has a reference, with its [`Needed::expiry`].
fn read_table(
    view: &View,
    table: &Arc<IndexedTable>,
    filter: Option<&DropFilter>,
    add: &mut impl FnMut(Reference, SeqNo),
) -> library::Result<()> {
    let mut key = Vec::new();
    for block in table.table.read_blocks(&view.indexing.pacer)? {
        let block = block?;
        for row in block.rows() {
            row.write_key(block.data(), &mut key);
            if key.first() > Some(&view.values.first_byte_max) {
                return Ok(());
            }
            let value = block.value(&row);
            let Some(reference) = value.and_then(Reference::decode) else { continue };
            if filter.is_some_and(|drops| drops(&key, &[])) {
                continue;
            }
            if !view.indexing.contains(&key) {
                add(reference, table.table.seqno_of(&row));
            } else if !view.is_replaced(&key, table)? {
                add(reference, SeqNo::MAX);
            }
        }
    }
    Ok(())
}

/// Returns a group for each sibling, with the frames that it contains. Before the drop filter is set, frames seem
/// needed that an earlier sweep has removed. No file contains these.
fn assign(files: &[Arc<ValueFile>], mut frames: Vec<Needed>) -> Result<Vec<Group>, EngineError> {
    frames.sort_unstable_by_key(|frame| frame.span.address);
    frames.dedup_by_key(|frame| frame.span.address);
    let group = |file: &Arc<ValueFile>| {
        let mut ranges = file.addresses()?.peekable();
        let stored = frames.iter().copied().filter(|Needed { span, .. }| {
            while ranges.next_if(|range| range.end <= span.address).is_some() {}
            ranges.peek().is_some_and(|range| range.start <= span.address)
        });
        Ok(Group::of_file(file.entry.id, file.entry.frame_bytes, stored.collect()))
    };
    files.iter().map(group).collect()
}
