//! [`Version`]: a stored object, with the few facts that an undo needs. It is much smaller than the decoded object.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use remex_model::{Error, ErrorCode, Record, Revision};
use serde_json::Value;

use super::references::{self, Reference};
use super::uid::Identity;
use super::{Role, automatic, has_condition, items, sibling, text};
use crate::object::Draft;
use crate::undo::addresses::{self, Address};
use crate::{Labels, Object, ObjectId, Release, Resource, State};

/// The paths of the fields that change without a user. An object that differs only in them is not undone.
pub(in crate::undo) const BOOKKEEPING: [&[&str]; 5] = [
    TEMPLATE_NUMBER,
    &["status"],
    &["metadata", "generation"],
    MANAGED_FIELDS,
    &["metadata", "annotations", "deployment.kubernetes.io/revision"],
];

/// The API server counts the templates of a DaemonSet here, and its controller takes each Pod with this number for current.
pub(in crate::undo) const TEMPLATE_NUMBER: &[&str] =
    &["metadata", "annotations", "deprecated.daemonset.template.generation"];
pub(in crate::undo) const MANAGED_FIELDS: &[&str] = &["metadata", "managedFields"];
pub(in crate::undo) const OWNERS: &[&str] = &["metadata", "ownerReferences"];

/// Estimated memory of one label, owner, reference or similar fact, without its text.
const FACT_BYTES: usize = 256;

/// How a value is stored.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::undo) enum Encoding {
    Plain,
    /// With the provider and the name of its key, such as `aescbc:key1`.
    Encrypted(String),
    /// Damaged, or in a format that Remex does not know.
    Unknown,
}

/// How a Job or a Pod has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::undo) enum Outcome {
    Succeeded,
    Failed,
}

/// An object with which Kubernetes deletes another one.
#[derive(Debug)]
pub(in crate::undo) struct Owner {
    pub(in crate::undo) group: String,
    pub(in crate::undo) kind: String,
    pub(in crate::undo) name: String,
    pub(in crate::undo) uid: String,
    pub(in crate::undo) identity: Identity,
    is_controller: bool,
}

/// An object at one moment. Of an encrypted or damaged object, only the name and the record are known.
#[derive(Debug)]
pub(in crate::undo) struct Version {
    pub(in crate::undo) id: ObjectId,
    /// The stored value with its revisions.
    pub(in crate::undo) record: Record,
    /// The revision at which the object was read. Whatever it needs is read at the same one.
    pub(in crate::undo) at: Revision,
    pub(in crate::undo) encoding: Encoding,
    /// The version without its group, such as `v1beta1`.
    pub(in crate::undo) api_version: Option<String>,
    pub(in crate::undo) kind: Option<String>,
    pub(in crate::undo) uid: Option<String>,
    pub(in crate::undo) identity: Option<Identity>,
    pub(in crate::undo) labels: Value,
    /// The Helm release to which it belongs.
    pub(in crate::undo) release: Option<Release>,
    /// Whether Helm has created it as a hook, which does not name its release.
    pub(in crate::undo) is_hook: bool,
    pub(in crate::undo) owners: Vec<Owner>,
    /// The objects that it names in its fields, such as the Secrets of a Pod.
    pub(in crate::undo) references: Vec<Reference>,
    /// Whether it has a `deletionTimestamp`.
    pub(in crate::undo) is_deleting: bool,
    pub(in crate::undo) has_finalizers: bool,
    /// Whether it holds data, or its chart tells Helm never to delete it.
    pub(in crate::undo) is_precious: bool,
    /// Whether its deletion must wait for a controller or a kubelet.
    pub(in crate::undo) needs_cleanup: bool,
    /// Whether Kubernetes creates it again after a deletion.
    pub(in crate::undo) is_automatic: bool,
    /// Whether it is a ConfigMap or a Secret that kubelets read only once.
    pub(in crate::undo) is_immutable: bool,
    /// The Pods of a Service or a workload.
    pub(in crate::undo) selector: Option<Labels>,
    /// For a StatefulSet, the names of its claims without their numbers, such as `data-db-`.
    pub(in crate::undo) claim_prefixes: Vec<String>,
    pub(in crate::undo) outcome: Option<Outcome>,
    pub(in crate::undo) is_load_balancer: bool,
    /// The cluster IPs and node ports of a Service.
    pub(in crate::undo) addresses: BTreeSet<Address>,
    /// The node of a Pod, the volume of a claim, the UID of a volume's claim, or the Service of an address.
    pub(in crate::undo) binding: Option<String>,
    /// Whether it is a volume that Kubernetes erases after its claim.
    pub(in crate::undo) is_erased_with_claim: bool,
    /// The API versions that a definition, which is a CustomResourceDefinition, has.
    pub(in crate::undo) defined_versions: BTreeSet<String>,
    /// Those of them that clients can use.
    pub(in crate::undo) served_versions: BTreeSet<String>,
    /// The API versions in which the resources of a definition may be stored.
    pub(in crate::undo) stored_versions: BTreeSet<String>,
    /// The size of `selector`.
    selector_items: usize,
    /// A hash of all fields except [`BOOKKEEPING`], with identities in place of UIDs.
    content: u64,
}

impl Version {
    pub(in crate::undo) fn decode(id: ObjectId, record: Record, at: Revision) -> Self {
        let object = Object::decode(&record.value.bytes);
        let encoding = encoding(object.as_ref());
        // Each field of `Null` is absent, so an unreadable object needs no rules of its own below.
        let json = match &object {
            Some(object) if encoding == Encoding::Plain => object.json(),
            _ => &Value::Null,
        };
        let role = Role::of(&id.resource);
        let metadata = &json["metadata"];
        let spec = &json["spec"];
        // A custom resource can have the same fields with another meaning.
        let json_if = |wanted| if role == wanted { json } else { &Value::Null };
        let definition = json_if(Role::Definition);
        let service = &json_if(Role::Service)["spec"];
        Self {
            api_version: text(&json["apiVersion"]).map(without_group),
            kind: text(&json["kind"]),
            uid: text(&metadata["uid"]),
            identity: text(&metadata["uid"]).as_deref().map(Identity::of),
            labels: labels(metadata),
            is_hook: metadata["annotations"]["helm.sh/hook"].is_string(),
            is_precious: role.holds_data()
                || metadata["annotations"]["helm.sh/resource-policy"] == "keep",
            needs_cleanup: needs_cleanup(role, json),
            selector_items: count_items(&spec["selector"]),
            release: Release::of(&id, json),
            owners: owners(role, metadata),
            references: references::of(&id, json),
            is_deleting: !metadata["deletionTimestamp"].is_null(),
            has_finalizers: items(&metadata["finalizers"]).next().is_some(),
            is_automatic: automatic::is_automatic(&id, json),
            is_immutable: json["immutable"] == true,
            selector: spec.get("selector").map(Labels::of_selector),
            claim_prefixes: claim_prefixes(&id, json_if(Role::StatefulSet)),
            outcome: Outcome::of(role, json),
            is_load_balancer: service["type"] == "LoadBalancer",
            addresses: addresses::of_service(service),
            binding: binding(role, spec),
            is_erased_with_claim: spec["persistentVolumeReclaimPolicy"] == "Delete",
            defined_versions: items(&definition["spec"]["versions"])
                .filter_map(|version| text(&version["name"]))
                .collect(),
            served_versions: items(&definition["spec"]["versions"])
                .filter(|version| version["served"] != false)
                .filter_map(|version| text(&version["name"]))
                .collect(),
            stored_versions: items(&definition["status"]["storedVersions"])
                .filter_map(text)
                .collect(),
            content: hash_content(json, &record),
            encoding,
            id,
            record,
            at,
        }
    }

    /// Begins an edit without which the undo cannot write this object.
    pub(in crate::undo) fn edit(&self) -> Result<Draft<'_>, Error> {
        Draft::open(self.bytes()).ok_or_else(|| {
            let detail = format!(
                "cannot undo: {} is stored in a form that Remex cannot edit",
                self.id.describe()
            );
            Error::new(ErrorCode::Conflict, detail)
                .hint("leave it out with --except, or let kubectl write with --manifests")
        })
    }

    /// Returns the stored value with some fields of `other`. `None` if one of them is not readable, or their encodings differ.
    pub(in crate::undo) fn bytes_with(&self, paths: &[&[&str]], other: &Self) -> Option<Vec<u8>> {
        let mut draft = Draft::open(self.bytes())?;
        let other = Draft::open(other.bytes()).filter(|other| draft.has_encoding_of(other))?;
        for path in paths {
            draft.copy(path, &other);
        }
        Some(draft.to_bytes())
    }

    /// Returns this object with an edited value.
    pub(in crate::undo) fn with_bytes(&self, bytes: Vec<u8>) -> Self {
        let mut record = self.record.clone();
        record.value.bytes = bytes.into();
        Self::decode(self.id.clone(), record, self.at)
    }

    pub(in crate::undo) fn bytes(&self) -> &Bytes {
        &self.record.value.bytes
    }

    /// Estimates the memory of the lists among the facts. A few stored bytes suffice for an item.
    pub(in crate::undo) fn fact_bytes(&self) -> usize {
        let counts = [
            count_items(&self.labels),
            self.selector_items,
            self.owners.len(),
            self.references.len(),
            self.claim_prefixes.len(),
            self.addresses.len(),
            self.defined_versions.len(),
            self.stored_versions.len(),
        ];
        // A reference has a copy of the namespace, and a claim prefix one of the name.
        let copied_bytes = self.id.name.len() + self.id.namespace.as_ref().map_or(0, String::len);
        counts.iter().sum::<usize>() * (FACT_BYTES + copied_bytes)
    }

    /// Decodes the object again, for a rare question. Returns `Null` if it is not readable.
    pub(in crate::undo) fn json(&self) -> Value {
        match Object::decode(self.bytes()) {
            Some(object) if self.is_readable() => object.into_json(),
            _ => Value::Null,
        }
    }

    pub(in crate::undo) fn role(&self) -> Role {
        Role::of(&self.id.resource)
    }

    /// Returns whether Remex can decode the object. The API server may be able to read others too.
    pub(in crate::undo) fn is_readable(&self) -> bool {
        self.encoding == Encoding::Plain
    }

    /// Returns whether objects of this kind often own Secrets, whose references cannot be seen if they are encrypted.
    pub(in crate::undo) fn may_own_secrets(&self) -> bool {
        self.id.resource.is_custom()
            || self.role().is_workload()
            || self.role() == Role::ServiceAccount
    }

    pub(in crate::undo) fn has_owner(&self) -> bool {
        !self.owners.is_empty()
    }

    /// If this is a StatefulSet, returns the number of its replica whose claim has this name.
    pub(in crate::undo) fn replica_of_claim(&self, claim: &ObjectId) -> Option<u64> {
        let mut numbers =
            self.claim_prefixes.iter().filter_map(|prefix| claim.name.strip_prefix(prefix));
        numbers.find_map(|number| number.parse().ok())
    }

    /// Returns the owner that manages this object.
    pub(in crate::undo) fn controller(&self) -> Option<&Identity> {
        let controller = self.owners.iter().find(|owner| owner.is_controller)?;
        Some(&controller.identity)
    }

    /// Returns whether a built-in controller makes this object from its owner.
    pub(in crate::undo) fn is_derived(&self) -> bool {
        // The claims of an ephemeral volume or of a device come from a template in their Pod.
        let is_claim =
            self.role() == Role::Claim || self.id.resource.is("resource.k8s.io", "resourceclaims");
        if is_claim {
            return self.owners.iter().any(|owner| owner.is_controller && owner.kind == "Pod");
        }
        self.role().is_usually_derived() && self.controller().is_some()
    }

    /// Returns whether both are equal except for the fields in `BOOKKEEPING`. Unreadable objects must have the same bytes.
    pub(in crate::undo) fn has_content_of(&self, other: &Self) -> bool {
        self.content == other.content
    }

    /// Returns whether both are versions of one object, and do not merely have the same name.
    pub(in crate::undo) fn is_same_object(&self, other: &Self) -> bool {
        if let (Some(own), Some(other)) = (&self.identity, &other.identity) {
            return own == other;
        }
        // A UID is unreadable, so the creation of the key identifies the object. If an earlier undo has created the key again,
        // the bytes are still the same.
        self.record.create_revision == other.record.create_revision || self.has_content_of(other)
    }

    /// Returns whether Kubernetes, and not a person, has created this object in place of an earlier one with its name.
    pub(in crate::undo) fn replaces(&self, earlier: &Self) -> bool {
        match self.role() {
            Role::Endpoints => true,
            Role::IpAddress => self.binding == earlier.binding,
            // A StatefulSet creates a claim again, but with an empty volume.
            Role::Claim => false,
            _ if self.is_automatic => true,
            _ => self.controller().is_some() && earlier.controller().is_some(),
        }
    }

    /// Returns the objects that exist only for this one, although they do not name it as their owner.
    pub(in crate::undo) fn attachments(&self) -> Vec<ObjectId> {
        match (self.role(), &self.binding) {
            (Role::Service, _) => {
                let mut objects = Vec::from_iter(self.addresses.iter().filter_map(Address::object));
                // Without a selector, no controller would write the Endpoints again.
                if self.selector.is_none() {
                    objects.push(sibling(&self.id, "endpoints"));
                }
                objects
            }
            (Role::Claim, Some(volume)) => {
                let resource = Resource::new("", "persistentvolumes");
                vec![ObjectId { resource, namespace: None, name: volume.clone() }]
            }
            _ => Vec::new(),
        }
    }
}

impl Outcome {
    /// Returns `None` for a Job or a Pod that has not finished, and for all other kinds.
    pub(in crate::undo) fn of(role: Role, json: &Value) -> Option<Self> {
        let phase = json["status"]["phase"].as_str();
        match role {
            Role::Pod if phase == Some("Succeeded") => Some(Self::Succeeded),
            Role::Pod if phase == Some("Failed") => Some(Self::Failed),
            Role::Job if has_condition(json, "Complete") => Some(Self::Succeeded),
            // A Job gets `FailureTarget` first, and `Failed` when its last Pod has stopped.
            Role::Job if has_condition(json, "Failed") || has_condition(json, "FailureTarget") => {
                Some(Self::Failed)
            }
            _ => None,
        }
    }
}

fn encoding(object: Option<&Object>) -> Encoding {
    let Some(object) = object else { return Encoding::Unknown };
    match object.state() {
        State::Decoded => Encoding::Plain,
        State::Damaged => Encoding::Unknown,
        State::Encrypted => {
            let provider = object.text("/encrypted/provider").unwrap_or_default();
            let key = object.text("/encrypted/key").unwrap_or_default();
            Encoding::Encrypted(format!("{provider}:{key}"))
        }
    }
}

/// Kubernetes allows only strings as labels, and any other value could be a large tree.
fn labels(metadata: &Value) -> Value {
    let Some(all) = metadata["labels"].as_object() else { return Value::Null };
    let valid = all.iter().filter(|(_, value)| value.is_string());
    valid.map(|(name, value)| (name.clone(), value.clone())).collect()
}

fn count_items(json: &Value) -> usize {
    match json {
        Value::Null => 0,
        Value::Array(list) => list.iter().map(|item| count_items(item).max(1)).sum(),
        Value::Object(members) => members.values().map(count_items).sum(),
        _ => 1,
    }
}

fn needs_cleanup(role: Role, json: &Value) -> bool {
    let has_finalizers = |part: &str| items(&json[part]["finalizers"]).next().is_some();
    match role {
        _ if has_finalizers("metadata") => true,
        Role::Namespace => has_finalizers("spec"),
        Role::Definition => has_condition(json, "Established"),
        Role::Pod => binding(role, &json["spec"]).is_some() && json["status"]["phase"] == "Running",
        _ => false,
    }
}

fn without_group(api_version: String) -> String {
    match api_version.split_once('/') {
        Some((_group, version)) => version.to_owned(),
        None => api_version,
    }
}

fn owners(role: Role, metadata: &Value) -> Vec<Owner> {
    let mut owners = Vec::from_iter(items(&metadata["ownerReferences"]).filter_map(owner));
    // A token names its service account in annotations, but is deleted with it like a dependent.
    let annotations = &metadata["annotations"];
    if role == Role::Secret
        && let Some(name) = text(&annotations["kubernetes.io/service-account.name"])
        && let Some(uid) = text(&annotations["kubernetes.io/service-account.uid"])
    {
        let kind = "ServiceAccount".to_owned();
        owners.push(Owner {
            group: String::new(),
            kind,
            name,
            identity: Identity::of(&uid),
            uid,
            is_controller: false,
        });
    }
    owners
}

fn owner(reference: &Value) -> Option<Owner> {
    // The core group has no name, so its API version has no slash.
    let (group, _version) = reference["apiVersion"].as_str()?.split_once('/').unwrap_or_default();
    Some(Owner {
        group: group.to_owned(),
        kind: text(&reference["kind"])?,
        name: text(&reference["name"])?,
        uid: text(&reference["uid"])?,
        identity: Identity::of(reference["uid"].as_str()?),
        is_controller: reference["controller"] == true,
    })
}

fn claim_prefixes(id: &ObjectId, stateful_set: &Value) -> Vec<String> {
    let templates = items(&stateful_set["spec"]["volumeClaimTemplates"]);
    let names = templates.filter_map(|template| text(&template["metadata"]["name"]));
    names.map(|name| format!("{name}-{}-", id.name)).collect()
}

fn binding(role: Role, spec: &Value) -> Option<String> {
    match role {
        Role::Pod => text(&spec["nodeName"]),
        Role::Claim => text(&spec["volumeName"]),
        Role::Volume => text(&spec["claimRef"]["uid"]),
        Role::IpAddress => {
            let parent = &spec["parentRef"];
            let group = parent["group"].as_str().unwrap_or_default();
            let service = ObjectId {
                resource: Resource::new(group, parent["resource"].as_str()?),
                namespace: text(&parent["namespace"]),
                name: text(&parent["name"])?,
            };
            Some(service.describe())
        }
        _ => None,
    }
}

fn hash_content(json: &Value, record: &Record) -> u64 {
    let mut hasher = DefaultHasher::new();
    if json.is_null() {
        record.value.bytes.hash(&mut hasher);
        return hasher.finish();
    }
    let mut content = json.clone();
    for (name, parents) in BOOKKEEPING.iter().filter_map(|path| path.split_last()) {
        let parent = parents.iter().try_fold(&mut content, |value, step| value.get_mut(step));
        if let Some(Value::Object(fields)) = parent {
            fields.remove(*name);
        }
    }
    // Without this, the first annotation of a controller would leave an empty map as a difference.
    if let Some(Value::Object(metadata)) = content.get_mut("metadata") {
        metadata.retain(|_, value| value.as_object().is_none_or(|fields| !fields.is_empty()));
        let owners = metadata.get_mut("ownerReferences").and_then(Value::as_array_mut);
        for owner in owners.into_iter().flatten() {
            replace_by_identity(owner.get_mut("uid"));
        }
        replace_by_identity(metadata.get_mut("uid"));
    }
    content.to_string().hash(&mut hasher);
    hasher.finish()
}

fn replace_by_identity(uid: Option<&mut Value>) {
    if let Some(Value::String(uid)) = uid {
        *uid = Identity::of(uid).0;
    }
}
