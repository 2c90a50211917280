//! Finds the field manager that has made a change.
//!
//! `metadata.managedFields` has an entry for each manager, with the fields that it owns and the second of its last change.
//! Kubernetes records no manager for a deletion, nor for an update that only removes fields.

use remex_ops::json::{Pointer, TreeBudget};
use serde_json::Value;

use crate::{Object, ObjectDifference, View};

/// Maximum number of entries, of changed fields and of items of a list that are searched.
const SEARCHED_MAX: usize = 64;

/// Returns the manager that has turned one stored value into another, or has created an object. It decodes both values.
pub(crate) fn between(old: Option<&[u8]>, new: &[u8]) -> Option<String> {
    let old = old.and_then(Object::decode);
    let new = Object::decode(new)?;
    let difference = ObjectDifference::without_hunks(old.as_ref(), Some(&new), View::default());
    let pointers = difference.fields.iter().map(|field| field.pointer.as_str());
    find(old.as_ref().map(Object::json), new.json(), pointers).map(str::to_owned)
}

/// Returns the manager that owns a field, and otherwise the one with the newest write outside of the status.
pub(crate) fn of_field<'a>(object: &'a Value, pointer: &str) -> Option<&'a str> {
    let writers = entries(object).filter(|entry| entry["subresource"] != "status");
    let last =
        writers.max_by_key(|entry| (owns(&entry["fieldsV1"], object, pointer), time(entry)))?;
    last["manager"].as_str()
}

/// Returns the manager of a change. `pointers` are the changed fields.
pub(super) fn find<'a, 'p>(
    old: Option<&Value>,
    new: &'a Value,
    pointers: impl Iterator<Item = &'p str>,
) -> Option<&'a str> {
    let entry = match old {
        // Only a restored object begins with several entries.
        None => entries(new).min_by_key(|entry| (entry.get("subresource").is_some(), time(entry))),
        Some(old) => find_update(old, new, pointers),
    };
    entry?["manager"].as_str()
}

fn find_update<'a, 'p>(
    old: &Value,
    new: &'a Value,
    pointers: impl Iterator<Item = &'p str>,
) -> Option<&'a Value> {
    // An undo restores an earlier generation and earlier entries, whose managers have not made this change.
    let generation = |object: &Value| object["metadata"]["generation"].as_i64();
    if generation(new) < generation(old) {
        return None;
    }
    let newest = entries(old).filter_map(time).max();
    let is_recent = |entry: &Value| time(entry).is_none() || time(entry) >= newest;
    let is_renewed = |entry: &&Value| {
        let is_same = |other: &&Value| {
            ["manager", "operation", "subresource"].iter().all(|name| other[name] == entry[name])
        };
        let before = entries(old).filter(is_same).map(time).max();
        before.map_or(is_recent(entry), |before| time(entry) > before)
    };
    // The time stays within one second, and the subresource `scale` has none.
    entries(new).filter(is_renewed).max_by_key(|entry| time(entry)).or_else(|| {
        pointers.take(SEARCHED_MAX).find_map(|pointer| {
            entries(new).find(|entry| is_recent(entry) && owns(&entry["fieldsV1"], new, pointer))
        })
    })
}

fn entries(object: &Value) -> impl Iterator<Item = &Value> {
    object["metadata"]["managedFields"].as_array().into_iter().flatten().take(SEARCHED_MAX)
}

/// The times are in UTC, so their texts have the same order.
fn time(entry: &Value) -> Option<&str> {
    entry["time"].as_str()
}

/// Returns whether a set in the format `FieldsV1` contains a field of an object.
fn owns(mut set: &Value, mut value: &Value, pointer: &str) -> bool {
    for (depth, step) in pointer.split('/').skip(1).enumerate() {
        let Some(members) = set.as_object() else { return false };
        // An atomic list or map has one owner for all its parts.
        if members.is_empty() {
            return depth > 0;
        }
        let Some(part) = value.pointer(&format!("/{step}")) else { return false };
        let member = match value {
            Value::Array(_) => members
                .iter()
                .take(SEARCHED_MAX)
                .find(|(name, _)| selects(name, part))
                .map(|(_, it)| it),
            _ => members.get(&format!("f:{}", Pointer::unescape(step))),
        };
        let Some(member) = member else { return false };
        (set, value) = (member, part);
    }
    true
}

/// Returns whether a name such as `k:{"name":"web"}` or `v:"text"` stands for an item of a list.
fn selects(name: &str, item: &Value) -> bool {
    let parse = |json: &str| TreeBudget::default().parse_json(json.as_bytes());
    match name.split_once(':').map(|(kind, json)| (kind, parse(json))) {
        Some(("k", Ok(Value::Object(keys)))) => keys.iter().all(|(key, value)| item[key] == *value),
        Some(("v", Ok(value))) => *item == value,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const IMAGE: &str = "/spec/containers/0/image";
    const REPLICAS: &str = "/spec/replicas";

    /// Each entry has a manager, its time and its field.
    fn object(entries: &[(&str, Option<&str>, &str)]) -> Value {
        let entries = entries.iter().map(|(manager, time, field)| {
            let fields = match *field {
                IMAGE => json!({"f:containers": {r#"k:{"name":"web"}"#: {"f:image": {}}}}),
                _ => json!({"f:replicas": {}}),
            };
            json!({"manager": manager, "time": time, "fieldsV1": {"f:spec": fields}})
        });
        json!({
            "metadata": {"managedFields": entries.collect::<Value>()},
            "spec": {"replicas": 1, "containers": [{"name": "web", "image": "a"}]},
        })
    }

    #[test]
    fn string_in_the_name_of_an_item_never_becomes_a_tree() {
        assert!(selects("v:[0]", &json!([0])));
        assert!(!selects(r#"v:{"$serde_json::private::RawValue":"[0]"}"#, &json!([0])));
    }

    #[test]
    fn manager_has_a_new_time_or_owns_the_changed_field() {
        let (helm, scale) = (("helm", Some("2"), IMAGE), ("kubectl", None, REPLICAS));
        let old = object(&[helm, scale]);
        for (entries, field, expected) in [
            ([("helm", Some("3"), IMAGE), scale], "/spec/removed", Some("helm")),
            ([("argo", Some("2"), IMAGE), scale], IMAGE, Some("argo")),
            ([helm, scale], IMAGE, Some("helm")),
            ([helm, scale], REPLICAS, Some("kubectl")),
            ([helm, scale], "/spec/removed", None),
            ([helm, scale], "/metadata/deletionTimestamp", None),
            ([("helm", Some("1"), IMAGE), scale], IMAGE, None),
            ([("restored", Some("1"), IMAGE), scale], IMAGE, None),
        ] {
            let new = object(&entries);
            assert_eq!(
                find(Some(&old), &new, [field].into_iter()),
                expected,
                "{entries:?} {field}"
            );
        }
    }
}
