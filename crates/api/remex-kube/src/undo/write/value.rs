//! The bytes that an undo writes for an object.

use remex_model::Value;

use crate::object::Draft;
use crate::undo::Change;
use crate::undo::facts::Version;

const OWNERS: &[&str] = &["metadata", "ownerReferences"];

/// Returns the value that a change puts, or `None` if it deletes the key.
pub(super) fn of_change(change: &Change) -> Option<Value> {
    // `earlier` is the version that the object gets back.
    let earlier = change.earlier.as_ref()?;
    let mut value = earlier.record.value.clone();
    if let Some(current) = &change.current
        && let Some(updated) = as_update_of(current, earlier)
    {
        value.bytes = updated.into();
    }
    // A claim or a Secret returns before its owners, whose controllers would create a new one in its place. The garbage collector
    // would delete it for its missing owners, so it is written without them, and gets them at the end from `with_owners`.
    if change.precedes_owners()
        && let Some(bytes) = without_owners(&value.bytes)
    {
        value.bytes = bytes.into();
    }
    Some(value)
}

/// Returns `earlier` as the API server would store it in an update of `later`: with the status of `later`, and with the next
/// `generation`. With the earlier ones, a controller would conclude that it has already done its work.
///
/// Returns `None` if this makes no difference, or if the object is not readable.
pub(in crate::undo) fn as_update_of(later: &Version, earlier: &Version) -> Option<Vec<u8>> {
    let mut draft = Draft::open(earlier.bytes())?;
    let later_draft = Draft::open(later.bytes())?;
    let later_json = later.json();
    let earlier_json = earlier.json();
    let mut is_edited = false;
    if let Some(generation) = later_json["metadata"]["generation"].as_u64()
        && earlier_json["metadata"]["generation"] != generation
    {
        draft.set_number(&["metadata", "generation"], generation.saturating_add(1));
        is_edited = true;
    }
    // The status of a namespace or a definition shows whether it is being deleted, so it must go back together with that.
    let is_status_valid =
        later.is_deleting == earlier.is_deleting && draft.has_encoding_of(&later_draft);
    if is_status_valid
        && later_json["status"].is_object()
        && later_json["status"] != earlier_json["status"]
    {
        draft.copy(&["status"], &later_draft);
        is_edited = true;
    }
    is_edited.then(|| draft.to_bytes())
}

fn without_owners(stored: &[u8]) -> Option<Vec<u8>> {
    let mut draft = Draft::open(stored)?;
    draft.set(OWNERS, None);
    Some(draft.to_bytes())
}

/// Returns `current` with the owners of `earlier`. `None` if one of them is not readable, or if their encodings differ.
pub(super) fn with_owners(current: &Version, earlier: &Version) -> Option<Value> {
    let mut draft = Draft::open(current.bytes())?;
    let earlier = Draft::open(earlier.bytes())?;
    if !draft.has_encoding_of(&earlier) {
        return None;
    }
    draft.copy(OWNERS, &earlier);
    Some(Value { bytes: draft.to_bytes().into(), ..current.record.value.clone() })
}
