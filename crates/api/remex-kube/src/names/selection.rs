//! [`Selection`]: the objects that a command is about.
//!
//! An object is selected in two steps. [`Selection::contains`] needs only its key, and [`Selection::matches`] its content.

use remex_model::{Consistency, Error, KeyRange, Revision};
use remex_ops::Call;
use serde_json::Value;

use super::discovery::{self, Scoped};
use super::labels::Labels;
use super::registry::{ObjectId, Registry};
use super::release::Release;
use super::resource::{BUILT_IN, Resource};

/// A [`Selector`](super::Selector) whose kinds are known. The default selects all objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Where the objects are stored.
    pub registry: Registry,
    /// `None` stands for the whole cluster. Without parts, the object of the namespace itself is selected too.
    pub namespace: Option<String>,
    /// The selected kinds and objects. Without any, all kinds are selected.
    pub parts: Vec<Part>,
    /// The kinds and objects that are not selected.
    pub excepted: Vec<Part>,
    /// The labels that an object must have.
    pub labels: Labels,
    /// The release to which an object must belong.
    pub release: Option<Release>,
}

/// The objects of one kind, or one of them. A field that is `None` does not restrict them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Part {
    /// The kind of the objects.
    pub resource: Resource,
    /// Always `None` for a kind without namespaces.
    pub namespace: Option<String>,
    /// The name of the object.
    pub name: Option<String>,
    /// Whether the objects of the kind are in namespaces.
    pub is_namespaced: bool,
    /// Whether the user has written `all` instead of this kind.
    pub is_implied: bool,
}

impl Part {
    /// Returns the part with only this object.
    pub fn of_object(id: &ObjectId) -> Self {
        Self {
            resource: id.resource.clone(),
            namespace: id.namespace.clone(),
            name: Some(id.name.clone()),
            is_namespaced: id.namespace.is_some(),
            is_implied: false,
        }
    }

    /// Returns the object if the part has a name.
    pub fn object(&self) -> Option<ObjectId> {
        let name = self.name.clone()?;
        Some(ObjectId { resource: self.resource.clone(), namespace: self.namespace.clone(), name })
    }

    /// Returns whether an object is in this part.
    pub fn contains(&self, id: &ObjectId) -> bool {
        self.resource == id.resource
            && (self.namespace.is_none() || self.namespace == id.namespace)
            && self.name.as_ref().is_none_or(|name| *name == id.name)
    }

    /// Returns the keys of the objects.
    pub fn range(&self, registry: &Registry) -> KeyRange {
        match self.object() {
            Some(id) => KeyRange::single(&registry.key(&id)),
            None => registry.range_of(&self.resource, self.namespace.as_deref()),
        }
    }
}

impl Selection {
    /// Returns the object if the selection names a single one.
    pub fn object(&self) -> Option<ObjectId> {
        match self.parts.as_slice() {
            [only] => only.object(),
            _ => None,
        }
    }

    /// Returns whether the kind, the namespace and the name of an object are selected.
    pub fn contains(&self, id: &ObjectId) -> bool {
        if self.excepts(id) {
            return false;
        }
        if !self.parts.is_empty() {
            return self.parts.iter().any(|part| part.contains(id));
        }
        let Some(namespace) = &self.namespace else { return true };
        id.namespace.as_ref() == Some(namespace) || *id == ObjectId::namespace(namespace)
    }

    /// Returns whether the user has excluded an object.
    pub fn excepts(&self, id: &ObjectId) -> bool {
        // With `--except secrets`, a user means the passwords. Without its records, Helm would show another version.
        let is_record = self.release.is_some() && Release::of_record(id).is_some();
        self.excepted.iter().any(|part| part.contains(id) && (part.name.is_some() || !is_record))
    }

    /// Returns whether [`Selection::matches`] can be false.
    pub fn depends_on_content(&self) -> bool {
        !self.labels.is_empty() || self.release.is_some()
    }

    /// Returns whether an object has the selected labels, and belongs to the selected release.
    pub fn matches(&self, id: &ObjectId, json: &Value) -> bool {
        self.matches_facts(&json["metadata"]["labels"], Release::of(id, json).as_ref())
    }

    /// Like [`Selection::matches`], for an object of which only the labels and the release are known.
    pub(crate) fn matches_facts(&self, labels: &Value, release: Option<&Release>) -> bool {
        if let Some(selected) = &self.release
            && !release.is_some_and(|actual| selected.includes(actual))
        {
            return false;
        }
        self.labels.matches(labels)
    }

    /// Returns one range with all selected objects. Unless there is exactly one part, this is the whole registry.
    pub fn range(&self) -> KeyRange {
        match self.parts.as_slice() {
            [only] => only.range(&self.registry),
            _ => self.registry.range(),
        }
    }

    /// Returns ranges with all selected objects, in order and without overlaps. Without parts, there is one for each built-in
    /// resource, each resource with a current or deleted definition, and each resource with objects at one of the revisions `at`.
    /// A resource whose history lacks such a revision is included if it has an object or a stored change. The reads are stale.
    ///
    /// # Errors
    /// See [`Call::list`].
    pub async fn ranges(&self, call: &Call, at: &[Revision]) -> Result<Vec<KeyRange>, Error> {
        if !self.parts.is_empty() {
            return Ok(self.ranges_of_parts());
        }
        let registry = &self.registry;
        let namespace = self.namespace.as_deref();
        let call = call.clone().with_follow_up(true);
        let mut kinds = Vec::from_iter(BUILT_IN.iter().map(Scoped::from));
        for revision in at {
            let stored =
                discovery::list_stored(&call, registry, Some(*revision), Consistency::Stale);
            kinds.extend(stored.await?);
        }
        kinds.retain(|kind| kind.is_namespaced || namespace.is_none());
        let mut resources = discovery::list_defined(&call, registry).await?;
        resources.extend(kinds.into_iter().map(|kind| kind.resource));
        let mut ranges =
            Vec::from_iter(resources.iter().map(|resource| registry.range_of(resource, namespace)));
        if let Some(name) = namespace {
            ranges.push(KeyRange::single(&registry.key(&ObjectId::namespace(name))));
        }
        ranges.sort_by(|one, other| one.start.cmp(&other.start));
        Ok(ranges)
    }

    /// Like [`Selection::ranges`] for a selection with parts.
    pub fn ranges_of_parts(&self) -> Vec<KeyRange> {
        let mut ranges = Vec::from_iter(self.parts.iter().map(|part| part.range(&self.registry)));
        ranges.sort_by(|one, other| one.start.cmp(&other.start));
        // In `cm,cm/web`, the first range contains the second one.
        ranges.dedup_by(|later, earlier| earlier.contains(&later.start));
        ranges
    }
}
