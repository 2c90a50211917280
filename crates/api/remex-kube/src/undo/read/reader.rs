//! [`Reader`]: the objects of one moment, in the store or in a backup.
//!
//! An undo has two readers, one for the current and one for the earlier state. A reader keeps what it has read, including the
//! absence of an object, so the planner can ask for an object as often as it likes.
//!
//! A *definition* is a CustomResourceDefinition. Namespaces and definitions are *containers*: other objects exist only while they do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::{Error, ErrorCode, KeyRange, Revision};

use super::{Budget, Folder, OBJECT_BYTES, Source, Stored, before, unless};
use crate::names::{RECORD_PREFIX, definitions};
use crate::undo::facts::{Owner, Role, Version, defined_resource};
use crate::{ObjectId, Part, Registry, Release, Resource, Selection};

pub(in crate::undo) struct Reader<'a> {
    pub(in crate::undo) source: Source<'a>,
    pub(in crate::undo) registry: &'a Registry,
    pub(in crate::undo) at: Revision,
    /// Whether an object with a `deletionTimestamp` is replaced by its last version without one, if that is still stored.
    pub(in crate::undo) skips_deletions: bool,
    /// Objects that were deleted just before the moment, each with a revision at which it still existed. They count as
    /// existing if they are asked for by name, but are in no selection.
    pub(in crate::undo) deleted_before: BTreeMap<ObjectId, Revision>,
    /// The resources that a selection had to skip, because their history does not reach the moment.
    pub(in crate::undo) compacted: BTreeSet<Resource>,
    /// `None` stands for an object that does not exist.
    objects: BTreeMap<ObjectId, Option<Arc<Version>>>,
    /// All existing objects of these selections are in `objects`.
    complete: Vec<Selection>,
    custom_resources: Option<Vec<Resource>>,
    budget: Budget,
}

impl<'a> Reader<'a> {
    pub(in crate::undo) fn new(source: Source<'a>, registry: &'a Registry, at: Revision) -> Self {
        Self {
            source,
            registry,
            at,
            skips_deletions: false,
            deleted_before: BTreeMap::new(),
            compacted: BTreeSet::new(),
            objects: BTreeMap::new(),
            complete: Vec::new(),
            custom_resources: None,
            budget: Budget::default(),
        }
    }

    /// If the namespace or a definition of the selection was being deleted, moves the moment to before that deletion, because
    /// some of its objects were already missing. Returns the object that was being deleted.
    pub(in crate::undo) async fn rewind(
        &mut self,
        selection: &Selection,
    ) -> Result<Option<ObjectId>, Error> {
        let release_namespace =
            selection.release.as_ref().and_then(|release| release.namespace.as_ref());
        let namespace = selection.namespace.as_ref().or(release_namespace);
        let mut containers = Vec::from_iter(namespace.map(ObjectId::namespace));
        for part in selection.parts.iter().filter(|part| part.resource.is_custom()) {
            containers.push(ObjectId::definition(&part.resource));
        }
        let mut deleted = None;
        for id in containers {
            if self.rewind_to(&id).await? {
                deleted = Some(id);
            }
        }
        Ok(deleted)
    }

    /// If an object was being deleted, moves the moment to before its `deletionTimestamp`, and returns true.
    pub(in crate::undo) async fn rewind_to(&mut self, id: &ObjectId) -> Result<bool, Error> {
        match self.get(id).await? {
            // Because of `skips_deletions`, the reader has gone back to a version without the `deletionTimestamp`.
            Some(version) if version.at < self.at => {
                self.at = version.at;
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// Reads the selected objects, except events and leases. If the selection depends on labels, the result also has the
    /// unreadable objects, whose labels are unknown.
    pub(in crate::undo) async fn select(
        &mut self,
        selection: &Selection,
        at: Revision,
    ) -> Result<Vec<Arc<Version>>, Error> {
        if self.complete.contains(selection) {
            let known = self.objects.values().flatten();
            return Ok(known
                .filter(|version| is_selected(selection, &version.id))
                .cloned()
                .collect());
        }
        let mut found = Vec::new();
        let mut is_complete = selection.labels.is_empty();
        for Folder { resource, range } in self.source.folders(selection, &[at]).await? {
            // One kind among many must not stop the undo of the others.
            let is_one_of_many = resource.is_some() && selection.parts.len() != 1;
            match self.select_in(range, selection, at).await {
                Err(error) if error.code == ErrorCode::Compacted && is_one_of_many => {
                    self.compacted.extend(resource);
                    is_complete = false;
                }
                selected => found.extend(selected?),
            }
        }
        if is_complete {
            self.complete.push(selection.clone());
        }
        Ok(found)
    }

    async fn select_in(
        &mut self,
        range: KeyRange,
        selection: &Selection,
        at: Revision,
    ) -> Result<Vec<Arc<Version>>, Error> {
        let mut found = Vec::new();
        let mut pages = self.source.pages(self.registry, range, at);
        while let Some(mut page) = pages.next().await? {
            page.retain(|stored| is_selected(selection, &stored.id));
            for version in Stored::decode_page(page, at).await? {
                if selection.labels.matches(&version.labels) || !version.is_readable() {
                    found.push(self.keep(version).await?);
                }
            }
        }
        Ok(found)
    }

    /// Reads the objects of a resource in one namespace, or in all of them.
    pub(in crate::undo) async fn all(
        &mut self,
        resource: Resource,
        namespace: Option<String>,
    ) -> Result<Vec<Arc<Version>>, Error> {
        self.select(&self.selection_of(resource, namespace), self.at).await
    }

    /// Reads the objects in a namespace, or those of a definition. Other objects have no contents.
    pub(in crate::undo) async fn contents(
        &mut self,
        id: &ObjectId,
    ) -> Result<Vec<Arc<Version>>, Error> {
        let Some(selection) = self.selection_of_contents(id) else { return Ok(Vec::new()) };
        // If the container was being deleted, its contents were complete only before that.
        let at = self.get(id).await?.map_or(self.at, |container| container.at);
        self.select(&selection, at).await
    }

    /// Returns the objects without which an object does not work: those in its references, and the claims of a StatefulSet.
    pub(in crate::undo) async fn used_by(
        &mut self,
        version: &Version,
    ) -> Result<Vec<ObjectId>, Error> {
        let needed = version.references.iter().filter(|reference| reference.is_needed);
        let mut used = Vec::from_iter(needed.map(|reference| reference.target.clone()));
        let claims = Resource::claims();
        let namespace = version.id.namespace.clone();
        // The claims of replicas that were scaled away still have data, so the number of replicas does not matter.
        for prefix in &version.claim_prefixes {
            let start = ObjectId {
                resource: claims.clone(),
                namespace: namespace.clone(),
                name: prefix.clone(),
            };
            let mut candidates = self.names_beginning_with(&start, version.at).await?;
            let deleted = self
                .deleted_before
                .keys()
                .filter(|id| id.resource == claims && id.namespace == namespace);
            candidates.extend(deleted.cloned());
            used.extend(candidates.into_iter().filter(|id| version.replica_of_claim(id).is_some()));
        }
        Ok(used)
    }

    /// Returns the objects of the same resource and namespace whose names begin with the name of `start`.
    pub(in crate::undo) async fn names_beginning_with(
        &mut self,
        start: &ObjectId,
        at: Revision,
    ) -> Result<Vec<ObjectId>, Error> {
        let range = KeyRange::prefix(self.registry.key(start).as_bytes().to_vec());
        let mut pages = self.source.pages(self.registry, range, at).keys_only();
        let mut found = Vec::new();
        while let Some(page) = pages.next().await? {
            for stored in page {
                self.budget.count_bytes(size_of::<ObjectId>() + stored.id.name.len())?;
                found.push(stored.id);
            }
        }
        Ok(found)
    }

    /// Returns whether a resource has an object.
    pub(in crate::undo) async fn has_any(&self, resource: &Resource) -> Result<bool, Error> {
        let range = self.registry.range_of(resource, None);
        let first_page =
            self.source.pages(self.registry, range, self.at).keys_only().next().await?;
        Ok(first_page.is_some_and(|objects| !objects.is_empty()))
    }

    /// Returns the records of a release: the Secrets or ConfigMaps in which Helm stores its versions.
    pub(in crate::undo) async fn records_of(
        &mut self,
        release: &Release,
        at: Revision,
    ) -> Result<Vec<ObjectId>, Error> {
        let mut records = Vec::new();
        for plural in ["secrets", "configmaps"] {
            let start = ObjectId {
                resource: Resource::new("", plural),
                namespace: release.namespace.clone(),
                name: format!("{RECORD_PREFIX}{}.v", release.name),
            };
            match self.names_beginning_with(&start, at).await {
                // Helm uses ConfigMaps only on request, and their history is often the shorter one.
                Err(error) if error.code == ErrorCode::Compacted && plural == "configmaps" => {}
                found => records.extend(found?),
            }
        }
        // The records of a release `web.v2` begin like those of `web`.
        records.retain(|id| Release::of_record(id).is_some_and(|found| found.name == release.name));
        Ok(records)
    }

    /// Returns an object at the moment of the reader.
    pub(in crate::undo) async fn get(
        &mut self,
        id: &ObjectId,
    ) -> Result<Option<Arc<Version>>, Error> {
        self.get_at(id, self.at).await
    }

    /// Like [`Reader::get`], but an object that is being deleted counts as absent.
    pub(in crate::undo) async fn get_alive(
        &mut self,
        id: &ObjectId,
    ) -> Result<Option<Arc<Version>>, Error> {
        Ok(self.get(id).await?.filter(|version| !version.is_deleting))
    }

    /// Reads an object at another revision, unless the reader already has it.
    pub(in crate::undo) async fn get_at(
        &mut self,
        id: &ObjectId,
        at: Revision,
    ) -> Result<Option<Arc<Version>>, Error> {
        if let Some(known) = self.objects.get(id) {
            return Ok(known.clone());
        }
        let is_known_absent = self.complete.iter().any(|selection| is_selected(selection, id));
        let mut version = if is_known_absent { None } else { self.read(id, at).await? };
        if version.is_none()
            && let Some(before_deletion) = self.deleted_before.get(id)
        {
            version =
                unless(ErrorCode::Compacted, self.read(id, *before_deletion).await)?.flatten();
        }
        let Some(version) = version else {
            if is_known_absent {
                return Ok(None);
            }
            self.budget.count_bytes(OBJECT_BYTES)?;
            self.objects.insert(id.clone(), None);
            return Ok(None);
        };
        self.keep(version).await.map(Some)
    }

    /// Returns whether the history of an object reaches a revision, and otherwise notes its resource in `compacted`.
    pub(in crate::undo) async fn reaches(
        &mut self,
        id: &ObjectId,
        at: Revision,
    ) -> Result<bool, Error> {
        let is_stored = unless(ErrorCode::Compacted, self.get_at(id, at).await)?.is_some();
        if !is_stored {
            self.compacted.insert(id.resource.clone());
        }
        Ok(is_stored)
    }

    /// Finds an owner of an object. The reference has only a kind, so each resource that can have this kind is tried.
    pub(in crate::undo) async fn owner(
        &mut self,
        dependent: &ObjectId,
        owner: &Owner,
        at: Revision,
    ) -> Result<Option<Arc<Version>>, Error> {
        let mut resources = match Resource::built_in(&owner.kind) {
            Some(resource) if resource.group() == owner.group => vec![resource],
            _ => self.custom_resources().await?,
        };
        resources.retain(|resource| resource.group() == owner.group);
        for resource in resources {
            // An owner is in the namespace of its dependent, or in none.
            for namespace in [dependent.namespace.clone(), None] {
                let id =
                    ObjectId { resource: resource.clone(), namespace, name: owner.name.clone() };
                // A Node can be an owner, and its history may have ended earlier.
                let found = match unless(ErrorCode::Compacted, self.get_at(&id, at).await) {
                    // A caller with the permissions for one namespace may not even look for the key without it.
                    Err(error) if error.code == ErrorCode::Denied && id.namespace.is_none() => None,
                    found => found?.flatten(),
                };
                // The UID of an encrypted object is unknown, so its name must suffice.
                if let Some(found) = found
                    && found.identity.as_ref().is_none_or(|identity| *identity == owner.identity)
                {
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    }

    /// Returns the resources that have a definition at the moment of the reader.
    async fn custom_resources(&mut self) -> Result<Vec<Resource>, Error> {
        if let Some(known) = &self.custom_resources {
            return Ok(known.clone());
        }
        let all = ObjectId { resource: definitions(), namespace: None, name: String::new() };
        let definitions = self.names_beginning_with(&all, self.at).await?;
        let resources =
            Vec::from_iter(definitions.iter().filter_map(|id| defined_resource(&id.name)));
        self.custom_resources = Some(resources.clone());
        Ok(resources)
    }

    /// Selects all objects in a namespace, or in the cluster.
    pub(in crate::undo) fn selection_of_all(&self, namespace: Option<String>) -> Selection {
        Selection { registry: self.registry.clone(), namespace, ..Selection::default() }
    }

    /// Returns `None` unless the object is a container.
    pub(in crate::undo) fn selection_of_contents(&self, id: &ObjectId) -> Option<Selection> {
        match Role::of(&id.resource) {
            Role::Namespace => Some(self.selection_of_all(Some(id.name.clone()))),
            Role::Definition => Some(self.selection_of(defined_resource(&id.name)?, None)),
            _ => None,
        }
    }

    fn selection_of(&self, resource: Resource, namespace: Option<String>) -> Selection {
        let is_namespaced = namespace.is_some();
        let part = Part { resource, namespace, name: None, is_namespaced, is_implied: false };
        Selection { registry: self.registry.clone(), parts: vec![part], ..Selection::default() }
    }

    /// Remembers a version, or the earlier version that [`Reader::skips_deletions`] puts in its place.
    async fn keep(&mut self, mut version: Version) -> Result<Arc<Version>, Error> {
        if let Some(Some(known)) = self.objects.get(&version.id) {
            return Ok(Arc::clone(known));
        }
        if self.skips_deletions {
            version = self.skip_deletion(version).await?;
        }
        self.budget.count_object(&version)?;
        let version = Arc::new(version);
        self.objects.insert(version.id.clone(), Some(Arc::clone(&version)));
        Ok(version)
    }

    /// Goes back to the last version without a `deletionTimestamp`, as far as the history allows.
    pub(super) async fn skip_deletion(&self, mut version: Version) -> Result<Version, Error> {
        while version.is_deleting {
            let written = version.record.mod_revision;
            match unless(ErrorCode::Compacted, self.read(&version.id, before(written)).await)?
                .flatten()
            {
                // An extract of a backup has the same record at all revisions, so the loop would never end.
                Some(older) if older.record.mod_revision < written => version = older,
                _ => break,
            }
        }
        Ok(version)
    }

    /// Reads one version, and does not keep it.
    pub(in crate::undo) async fn read(
        &self,
        id: &ObjectId,
        at: Revision,
    ) -> Result<Option<Version>, Error> {
        let Some(record) = self.source.get(&self.registry.key(id), at).await? else {
            return Ok(None);
        };
        let stored = Stored { id: id.clone(), record };
        stored.decode(at).await.map(Some)
    }
}

fn is_selected(selection: &Selection, id: &ObjectId) -> bool {
    selection.contains(id) && Role::of(&id.resource) != Role::Transient
}
