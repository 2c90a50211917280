//! Looks at the whole cluster for objects that may belong to those of an undo.
//!
//! An object does not name its dependents, and the parts of a Helm release can be anywhere. So a survey reads many objects, but
//! keeps only a small [`Sketch`] of each.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use remex_model::{Consistency, Error, ErrorCode, KeyRange, Revision};
use remex_ops::diff::{ChangedKey, Comparison, compare};

use super::{Budget, Folder, Reader, Source, Stored};
use crate::undo::facts::uid::Identity;
use crate::undo::facts::{Role, Version, sibling};
use crate::{ObjectId, Release, Resource, Selection};

/// Number of keys in one comparison.
const COMPARED_MAX: usize = 500;
/// The approximate size of a sketch, and of each of its references.
const SKETCH_BYTES: usize = 512;
const REFERENCE_BYTES: usize = 128;

/// The ties of an object to others.
#[derive(Debug)]
pub(in crate::undo) struct Sketch {
    pub(in crate::undo) id: ObjectId,
    pub(in crate::undo) identity: Option<Identity>,
    pub(in crate::undo) created: Revision,
    pub(in crate::undo) is_readable: bool,
    /// Whether a built-in controller makes it from its owner.
    pub(in crate::undo) is_derived: bool,
    pub(in crate::undo) is_hook: bool,
    pub(in crate::undo) owners: Vec<Identity>,
    pub(in crate::undo) references: Vec<ObjectId>,
    pub(in crate::undo) release: Option<Release>,
}

#[derive(Default)]
pub(in crate::undo) struct Survey {
    pub(in crate::undo) sketches: Vec<Sketch>,
    /// The Secrets and ConfigMaps that own an object. Only their dependents show their UIDs if they are encrypted.
    pub(in crate::undo) passive_owners: BTreeMap<ObjectId, Identity>,
    /// The resources of which the caller may not read all objects.
    pub(in crate::undo) denied: BTreeSet<Resource>,
    /// The resources whose history is too short for the survey.
    pub(in crate::undo) compacted: BTreeSet<Resource>,
    /// Most objects and changes in a cluster are those of Pods, so these are sketched only in some namespaces.
    pod_namespaces: BTreeSet<String>,
    budget: Budget,
}

impl Survey {
    /// Sketches the objects that differ between the moment of `earlier` and `current`, in their earlier versions unless they are
    /// new. An object of a Helm release is sketched in both versions. Of a backup, it sketches all objects.
    pub(in crate::undo) async fn of_changes(
        earlier: &Reader<'_>,
        current: Revision,
        namespaces: &BTreeSet<String>,
    ) -> Result<Self, Error> {
        let mut survey = Self { pod_namespaces: namespaces.clone(), ..Self::default() };
        survey.add_selection(earlier, &earlier.selection_of_all(None), Some(current)).await?;
        Ok(survey)
    }

    /// Sketches all objects in some namespaces. `None` stands for the whole cluster.
    pub(in crate::undo) async fn of_objects(
        reader: &Reader<'_>,
        mut namespaces: BTreeSet<Option<String>>,
    ) -> Result<Self, Error> {
        let mut survey = Self {
            pod_namespaces: namespaces.iter().flatten().cloned().collect(),
            ..Self::default()
        };
        if namespaces.contains(&None) {
            namespaces.retain(Option::is_none);
        }
        for namespace in namespaces {
            survey.add_selection(reader, &reader.selection_of_all(namespace), None).await?;
        }
        Ok(survey)
    }

    /// With `compared`, it adds only the objects that differ at that revision.
    async fn add_selection(
        &mut self,
        reader: &Reader<'_>,
        selection: &Selection,
        compared: Option<Revision>,
    ) -> Result<(), Error> {
        let revisions = Vec::from_iter(compared.into_iter().chain([reader.at]));
        for Folder { resource, range } in reader.source.folders(selection, &revisions).await? {
            if resource.as_ref().is_some_and(|resource| Role::of(resource).follows_service()) {
                continue;
            }
            let readable = reader.source.readable(range.clone()).await?;
            if readable != [range] {
                self.denied.extend(resource.clone());
            }
            for range in readable {
                match self.add_range(reader, range, compared).await {
                    Err(error) if error.code == ErrorCode::Compacted && resource.is_some() => {
                        self.compacted.extend(resource.clone())
                    }
                    added => added?,
                }
            }
        }
        Ok(())
    }

    async fn add_range(
        &mut self,
        reader: &Reader<'_>,
        range: KeyRange,
        compared: Option<Revision>,
    ) -> Result<(), Error> {
        let (Source::Store(call), Some(compared)) = (reader.source, compared) else {
            let mut pages = reader.source.pages(reader.registry, range, reader.at);
            while let Some(page) = pages.next().await? {
                self.add(page.into(), reader.at).await?;
            }
            return Ok(());
        };
        let mut rest = Some(Comparison::new(range, reader.at, compared));
        while let Some(comparison) = rest {
            let page = compare(call, &comparison, COMPARED_MAX, Consistency::Stale).await?;
            rest = page.next;
            let mut changed = VecDeque::new();
            for ChangedKey { key, old, new } in page.keys {
                let Some(id) = reader.registry.parse(&key) else { continue };
                // Helm can adopt an existing object, whose earlier version does not name the release.
                let new =
                    new.filter(|new| old.is_none() || Release::may_be_named_in(&new.value.bytes));
                changed.extend(
                    old.into_iter().chain(new).map(|record| Stored { id: id.clone(), record }),
                );
            }
            self.add(changed, reader.at).await?;
        }
        Ok(())
    }

    async fn add(&mut self, mut objects: VecDeque<Stored>, at: Revision) -> Result<(), Error> {
        objects.retain(|stored| match Role::of(&stored.id.resource) {
            Role::Transient => false,
            Role::Pod => {
                stored.id.namespace.as_ref().is_some_and(|name| self.pod_namespaces.contains(name))
            }
            role => !role.follows_service(),
        });
        while !objects.is_empty() {
            for version in Stored::decode_page(Stored::take_page(&mut objects), at).await? {
                let references = version.references.len() + version.owners.len();
                let reference_bytes = references
                    * (REFERENCE_BYTES + version.id.namespace.as_ref().map_or(0, String::len));
                self.budget.check_facts(&version, reference_bytes)?;
                self.budget.count_bytes(SKETCH_BYTES + reference_bytes)?;
                self.add_passive_owners(&version);
                self.sketches.push(Sketch {
                    is_readable: version.is_readable(),
                    is_derived: version.is_derived(),
                    is_hook: version.is_hook,
                    owners: version.owners.into_iter().map(|owner| owner.identity).collect(),
                    references: version.references.into_iter().map(|it| it.target).collect(),
                    created: version.record.create_revision,
                    id: version.id,
                    identity: version.identity,
                    release: version.release,
                });
            }
        }
        Ok(())
    }

    fn add_passive_owners(&mut self, dependent: &Version) {
        for owner in &dependent.owners {
            let plural = match owner.kind.as_str() {
                "Secret" => "secrets",
                "ConfigMap" => "configmaps",
                _ => continue,
            };
            let id = ObjectId { name: owner.name.clone(), ..sibling(&dependent.id, plural) };
            self.passive_owners.insert(id, owner.identity.clone());
        }
    }

    /// Returns the objects that have one of these owners, directly or through other owners. An object is listed once
    /// for each such owner, and after that owner.
    pub(in crate::undo) fn dependents(&self, owners: BTreeSet<Identity>) -> Vec<&Sketch> {
        let mut by_owner = BTreeMap::<&Identity, Vec<&Sketch>>::new();
        for sketch in &self.sketches {
            for owner in &sketch.owners {
                by_owner.entry(owner).or_default().push(sketch);
            }
        }
        let mut found = Vec::new();
        let mut open = VecDeque::from_iter(owners);
        while let Some(owner) = open.pop_front() {
            // The removal ends a cycle of owners.
            for sketch in by_owner.remove(&owner).unwrap_or_default() {
                open.extend(sketch.identity.clone());
                found.push(sketch);
            }
        }
        found
    }
}
