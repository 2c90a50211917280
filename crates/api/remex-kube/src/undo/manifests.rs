//! [`Plan::manifests`]: the changes of a plan as YAML for `kubectl apply`.
//!
//! The API server then creates new objects with new UIDs. So a manifest loses everything that the API server assigns or that
//! refers to an old UID, and the objects that controllers make from others have no manifest.

use std::collections::BTreeSet;
use std::sync::Arc;

use remex_model::{Error, ErrorCode};
use remex_ops::compute;
use serde_json::{Value, json};

use super::facts::{Role, Version, automatic};
use super::warnings::{Warning, Warnings};
use super::{Action, Change, LeftOut, Obstacle, Plan};
use crate::object::LAST_APPLIED;
use crate::{Object, to_yaml};

/// Maximum size of the YAML.
const YAML_BYTES_MAX: usize = 64 << 20;
/// `kubectl apply` copies an object into an annotation, and the API server allows no more.
const ANNOTATIONS_BYTES_MAX: usize = 256 << 10;

/// The fields and the annotations that Kubernetes or `kubectl` sets, and that a manifest therefore omits.
const ASSIGNED_METADATA: [&str; 8] = [
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "managedFields",
    "selfLink",
];
const ASSIGNED_ANNOTATIONS: [&str; 5] = [
    LAST_APPLIED,
    "deployment.kubernetes.io/revision",
    "kubernetes.io/service-account.uid",
    // With these two, Kubernetes would consider a new claim lost instead of binding it.
    "pv.kubernetes.io/bind-completed",
    "pv.kubernetes.io/bound-by-controller",
];
/// The API server puts the UID of a Job into these labels, and refuses other values.
const JOB_LABELS: [&str; 2] = ["controller-uid", "batch.kubernetes.io/controller-uid"];

/// What `kubectl` needs for an undo.
#[derive(Debug, Default)]
pub struct Manifests {
    /// The documents, in the order in which they should be applied.
    pub yaml: String,
    /// Their number.
    pub count: usize,
    /// The rows that applying the manifests does not carry out.
    pub left_out: Vec<LeftOut>,
    /// What `kubectl apply` cannot do.
    pub warnings: Vec<String>,
}

impl Plan {
    /// Returns the manifests of a plan that was made with [`Options::is_for_kubectl`](super::Options::is_for_kubectl).
    /// A masked Secret would replace the real values, so without `shows_secrets` the Secrets are left out.
    ///
    /// # Errors
    /// [`ErrorCode::RequestTooLarge`] if the YAML is too large, and [`ErrorCode::BadRequest`] if a field has no known name.
    pub async fn manifests(&self, shows_secrets: bool) -> Result<Manifests, Error> {
        let changes = self.changes.clone();
        compute(move || write_manifests(changes, shows_secrets)).await?
    }
}

fn write_manifests(mut changes: Vec<Change>, shows_secrets: bool) -> Result<Manifests, Error> {
    changes.retain(is_made_by_a_user);
    // `kubectl` and a controller would both try to create such an object, so it comes last, when it already exists.
    changes.sort_by_key(|change| (is_created_by_controller(change), rank(change.role())));
    // The volume of a claim that `kubectl` creates must forget the UID of the old claim, so that the new one can bind it.
    let new_claims =
        changes.iter().filter(|change| change.role() == Role::Claim && change.current.is_none());
    let rebound = BTreeSet::from_iter(new_claims.flat_map(|claim| claim.version().attachments()));
    let mut manifests = Manifests::default();
    let mut warnings = Warnings::default();
    for change in &changes {
        if let Some(reason) = find_obstacle(change, shows_secrets) {
            warnings.add(Warning::LeftOut(reason.to_owned()), &change.id);
            // Nothing is missing without a finished Job.
            if change.version().outcome.is_none() {
                manifests.left_out.push(LeftOut::new(&change.id, reason, Obstacle::Harm));
            }
            continue;
        }
        for version in change.current.iter().chain(&change.earlier) {
            check_names(version)?;
        }
        let mut manifest = to_manifest(change.version(), change);
        if rebound.contains(&change.id)
            && let Some(Value::Object(claim)) = manifest.pointer_mut("/spec/claimRef")
        {
            claim.insert("uid".to_owned(), Value::Null);
            claim.insert("resourceVersion".to_owned(), Value::Null);
        }
        for warning in adapt_to_current(&mut manifest, change) {
            if matches!(warning, Warning::StillDeleting | Warning::NeedsRecreation) {
                manifests.left_out.push(LeftOut::new(
                    &change.id,
                    "kubectl cannot apply it while the object exists",
                    Obstacle::Harm,
                ));
            }
            warnings.add(warning, &change.id);
        }
        let yaml = to_yaml(&manifest);
        if yaml.len() > ANNOTATIONS_BYTES_MAX {
            warnings.add(Warning::NeedsServerSide, &change.id);
        }
        manifests.yaml.push_str("---\n");
        manifests.yaml.push_str(&yaml);
        manifests.count += 1;
        if manifests.yaml.len() > YAML_BYTES_MAX {
            let detail = format!("the manifests have more than {} MiB", YAML_BYTES_MAX >> 20);
            return Err(Error::new(ErrorCode::RequestTooLarge, detail)
                .hint("select fewer objects at a time"));
        }
    }
    manifests.warnings = warnings.describe();
    Ok(manifests)
}

/// `kubectl` would refuse or drop a field that has only its number.
fn check_names(version: &Version) -> Result<(), Error> {
    let Some(field) = Object::decode(version.bytes()).and_then(|object| object.unnamed_field())
    else {
        return Ok(());
    };
    let detail = format!(
        "{} has the field {field} of a newer Kubernetes, whose name is unknown to this release",
        version.id.describe()
    );
    Err(Error::new(ErrorCode::BadRequest, detail).hint(
        "undo without --manifests, which keeps all fields, or leave the object out with --except",
    ))
}

/// Makes a manifest fit the object that `kubectl` will find, and returns what it cannot do.
fn adapt_to_current(manifest: &mut Value, change: &Change) -> Vec<Warning> {
    let current = match &change.current {
        None if change.role() == Role::Definition => return vec![Warning::NeedsSecondApply],
        None => return Vec::new(),
        Some(_) if change.cancels_deletion() => return vec![Warning::StillDeleting],
        Some(current) => current,
    };
    let is_replaced = !current.is_same_object(change.version());
    let mut now = to_manifest(current, change);
    // A Service that was created again keeps its new address, which is immutable.
    if is_replaced && change.role() == Role::Service {
        remove(manifest, "/spec", &["clusterIP", "clusterIPs"]);
        remove(&mut now, "/spec", &["clusterIP", "clusterIPs"]);
    }
    let has_other_selector =
        change.role().is_workload() && now["spec"]["selector"] != manifest["spec"]["selector"];
    let has_other_role = now["roleRef"] != manifest["roleRef"];
    if current.is_immutable
        || has_other_selector
        || has_other_role
        || (is_replaced && change.role() == Role::Pod)
    {
        return vec![Warning::NeedsRecreation];
    }
    let keeps_items = remove_newer_fields(manifest, &now);
    if keeps_items { vec![Warning::NeedsReplace] } else { Vec::new() }
}

/// Returns false for the objects that Kubernetes or an operator makes from others.
fn is_made_by_a_user(change: &Change) -> bool {
    let version = change.version();
    // `change.owners` are the owners that the undo restores too. Claims and Secrets precede them, because they hold data.
    let follows_owner =
        version.controller().is_some() && !change.owners.is_empty() && !change.precedes_owners();
    match change.role() {
        Role::IpAddress => false,
        Role::ServiceAccount if is_created_by_controller(change) => has_settings(&version.json()),
        // Restored Endpoints have a `holder` only if their Service has no selector, so that no controller would write them.
        Role::Endpoints if change.action() == Action::Restore => change.holder.is_some(),
        // A built-in controller makes a derived object from its owner, and Kubernetes keeps a maintained one up to date.
        _ => !version.is_derived() && !follows_owner && !automatic::is_maintained(&change.id),
    }
}

/// Returns whether this is a deleted service account that Kubernetes creates again by itself, such as `default`.
fn is_created_by_controller(change: &Change) -> bool {
    change.role() == Role::ServiceAccount
        && change.current.is_none()
        && change.version().is_automatic
}

/// Returns whether a service account has a field that a user may have added.
fn has_settings(account: &Value) -> bool {
    let settings = [
        "/imagePullSecrets",
        "/automountServiceAccountToken",
        "/metadata/labels",
        "/metadata/annotations",
    ];
    settings.iter().any(|pointer| account.pointer(pointer).is_some())
}

/// `kubectl` applies the documents in their order. Data comes before the workloads, which would otherwise create their own.
fn rank(role: Role) -> u8 {
    match role {
        Role::Namespace | Role::Definition => 0,
        Role::ServiceAccount => 1,
        Role::Volume => 2,
        Role::Claim | Role::ConfigMap | Role::Secret | Role::Service => 3,
        Role::Extension => 6,
        // A user may bind only a role that exists.
        Role::Pod | Role::CronJob | Role::Binding => 5,
        _ if role.is_workload() => 5,
        _ => 4,
    }
}

/// Returns why an object gets no manifest.
fn find_obstacle(change: &Change, shows_secrets: bool) -> Option<&'static str> {
    if change.action() == Action::Delete {
        return Some("it is newer, and a manifest cannot remove an object");
    }
    if change.role() == Role::Secret && !shows_secrets {
        return Some(
            "its values would be visible; write to a file or a pipe, or add --show-secrets",
        );
    }
    // Only a finished Job or Pod has an outcome.
    if change.current.is_none() && change.version().outcome.is_some() {
        return Some("it has finished, and would run again");
    }
    None
}

/// Returns one version of the object of a change, without the fields that a user does not write.
fn to_manifest(version: &Version, change: &Change) -> Value {
    let mut json = version.json();
    remove(&mut json, "", &["status"]);
    remove(&mut json, "/metadata", &ASSIGNED_METADATA);
    remove(&mut json, "/metadata/annotations", &ASSIGNED_ANNOTATIONS);
    // A restored owner gets a new UID, so the garbage collector would delete an object that names the old one.
    if !change.owners.is_empty() {
        remove(&mut json, "/metadata", &["ownerReferences"]);
    }
    let is_kept = |current: &Arc<Version>| !current.is_deleting && current.is_same_object(version);
    let is_created = !change.current.as_ref().is_some_and(is_kept);
    match version.role() {
        Role::Job if is_created && json["spec"]["manualSelector"] != true => {
            remove(&mut json, "/spec", &["selector"]);
            remove(&mut json, "/metadata/labels", &JOB_LABELS);
            remove(&mut json, "/spec/template/metadata/labels", &JOB_LABELS);
        }
        // The scheduler chooses the Node again, and the API server refuses these containers in a new Pod.
        Role::Pod if is_created => remove(&mut json, "/spec", &["nodeName", "ephemeralContainers"]),
        // A token is valid only for the UID of its account, so a controller must issue a new one.
        Role::Secret if json["type"] == "kubernetes.io/service-account-token" => {
            remove(&mut json, "", &["data"])
        }
        _ => {}
    }
    json
}

fn remove(json: &mut Value, parent: &str, names: &[&str]) {
    if let Some(Value::Object(members)) = json.pointer_mut(parent) {
        members.retain(|name, _| !names.contains(&name.as_str()));
    }
}

/// `kubectl apply` keeps a field that the manifest lacks, but removes a null field. So each field that only `current` has
/// becomes null. Returns true if a list of `current` has a further item, which this cannot remove.
fn remove_newer_fields(manifest: &mut Value, current: &Value) -> bool {
    let mut keeps_items = false;
    match (manifest, current) {
        (Value::Object(earlier), Value::Object(current)) => {
            for (name, value) in current {
                match earlier.get_mut(name) {
                    Some(field) => keeps_items |= remove_newer_fields(field, value),
                    // A map as a whole can have further keys that Kubernetes owns, such as annotations.
                    None if matches!(name.as_str(), "annotations" | "labels") => {
                        let mut map = json!({});
                        remove_newer_fields(&mut map, value);
                        earlier.insert(name.clone(), map);
                    }
                    None => drop(earlier.insert(name.clone(), Value::Null)),
                }
            }
        }
        // `kubectl` merges the lists of objects item by item, and replaces most others as a whole.
        (Value::Array(earlier), Value::Array(current)) => {
            for item in current.iter().filter(|item| item.is_object()) {
                let is_same = |other: &&mut Value| match item.get("name") {
                    Some(name) => other["name"] == *name,
                    None => **other == *item,
                };
                keeps_items |= match earlier.iter_mut().find(is_same) {
                    Some(other) => remove_newer_fields(other, item),
                    None => true,
                };
            }
        }
        _ => {}
    }
    keeps_items
}
