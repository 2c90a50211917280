//! Compares the list of an undo with the store, some time after its writes.
//!
//! Controllers add fields and annotations all the time. So a row is in place as long as the values that it has set remain.

use remex_model::{Error, KeyRange};
use remex_ops::json::Pointer;
use remex_ops::{Call, compute};
use serde_json::{Value, json};

use super::facts::{BOOKKEEPING, Version};
use super::read::{Reader, Source};
use super::{Action, Change, Plan, newest_revision};
use crate::ObjectId;
use crate::changes::manager;

/// A row of the list that is not in place.
#[derive(Debug)]
pub struct Missing {
    /// The object.
    pub id: ObjectId,
    /// A clause about the object, such as `it does not exist`.
    pub reason: String,
    /// The field manager that has written the object last. Kubernetes records none for a deletion.
    pub manager: Option<String>,
    /// Whether Kubernetes is still carrying out a deletion of the undo.
    pub is_pending: bool,
}

impl Plan {
    /// Reads the objects of the list again, and returns those that are not as it wants them.
    ///
    /// # Errors
    /// See [`Call::get`].
    pub async fn find_missing(&self, call: &Call) -> Result<Vec<Missing>, Error> {
        let Some(first) = self.changes.first() else { return Ok(Vec::new()) };
        let call = call.clone().with_follow_up(true);
        let newest = newest_revision(&call, KeyRange::single(&first.key)).await?;
        let reader = Reader::new(Source::Store(&call), &self.selection().registry, newest);
        let mut missing = Vec::new();
        for change in self.changes.iter().filter(|change| !change.is_replaceable).cloned() {
            let stored = reader.read(&change.id, newest).await?;
            // A user who selects the volume itself has accepted that only its object returns.
            let lacks_data =
                change.restores_erased_volume() && !self.goal.is_kind_requested(&change.id);
            missing.extend(compute(move || compare(&change, stored.as_ref(), lacks_data)).await?);
        }
        Ok(missing)
    }
}

fn compare(change: &Change, stored: Option<&Version>, lacks_data: bool) -> Option<Missing> {
    let missing = |reason: &str| Missing {
        id: change.id.clone(),
        reason: reason.to_owned(),
        manager: None,
        is_pending: false,
    };
    let wanted = change.version();
    let should_end = change.action() == Action::Delete || wanted.is_deleting;
    let Some(stored) = stored else {
        return (!should_end).then(|| missing("it was deleted again, or was not written"));
    };
    let json = stored.json();
    let overwritten = |reason: &str, pointer: &str| {
        let manager = manager::of_field(&json, pointer).map(str::to_owned);
        Some(Missing { manager, ..missing(reason) })
    };
    match (should_end, stored.is_deleting) {
        (true, true) if wanted.is_deleting && change.earlier.is_some() => None,
        (true, true) => Some(Missing {
            is_pending: true,
            ..missing("its deletion still waits for its finalizers or its kubelet")
        }),
        (false, true) => Some(missing("it is being deleted")),
        (true, false) if stored.is_automatic => None,
        (true, false) => overwritten("it exists, although the undo deletes it", ""),
        _ if lacks_data => Some(missing("its object is back, but its data is probably erased")),
        _ if stored.has_content_of(wanted) => None,
        _ if !stored.is_readable() || !wanted.is_readable() => {
            Some(missing("its encrypted value differs"))
        }
        _ if !stored.is_same_object(wanted) && !stored.is_automatic => {
            overwritten("another object has taken its name", "")
        }
        _ => {
            let replaced = match change.action() {
                Action::Change => change.current.as_deref(),
                Action::Delete | Action::Restore => None,
            };
            let pointer = find_lost_field(replaced, wanted, stored)?;
            let field = Pointer::unescape(&pointer.trim_start_matches('/').replace('/', "."));
            overwritten(&format!("{field} has another value again"), &pointer)
        }
    }
}

/// Returns the JSON Pointer of a field that `wanted` sets or removes in comparison to `replaced`, and that differs in `stored`.
pub(super) fn find_lost_field(
    replaced: Option<&Version>,
    wanted: &Version,
    stored: &Version,
) -> Option<String> {
    let settings = |version: &Version| {
        let mut json = version.json();
        let Some(metadata) = json.get_mut("metadata") else { return json };
        // Controllers keep their state in finalizers and owners, so these count only where the undo changes them.
        let finalizers = replaced.map(|_| &metadata["finalizers"]);
        let owners = replaced.map(|_| &metadata["ownerReferences"]);
        let annotations = &metadata["annotations"];
        *metadata = json!({"labels": metadata["labels"], "annotations": annotations, "finalizers": finalizers, "ownerReferences": owners});
        for path in BOOKKEEPING {
            if let Some(field) = path.iter().try_fold(&mut json, |value, step| value.get_mut(step))
            {
                *field = Value::Null;
            }
        }
        json
    };
    find_lost(&replaced.map(settings).unwrap_or_default(), &settings(wanted), &settings(stored))
}

fn find_lost(replaced: &Value, wanted: &Value, stored: &Value) -> Option<String> {
    if wanted == replaced || wanted == stored {
        return None;
    }
    // An empty object can have a meaning of its own, such as a selector that matches everything.
    let is_empty = |value: &Value| value.as_object().is_some_and(|members| members.is_empty());
    if stored == replaced && is_empty(replaced) {
        return Some(String::new());
    }
    if wanted.is_object() || (wanted.is_null() && replaced.is_object()) {
        let mut names = [wanted, replaced]
            .into_iter()
            .filter_map(Value::as_object)
            .flat_map(|members| members.keys());
        return names.find_map(|name| {
            let rest = find_lost(&replaced[name], &wanted[name], &stored[name])?;
            Some(format!("/{}{rest}", Pointer::escape(name)))
        });
    }
    match (wanted.as_array(), stored.as_array()) {
        (Some(items), Some(found)) if items.len() == found.len() => {
            (0..items.len()).find_map(|position| {
                let rest = find_lost(&replaced[position], &wanted[position], &stored[position])?;
                Some(format!("/{position}{rest}"))
            })
        }
        _ => Some(String::new()),
    }
}
