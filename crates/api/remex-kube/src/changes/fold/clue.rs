//! [`Clue`]: what a single change says about its cause.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::changes::Verb;
use crate::changes::facts::{Owner, RELATED_MAX, Sides, is_deleting, items, name};
use crate::changes::manager;
use crate::journal::UndoId;
use crate::role::Role;
use crate::{FieldChange, ObjectId, Resource};

/// The managers of the control plane and of common network plugins. k3s runs all components under its own name.
const CONTROLLERS: [&str; 9] = [
    "kube-apiserver",
    "kube-scheduler",
    "kubelet",
    "k3s",
    "k3s-server",
    "calico",
    "multus",
    "csi-attacher",
    // The default of kubebuilder.
    "manager",
];
const CONTROLLER_ENDS: [&str; 4] = ["controller-manager", "controller", "operator", "provisioner"];

/// The starts of managers that carry out what a person has typed or committed.
const TOOLS: [&str; 9] =
    ["kubectl", "helm", "Helm", "kustomize", "argocd", "k9s", "Terraform", "pulumi", "curl"];

/// The fields that change between the request of a deletion and its end.
const DELETION_FIELDS: [&str; 4] = [
    "/metadata/finalizers",
    "/metadata/deletionTimestamp",
    "/metadata/deletionGracePeriodSeconds",
    "/spec/finalizers",
];

/// The Job controller removes this finalizer from each Pod that has ended.
const JOB_FINALIZER: &str = "batch.kubernetes.io/job-tracking";

/// Where to look for the cause of a change.
#[derive(Debug)]
pub(in crate::changes) enum Clue {
    /// Nothing shows that a controller has made the change.
    Independent,
    /// This undo has made the change.
    Undo(UndoId),
    /// A controller reacts to the last change among these objects.
    Reaction(Vec<ObjectId>),
    /// Like `Reaction`, but the cause can also be the readiness of a Pod, which the log does not show.
    Endpoints(Vec<ObjectId>),
    /// The controller of this owner has created or changed the object.
    Owned(Owner),
    /// The API server has reserved an address for this Service, which it stores next.
    Address(ObjectId),
    /// The API server has registered the group of a definition, or removed it.
    Registration { group: String },
    /// A deletion begins. It may follow from that of these owners.
    Deletion(Vec<Owner>),
    /// A requested deletion continues or ends.
    DeletionStep,
    /// The object has lost these owners, as in a deletion with `--cascade=orphan`.
    Orphaned(Vec<Owner>),
}

/// Who has made a change, according to its manager.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Author {
    Controller,
    Tool,
    Other,
    Unrecorded,
}

impl Author {
    fn of(manager: Option<&str>) -> Self {
        let Some(manager) = manager else { return Self::Unrecorded };
        if TOOLS.iter().any(|start| manager.starts_with(start)) {
            return Self::Tool;
        }
        let has_end = CONTROLLER_ENDS.iter().any(|end| manager.ends_with(end));
        if has_end || CONTROLLERS.contains(&manager) { Self::Controller } else { Self::Other }
    }

    /// An object without managed fields, such as the default ServiceAccount, has no manager.
    fn may_be_controller(self) -> bool {
        matches!(self, Self::Controller | Self::Unrecorded)
    }
}

impl Clue {
    pub(in crate::changes) fn of(
        id: &ObjectId,
        sides: Sides<'_>,
        fields: &[FieldChange],
        manager: Option<&str>,
    ) -> Self {
        let object = sides.last();
        let clue = if sides.verb == Verb::Created {
            of_creation(id, object, Author::of(manager))
        } else if sides.begins_deletion() {
            of_registration(id, object).or_else(|| Some(Self::Deletion(list_owners(id, object))))
        } else if sides.verb == Verb::Deleted
            || (is_deleting(sides.old) && is_deleting(object) && only(fields, &DELETION_FIELDS))
        {
            Some(Self::DeletionStep)
        } else {
            of_update(id, sides, fields, manager)
        };
        clue.unwrap_or(Self::Independent)
    }
}

/// Returns whether controllers create and delete objects of this kind all the time.
pub(super) fn is_replaceable(resource: &Resource) -> bool {
    let role = Role::of(resource);
    role.is_usually_derived() || role == Role::IpAddress
}

fn of_creation(id: &ObjectId, object: &Value, author: Author) -> Option<Clue> {
    if author == Author::Tool {
        return None;
    }
    let controller = Owner::controller_of(object);
    // An operator can have any name.
    if let Some(owner) = controller.clone().filter(|owner| owner.resource.is_custom()) {
        return Some(Clue::Owned(owner));
    }
    if object["metadata"]["annotations"]["pv.kubernetes.io/provisioned-by"].is_string() {
        return Some(Clue::Reaction(vec![find_claim(object)?]));
    }
    if !author.may_be_controller() {
        return None;
    }
    match (Role::of(&id.resource), id.name.as_str(), controller) {
        (Role::Endpoints | Role::EndpointSlice, ..) => of_endpoints(id, &Value::Null, object),
        (_, _, Some(owner)) => Some(Clue::Owned(owner)),
        (Role::ServiceAccount, "default", _) | (Role::ConfigMap, "kube-root-ca.crt", _) => {
            let namespace = ObjectId::namespace(id.namespace.clone()?);
            Some(Clue::Reaction(vec![namespace, id.clone()]))
        }
        (Role::IpAddress, ..) => Some(Clue::Address(find_service(id, object)?)),
        (Role::Claim, ..) if author == Author::Controller => {
            Some(Clue::Reaction(guess_stateful_sets(id)))
        }
        (Role::VolumeAttachment, ..) => {
            let volume = name(&object["spec"]["source"]["persistentVolumeName"])?;
            Some(Clue::Reaction(vec![core_object("persistentvolumes", None, volume)]))
        }
        _ => of_registration(id, object),
    }
}

fn of_update(
    id: &ObjectId,
    sides: Sides<'_>,
    fields: &[FieldChange],
    manager: Option<&str>,
) -> Option<Clue> {
    let object = sides.new;
    let own_step = || Some(Clue::Reaction(vec![id.clone()]));
    // Kubernetes records no manager for a removal, so the manager that was found only owns a neighboring field.
    let is_removal = fields.iter().all(|field| field.new.is_none());
    let author = if is_removal { Author::Unrecorded } else { Author::of(manager) };
    let creator = manager::find(None, object, [].into_iter());
    let role = Role::of(&id.resource);
    if role == Role::Pod && (is_binding(sides) || ends_job_tracking(fields)) {
        return own_step();
    }
    if is_removal && only(fields, &["/metadata/ownerReferences"]) {
        return Some(Clue::Orphaned(Owner::all_of(sides.old)));
    }
    if matches!(role, Role::Endpoints | Role::EndpointSlice) {
        let is_managed = author.may_be_controller() && Author::of(creator).may_be_controller();
        return if is_managed { of_endpoints(id, sides.old, object) } else { None };
    }
    let controller = Owner::controller_of(object);
    if author == Author::Other && manager == creator {
        return controller.filter(|owner| owner.resource.is_custom()).map(Clue::Owned);
    }
    if author != Author::Controller {
        return None;
    }
    match role {
        Role::Pod | Role::Claim | Role::VolumeAttachment => own_step(),
        Role::Volume => {
            Some(Clue::Reaction(find_claim(object).into_iter().chain([id.clone()]).collect()))
        }
        // The API server adds default labels when the controller first writes the status.
        Role::Job if only(fields, &["/metadata/labels"]) => own_step(),
        // The number of the first rollout, which can be the first annotation.
        Role::Deployment if only(fields, &["/metadata/annotations"]) => own_step(),
        _ if only(fields, &["/metadata/finalizers"]) => own_step(),
        _ => controller.map(Clue::Owned),
    }
}

/// Returns whether all changed fields are below some pointers.
fn only(fields: &[FieldChange], pointers: &[&str]) -> bool {
    let is_below = |field: &FieldChange| pointers.iter().any(|it| field.pointer.starts_with(it));
    !fields.is_empty() && fields.iter().all(is_below)
}

/// Only the subresource `binding` can set the Node of an existing Pod, and it records no manager.
fn is_binding(sides: Sides<'_>) -> bool {
    name(&sides.old["spec"]["nodeName"]).is_none() && name(&sides.new["spec"]["nodeName"]).is_some()
}

fn ends_job_tracking(fields: &[FieldChange]) -> bool {
    let [field] = fields else { return false };
    only(fields, &["/metadata/finalizers"])
        && field.old.as_ref().is_some_and(|old| old.contains(JOB_FINALIZER))
}

fn of_registration(id: &ObjectId, object: &Value) -> Option<Clue> {
    let label = &object["metadata"]["labels"]["kube-aggregator.kubernetes.io/automanaged"];
    if Role::of(&id.resource) != Role::Extension || *label != "true" {
        return None;
    }
    Some(Clue::Registration { group: name(&object["spec"]["group"])? })
}

/// Endpoints follow their Service, and the Pods that have come, gone or changed their readiness.
fn of_endpoints(id: &ObjectId, old: &Value, new: &Value) -> Option<Clue> {
    let mut objects = vec![find_service(id, new)?];
    let before = list_targets(old);
    let after = list_targets(new);
    for (pod, _) in before.symmetric_difference(&after).take(RELATED_MAX) {
        objects.push(core_object("pods", id.namespace.clone(), pod.clone()));
    }
    Some(Clue::Endpoints(objects))
}

/// Returns the name and the state of each Pod in Endpoints or in an EndpointSlice.
fn list_targets(object: &Value) -> BTreeSet<(String, String)> {
    let mut targets = BTreeSet::new();
    let mut add = |endpoint: &Value, state: String| {
        targets.extend(name(&endpoint["targetRef"]["name"]).map(|pod| (pod, state)));
    };
    for endpoint in items(&object["endpoints"]) {
        add(endpoint, endpoint["conditions"].to_string());
    }
    for subset in items(&object["subsets"]) {
        for state in ["addresses", "notReadyAddresses"] {
            items(&subset[state]).for_each(|endpoint| add(endpoint, state.to_owned()));
        }
    }
    targets
}

/// Returns the owners of an object, including those that Kubernetes does not record as such.
fn list_owners(id: &ObjectId, object: &Value) -> Vec<Owner> {
    let mut owners = Owner::all_of(object);
    if owners.is_empty() {
        owners.extend(find_service(id, object).map(Owner::named));
    }
    if object["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
        && let Some(claim) = find_claim(object)
    {
        owners.push(Owner { uid: name(&object["spec"]["claimRef"]["uid"]), ..Owner::named(claim) });
    }
    owners
}

fn find_service(id: &ObjectId, object: &Value) -> Option<ObjectId> {
    let parent = &object["spec"]["parentRef"];
    let (namespace, service) = match Role::of(&id.resource) {
        Role::Endpoints => (id.namespace.clone(), id.name.clone()),
        Role::EndpointSlice => {
            let label = name(&object["metadata"]["labels"]["kubernetes.io/service-name"]);
            let owner = Owner::controller_of(object).map(|owner| owner.name);
            (id.namespace.clone(), label.or(owner)?)
        }
        Role::IpAddress if parent["resource"] == "services" => {
            (name(&parent["namespace"]), name(&parent["name"])?)
        }
        _ => return None,
    };
    Some(core_object("services", namespace, service))
}

fn find_claim(volume: &Value) -> Option<ObjectId> {
    let claim = &volume["spec"]["claimRef"];
    Some(core_object("persistentvolumeclaims", name(&claim["namespace"]), name(&claim["name"])?))
}

/// The claim of a StatefulSet has the name `TEMPLATE-SET-ORDINAL`, and both names can contain hyphens.
fn guess_stateful_sets(claim: &ObjectId) -> Vec<ObjectId> {
    let mut sets = Vec::new();
    let (mut rest, _ordinal) = claim.name.rsplit_once('-').unwrap_or_default();
    while let Some((_, set)) = rest.split_once('-')
        && sets.len() < RELATED_MAX
    {
        let resource = Resource::new("apps", "statefulsets");
        sets.push(ObjectId { resource, namespace: claim.namespace.clone(), name: set.to_owned() });
        rest = set;
    }
    sets
}

fn core_object(plural: &str, namespace: Option<String>, name: String) -> ObjectId {
    ObjectId { resource: Resource::new("", plural), namespace, name }
}
