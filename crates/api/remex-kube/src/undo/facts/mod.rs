//! What an undo knows about a single object. Nothing in this folder reads or writes the store.
//!
//! - [`Version`] is a stored object at one moment, and [`Role`] names the kinds that have rules of their own.
//! - `references` finds the other objects that an object names.
//! - `automatic` recognizes the objects that Kubernetes creates again by itself.
//! - `uid` makes the new UIDs of restored owners.
//! - `workload` describes Pods and the objects that run them.

pub(super) mod automatic;
pub(super) mod references;
pub(super) mod uid;
mod version;
pub(super) mod workload;

use serde_json::Value;

pub(super) use self::version::{
    BOOKKEEPING, Encoding, MANAGED_FIELDS, OWNERS, Outcome, Owner, TEMPLATE_NUMBER, Version,
};
pub(super) use crate::role::{Role, containers, defined_resource, sibling};

/// Returns the items of a JSON list. An absent list has none.
pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns a JSON string. Kubernetes does not distinguish an empty string from an absent one.
pub(super) fn text(value: &Value) -> Option<String> {
    value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

/// Returns whether an object has a condition of this type with the status `True`.
pub(super) fn has_condition(json: &Value, name: &str) -> bool {
    let mut conditions = items(&json["status"]["conditions"]);
    conditions.any(|condition| condition["type"] == name && condition["status"] == "True")
}
