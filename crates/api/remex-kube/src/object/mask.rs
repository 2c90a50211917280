//! Replaces the values of a Secret, in the way of `kubectl diff`.

use serde_json::Value;

const MASK: &str = "***";
/// All other fields are masked, including unknown ones.
const PUBLIC_FIELDS: [&str; 5] = ["apiVersion", "immutable", "kind", "metadata", "type"];
/// The annotation in which `kubectl apply` keeps a copy of the object.
pub(crate) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// Annotations that contain the values. Those of other tools are recognized if they have the Secret as JSON.
const COPIES: [&str; 4] = [
    LAST_APPLIED,
    "banzaicloud.com/last-applied",
    "objectset.rio.cattle.io/applied",
    "openshift.io/token-secret.value",
];

/// Masks a Secret. If the unmasked object `other` has a different value in the same place, `remark` follows the mask.
pub(super) fn apply(secret: &mut Value, other: Option<&Value>, remark: &str) {
    let mask = |value: &mut Value, path: &[&str]| {
        let other = other.and_then(|other| path.iter().try_fold(other, |it, name| it.get(name)));
        let differs = other.is_some_and(|other| other != value);
        *value = if differs { format!("{MASK} ({remark})").into() } else { MASK.into() };
    };
    let annotations = secret.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut);
    for (name, value) in annotations.into_iter().flatten() {
        let has_values = |text: &str| text.contains("\"data\"") || text.contains("\"stringData\"");
        if COPIES.contains(&name.as_str()) || value.as_str().is_some_and(has_values) {
            mask(value, &["metadata", "annotations", name]);
        }
    }
    for (field, value) in secret.as_object_mut().into_iter().flatten() {
        match value {
            _ if PUBLIC_FIELDS.contains(&field.as_str()) => {}
            Value::Object(entries) => {
                entries.iter_mut().for_each(|(name, it)| mask(it, &[field, name]))
            }
            _ => mask(value, &[field]),
        }
    }
}
