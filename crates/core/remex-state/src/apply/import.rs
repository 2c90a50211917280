//! Applies the steps of an import from another store.
//!
//! A change whose revision is still ahead of the store is an ordinary write at this revision. Any other change keeps its
//! older revision, which the history cannot express. So the history ends, and clients that need it list the keys again.

use remex_engine::Engine;
use remex_model::{Import, ImportedChange, Record, Revision, Write};

use super::stop::Stop;
use super::write::RevisionWriter;
use crate::error::Fatal;
use crate::layers::Fetched;
use crate::layers::buffer::{ChangeKind, ChangeLine, Version};
use crate::layers::record::StoredRecord;
use crate::read::Change;
use crate::state::State;
use crate::tables::Tables;

/// Writes the leases and the keys of one step.
pub(super) fn write(
    state: &mut State<impl Engine>,
    import: &Import,
    changes: &mut Vec<Change>,
) -> Result<(), Stop> {
    state.tables.leases.import(import, &mut state.tables.meta.digest)?;
    Ok(write_keys(state, import, changes)?)
}

/// Writes the keys of one step.
pub(super) fn write_keys(
    state: &mut State<impl Engine>,
    import: &Import,
    changes: &mut Vec<Change>,
) -> Result<(), Fatal> {
    if import.is_copy {
        log_last_revision(state, import);
        let revision = import.revision.max(state.revision());
        return overwrite(state, revision, &import.changes, changes);
    }
    for group in import.changes.chunk_by(|a, b| a.revision == b.revision) {
        repeat_revision(state, group, changes)?;
    }
    if import.revision > state.revision() {
        skip_until(&mut state.tables, import.revision);
        state.tables.meta.revision = import.revision;
    }
    Ok(())
}

/// A copy can end with a step that has all changes of the next revision, and no others. Their lines in the change log let
/// watches start with that revision. They are not part of the state hash.
fn log_last_revision(state: &mut State<impl Engine>, import: &Import) {
    let revision = state.revision().next();
    if import.revision != revision || import.changes.iter().any(|it| it.revision != revision) {
        return;
    }
    for ImportedChange { key, record, .. } in &import.changes {
        let kind = if record.is_some() { ChangeKind::Put } else { ChangeKind::Deleted };
        state.layers.active.add_line(ChangeLine { revision, key: key.bytes().clone(), kind });
    }
}

/// Applies the changes that share one revision in the other store.
fn repeat_revision(
    state: &mut State<impl Engine>,
    group: &[ImportedChange],
    changes: &mut Vec<Change>,
) -> Result<(), Fatal> {
    if group[0].revision <= state.revision() {
        return overwrite(state, state.revision().next(), group, changes);
    }
    skip_until(&mut state.tables, group[0].revision);
    let write = |change: &ImportedChange| match (change.key.clone(), change.record.clone()) {
        (key, Some(Record { value, lease, .. })) => Write::Put { key, value, lease },
        (key, None) => Write::Delete { key },
    };
    let mut writer = RevisionWriter::new(state, Fetched::new(), changes);
    writer.run(group.iter().map(write).collect::<Vec<_>>(), Vec::new())?;
    writer.finish();
    Ok(())
}

/// Makes `next` the revision of the next write.
fn skip_until(tables: &mut Tables, next: Revision) {
    let before = Revision(next.get() - 1);
    if before > tables.meta.revision {
        tables.add_revision_gap(before);
    }
}

/// Writes records with their own revisions. `revision` becomes the revision of the store, and the only readable one.
pub(super) fn overwrite(
    state: &mut State<impl Engine>,
    revision: Revision,
    imported: &[ImportedChange],
    changes: &mut Vec<Change>,
) -> Result<(), Fatal> {
    let State { layers, tables, .. } = state;
    tables.meta.revision = revision;
    tables.meta.drop_history();
    let (owner, time_ms) = (0, tables.meta.time_ms);
    for ImportedChange { key, revision: changed, record, .. } in imported {
        let mod_revision = revision.min(*changed);
        let record =
            record.clone().map(|Record { create_revision, version, lease, value, .. }| {
                StoredRecord {
                    create_revision,
                    mod_revision,
                    version,
                    lease,
                    owner,
                    time_ms,
                    value,
                }
            });
        let previous = layers.current(key.bytes(), &mut Fetched::new())?.cloned();
        if record.is_none() && previous.is_none() {
            continue;
        }
        tables.count_change(key.bytes(), previous.as_ref(), 0, record.as_ref());
        let version = record.clone().map_or(Version::Deleted(revision), Version::Put);
        layers.overwrite(key.bytes(), previous.clone(), version);
        let (record, previous) = (record.map(Into::into), previous.map(Into::into));
        changes.push(Change { revision, key: key.clone(), record, previous, is_expired: false });
    }
    Ok(())
}
