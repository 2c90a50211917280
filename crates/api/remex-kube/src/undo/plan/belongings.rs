//! The objects that were deleted together with the restored ones.
//!
//! Where Kubernetes or Helm records that an object belongs to another one, the undo restores it. Where only a name or a label
//! suggests that, the undo names the object, because the user may have deleted it on purpose.
//!
//! An object does not name its dependents. So the candidates come from a *survey* of the objects that have changed since the
//! earlier moment. It has a *sketch* of each: its owners, its references, its release and a few labels.
//!
//! A *record* of Helm is the Secret or ConfigMap in which Helm stores one version of a release. A *derived* object is an object that a
//! built-in controller makes from its owner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::Error;

use super::Planner;
use crate::undo::facts::{Role, Version};
use crate::undo::read::survey::{Sketch, Survey};
use crate::undo::warnings::Warning;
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
        let survey = Arc::new(Survey::take(&self.earlier, self.current.at, &namespaces).await?);
        self.survey = Some(Arc::clone(&survey));
        Ok(survey)
    }

    pub(super) async fn add_belongings(&mut self) -> Result<(), Error> {
        self.add_releases().await?;
        self.add_dependents().await
    }

    /// Helm believes its records. So if the undo changes which version they show, all objects of the release must follow.
    async fn add_releases(&mut self) -> Result<(), Error> {
        let selection = &self.goal.selection;
        // With labels or a release, the user has already said exactly which objects belong together.
        if selection.depends_on_content() {
            return Ok(());
        }
        let mut releases = BTreeSet::new();
        for change in self.changes.values() {
            // Only the undo of a whole namespace is a request for its releases. `undo secrets` selects the records by accident.
            // `parts` lists the selected kinds and objects, so it is empty if the user has selected all kinds.
            let is_in_selected_namespace = selection.parts.is_empty();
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
            if let Some(release) =
                sketch.release.as_ref().filter(|release| releases.contains(release))
            {
                self.compare(
                    &sketch.id,
                    Some(format!("part of the Helm release {}", release.name)),
                )
                .await?;
            }
        }
        Ok(())
    }

    /// Restores what the garbage collector has deleted because of a restored owner.
    async fn add_dependents(&mut self) -> Result<(), Error> {
        let restored = self.restored();
        if restored.is_empty() {
            return Ok(());
        }
        let mut owners = BTreeMap::new();
        for version in &restored {
            owners.extend(version.uid.clone().map(|uid| (uid, version.id.clone())));
        }
        let survey = self.survey().await?;
        // The owners of a dependent come before it in this list.
        for sketch in survey.dependents(owners.keys().cloned().collect()) {
            let Some(owner) = sketch.owners.iter().find_map(|uid| owners.get(uid)) else {
                continue;
            };
            // A controller starts new Pods in less time than the undo needs to restore the old ones.
            let is_replaceable = sketch.is_derived && Role::of(&sketch.id.resource) == Role::Pod;
            if is_replaceable || self.current.get_alive(&sketch.id).await?.is_some() {
                continue;
            }
            self.compare(&sketch.id, Some(format!("part of {owner}"))).await?;
            if self.changes.contains_key(&sketch.id) {
                owners.extend(sketch.uid.clone().map(|uid| (uid, sketch.id.clone())));
            }
        }
        Ok(())
    }

    /// Warns about the objects that may belong to the plan, and are not in it. `unknown` are the encrypted ones of the selection.
    pub(super) async fn name_other_parts(
        &mut self,
        unknown: &BTreeSet<ObjectId>,
    ) -> Result<(), Error> {
        for id in unknown {
            let sides = self.read(id).await?;
            let is_unchanged = sides
                .current
                .zip(sides.earlier)
                .is_some_and(|(now, then)| now.has_content_of(&then));
            if !is_unchanged && !self.changes.contains_key(id) && !self.is_excluded(id) {
                self.warnings.add(Warning::MayBelong, id);
            }
        }
        let restored = self.restored();
        let Some(first) = restored.first() else { return Ok(()) };
        let survey = self.survey().await?;
        if survey.is_incomplete {
            self.warnings.add(Warning::UnseenParts, &first.id);
        }
        let ties = Ties::of(&restored);
        let mut open = Vec::from_iter(survey.sketches.iter().filter(|sketch| ties.include(sketch)));
        let by_id = BTreeMap::from_iter(survey.sketches.iter().map(|sketch| (&sketch.id, sketch)));
        let mut named = BTreeSet::new();
        while let Some(sketch) = open.pop() {
            let id = &sketch.id;
            let is_decided =
                self.changes.contains_key(id) || self.is_excluded(id) || sketch.is_derived;
            if is_decided || !named.insert(id) || self.current.get_alive(id).await?.is_some() {
                continue;
            }
            let warning = match &sketch.release {
                Some(release) => Warning::RestOfRelease(release.name.clone()),
                None if sketch.is_readable => Warning::DeletedToo,
                None => Warning::MayBelong,
            };
            self.warnings.add(warning, id);
            // The objects that it refers to are named too: a RoleBinding, for example, is useless without its role.
            open.extend(sketch.references.iter().filter_map(|target| by_id.get(target)));
        }
        Ok(())
    }
}

/// The signs by which another object seems to belong to the restored ones.
#[derive(Default)]
struct Ties<'a> {
    objects: BTreeSet<&'a ObjectId>,
    /// The objects that the restored ones refer to.
    targets: BTreeSet<&'a ObjectId>,
    releases: BTreeSet<&'a Release>,
    /// The values of the label `app.kubernetes.io/instance`, which marks the parts of one application.
    instances: BTreeSet<String>,
    /// The restored workloads and custom resources, by their namespaces.
    workloads: BTreeMap<&'a str, Vec<&'a Version>>,
}

impl<'a> Ties<'a> {
    fn of(restored: &'a [Arc<Version>]) -> Self {
        let mut ties = Self::default();
        for version in restored.iter().filter(|version| !version.is_derived()) {
            ties.objects.insert(&version.id);
            ties.targets.extend(version.references.iter().map(|reference| &reference.target));
            ties.releases.extend(&version.release);
            ties.instances.extend(Sketch::of(version).instance);
            if let Some(namespace) = &version.id.namespace
                && (version.role().is_workload() || version.id.resource.is_custom())
            {
                ties.workloads.entry(namespace).or_default().push(version);
            }
        }
        ties
    }

    /// Returns whether an object shows one of these signs.
    fn include(&self, sketch: &Sketch) -> bool {
        let namespace = sketch.id.namespace.as_deref();
        let neighbors =
            namespace.and_then(|name| self.workloads.get(name)).map_or(&[][..], Vec::as_slice);
        // The owner of an encrypted object cannot be seen.
        if !sketch.is_readable && sketch.release.is_none() && !neighbors.is_empty() {
            return true;
        }
        if let Some(selector) = sketch.selector.as_ref().filter(|selector| !selector.is_empty())
            && neighbors.iter().any(|workload| selector.matches(&workload.pod_labels))
        {
            return true;
        }
        // Other namespaces often have their own instance with the same name.
        let is_near = namespace.is_none() || !neighbors.is_empty();
        self.targets.contains(&sketch.id)
            || sketch.references.iter().any(|target| self.objects.contains(target))
            || sketch.release.as_ref().is_some_and(|release| self.releases.contains(release))
            || (is_near
                && sketch.instance.as_ref().is_some_and(|name| self.instances.contains(name)))
    }
}
