//! The bytes that an undo writes for an object.

use remex_model::{Error, Value};

use crate::object::{Draft, Tree};
use crate::undo::Change;
use crate::undo::facts::{OWNERS, Role, TEMPLATE_NUMBER, Version};

const FINALIZERS: &[&str] = &["metadata", "finalizers"];

/// Returns the value that a change puts, or `None` if it deletes the key.
pub(super) fn of_change(change: &Change, now_ms: u64) -> Result<Option<Value>, Error> {
    if change.requests_deletion() {
        return as_deleting(change.version(), now_ms).map(Some);
    }
    // `earlier` is the version that the object gets back.
    let Some(earlier) = &change.earlier else { return Ok(None) };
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
    Ok(Some(value))
}

/// Returns an object as the API server stores it after a request to delete it. Its controllers then clean up, and remove it.
fn as_deleting(current: &Version, now_ms: u64) -> Result<Value, Error> {
    let mut draft = current.edit()?;
    let json = current.json();
    let mut grace_seconds = 0;
    match current.role() {
        Role::Pod if current.binding.is_some() && current.outcome.is_none() => {
            grace_seconds = json["spec"]["terminationGracePeriodSeconds"].as_u64().unwrap_or(30);
        }
        Role::Namespace => draft.set_text(&["status", "phase"], "Terminating"),
        Role::Definition => {
            let mut finalizers = draft.items(FINALIZERS);
            finalizers.push(draft.text("customresourcecleanup.apiextensions.k8s.io"));
            draft.set(FINALIZERS, Some(Tree::List(finalizers)));
        }
        _ => {}
    }
    let end_seconds = grace_seconds.saturating_add(now_ms / 1000);
    draft.set_time(&["metadata", "deletionTimestamp"], end_seconds.cast_signed());
    draft.set_number(&["metadata", "deletionGracePeriodSeconds"], grace_seconds);
    // Many operators ignore an update that keeps the generation.
    if let Some(generation) = json["metadata"]["generation"].as_u64() {
        draft.set_number(&["metadata", "generation"], generation.saturating_add(1));
    }
    Ok(Value { bytes: draft.to_bytes().into(), ..current.record.value.clone() })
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
        && (earlier_json["metadata"]["generation"] != generation
            || earlier_json["spec"] != later_json["spec"])
    {
        draft.set_number(&["metadata", "generation"], generation.saturating_add(1));
        is_edited = true;
    }
    let template_number = TEMPLATE_NUMBER.iter().fold(&later_json, |json, name| &json[name]);
    if let Some(number) = template_number.as_str().and_then(|text| text.parse::<u64>().ok()) {
        let is_new = later_json["spec"]["template"] != earlier_json["spec"]["template"];
        draft.set_text(TEMPLATE_NUMBER, &number.saturating_add(is_new.into()).to_string());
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
    let bytes = current.bytes_with(&[OWNERS], earlier)?;
    Some(Value { bytes: bytes.into(), ..current.record.value.clone() })
}
