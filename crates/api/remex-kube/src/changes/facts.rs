//! [`Facts`]: what the log remembers of the two sides of a change, after it has dropped the decoded objects.

use jiff::Timestamp;
use serde_json::Value;

use super::Verb;
use crate::{ObjectId, Resource};

/// Maximum number of owners, addresses and other related objects that are kept.
pub(super) const RELATED_MAX: usize = 8;
/// No name in Kubernetes is longer.
const NAME_BYTES_MAX: usize = 253;

/// An object that does not exist, or is encrypted, is `null` on its side of a change.
#[derive(Clone, Copy)]
pub(super) struct Sides<'a> {
    pub(super) verb: Verb,
    pub(super) old: &'a Value,
    pub(super) new: &'a Value,
}

impl<'a> Sides<'a> {
    /// Returns the object after the change, or before its deletion.
    pub(super) fn last(self) -> &'a Value {
        if self.verb == Verb::Deleted { self.old } else { self.new }
    }

    /// Returns whether the change requests a deletion, or deletes an object without an earlier request.
    pub(super) fn begins_deletion(self) -> bool {
        let is_requested = self.verb == Verb::Changed && is_deleting(self.new);
        !is_deleting(self.old) && (self.verb == Verb::Deleted || is_requested)
    }
}

#[derive(Debug)]
pub(super) struct Facts {
    pub(super) uid: Option<String>,
    /// The `creationTimestamp` in milliseconds since 1970.
    pub(super) created_ms: Option<u64>,
    pub(super) controller: Option<Owner>,
    /// Whether the object exists after the change, and is not being deleted.
    pub(super) is_alive: bool,
    /// See [`Sides::begins_deletion`].
    pub(super) begins_deletion: bool,
    /// The IPAddresses of a Service.
    pub(super) addresses: Vec<ObjectId>,
}

impl Facts {
    pub(super) fn of(sides: Sides<'_>) -> Self {
        let object = sides.last();
        let mut addresses = Vec::new();
        for name in items(&object["spec"]["clusterIPs"]).filter_map(name).take(RELATED_MAX) {
            let resource = Resource::new("networking.k8s.io", "ipaddresses");
            addresses.push(ObjectId { resource, namespace: None, name });
        }
        Self {
            uid: name(&object["metadata"]["uid"]),
            created_ms: time_ms(&object["metadata"]["creationTimestamp"]),
            controller: Owner::controller_of(object),
            is_alive: sides.verb != Verb::Deleted && !is_deleting(object),
            begins_deletion: sides.begins_deletion(),
            addresses,
        }
    }
}

/// An object with which another one is deleted.
#[derive(Clone, Debug)]
pub(super) struct Owner {
    pub(super) resource: Resource,
    pub(super) name: String,
    /// Only set if the reference names it. Otherwise the owner is in the namespace of its dependent, or in none.
    pub(super) namespace: Option<String>,
    /// `None` stands for any object with this name.
    pub(super) uid: Option<String>,
}

impl Owner {
    /// Returns the entries of `metadata.ownerReferences`.
    pub(super) fn all_of(object: &Value) -> Vec<Self> {
        let references = items(&object["metadata"]["ownerReferences"]);
        references.filter_map(Self::parse).take(RELATED_MAX).collect()
    }

    pub(super) fn controller_of(object: &Value) -> Option<Self> {
        let mut references = items(&object["metadata"]["ownerReferences"]);
        Self::parse(references.find(|reference| reference["controller"] == true)?)
    }

    pub(super) fn named(id: ObjectId) -> Self {
        Self { resource: id.resource, name: id.name, namespace: id.namespace, uid: None }
    }

    fn parse(reference: &Value) -> Option<Self> {
        let version = name(&reference["apiVersion"])?;
        let (group, _) = version.split_once('/').unwrap_or_default();
        let kind = name(&reference["kind"])?.to_ascii_lowercase();
        let built_in = Resource::built_in(&format!("{kind}.{group}"));
        Some(Self {
            resource: built_in.unwrap_or_else(|| Resource::new(group, guess_plural(&kind))),
            name: name(&reference["name"])?,
            namespace: None,
            uid: name(&reference["uid"]),
        })
    }

    /// Returns the objects that the owner can be. A reference does not say whether its kind has namespaces.
    pub(super) fn candidates(&self, dependent: &ObjectId) -> Vec<ObjectId> {
        let mut namespaces = vec![self.namespace.clone().or(dependent.namespace.clone()), None];
        namespaces.dedup();
        let to_id = |namespace| ObjectId {
            resource: self.resource.clone(),
            namespace,
            name: self.name.clone(),
        };
        namespaces.into_iter().map(to_id).collect()
    }

    /// Returns whether an object with the name of the owner and this UID is the owner.
    pub(super) fn has_uid(&self, uid: Option<&str>) -> bool {
        self.uid.is_none() || uid.is_none() || self.uid.as_deref() == uid
    }
}

/// With an irregular plural, the owner is not found, and its consequences keep their own rows.
fn guess_plural(kind: &str) -> String {
    if ["s", "x", "ch", "sh"].iter().any(|end| kind.ends_with(end)) {
        return format!("{kind}es");
    }
    match kind.strip_suffix('y') {
        Some(stem) if !stem.ends_with(['a', 'e', 'o', 'u']) => format!("{stem}ies"),
        _ => format!("{kind}s"),
    }
}

pub(super) fn is_deleting(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns a text that can be a name or a UID.
pub(super) fn name(value: &Value) -> Option<String> {
    let text = value.as_str()?;
    (1..=NAME_BYTES_MAX).contains(&text.len()).then(|| text.to_owned())
}

pub(super) fn time_ms(value: &Value) -> Option<u64> {
    let time: Timestamp = value.as_str()?.parse().ok()?;
    u64::try_from(time.as_millisecond()).ok()
}
