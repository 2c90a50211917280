//! Names what the user may expect in the list, and what is not in it. Nothing here adds a row.

use std::collections::{BTreeMap, BTreeSet};

use remex_model::Error;
use serde_json::Value;

use super::select::Selected;
use super::{Planner, Sides};
use crate::undo::facts::{Role, Version, containers};
use crate::undo::read::Source;
use crate::undo::read::deletions::SAME_COMMAND_MS;
use crate::undo::read::survey::Sketch;
use crate::undo::warnings::Warning;
use crate::{ObjectId, Release};

const MAY_BELONG: &str = "Remex cannot see whether an encrypted object belongs to the others";

impl Planner<'_> {
    /// Names the deleted objects near the restored ones, and the encrypted objects that might be selected.
    pub(super) async fn name_other_parts(&mut self, selected: &Selected) -> Result<(), Error> {
        for id in &selected.unknown {
            let sides = self.read(id).await?;
            let differs = match sides.current.zip(sides.earlier) {
                Some((now, then)) => !now.has_content_of(&then),
                None => true,
            };
            let is_wanted = differs
                && (!self.goal.options.restores_only || self.current.get(id).await?.is_none());
            if is_wanted && !self.is_decided(id) {
                self.leave_out_because(id, MAY_BELONG);
            }
        }
        self.name_changed_hooks().await?;
        self.name_lost_tokens(selected).await?;
        self.name_deleted_neighbors(selected).await?;
        self.warn_of_operators().await?;
        let together = &self.goal.deleted_together;
        let Some((first, _)) = together.iter().min_by_key(|(_, intact_at)| **intact_at) else {
            return Ok(());
        };
        if self.goal.is_series_cut_short {
            self.warnings.add(Warning::LongSeries, first);
        }
        let namespace = &self.goal.requested.namespace;
        for id in together.keys().filter(|id| {
            namespace.is_none() || id.namespace.is_none() || id.namespace == *namespace
        }) {
            if !self.is_decided(id) && self.current.get_alive(id).await?.is_none() {
                self.warnings.add(Warning::DeletedTogether, id);
            }
        }
        Ok(())
    }

    /// An encrypted Secret returns after its possible owners, whose operators can be faster.
    async fn warn_of_operators(&mut self) -> Result<(), Error> {
        let mut resources = self.restored();
        resources.retain(|version| version.id.resource.is_custom());
        if resources.is_empty() {
            return Ok(());
        }
        let namespaces = self.namespaces_of_unseen_owners().await?;
        for resource in resources.iter().filter(|it| namespaces.contains(&it.id.namespace)) {
            self.warnings.add(Warning::OperatorMayReplaceSecret, &resource.id);
        }
        Ok(())
    }

    /// Helm replaces the hooks of a release, such as a ConfigMap, without a record of them.
    async fn name_changed_hooks(&mut self) -> Result<(), Error> {
        let Some(release) = &self.goal.selection.release else { return Ok(()) };
        for sketch in &self.survey().await?.sketches {
            let id = &sketch.id;
            let is_lasting_hook =
                sketch.is_hook && !matches!(Role::of(&id.resource), Role::Job | Role::Pod);
            if !is_lasting_hook
                || id.namespace != release.namespace
                || self.is_decided(id)
                || !self.goal.requested.contains(id)
            {
                continue;
            }
            let Some(before) = self.earlier.get(id).await? else { continue };
            let instance = before.labels["app.kubernetes.io/instance"].as_str();
            let after = self.read_after(id, self.goal.entry.unwrap_or(self.current.at)).await?;
            // Each command creates its hooks again, so their metadata always differs.
            let differs =
                after.is_none_or(|after| without_metadata(&after) != without_metadata(&before));
            if differs && instance.is_none_or(|name| name == release.name) {
                self.leave_out_because(
                    id,
                    "it is a hook of Helm, which does not record its release",
                );
            }
        }
        Ok(())
    }

    /// A service account that Kubernetes has created again has another UID, for which the earlier tokens are not valid.
    async fn name_lost_tokens(&mut self, selected: &Selected) -> Result<(), Error> {
        let mut replaced = BTreeSet::new();
        for id in
            selected.objects.keys().filter(|id| Role::of(&id.resource) == Role::ServiceAccount)
        {
            if let Sides { current: Some(now), earlier: Some(then) } = self.read(id).await?
                && now.is_automatic
                && !now.is_same_object(&then)
                && !self.is_excluded(id)
            {
                replaced.extend(then.identity.clone());
            }
        }
        if replaced.is_empty() {
            return Ok(());
        }
        let survey = self.survey().await?;
        for token in survey.dependents(replaced.into_iter().collect()) {
            if !self.is_decided(&token.id) && self.current.get_alive(&token.id).await?.is_none() {
                self.leave_out_because(&token.id, "its service account has another UID now");
            }
        }
        Ok(())
    }

    async fn name_deleted_neighbors(&mut self, selected: &Selected) -> Result<(), Error> {
        let mut restored = self.returned(selected.objects.keys()).await?;
        // An operator may have deleted objects because of the change of its resource.
        let of_operators = self.rows(|it| it.id.resource.is_custom() && it.current.is_some());
        restored.extend(of_operators.into_iter().filter_map(|change| change.earlier));
        let Some(first) = restored.first() else { return Ok(()) };
        let survey = self.survey().await?;
        if !survey.denied.is_empty() {
            self.warnings.add(Warning::UnseenParts, &first.id);
        }
        for resource in
            survey.compacted.iter().filter(|resource| !Role::of(resource).is_usually_derived())
        {
            // A custom resource can have owned objects of any kind.
            if restored.iter().any(|version| version.id.resource.is_custom()) {
                self.earlier.compacted.insert(resource.clone());
            } else {
                self.warnings.add(Warning::ShortHistory(resource.to_string()), &first.id);
            }
        }
        let namespaces = BTreeSet::from_iter(
            restored.iter().filter_map(|version| version.id.namespace.as_ref()),
        );
        let releases =
            BTreeSet::from_iter(restored.iter().filter_map(|version| version.release.as_ref()));
        let is_near = |sketch: &&Sketch| {
            sketch.id.namespace.as_ref().is_some_and(|name| namespaces.contains(name))
                || sketch.release.as_ref().is_some_and(|release| releases.contains(release))
                || sketch.references.iter().any(|target| self.changes.contains_key(target))
        };
        let mut near = BTreeSet::new();
        for sketch in survey.sketches.iter().filter(is_near) {
            near.insert(&sketch.id);
            // A ClusterRoleBinding, for example, is useless without its role.
            near.extend(&sketch.references);
        }
        let may_own_secrets = restored.iter().any(|version| version.may_own_secrets());
        for sketch in
            survey.sketches.iter().filter(|sketch| near.contains(&sketch.id) && !sketch.is_derived)
        {
            let id = &sketch.id;
            if self.is_decided(id) || self.current.get_alive(id).await?.is_some() {
                continue;
            }
            match &sketch.release {
                Some(release) => {
                    self.warnings.add(Warning::RestOfRelease(release.name.clone()), id)
                }
                None if !sketch.is_readable && may_own_secrets => {
                    self.leave_out_because(id, MAY_BELONG)
                }
                None if self.goal.deleted_together.contains_key(id) => {}
                None => self.warnings.add(Warning::DeletedToo, id),
            }
        }
        Ok(())
    }

    /// Returns whether an object already has a row, or must not get one.
    pub(super) fn is_decided(&self, id: &ObjectId) -> bool {
        self.changes.contains_key(id) || self.is_excluded(id)
    }

    /// Warns about all that has happened between the chosen moment and the deletions, because the undo takes that back too.
    /// Returns the last versions of the objects that were deleted in this time, also beside the selected ones.
    pub(super) async fn name_lost_changes(&mut self) -> Result<Vec<Version>, Error> {
        let restored = self.restored();
        let is_about_deletions = !restored.is_empty() || self.goal.options.restores_only;
        if !is_about_deletions {
            return Ok(Vec::new());
        }
        self.name_outdated_restores().await?;
        // An entry directly follows its moment, and the revision of a backup has no meaning in the store.
        if self.goal.entry.is_some() || matches!(self.earlier.source, Source::Backup(_)) {
            return Ok(Vec::new());
        }
        let mut places =
            BTreeSet::from_iter(restored.iter().flat_map(|version| containers(&version.id)));
        places.extend(restored.iter().map(|version| version.id.clone()));
        let mut selections =
            Vec::from_iter(places.iter().filter_map(|id| self.current.selection_of_contents(id)));
        if !selections.contains(&self.goal.selection) {
            selections.push(self.goal.selection.clone());
        }
        let period = [self.earlier.at, self.current.at];
        let deletions = self
            .current
            .deletions(&selections, period, |role| role != Role::Pod && !role.follows_service())
            .await?;
        let mut vanished = Vec::from_iter(deletions.into_iter().map(|deletion| deletion.last));
        vanished.retain(|last| last.at >= self.earlier.at);
        for last in &vanished {
            let is_newer = last.record.create_revision > self.earlier.at;
            if !is_newer || self.is_decided(&last.id) {
                continue;
            }
            if !self.is_requested(last) && !self.is_in_requested_container(&last.id, false).await? {
                continue;
            }
            // The application may already depend on its data, so only the user can decide to go on without it.
            if last.role().holds_data() {
                let reason = format!(
                    "it was created after that moment, and last existed at revision {}",
                    last.at
                );
                self.leave_out_because(&last.id, reason);
            } else {
                self.warnings.add(Warning::CreatedLater, &last.id);
            }
        }
        Ok(vanished)
    }

    /// Warns about the restored objects that had changed before their deletion, or were deleted before the others.
    async fn name_outdated_restores(&mut self) -> Result<(), Error> {
        let mut revisions = BTreeMap::new();
        let mut times = Vec::new();
        for version in self.restored() {
            // Helm marks its record before it deletes it.
            if self.is_replaceable(&version).await? || Release::of_record(&version.id).is_some() {
                continue;
            }
            let Some(deletion) = self.current.deletion_of(&version.id, self.current.at).await?
            else {
                continue;
            };
            let earlier = self.earlier.get(&version.id).await?;
            if deletion.last.is_same_object(&version)
                && earlier.iter().chain([&version]).all(|it| !deletion.last.has_content_of(it))
            {
                self.warnings.add(Warning::ChangedBeforeDeletion, &version.id);
            }
            revisions.insert(version.id.clone(), deletion.last.at);
            times.push((deletion.time_ms, version));
        }
        if self.goal.entry.is_some() {
            return Ok(());
        }
        // Kubernetes deletes dependents and contents long after the command, so only the other objects show when it ran.
        times.retain(|(_, version)| {
            let own = revisions[&version.id];
            let follows_container = containers(&version.id)
                .iter()
                .any(|id| revisions.get(id).is_some_and(|start| *start <= own));
            !follows_container && !version.has_owner() && version.role() != Role::Volume
        });
        times.sort_by_key(|(time_ms, version)| (*time_ms, revisions[&version.id]));
        let Some((mut series_start_ms, _)) = times.pop() else { return Ok(()) };
        for (time_ms, version) in times.into_iter().rev() {
            let is_in_series = series_start_ms - time_ms <= SAME_COMMAND_MS;
            if is_in_series {
                series_start_ms = time_ms;
            }
            // A revoked permission is worth a false alarm.
            if !is_in_series || version.role() == Role::Binding {
                self.warnings.add(Warning::DeletedEarlier, &version.id);
            }
        }
        Ok(())
    }
}

fn without_metadata(version: &Version) -> Value {
    let mut json = version.json();
    if let Some(fields) = json.as_object_mut() {
        fields.remove("metadata");
        fields.remove("status");
    }
    json
}
