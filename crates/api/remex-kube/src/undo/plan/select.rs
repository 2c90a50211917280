//! Finds the objects that the user has selected, at the earlier moment or now.
//!
//! With `goal.entry`, the user takes back one entry of `remex kube log`, or one operation of Helm, and later changes must stay.
//! Its objects come from the history and not from the user, so they cannot be mistyped and need not exist at either moment.
//!
//! A *container* is a namespace or a CustomResourceDefinition, and its *contents* are the objects in it or of its kind. A *record* of
//! Helm is the Secret or ConfigMap in which Helm stores one version of a release.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::{Error, ErrorCode};

use super::Planner;
use crate::undo::facts::{Role, Version, containers};
use crate::undo::read::Source;
use crate::undo::warnings::Warning;
use crate::{ObjectId, Release, Resource};

#[derive(Default)]
pub(super) struct Selected {
    /// The objects. Those that are only the contents of a selected container have a reason for the user, which names the container.
    pub(super) objects: BTreeMap<ObjectId, Option<String>>,
    /// The encrypted objects that might have the selected labels or release.
    pub(super) unknown: BTreeSet<ObjectId>,
}

impl Planner<'_> {
    pub(super) async fn select(&mut self) -> Result<Selected, Error> {
        let mut selected = Selected::default();
        if self.goal.reversed.is_empty() {
            selected = self.search().await?;
        }
        for (id, span) in &self.goal.reversed {
            // The reader keeps this version, so the planner sees each object as it was just before the undo wrote it.
            self.earlier.reaches(id, span.before).await?;
            selected.objects.insert(id.clone(), None);
        }
        self.check_exceptions(&selected).await?;
        self.restrict(&mut selected).await?;
        Ok(selected)
    }

    /// Removes the objects of an entry, and the contents of a container, that the user's options do not admit.
    async fn restrict(&mut self, selected: &mut Selected) -> Result<(), Error> {
        let mut first_removed = None;
        for id in Vec::from_iter(selected.objects.keys().cloned()) {
            let is_content = selected.objects[&id].is_some();
            if self.is_excluded(&id) || self.is_in_requested_container(&id, is_content).await? {
                continue;
            }
            let versions = self.versions(&id).await?;
            if versions.is_empty() || versions.iter().any(|version| self.is_requested(version)) {
                continue;
            }
            if versions.iter().any(|it| !it.is_readable() && it.release.is_none()) {
                selected.unknown.insert(id.clone());
            }
            selected.objects.remove(&id);
            first_removed.get_or_insert(id);
        }
        selected.unknown.retain(|id| self.goal.requested.contains(id));
        if !selected.objects.is_empty() {
            return Ok(());
        }
        let Some(example) = first_removed else {
            return Ok(());
        };
        let detail = format!(
            "the options select no object of this revision, which has changed {}",
            example.describe()
        );
        Err(Error::new(ErrorCode::KeyNotFound, detail)
            .hint("check the namespace, the kinds and the labels"))
    }

    /// Returns whether the options admit an object through its container. `is_content` says that it was selected through one.
    pub(super) async fn is_in_requested_container(
        &mut self,
        id: &ObjectId,
        is_content: bool,
    ) -> Result<bool, Error> {
        let requested = &self.goal.requested;
        // The contents of a chart's namespace or definition have no annotations of Helm, but disappear with it.
        let may_be_of_chart =
            is_content && requested.release.is_some() && requested.labels.is_empty();
        for container in containers(id) {
            let is_by_kind = self.goal.is_kind_requested(&container);
            if is_by_kind && !requested.depends_on_content() {
                return Ok(true);
            }
            if (is_by_kind || may_be_of_chart)
                && self.versions(&container).await?.iter().any(|it| self.is_requested(it))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the earlier and the current version of an object, as far as they exist.
    async fn versions(&mut self, id: &ObjectId) -> Result<Vec<Arc<Version>>, Error> {
        let sides = self.read(id).await?;
        Ok(sides.earlier.into_iter().chain(sides.current).collect())
    }

    async fn search(&mut self) -> Result<Selected, Error> {
        self.rewind().await?;
        let selection = &self.goal.selection;
        let candidates = match &selection.release {
            Some(release) => self.find_in_release(release).await?,
            None => {
                let mut versions = self.earlier.select(selection, self.earlier.at).await?;
                versions.extend(self.current.select(selection, self.current.at).await?);
                versions
            }
        };
        // One matching version suffices, so that the undo also finds an object whose label was the mistake.
        let mut selected = Selected::default();
        for version in candidates {
            // Unlike its labels, the name of a Helm record is not encrypted.
            let are_labels_known = version.is_readable() || selection.labels.is_empty();
            if are_labels_known
                && selection.matches_facts(&version.labels, version.release.as_ref())
            {
                selected.objects.insert(version.id.clone(), None);
            } else if !version.is_readable() && version.release.is_none() {
                selected.unknown.insert(version.id.clone());
            }
        }
        let is_empty = selected.objects.is_empty()
            && selected.unknown.is_empty()
            && self.earlier.compacted.is_empty();
        if is_empty && self.goal.entry.is_none() && !self.has_selected_release().await? {
            // A mistyped namespace has a better message, with a suggestion. The check is not for a backup, whose namespace may
            // have been deleted before the history of the store begins.
            if let Source::Store(call) = self.earlier.source {
                selection.check_namespace(call).await?;
            }
            return Err(self.no_such_object(None));
        }
        // In a list of names, the other objects would hide a mistyped one.
        for id in selection.parts.iter().filter_map(|part| part.object()) {
            self.check_existence(&id).await?;
        }
        self.add_contents(&mut selected).await?;
        Ok(selected)
    }

    /// During a deletion, some objects are already missing. So a moment in it stands for the state before it.
    async fn rewind(&mut self) -> Result<(), Error> {
        let selection = &self.goal.selection;
        if let Some(container) = self.earlier.rewind(selection).await? {
            self.warnings.add(Warning::Rewound, &container);
        }
        // The same holds for a single object, because a deletion in the foreground removes its dependents first. The user gets
        // such a moment by choosing the end of the deletion, which `remex kube log` also shows as an entry.
        if let Some(id) = selection.object() {
            self.earlier.rewind_to(&id).await?;
        }
        Ok(())
    }

    /// Returns the versions of the changed objects that belong to a release, or that are encrypted and might.
    async fn find_in_release(&mut self, release: &Release) -> Result<Vec<Arc<Version>>, Error> {
        // The survey has a sketch, which is a short summary, of the objects that have changed since the earlier moment.
        let survey = self.survey().await?;
        if !survey.denied.is_empty() {
            let detail = "the objects of a release can be anywhere, so the undo must be allowed to read all keys of Kubernetes";
            return Err(Error::new(ErrorCode::Denied, detail)
                .hint("select the objects by their namespace or their labels"));
        }
        // The Pods and ReplicaSets of a release come from its workloads.
        let is_in_charts =
            |resource: &&Resource| !matches!(Role::of(resource), Role::Pod | Role::ReplicaSet);
        self.earlier.compacted.extend(survey.compacted.iter().filter(is_in_charts).cloned());
        let mut versions = Vec::new();
        for sketch in &survey.sketches {
            let may_belong = match &sketch.release {
                Some(actual) => release.includes(actual),
                None => !sketch.is_readable && sketch.id.namespace == release.namespace,
            };
            if may_belong && self.goal.selection.contains(&sketch.id) {
                versions.extend(self.versions(&sketch.id).await?);
            }
        }
        // A survey of a backup cannot know the newer records, with which Helm would still show the newer version.
        for id in self.current.records_of(release, self.current.at).await? {
            if self.goal.selection.contains(&id) {
                versions.extend(self.current.get(&id).await?);
            }
        }
        Ok(versions)
    }

    /// Returns whether the selected release exists. Its undo then has nothing to do, which is no error.
    async fn has_selected_release(&mut self) -> Result<bool, Error> {
        let Some(release) = &self.goal.selection.release else { return Ok(false) };
        Ok(!self.current.records_of(release, self.current.at).await?.is_empty())
    }

    /// Adds the contents of the selected containers that the undo restores or deletes, or that were deleted in between.
    async fn add_contents(&mut self, selected: &mut Selected) -> Result<(), Error> {
        let selection = &self.goal.selection;
        // Such a selection already has the contents, as far as the user wants them.
        if selection.parts.is_empty() && selection.namespace.is_some() {
            return Ok(());
        }
        let mut containers = BTreeSet::from_iter(selected.objects.keys().cloned());
        // The exception of a container that was created again does not except its contents.
        containers.extend(
            selection
                .parts
                .iter()
                .filter_map(|part| part.object())
                .filter(|id| selection.excepts(id)),
        );
        containers.retain(|id| Role::of(&id.resource).is_container());
        for container in containers {
            let contents = self.find_contents(&container).await?;
            for version in contents {
                let reason = || Some(format!("part of {container}"));
                selected.objects.entry(version.id.clone()).or_insert_with(reason);
            }
        }
        Ok(())
    }

    /// Returns the contents of a selected container that the undo must look at.
    async fn find_contents(&mut self, container: &ObjectId) -> Result<Vec<Arc<Version>>, Error> {
        let earlier = self.earlier.get(container).await?;
        // Such a container is not deleted, so its contents stay too.
        if earlier.is_none()
            && (!self.goal.is_kind_requested(container) || self.is_excluded(container))
        {
            return Ok(Vec::new());
        }
        let (Some(earlier), Some(current)) = (&earlier, self.current.get_alive(container).await?)
        else {
            // The undo restores or deletes the container, so the contents of both moments count.
            let mut contents = self.current.contents(container).await?;
            // What a user has put into it since is no part of the entry that has created it, unlike what Kubernetes adds by itself.
            if earlier.is_none() && self.goal.entry.is_some() {
                contents.retain(|version| version.is_automatic);
            }
            contents.extend(self.earlier.contents(container).await?);
            return Ok(contents);
        };
        // The container exists. If it was deleted in between, a user or an interrupted undo has brought it back empty.
        let was_deleted = match self.goal.entry {
            Some(entry) => self.read_after(container, entry).await?.is_none(),
            None => {
                !current.is_same_object(earlier)
                    || current.record.create_revision != earlier.record.create_revision
            }
        };
        let mut missing = Vec::new();
        if was_deleted {
            for version in self.earlier.contents(container).await? {
                if self
                    .current
                    .get_alive(&version.id)
                    .await?
                    .is_none_or(|it| !it.is_same_object(&version))
                {
                    missing.push(version);
                }
            }
        }
        Ok(missing)
    }

    /// Fails if an object in `--except` does not exist, because a mistyped exception would protect nothing.
    async fn check_exceptions(&mut self, selected: &Selected) -> Result<(), Error> {
        let selection = &self.goal.selection;
        // The command sends only a part of a backup, which lacks the excepted objects.
        if matches!(self.earlier.source, Source::Backup(_)) {
            return Ok(());
        }
        let namespaces =
            BTreeSet::from_iter(selected.objects.keys().map(|id| id.namespace.clone()));
        for part in &selection.excepted {
            let Some(mut id) = part.object().filter(|id| id.name != "*") else { continue };
            let mut candidates = namespaces.clone();
            candidates.extend([None, selection.namespace.clone()]);
            candidates.retain(|namespace| namespace.is_some() == part.is_namespaced);
            // The object may be in any namespace of the undo. Its history also shows an object that exists at neither moment.
            let mut is_known = candidates.is_empty();
            for namespace in candidates {
                id.namespace = namespace;
                let key = selection.registry.key(&id);
                is_known = is_known
                    || self.current.source.last_change(&key, self.current.at).await?.is_some();
            }
            if !is_known {
                self.check_existence(&id).await?;
            }
        }
        Ok(())
    }

    /// Fails if an object exists at neither moment.
    async fn check_existence(&mut self, id: &ObjectId) -> Result<(), Error> {
        let sides = self.read(id).await?;
        // An entry can have created an object that is already deleted again.
        let is_of_entry = self.goal.entry.is_some() && self.is_named(id);
        if sides.current.is_none() && sides.earlier.is_none() && !is_of_entry {
            return Err(self.no_such_object(Some(id)));
        }
        Ok(())
    }

    fn no_such_object(&self, named: Option<&ObjectId>) -> Error {
        let selection = &self.goal.selection;
        let mut namespace = selection.namespace.as_ref();
        let what = match (named, &selection.release) {
            (Some(id), _) => {
                namespace = id.namespace.as_ref();
                format!("{id} does not exist")
            }
            (None, Some(release)) => {
                namespace = release.namespace.as_ref();
                format!("no Helm release {} exists", release.name)
            }
            (None, None) => "no such object exists".to_owned(),
        };
        let place = namespace.map(|name| format!(" in the namespace {name}")).unwrap_or_default();
        let detail = format!("{what}{place}, now or at revision {}", self.earlier.at);
        Error::new(ErrorCode::KeyNotFound, detail)
            .hint("check the name, the namespace and the moment with: remex kube log")
    }
}
