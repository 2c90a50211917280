//! Takes back what one entry did to an object, and keeps what has happened to the object since. An *entry* is a revision in the
//! output of `remex kube log`. For an operation of Helm, `entry` is its last revision, and `before` is from before its first one.
//!
//! This compares three versions: `before` and `after` the entry, and the `current` one.

use std::sync::Arc;

use remex_model::{Error, Revision};
use remex_ops::compute;

use super::{Planner, Sides};
use crate::changes::manager;
use crate::object::{Draft, LAST_APPLIED, Tree};
use crate::undo::check::find_lost_field;
use crate::undo::facts::{BOOKKEEPING, MANAGED_FIELDS, Role, Version};
use crate::undo::read;
use crate::undo::warnings::Warning;
use crate::{Object, ObjectDifference, ObjectId, View};

/// Parts of JSON Pointers whose fields the API server validates together: a request with its limit, a mount with its volume,
/// the two sources of a variable, the parts of a strategy, and all of a Service with its type.
/// A controller derives the rules of a role from its aggregation.
const COUPLED_FIELDS: [(&str, &str); 8] = [
    ("/value", "/valueFrom"),
    ("/valueFrom", "/value"),
    ("/aggregationRule", "/rules"),
    ("/spec/strategy", "/spec/strategy"),
    ("/resources/limits", "/resources/requests"),
    ("/resources/requests", "/resources/limits"),
    ("/volume", "/volume"),
    ("/spec/type", "/spec/"),
];
/// More managers than a real object has.
const MANAGERS_MAX: usize = 256;

impl Planner<'_> {
    /// Returns the current version and the one to write. `None` if the object must stay as it is.
    pub(super) async fn revert_entry(
        &mut self,
        id: &ObjectId,
        entry: Revision,
    ) -> Result<Option<Sides>, Error> {
        let Sides { current, earlier: mut before } = self.read(id).await?;
        let span = self.goal.reversed.get(id);
        let entry = span.map_or(entry, |span| span.after);
        // If an undo has canceled a deletion, its reverse is a deletion.
        if span.is_some() {
            before = before.filter(|version| !version.is_deleting);
        }
        let after = self.read_after(id, entry).await?;
        match (before, after) {
            (None, None) => Ok(None),
            (_, Some(after)) if self.goal.options.restores_only && after.is_readable() => Ok(None),
            (Some(before), None) => Ok(revert_deletion(current, before)),
            (None, Some(after)) => self.revert_creation(current, after).await,
            (Some(before), Some(after)) if before.has_content_of(&after) => Ok(None),
            (Some(before), Some(after)) => {
                match self.revert_change(current, before, after, entry).await? {
                    Ok(sides) => Ok(Some(sides)),
                    Err(conflict) => {
                        self.leave_out_conflict(id, conflict);
                        Ok(None)
                    }
                }
            }
        }
    }

    /// Returns an object as an entry has left it. `None` if the entry has deleted it, or has begun to.
    pub(super) async fn read_after(
        &mut self,
        id: &ObjectId,
        entry: Revision,
    ) -> Result<Option<Version>, Error> {
        Ok(self.current.read(id, entry).await?.filter(|version| !version.is_deleting))
    }

    /// Returns the deletion of the object that the entry has created. `None` if it is already gone.
    async fn revert_creation(
        &mut self,
        current: Option<Arc<Version>>,
        created: Version,
    ) -> Result<Option<Sides>, Error> {
        // Another object with the same name is no part of the entry.
        let Some(current) = current.filter(|current| current.is_same_object(&created)) else {
            return Ok(None);
        };
        let id = &current.id;
        let is_of_controller = current.controller().is_some()
            || current.role().follows_service()
            || current.role() == Role::Pod;
        if !current.has_content_of(&created) && !is_of_controller {
            // Controllers complete many new objects. But a restored object was complete, so a change of it is new work.
            let newest = Arc::clone(&current);
            let has_new_work =
                move || !newest.is_readable() || find_lost_field(None, &newest, &created).is_some();
            if self.goal.reversed.contains_key(id) && compute(has_new_work).await? {
                self.leave_out_conflict(
                    id,
                    format!("{} was changed after the undo had restored it", id.describe()),
                );
                return Ok(None);
            }
            self.warnings.add(Warning::ChangedSince, id);
        }
        Ok(Some(Sides::deletion(current)))
    }

    /// Returns whether `kubectl` has changed an object between the earlier moment and the revision `last`.
    async fn has_write_of_kubectl(&self, id: &ObjectId, mut last: Revision) -> Result<bool, Error> {
        let key = self.current.registry.key(id);
        while let Some(change) = self.current.source.last_change(&key, last).await?
            && change.revision > self.goal.to
        {
            last = read::before(change.revision);
            let (Some(old), Some(new)) = (change.previous, change.record) else { continue };
            let manager =
                compute(move || manager::between(Some(&old.value.bytes), &new.value.bytes)).await?;
            if manager.is_some_and(|name| name.starts_with("kubectl")) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Takes back the fields that the entry has changed. The inner error is a conflict, such as a field that has changed again.
    async fn revert_change(
        &mut self,
        current: Option<Arc<Version>>,
        before: Arc<Version>,
        after: Version,
        entry: Revision,
    ) -> Result<Result<Sides, String>, Error> {
        let id = before.id.clone();
        let name = id.describe();
        let Some(current) = current.filter(|it| it.is_same_object(&after) && !it.is_deleting)
        else {
            return Ok(Err(format!("{name} was deleted after revision {entry}")));
        };
        let is_of_helm = self.goal.selection.release.is_some();
        if is_of_helm && self.has_write_of_kubectl(&id, entry).await? {
            return Ok(Err(format!("kubectl has changed {name} during the Helm command")));
        }
        if !current.has_content_of(&after) && !current.has_content_of(&before) {
            self.warnings.add(Warning::Merged, &id);
        }
        let newest = Arc::clone(&current);
        Ok(match compute(move || revert_fields(&newest, &after, before)).await? {
            Ok(reverted) => Ok(Sides::update(&current, reverted)),
            Err(field) => {
                Err(format!("{field} of {name} was changed again after revision {entry}"))
            }
        })
    }
}

fn revert_deletion(current: Option<Arc<Version>>, deleted: Arc<Version>) -> Option<Sides> {
    // If the object is already back, its later changes are no part of the entry.
    if current
        .as_ref()
        .is_some_and(|current| !current.is_deleting && current.is_same_object(&deleted))
    {
        return None;
    }
    Some(Sides { current, earlier: Some(deleted) })
}

/// Returns `current` without the change from `before` to `after`. The error is the field that was changed again.
fn revert_fields(
    current: &Version,
    after: &Version,
    before: Arc<Version>,
) -> Result<Arc<Version>, String> {
    // These two cases need no look inside, so they also work for an encrypted object.
    if current.has_content_of(after) || current.has_content_of(&before) {
        return Ok(before);
    }
    let coupled = find_coupled_field([&before, after, current]);
    let drafts = [current, after, &before].map(|version| Draft::open(version.bytes()));
    let unknown_field = || "the content".to_owned();
    let [Some(mut reverted), Some(after), Some(mut before)] = drafts else {
        return Err(unknown_field());
    };
    if !reverted.has_encoding_of(&after) || !reverted.has_encoding_of(&before) {
        return Err(unknown_field());
    }
    revert_managers(&mut reverted, &after, &before);
    // Every later change touches these fields too, which is no conflict. They keep their current values.
    let last_applied = ["metadata", "annotations", LAST_APPLIED];
    for path in BOOKKEEPING.into_iter().chain([&last_applied[..]]) {
        before.copy(path, &after);
    }
    reverted.revert(&after, &before)?;
    let reverted = current.with_bytes(reverted.to_bytes());
    match coupled {
        Some(field) if !reverted.has_content_of(current) => Err(field),
        _ => Ok(Arc::new(reverted)),
    }
}

/// Returns a later change that may be valid only together with the entry. The versions are in the order of time.
fn find_coupled_field(versions: [&Version; 3]) -> Option<String> {
    let [before, after, current] = versions.map(|version| Object::decode(version.bytes()));
    let of_entry =
        ObjectDifference::without_hunks(before.as_ref(), after.as_ref(), View::default()).fields;
    let later =
        ObjectDifference::without_hunks(after.as_ref(), current.as_ref(), View::default()).fields;
    let mut touched = COUPLED_FIELDS
        .iter()
        .filter(|(first, _)| of_entry.iter().any(|field| field.pointer.contains(first)));
    let field = touched
        .find_map(|(_, second)| later.iter().find(|field| field.pointer.contains(second)))?;
    Some(field.path.clone())
}

/// Gives the fields back to their earlier managers, whose next server-side apply would otherwise be a conflict. The entry of a
/// manager that has written again stays as it is.
fn revert_managers(current: &mut Draft<'_>, after: &Draft<'_>, before: &Draft<'_>) {
    let [mut entries, after, before] =
        [&*current, after, before].map(|draft| draft.items(MANAGED_FIELDS));
    // The search below is quadratic.
    if [&entries, &after, &before].iter().any(|list| list.len() > MANAGERS_MAX) {
        return;
    }
    entries.retain(|entry| before.contains(entry) || !after.contains(entry));
    for entry in before.into_iter().filter(|entry| !after.contains(entry)) {
        let is_same_manager = |other: &Tree| {
            ["manager", "operation", "subresource"]
                .iter()
                .all(|name| other.get(&[name]) == entry.get(&[name]))
        };
        if !entries.iter().any(is_same_manager) {
            entries.push(entry);
        }
    }
    current.set(MANAGED_FIELDS, (!entries.is_empty()).then_some(Tree::List(entries)));
}
