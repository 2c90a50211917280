//! The few kinds that the API server serves in another form than it stores.

use remex_ops::json::TreeBudget;
use serde_json::{Map, Value};

use super::budget::admit_copies;

/// Converts a stored object to the form that `kubectl get` shows.
pub(super) fn convert(object: &mut Map<String, Value>, budget: &mut TreeBudget) {
    let text = |name| object.get(name).and_then(Value::as_str).unwrap_or_default();
    match (text("apiVersion"), text("kind")) {
        ("apps/v1", "StatefulSet") => {
            let claims = object.get_mut("spec").and_then(|it| it.get_mut("volumeClaimTemplates"));
            // An empty claim is invalid. Adding fields to it would allocate a map that the budget has not counted.
            for claim in objects_in(claims).filter(|claim| !claim.is_empty()) {
                claim.insert("apiVersion".to_owned(), "v1".into());
                claim.insert("kind".to_owned(), "PersistentVolumeClaim".into());
            }
        }
        ("apiextensions.k8s.io/v1beta1", "CustomResourceDefinition") => {
            let spec = object.get_mut("spec").and_then(Value::as_object_mut);
            if let Some(spec) = spec.filter(|spec| can_copy_to_versions(spec, budget)) {
                convert_definition(spec);
                object.insert("apiVersion".to_owned(), "apiextensions.k8s.io/v1".into());
            }
        }
        (stored, kind) => {
            let served = find_served_version(stored, kind);
            object.extend(served.map(|version| ("apiVersion".to_owned(), version.into())));
        }
    }
}

/// To allow a downgrade, the API server stores these kinds in an earlier version with the same fields.
fn find_served_version(stored: &str, kind: &str) -> Option<&'static str> {
    match (stored, kind) {
        (
            "admissionregistration.k8s.io/v1alpha1",
            "MutatingAdmissionPolicy" | "MutatingAdmissionPolicyBinding",
        ) => Some("admissionregistration.k8s.io/v1beta1"),
        ("apiregistration.k8s.io/v1beta1", "APIService") => Some("apiregistration.k8s.io/v1"),
        (
            "resource.k8s.io/v1beta2",
            "DeviceClass" | "ResourceClaim" | "ResourceClaimTemplate" | "ResourceSlice",
        ) => Some("resource.k8s.io/v1"),
        ("storage.k8s.io/v1beta1", "VolumeAttributesClass") => Some("storage.k8s.io/v1"),
        _ => None,
    }
}

/// The fields that v1beta1 stores once if all versions of a definition share them, with their names in a version.
const SHARED_FIELDS: [(&str, &str); 4] = [
    ("validation", "schema"),
    ("subresources", "subresources"),
    ("additionalPrinterColumns", "additionalPrinterColumns"),
    ("selectableFields", "selectableFields"),
];

/// Checks that the copies of the shared fields stay within the limits of an object.
fn can_copy_to_versions(spec: &Map<String, Value>, budget: &mut TreeBudget) -> bool {
    let Some(Value::Array(versions)) = spec.get("versions") else { return false };
    let shared = Vec::from_iter(SHARED_FIELDS.iter().filter_map(|(name, _)| spec.get(*name)));
    versions.len() == 1
        || serde_json::to_vec(&shared).is_ok_and(|text| admit_copies(budget, &text, versions.len()))
}

fn convert_definition(spec: &mut Map<String, Value>) {
    spec.retain(|name, value| {
        name != "version" && (name != "preserveUnknownFields" || *value == true)
    });
    let shared =
        SHARED_FIELDS.map(|(stored, served)| Some((served.to_owned(), spec.remove(stored)?)));
    for version in objects_in(spec.get_mut("versions")) {
        version.extend(shared.iter().flatten().cloned());
        for column in objects_in(version.get_mut("additionalPrinterColumns")) {
            let path = column.remove("JSONPath");
            column.extend(path.map(|path| ("jsonPath".to_owned(), path)));
        }
    }
    if let Some(Value::Object(conversion)) = spec.get_mut("conversion")
        && let Some(client) = conversion.remove("webhookClientConfig")
    {
        let versions = conversion.remove("conversionReviewVersions").unwrap_or_default();
        let webhook = [("clientConfig", client), ("conversionReviewVersions", versions)];
        conversion.insert("webhook".to_owned(), Value::from_iter(webhook));
    }
}

fn objects_in(list: Option<&mut Value>) -> impl Iterator<Item = &mut Map<String, Value>> {
    list.and_then(Value::as_array_mut).into_iter().flatten().filter_map(Value::as_object_mut)
}
