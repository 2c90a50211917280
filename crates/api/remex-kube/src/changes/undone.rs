//! Recognizes the writes of an undo. They restore earlier `managedFields`, which name the wrong manager.

use std::collections::BTreeSet;

use remex_model::{Consistency, Error, HistoryPosition, KeyRange, ReadHistory, Revision};
use remex_ops::compute;

use super::LogEntry;
use super::facts::time_ms;
use super::reader::Reader;
use crate::Object;

/// The manager of a write of an undo.
pub(super) const UNDO: &str = "undo";

/// Number of marks in one read.
const READ_MARKS: usize = 256;

/// An API server stores a new object within this time after its `creationTimestamp`, which has whole seconds.
const CREATION_MS_MAX: u64 = 2000;

/// Corrects the managers of some entries.
pub(super) async fn correct_managers(
    reader: &Reader,
    entries: &mut [LogEntry],
) -> Result<(), Error> {
    let marked = find_marked(reader, entries.iter().map(|entry| entry.revision).collect()).await?;
    for entry in entries {
        if marked.contains(&entry.revision) {
            entry.manager = Some(UNDO.to_owned());
        } else if entry.manager.is_some() && is_restored(reader, entry).await? {
            // Release 0.4 and `remex revert` write no mark.
            entry.manager = None;
        }
    }
    Ok(())
}

/// Returns those of some revisions in which an undo has put its mark.
async fn find_marked(
    reader: &Reader,
    mut unknown: BTreeSet<Revision>,
) -> Result<BTreeSet<Revision>, Error> {
    let mut marked = BTreeSet::new();
    let mut read = ReadHistory::default();
    read.range = KeyRange::single(&reader.filter.selection.registry.undo_mark());
    read.limit = READ_MARKS;
    read.keys_only = true;
    if !reader.may_read(&read.range) {
        return Ok(marked);
    }
    while let Some(&revision) = unknown.last() {
        read.from = unknown.first().copied();
        read.start = Some(HistoryPosition { revision, after: None });
        let page = reader.call.history(read.clone(), Consistency::Stale).await?;
        for mark in &page.changes {
            if mark.record.is_some() && unknown.contains(&mark.revision) {
                marked.insert(mark.revision);
            }
        }
        let Some(next) = page.next else { break };
        unknown.retain(|revision| *revision < next.revision);
    }
    Ok(marked)
}

/// Returns whether a created object has existed before, with the same UID.
async fn is_restored(reader: &Reader, entry: &LogEntry) -> Result<bool, Error> {
    let (Some(created_ms), Some(written_ms)) = (entry.facts.created_ms, entry.time_ms) else {
        return Ok(false);
    };
    if entry.change.verb != "created" || written_ms.saturating_sub(created_ms) < CREATION_MS_MAX {
        return Ok(false);
    }
    let key = KeyRange::single(&entry.change.key);
    let deletion = reader.read_last_change(key, entry.previous_revision()).await?.changes.pop();
    let Some(deleted) = deletion.and_then(|change| change.previous) else { return Ok(false) };
    let uid = entry.facts.uid.clone();
    compute(move || {
        let Some(object) = Object::decode(&deleted.value.bytes) else { return false };
        let is_as_old =
            time_ms(&object.json()["metadata"]["creationTimestamp"]) == Some(created_ms);
        is_as_old && object.text("/metadata/uid") == uid.as_deref()
    })
    .await
}
