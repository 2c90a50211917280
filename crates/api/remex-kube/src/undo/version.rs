//! [`Version`]: a stored object, with the few facts that an undo needs. It is much smaller than the decoded object.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use remex_model::{Record, Revision};
use serde_json::Value;

use super::addresses::{self, Address};
use crate::{Object, ObjectId, Resource, State};

/// Fields that change without a user, as pairs of a parent and a name. An object that differs only in them is not undone.
const BOOKKEEPING: [(&str, &str); 4] = [
    ("", "status"),
    ("/metadata", "generation"),
    ("/metadata", "managedFields"),
    ("/metadata/annotations", "deployment.kubernetes.io/revision"),
];

/// The resources that have rules of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Namespace,
    Definition,
    /// Events and leases.
    Transient,
    Pod,
    Job,
    /// Like Pods and Jobs, these objects are usually made from their owner by a built-in controller.
    Derived,
    Service,
    Endpoints,
    IpAddress,
    Claim,
    Volume,
    ServiceAccount,
    Other,
}

impl Role {
    pub(super) fn of(resource: &Resource) -> Self {
        match (resource.group(), resource.plural()) {
            ("", "namespaces") => Self::Namespace,
            ("apiextensions.k8s.io", "customresourcedefinitions") => Self::Definition,
            ("" | "events.k8s.io", "events") | ("coordination.k8s.io", _) => Self::Transient,
            ("", "pods") => Self::Pod,
            ("batch", "jobs") => Self::Job,
            ("apps", "replicasets" | "controllerrevisions")
            | ("discovery.k8s.io", "endpointslices") => Self::Derived,
            ("", "services") => Self::Service,
            ("", "endpoints") => Self::Endpoints,
            ("networking.k8s.io", "ipaddresses") => Self::IpAddress,
            ("", "persistentvolumeclaims") => Self::Claim,
            ("", "persistentvolumes") => Self::Volume,
            ("", "serviceaccounts") => Self::ServiceAccount,
            _ => Self::Other,
        }
    }

    /// Returns whether other objects can exist only while such an object does.
    pub(super) fn is_container(self) -> bool {
        matches!(self, Self::Namespace | Self::Definition)
    }
}

/// An entry of `metadata.ownerReferences`.
#[derive(Debug)]
pub(super) struct Owner {
    pub(super) group: String,
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) uid: String,
    is_controller: bool,
}

/// An object at one moment. An encrypted or damaged object has only its name and its record.
#[derive(Debug)]
pub(super) struct Version {
    pub(super) id: ObjectId,
    pub(super) record: Record,
    /// The revision at which the object was read. Whatever it needs is read at the same one.
    pub(super) at: Revision,
    pub(super) is_readable: bool,
    pub(super) kind: Option<String>,
    pub(super) uid: Option<String>,
    pub(super) owners: Vec<Owner>,
    pub(super) is_deleting: bool,
    pub(super) has_finalizers: bool,
    pub(super) has_selector: bool,
    pub(super) is_load_balancer: bool,
    pub(super) addresses: BTreeSet<Address>,
    /// The node of a Pod, the volume of a claim, the UID of a volume's claim, or the Service of an address.
    pub(super) binding: Option<String>,
    /// The API versions of a definition, and those in which its resources may be stored.
    api_versions: BTreeSet<String>,
    stored_api_versions: BTreeSet<String>,
    /// A hash of all fields except [`BOOKKEEPING`].
    content: u64,
}

impl Version {
    pub(super) fn decode(id: ObjectId, record: Record, at: Revision) -> Self {
        let object = Object::decode(&record.value.bytes).filter(|it| it.state() == State::Decoded);
        let json = object.as_ref().map_or(&Value::Null, Object::json);
        let (role, metadata, spec) = (Role::of(&id.resource), &json["metadata"], &json["spec"]);
        let is_service = role == Role::Service;
        let definition = if role == Role::Definition { json } else { &Value::Null };
        let mut content = DefaultHasher::new();
        match object {
            Some(_) => without_bookkeeping(json.clone()).to_string().hash(&mut content),
            None => record.value.bytes.hash(&mut content),
        }
        Self {
            is_readable: object.is_some(),
            kind: text(&json["kind"]),
            uid: text(&metadata["uid"]),
            owners: items(&metadata["ownerReferences"]).filter_map(owner).collect(),
            is_deleting: !metadata["deletionTimestamp"].is_null(),
            has_finalizers: items(&metadata["finalizers"]).next().is_some(),
            has_selector: !spec["selector"].is_null(),
            is_load_balancer: is_service && spec["type"] == "LoadBalancer",
            addresses: if is_service { addresses::of_service(spec) } else { BTreeSet::new() },
            binding: binding(role, spec),
            api_versions: items(&definition["spec"]["versions"])
                .filter_map(|it| text(&it["name"]))
                .collect(),
            stored_api_versions: items(&definition["status"]["storedVersions"])
                .filter_map(text)
                .collect(),
            content: content.finish(),
            id,
            record,
            at,
        }
    }

    pub(super) fn bytes(&self) -> &Bytes {
        &self.record.value.bytes
    }

    pub(super) fn role(&self) -> Role {
        Role::of(&self.id.resource)
    }

    pub(super) fn has_owner(&self) -> bool {
        !self.owners.is_empty()
    }

    /// Returns the UID of the owner that manages this object.
    pub(super) fn controller(&self) -> Option<&String> {
        self.owners.iter().find(|owner| owner.is_controller).map(|owner| &owner.uid)
    }

    /// Returns whether a built-in controller makes this object from its owner.
    pub(super) fn is_derived(&self) -> bool {
        matches!(self.role(), Role::Pod | Role::Job | Role::Derived) && self.controller().is_some()
    }

    /// Returns whether a controller creates this object in every namespace.
    pub(super) fn is_automatic(&self) -> bool {
        let ObjectId { resource, name, .. } = &self.id;
        (self.role() == Role::ServiceAccount && name == "default")
            || (resource.is("", "configmaps") && name == "kube-root-ca.crt")
    }

    /// Returns whether this definition cannot read all resources that the current one may have stored.
    pub(super) fn lacks_api_version_of(&self, current: &Self) -> bool {
        !current.stored_api_versions.is_subset(&self.api_versions)
    }

    pub(super) fn has_content_of(&self, other: &Self) -> bool {
        self.content == other.content
    }

    /// Returns whether both are versions of one object, and do not merely have the same name.
    pub(super) fn is_same_object(&self, other: &Self) -> bool {
        match (&self.uid, &other.uid) {
            (Some(own), Some(other)) => own == other,
            _ => {
                self.record.create_revision == other.record.create_revision
                    || self.has_content_of(other)
            }
        }
    }

    /// Returns whether a controller has created this object in place of an earlier one with its name.
    pub(super) fn replaces(&self, earlier: &Self) -> bool {
        match self.role() {
            Role::Endpoints => true,
            Role::IpAddress => self.binding == earlier.binding,
            // A new claim has another volume.
            Role::Claim => false,
            _ => self.is_automatic() || self.controller().and(earlier.controller()).is_some(),
        }
    }

    /// Returns the objects that exist only for this one, although they do not name it as their owner.
    pub(super) fn attachments(&self) -> Vec<ObjectId> {
        match self.role() {
            Role::Service => {
                let endpoints = (!self.has_selector).then(|| sibling(&self.id, "endpoints"));
                self.addresses.iter().filter_map(Address::object).chain(endpoints).collect()
            }
            Role::Claim => {
                let resource = Resource::new("", "persistentvolumes");
                let volume = |name| ObjectId { resource, namespace: None, name };
                self.binding.clone().map(volume).into_iter().collect()
            }
            _ => Vec::new(),
        }
    }
}

/// Returns the namespace and the definition without which an object cannot exist.
pub(super) fn containers(id: &ObjectId) -> Vec<ObjectId> {
    let definition = id.resource.is_custom().then(|| ObjectId::definition(&id.resource));
    id.namespace.iter().map(ObjectId::namespace).chain(definition).collect()
}

/// Returns the resource that a `CustomResourceDefinition` with this name defines.
pub(super) fn defined_resource(name: &str) -> Option<Resource> {
    name.split_once('.').map(|(plural, group)| Resource::new(group, plural))
}

/// Returns the object with the same name in another resource of the core group.
pub(super) fn sibling(id: &ObjectId, plural: &str) -> ObjectId {
    ObjectId { resource: Resource::new("", plural), ..id.clone() }
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> Option<String> {
    value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

fn owner(reference: &Value) -> Option<Owner> {
    let (group, _) = reference["apiVersion"].as_str()?.split_once('/').unwrap_or_default();
    Some(Owner {
        group: group.to_owned(),
        kind: text(&reference["kind"])?,
        name: text(&reference["name"])?,
        uid: text(&reference["uid"])?,
        is_controller: reference["controller"] == true,
    })
}

fn binding(role: Role, spec: &Value) -> Option<String> {
    match role {
        Role::Pod => text(&spec["nodeName"]),
        Role::Claim => text(&spec["volumeName"]),
        Role::Volume => text(&spec["claimRef"]["uid"]),
        Role::IpAddress => {
            let parent = &spec["parentRef"];
            let resource = Resource::new(
                parent["group"].as_str().unwrap_or_default(),
                parent["resource"].as_str()?,
            );
            let (namespace, name) = (text(&parent["namespace"]), text(&parent["name"])?);
            Some(super::describe(&ObjectId { resource, namespace, name }))
        }
        _ => None,
    }
}

fn without_bookkeeping(mut json: Value) -> Value {
    for (parent, name) in BOOKKEEPING {
        if let Some(Value::Object(fields)) = json.pointer_mut(parent) {
            fields.remove(name);
        }
    }
    if let Some(Value::Object(metadata)) = json.get_mut("metadata") {
        metadata.retain(|_, value| value.as_object().is_none_or(|fields| !fields.is_empty()));
    }
    json
}
