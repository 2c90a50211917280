//! [`Planner`]: decides which objects an undo writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::{Error, ErrorCode};

use super::reader::Reader;
use super::version::{Role, Version, containers, sibling};
use super::warnings::{Warning, Warnings};
use super::{Action, Change, addresses, describe, refuse_conflicts};
use crate::{ObjectId, Selection};

/// Maximum length of a chain of owners that is followed. References can form a cycle.
pub(super) const OWNER_LEVELS_MAX: usize = 8;

pub(super) struct Planner<'a> {
    selection: &'a Selection,
    current: Reader<'a>,
    earlier: Reader<'a>,
    changes: BTreeMap<ObjectId, Change>,
    /// The changed objects whose needs are not yet added.
    open: Vec<ObjectId>,
    conflicts: BTreeSet<String>,
    warnings: Warnings,
}

impl<'a> Planner<'a> {
    pub(super) fn new(selection: &'a Selection, current: Reader<'a>, earlier: Reader<'a>) -> Self {
        let (changes, open, conflicts, warnings) = Default::default();
        Self { selection, current, earlier, changes, open, conflicts, warnings }
    }

    /// Returns the changes, and the warnings about objects without a change.
    pub(super) async fn run(mut self) -> Result<(Vec<Change>, Vec<String>), Error> {
        if let Some(container) = self.earlier.rewind(self.selection).await? {
            self.warnings.add(Warning::Rewound, &container);
        }
        let selected = self.select().await?;
        for (id, reason) in &selected {
            self.compare(id, reason.clone()).await?;
        }
        self.leave_to_controllers().await?;
        // An interrupted undo can have written an object without what it needs.
        for id in selected.keys() {
            if let (Some(_), Some(earlier)) = self.read(id).await? {
                self.add_containers(&earlier).await?;
                if earlier.role() == Role::Claim {
                    self.add_attachments(&earlier).await?;
                }
            }
        }
        while let Some(id) = self.open.pop() {
            self.add_needs(&id).await?;
        }
        let changes: Vec<_> = self.changes.into_values().collect();
        self.conflicts.extend(addresses::conflicts(&mut self.current, &changes).await?);
        refuse_conflicts(&Vec::from_iter(self.conflicts))?;
        Ok((changes, self.warnings.describe()))
    }

    /// Returns the selected objects of both moments. A namespace or a definition that comes or goes includes its contents.
    async fn select(&mut self) -> Result<BTreeMap<ObjectId, Option<String>>, Error> {
        let mut versions = self.earlier.select(self.selection, self.earlier.at).await?;
        versions.extend(self.current.select(self.selection, self.current.at).await?);
        let mut selected: BTreeMap<_, _> =
            versions.iter().map(|it| (it.id.clone(), None)).collect();
        if selected.is_empty() {
            let place =
                self.selection.namespace.as_ref().map(|it| format!(" in the namespace {it}"));
            let (place, at) = (place.unwrap_or_default(), self.earlier.at);
            let detail = format!("no such object exists{place}, now or at revision {at}");
            return Err(Error::new(ErrorCode::KeyNotFound, detail)
                .hint("check the name, the namespace and the moment with: remex kube log"));
        }
        if !self.selection.parts.iter().any(|it| Role::of(&it.resource).is_container()) {
            return Ok(selected);
        }
        for id in Vec::from_iter(selected.keys().cloned()) {
            if matches!(self.read(&id).await?, (Some(current), Some(_)) if !current.is_deleting) {
                continue;
            }
            let contents = [self.earlier.contents(&id).await?, self.current.contents(&id).await?];
            for version in contents.concat() {
                selected.entry(version.id.clone()).or_insert_with(|| Some(format!("part of {id}")));
            }
        }
        Ok(selected)
    }

    /// Returns the current and the earlier version of an object.
    async fn read(
        &mut self,
        id: &ObjectId,
    ) -> Result<(Option<Arc<Version>>, Option<Arc<Version>>), Error> {
        Ok((self.current.get(id).await?, self.earlier.get(id).await?))
    }

    /// Adds the change of an object if it differs.
    async fn compare(&mut self, id: &ObjectId, reason: Option<String>) -> Result<(), Error> {
        let (current, earlier) = self.read(id).await?;
        match (current.as_deref(), earlier.as_deref()) {
            (None, None) => {}
            (_, Some(earlier)) if earlier.is_deleting && self.earlier.skips_deletions => {
                if earlier.role().is_container() || self.is_named(id) {
                    let detail = format!("{id} is being deleted in all its stored versions");
                    return Err(Error::new(ErrorCode::Compacted, detail));
                }
                self.warnings.add(Warning::AlwaysDeleting, id);
            }
            (Some(current), Some(earlier)) if !current.is_same_object(earlier) => {
                if self.is_named(id) || !current.replaces(earlier) {
                    self.refuse_name(id);
                } else if !current.is_derived() && !current.is_automatic() {
                    self.warnings.add(Warning::Replaced, id);
                }
            }
            (Some(current), Some(earlier)) if current.has_content_of(earlier) => {}
            (Some(current), Some(earlier))
                if current.binding.is_some() && earlier.binding.is_none() =>
            {
                if !current.is_derived() {
                    self.warnings.add(Warning::Bound, id);
                }
            }
            _ => self.add(id, reason, current, earlier),
        }
        Ok(())
    }

    fn add(
        &mut self,
        id: &ObjectId,
        reason: Option<String>,
        current: Option<Arc<Version>>,
        earlier: Option<Arc<Version>>,
    ) {
        let (key, owners) = (self.selection.registry.key(id), Vec::new());
        let change = Change { id: id.clone(), key, reason, current, earlier, owners, user: None };
        self.changes.insert(id.clone(), change);
        self.open.push(id.clone());
    }

    fn is_kind_selected(&self, id: &ObjectId) -> bool {
        self.selection.parts.iter().any(|part| part.resource == id.resource)
    }

    fn is_named(&self, id: &ObjectId) -> bool {
        self.selection.object().as_ref() == Some(id)
    }

    fn refuse_name(&mut self, id: &ObjectId) {
        let name = describe(id);
        self.conflicts.insert(format!("the name of {name} has been taken by a newer object"));
    }

    fn comes_or_goes(&self, id: &ObjectId) -> bool {
        self.changes.get(id).is_some_and(|change| change.action() != Action::Change)
    }

    /// Drops the changes of Pods and similar objects whose owner stays. Its controller then replaces them gradually, whereas the
    /// undo would stop all running Pods at once.
    async fn leave_to_controllers(&mut self) -> Result<(), Error> {
        let by_uid: BTreeMap<_, _> = (self.changes.values())
            .filter_map(|change| Some((change.version().uid.clone()?, change.id.clone())))
            .collect();
        let mut derived = Vec::new();
        for change in Vec::from_iter(self.changes.values().cloned()) {
            let (id, version) = (&change.id, change.version());
            if self.is_kind_selected(id) || containers(id).iter().any(|it| self.comes_or_goes(it)) {
                continue;
            }
            if version.is_derived() {
                let owner = version.controller().and_then(|uid| by_uid.get(uid));
                derived.push((id.clone(), owner.cloned()));
            } else if version.role() == Role::Endpoints {
                let service = sibling(id, "services");
                let (current, earlier) = self.read(&service).await?;
                if earlier.or(current).is_some_and(|it| it.has_selector) {
                    derived.push((id.clone(), Some(service)));
                }
            }
        }
        for _ in 0..OWNER_LEVELS_MAX {
            for (id, owner) in &derived {
                if !owner.as_ref().is_some_and(|owner| self.comes_or_goes(owner)) {
                    self.changes.remove(id);
                }
            }
        }
        Ok(())
    }

    async fn add_needs(&mut self, id: &ObjectId) -> Result<(), Error> {
        let Some(Change { current, earlier, .. }) = self.changes.get(id).cloned() else {
            return Ok(());
        };
        if let Some(earlier) = &earlier {
            self.add_containers(earlier).await?;
            self.add_attachments(earlier).await?;
            self.add_owners(earlier).await?;
        }
        match current.filter(|it| it.role() == Role::Service) {
            Some(service) => self.release_attachments(&service, earlier.as_deref()).await,
            None => Ok(()),
        }
    }

    /// Restores an object for another one, unless it exists. Returns its current version in that case.
    async fn require(
        &mut self,
        id: &ObjectId,
        by: &Version,
    ) -> Result<Option<Arc<Version>>, Error> {
        if self.changes.contains_key(id) {
            return Ok(None);
        }
        let existing = self.current.get(id).await?.filter(|it| !it.is_deleting);
        if existing.is_none() && self.earlier.get_at(id, by.at).await?.is_some() {
            self.compare(id, Some(format!("needed by {}", by.id))).await?;
        }
        Ok(existing)
    }

    async fn add_containers(&mut self, version: &Version) -> Result<(), Error> {
        for id in containers(&version.id) {
            self.require(&id, version).await?;
        }
        Ok(())
    }

    async fn add_attachments(&mut self, version: &Version) -> Result<(), Error> {
        for id in version.attachments() {
            let volume = self.require(&id, version).await?.filter(|it| it.role() == Role::Volume);
            let is_taken =
                volume.is_some_and(|it| it.binding.is_some() && it.binding != version.uid);
            if is_taken && self.changes.contains_key(&version.id) {
                let claim = describe(&version.id);
                self.conflicts.insert(format!("{id} of {claim} has been taken by another claim"));
            }
            if let Some(change) = self.changes.get_mut(&id) {
                change.user = Some(version.id.clone());
            }
        }
        Ok(())
    }

    /// Restores the owners of an object, without which the garbage collector would delete it.
    async fn add_owners(&mut self, version: &Version) -> Result<(), Error> {
        let id = &version.id;
        for reference in &version.owners {
            let current = self.current.owner(id, reference, self.current.at).await?;
            if current.is_some_and(|owner| !owner.is_deleting) {
                continue;
            }
            let Some(owner) = self.earlier.owner(id, reference, version.at).await? else {
                self.warnings.add(Warning::Orphan, id);
                continue;
            };
            match self.require(&owner.id, version).await? {
                Some(_) if version.is_derived() && !self.is_named(id) => {
                    self.changes.remove(id);
                }
                Some(_) => self.refuse_name(&owner.id),
                None => {
                    if let Some(change) = self.changes.get_mut(id) {
                        change.owners.push(owner.id.clone());
                    }
                }
            }
        }
        Ok(())
    }

    /// Deletes what the API server would delete with a Service or with one of its addresses.
    async fn release_attachments(
        &mut self,
        service: &Version,
        earlier: Option<&Version>,
    ) -> Result<(), Error> {
        let kept = earlier.map(Version::attachments).unwrap_or_default();
        for id in service.attachments() {
            let Some(current) = self.current.get(&id).await? else { continue };
            let is_released = match current.role() {
                Role::IpAddress => current.binding == Some(describe(&service.id)),
                _ => earlier.is_none(),
            };
            if is_released && !kept.contains(&id) && !self.changes.contains_key(&id) {
                self.add(&id, Some(format!("part of {}", service.id)), Some(current), None);
            }
        }
        Ok(())
    }
}
