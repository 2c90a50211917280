//! Names the keys that unreadable rows had. The table `changes` knows the keys of recent revisions, and is in other blocks.

use std::collections::BTreeMap;

use bytes::Bytes;
use remex_engine::{Engine, Hole, Unreadable};
use remex_model::{KeyRange, Revision};

use super::{Corrections, Losses, is_certain};
use crate::error::Fatal;
use crate::layers::buffer::ChangeKind;
use crate::layers::record::StoredRecord;
use crate::layers::rows;
use crate::tables::change_log;

/// What the table `changes` knows about the keys whose rows are not certain.
struct LastChanges {
    by_key: BTreeMap<Bytes, (Revision, ChangeKind)>,
    /// The table has all revisions after this one.
    complete_after: Revision,
}

/// Adds the lost and the unsure keys to `losses`, and returns the deletions of outdated rows. `newest` is the revision of the store.
pub(super) fn find_losses(
    engine: &impl Engine,
    unreadable: &Unreadable,
    newest: Revision,
    losses: &mut Losses,
) -> Result<Corrections, Fatal> {
    let changes = read_last_changes(engine, unreadable, newest)?;
    let mut corrections = Corrections::new();
    losses.lost_keys.extend(unreadable.lost.iter().filter_map(|row| key_of(row)));
    for (key, (revision, kind)) in &changes.by_key {
        if read_record(engine, key)?.is_some_and(|record| record.mod_revision >= *revision) {
            continue;
        }
        corrections.insert(row_of(key), None);
        match kind {
            ChangeKind::Put => losses.lost_keys.insert(key.clone()),
            ChangeKind::Deleted | ChangeKind::Expired => losses.lost_keys.remove(key),
        };
    }
    for key in unreadable.unsure.iter().filter_map(|row| key_of(row)) {
        let stored = read_record(engine, &key)?.map(|record| record.mod_revision);
        let changed = changes.by_key.get(&key).map(|(revision, _)| *revision);
        // A later change of the key may be among those that the table lacks.
        if stored.max(changed).unwrap_or(Revision(1)) < changes.complete_after {
            losses.unsure_keys.insert(key);
        }
    }
    if changes.complete_after > Revision(1) {
        losses.lost_ranges.extend(unreadable.holes.iter().filter_map(range_of));
    }
    Ok(corrections)
}

fn read_last_changes(
    engine: &impl Engine,
    unreadable: &Unreadable,
    newest: Revision,
) -> Result<LastChanges, Fatal> {
    let mut changes = LastChanges { by_key: BTreeMap::new(), complete_after: Revision(1) };
    let mut previous = Revision(1);
    for row in rows::scan(engine, rows::CHANGES..=rows::CHANGES) {
        let (row_key, value) = row?;
        let revision = Revision(rows::number(&row_key).ok_or_else(|| rows::bad_key("changes"))?);
        if revision != previous.next() {
            changes.complete_after = Revision(revision.get().saturating_sub(1));
        }
        previous = revision;
        for (key, kind) in change_log::decode(value)? {
            if !is_certain(engine, unreadable, &row_of(&key))? {
                changes.by_key.insert(key, (revision, kind));
            }
        }
    }
    if previous < newest {
        changes.complete_after = newest;
    }
    Ok(changes)
}

pub(super) fn read_record(engine: &impl Engine, key: &[u8]) -> Result<Option<StoredRecord>, Fatal> {
    engine.get(&row_of(key))?.map(|row| StoredRecord::decode("current", row)).transpose()
}

fn row_of(key: &[u8]) -> Vec<u8> {
    [&[rows::CURRENT], key].concat()
}

fn key_of(row: &[u8]) -> Option<Bytes> {
    row.strip_prefix(&[rows::CURRENT]).map(Bytes::copy_from_slice)
}

/// Returns the keys of a hole, and the readable key before it.
fn range_of(hole: &Hole) -> Option<KeyRange> {
    let has_keys = hole.after[..] < [rows::HISTORY][..] && hole.before[..] > [rows::CURRENT][..];
    has_keys.then(|| KeyRange {
        start: key_of(&hole.after).unwrap_or_default(),
        end: key_of(&hole.before),
    })
}
