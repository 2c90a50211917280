//! The objects that Kubernetes creates again after a deletion, under the same name and with a new UID.
//!
//! Such an object never blocks an undo, because the user cannot free its name. The new object stays, and gets the settings that
//! a user had added to the old one.

use serde_json::Value;

use super::{Role, Version};
use crate::object::{Draft, Tree};
use crate::{Object, ObjectDifference, ObjectId, View};

/// The maps in which users and tools keep their own data.
const MAPS: [&str; 2] = ["labels", "annotations"];
/// The fields that a user can set in the service account `default`.
const ACCOUNT_SETTINGS: [&str; 2] = ["imagePullSecrets", "automountServiceAccountToken"];
/// The fields that always differ between the old and the new object.
const IDENTITY: [&str; 3] =
    ["/metadata/uid", "/metadata/creationTimestamp", "/metadata/ownerReferences"];

/// Returns whether the API server, a built-in controller or a kubelet creates this object.
pub(in crate::undo) fn is_automatic(id: &ObjectId, json: &Value) -> bool {
    let labels = &json["metadata"]["labels"];
    let annotations = &json["metadata"]["annotations"];
    let name = id.name.as_str();
    let has_known_name = match (id.resource.group(), id.resource.plural()) {
        ("", "serviceaccounts") => name == "default" || is_account_of_controller(id, labels),
        ("", "services") => is_api_server(id),
        ("", "namespaces") => {
            ["default", "kube-system", "kube-public", "kube-node-lease"].contains(&name)
        }
        ("", "nodes") | ("storage.k8s.io", "csinodes") => true,
        ("networking.k8s.io", "servicecidrs") => name == "kubernetes",
        ("scheduling.k8s.io", "priorityclasses") => name.starts_with("system-"),
        _ => false,
    };
    has_known_name
        || is_maintained(id)
        || labels["kubernetes.io/bootstrapping"] == "rbac-defaults"
        || labels["kube-aggregator.kubernetes.io/automanaged"].is_string()
        || annotations["apf.kubernetes.io/autoupdate-spec"].is_string()
}

/// Returns whether Kubernetes also keeps the content up to date. An undo would write old addresses or certificates into it.
pub(in crate::undo) fn is_maintained(id: &ObjectId) -> bool {
    const OF_API_SERVER: [&str; 2] = [
        "extension-apiserver-authentication",
        "kube-apiserver-legacy-service-account-token-tracking",
    ];
    match Role::of(&id.resource) {
        Role::Endpoints | Role::EndpointSlice => is_api_server(id),
        Role::ConfigMap if id.name == "kube-root-ca.crt" => true,
        Role::ConfigMap => {
            id.namespace.as_deref() == Some("kube-system")
                && OF_API_SERVER.contains(&id.name.as_str())
        }
        _ => false,
    }
}

/// `kube-controller-manager` creates an account for each of its controllers. Unlike those of charts, they have no labels.
fn is_account_of_controller(id: &ObjectId, labels: &Value) -> bool {
    const ENDINGS: [&str; 7] = [
        "-controller",
        "-collector",
        "-autoscaler",
        "-binder",
        "-publisher",
        "-cleaner",
        "-signer",
    ];
    id.namespace.as_deref() == Some("kube-system")
        && labels.is_null()
        && ENDINGS.iter().any(|ending| id.name.ends_with(ending))
}

/// Returns whether an object has the name of the Service through which Pods connect to the API server. Its endpoints have it too.
fn is_api_server(id: &ObjectId) -> bool {
    id.namespace.as_deref() == Some("default") && id.name == "kubernetes"
}

/// The settings of a user in an object that Kubernetes has replaced.
pub(in crate::undo) struct Settings {
    /// The new object with the settings that can come back. `None` if it already has them.
    pub(in crate::undo) completed: Option<Version>,
    /// The fields of the old object that the new one still lacks.
    pub(in crate::undo) lost: Vec<String>,
}

impl Settings {
    /// Compares the two objects. It decodes them, so it belongs on a thread that may block.
    pub(in crate::undo) fn carry_over(new: &Version, old: &Version) -> Self {
        let completed = complete(new, old);
        let lost = lost_fields(completed.as_ref().unwrap_or(new), old);
        Self { completed, lost }
    }
}

/// Returns `new` with the settings that only `old` has. `None` if there are none, or if they cannot be copied.
fn complete(new: &Version, old: &Version) -> Option<Version> {
    // The labels of a Node describe its machine, which may be another one now.
    if new.role() == Role::Node || new.id.resource.is("storage.k8s.io", "csinodes") {
        return None;
    }
    let mut draft = Draft::open(new.bytes())?;
    let old = Draft::open(old.bytes())?;
    if !draft.has_encoding_of(&old) {
        return None;
    }
    let mut paths = Vec::new();
    for map in MAPS {
        if let Some(Tree::Map(members)) = old.get(&["metadata", map]) {
            paths.extend(members.keys().map(|name| vec!["metadata", map, name]));
        }
    }
    if new.role() == Role::ServiceAccount {
        paths.extend(ACCOUNT_SETTINGS.map(|name| vec![name]));
    }
    // What the new object already has is newer, so it stays.
    paths.retain(|path| draft.get(path).is_none() && old.get(path).is_some());
    if paths.is_empty() {
        return None;
    }
    for path in &paths {
        draft.copy(path, &old);
    }
    Some(new.with_bytes(draft.to_bytes()))
}

/// Returns the paths of the fields of `old` that `new` lacks or has with another value, except those that Kubernetes sets.
fn lost_fields(new: &Version, old: &Version) -> Vec<String> {
    let has_own_content = is_maintained(&new.id);
    let old = Object::decode(old.bytes());
    let new = Object::decode(new.bytes());
    let mut fields =
        ObjectDifference::without_hunks(old.as_ref(), new.as_ref(), View::default()).fields;
    fields.retain(|field| field.old.is_some());
    fields.retain(|field| !IDENTITY.iter().any(|pointer| field.pointer.starts_with(pointer)));
    if has_own_content {
        fields.retain(|field| field.pointer.starts_with("/metadata"));
    }
    fields.into_iter().map(|field| field.path).collect()
}
