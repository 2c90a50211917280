//! Adds the deleted objects for which Kubernetes or Helm records that they belong to the restored ones.
//!
//! An object does not name its dependents. So the candidates come from a *survey* of the objects that have changed since the
//! earlier moment. It has a *sketch* of each: its owners, its references and its release.
//!
//! A *record* of Helm is the Secret or ConfigMap in which Helm stores one version of a release. A *derived* object is an object that a
//! built-in controller makes from its owner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::Error;

use super::{Planner, Sides};
use crate::undo::Action;
use crate::undo::facts::{Role, Version};
use crate::undo::read::survey::Survey;
use crate::{ObjectId, Release};

impl Planner<'_> {
    /// Takes the survey at the first call. Later calls return the same one, even if the plan has gained namespaces since.
    pub(super) async fn survey(&mut self) -> Result<Arc<Survey>, Error> {
        if let Some(survey) = &self.survey {
            return Ok(Arc::clone(survey));
        }
        // The survey covers Pods only in these namespaces. A dependent is in the namespace of its owner.
        let mut namespaces =
            BTreeSet::from_iter(self.changes.keys().filter_map(|id| id.namespace.clone()));
        namespaces.extend(
            self.goal.selection.release.as_ref().and_then(|release| release.namespace.clone()),
        );
        let survey =
            Arc::new(Survey::of_changes(&self.earlier, self.current.at, &namespaces).await?);
        self.survey = Some(Arc::clone(&survey));
        Ok(survey)
    }

    /// Sketches the current objects that the restored and the deleted ones can own. Later calls return the same survey.
    pub(super) async fn neighbors(&mut self) -> Result<Arc<Survey>, Error> {
        if let Some(survey) = &self.neighbors {
            return Ok(Arc::clone(survey));
        }
        let mut namespaces = BTreeSet::new();
        for change in self.changes.values() {
            // An owner without a namespace can have dependents anywhere. That search is worth its cost only for a deletion, or
            // for the resource of an operator.
            let is_likely_owner = change.id.namespace.is_some() || change.id.resource.is_custom();
            // The webhooks that call a Service have no namespace.
            if change.role() == Role::Service && change.ends_object() {
                namespaces.insert(None);
            }
            if change.ends_object() || (change.current.is_none() && is_likely_owner) {
                namespaces.insert(change.id.namespace.clone());
            }
        }
        let survey = Arc::new(Box::pin(Survey::of_objects(&self.current, namespaces)).await?);
        self.neighbors = Some(Arc::clone(&survey));
        Ok(survey)
    }

    /// Returns where the owners of the deleted encrypted objects can be. `None` stands for the owners without a namespace.
    pub(super) async fn namespaces_of_unseen_owners(
        &mut self,
    ) -> Result<BTreeSet<Option<String>>, Error> {
        let mut namespaces = BTreeSet::new();
        for sketch in &self.survey().await?.sketches {
            let may_have_owner = !sketch.is_readable && sketch.release.is_none();
            if may_have_owner && self.current.get(&sketch.id).await?.is_none() {
                namespaces.extend([sketch.id.namespace.clone(), None]);
            }
        }
        Ok(namespaces)
    }

    /// Helm believes its records. So if the undo changes which version they show, all objects of the release must follow.
    pub(super) async fn add_releases(&mut self) -> Result<(), Error> {
        let selection = &self.goal.requested;
        // Labels, a release or the list of an undo already say exactly which objects belong together.
        let is_whole_release =
            self.goal.selection.release.is_some() && selection.namespace.is_none();
        if selection.depends_on_content() || is_whole_release || !self.goal.reversed.is_empty() {
            return Ok(());
        }
        let mut releases = BTreeSet::new();
        for change in self.changes.values() {
            // Only the undo of a whole namespace is a request for its releases. `undo secrets` selects the records by accident.
            // `parts` lists the selected kinds and objects, so it is empty if the user has selected all kinds.
            let is_in_selected_namespace =
                selection.parts.is_empty() && self.goal.selection.parts.is_empty();
            // If the user has named the Namespace object itself, the planner adds its contents, each with a reason.
            let is_in_restored_namespace = change.reason.is_some();
            if is_in_selected_namespace || is_in_restored_namespace {
                releases.extend(Release::of_record(&change.id));
            }
        }
        if releases.is_empty() {
            return Ok(());
        }
        for sketch in &self.survey().await?.sketches {
            let id = &sketch.id;
            let Some(release) =
                sketch.release.as_ref().filter(|release| releases.contains(release))
            else {
                continue;
            };
            let is_in_namespace = id.namespace.is_some() && id.namespace == release.namespace;
            if is_in_namespace || self.changes.contains_key(id) {
                continue;
            }
            self.compare(id, Some(format!("part of the Helm release {}", release.name))).await?;
            // Outside of the selection, an undo only brings objects back.
            if self.changes.get(id).is_some_and(|change| change.action() != Action::Restore) {
                let reason = format!(
                    "it is outside of the namespace; --release {} selects all parts of its release",
                    release.name
                );
                self.leave_out_because(id, reason);
            }
        }
        Ok(())
    }

    /// Returns the objects that this undo restores, and the selected ones that an earlier undo has restored.
    pub(super) async fn returned(
        &mut self,
        selected: impl Iterator<Item = &ObjectId>,
    ) -> Result<Vec<Arc<Version>>, Error> {
        let mut restored = self.restored();
        for id in selected {
            if !self.is_excluded(id)
                && let Sides { current: Some(current), earlier: Some(earlier) } =
                    self.read(id).await?
                && current.is_same_object(&earlier)
                && current.record.create_revision != earlier.record.create_revision
            {
                restored.push(current);
            }
        }
        Ok(restored)
    }

    /// Restores what the garbage collector has deleted because of an owner that has returned.
    pub(super) async fn add_dependents(
        &mut self,
        selected: impl Iterator<Item = &ObjectId>,
    ) -> Result<(), Error> {
        let restored = self.returned(selected).await?;
        if restored.is_empty() {
            return Ok(());
        }
        let mut owners = BTreeMap::new();
        for version in &restored {
            owners.extend(version.identity.clone().map(|identity| (identity, version.id.clone())));
        }
        let survey = self.survey().await?;
        // The owners of a dependent come before it in this list.
        for sketch in survey.dependents(owners.keys().cloned().collect()) {
            let Some(owner) = sketch.owners.iter().find_map(|owner| owners.get(owner)) else {
                continue;
            };
            // A controller starts new Pods in less time than the undo needs to restore the old ones.
            let is_replaceable = sketch.is_derived
                && (Role::of(&sketch.id.resource) == Role::Pod || !self.comes_or_goes(owner));
            if is_replaceable {
                continue;
            }
            let current = self.current.get_alive(&sketch.id).await?;
            let alive = current.filter(|it| it.identity == sketch.identity);
            match &alive {
                None => self.compare(&sketch.id, Some(format!("part of {owner}"))).await?,
                Some(alive) if alive.owners.iter().any(|it| owners.contains_key(&it.identity)) => {}
                // Its controller adopts it again.
                Some(_) if sketch.is_derived => {}
                Some(orphan) => self.leave_out_orphan(orphan, owner).await?,
            }
            if alive.is_some() || self.changes.contains_key(&sketch.id) {
                owners
                    .extend(sketch.identity.clone().map(|identity| (identity, sketch.id.clone())));
            }
        }
        Ok(())
    }

    /// Names a dependent that has outlived its owner. The reference would let Kubernetes delete it, so the user must ask for that.
    async fn leave_out_orphan(&mut self, orphan: &Version, owner: &ObjectId) -> Result<(), Error> {
        let id = &orphan.id;
        // A StatefulSet adopts the claims of its replicas.
        let is_free_claim = orphan.role() == Role::Claim && !orphan.has_owner();
        let set = self.afterward(owner).await?;
        let is_adopted = is_free_claim && set.is_some_and(|set| set.replica_of_claim(id).is_some());
        if !is_adopted && !self.is_decided(id) {
            let reason = format!("it has lost its owner {owner}; undo it by its name");
            self.leave_out_because(id, reason);
        }
        Ok(())
    }
}
