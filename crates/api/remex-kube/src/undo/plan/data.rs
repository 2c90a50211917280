//! Keeps an undo from destroying data on the side.
//!
//! A claim, a volume, a namespace or a definition is deleted only if the user has written its kind. This also covers what
//! Kubernetes would delete because of a row: such an object gets a row of its own, or its cause is left out.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use remex_model::Error;
use remex_ops::compute;
use serde_json::Value;

use super::{Planner, Sides};
use crate::undo::facts::{Role, Version, sibling};
use crate::undo::read::survey::Survey;
use crate::undo::warnings::Warning;
use crate::undo::{Action, Change};
use crate::{ObjectId, Release, Resource};

const CLAIM_POLICY: &str = "persistentVolumeClaimRetentionPolicy";

impl Planner<'_> {
    pub(super) async fn protect_data(&mut self) -> Result<(), Error> {
        for change in Vec::from_iter(self.changes.values().cloned()) {
            if let Some(reason) = self.find_danger(&change).await? {
                self.leave_out_because(&change.id, reason);
            } else if change.role() == Role::StatefulSet {
                self.add_released_claims(change).await?;
            }
        }
        self.add_collected().await?;
        self.add_released_volumes().await
    }

    async fn find_danger(&mut self, change: &Change) -> Result<Option<&'static str>, Error> {
        let version = change.version();
        if change.ends_object() && version.is_precious && !self.is_kind_requested(&change.id) {
            return Ok(Some(
                "its deletion could destroy data, and you have not selected it by its kind or name",
            ));
        }
        // Other kinds rarely own claims, so for them the word of the user suffices, as it would for `kubectl`.
        let may_own_claims = change.role().is_workload()
            || !(self.is_kind_requested(&change.id) || change.role().follows_service());
        if change.ends_object() && may_own_claims {
            let claims = self.current.registry.range_of(
                &Resource::new("", "persistentvolumeclaims"),
                change.id.namespace.as_deref(),
            );
            if self.current.source.readable(claims.clone()).await? != [claims] {
                return Ok(Some(
                    "you may not read the claims that Kubernetes might delete with it",
                ));
            }
        }
        // Secrets and ConfigMaps rarely have finalizers, and the undo of a Helm upgrade must delete its record.
        let is_passive = matches!(change.role(), Role::Secret | Role::ConfigMap);
        if change.ends_object() && !version.is_readable() && !is_passive {
            return Ok(Some(
                "Remex cannot see the finalizers and the dependents of an encrypted object",
            ));
        }
        if change.action() == Action::Change
            && !version.is_readable()
            && self.has_replaced_neighbor(&change.id).await?
        {
            return Ok(Some(
                "it is encrypted and may name an owner that was replaced since, for which the garbage collector would delete it",
            ));
        }
        if change.role() == Role::Volume && !change.ends_object() {
            return self.find_danger_to_volume(change).await;
        }
        self.find_danger_to_claims(change).await
    }

    /// Finds the changes after which a controller ends Pods, and claims with them.
    async fn find_danger_to_claims(
        &mut self,
        change: &Change,
    ) -> Result<Option<&'static str>, Error> {
        let Some(current) = change.current.clone().filter(|it| !it.is_deleting) else {
            return Ok(None);
        };
        for id in current
            .references
            .iter()
            .map(|it| &it.target)
            .filter(|id| !self.changes.contains_key(id))
        {
            let holds_claim = change.role().is_workload() && Role::of(&id.resource) == Role::Claim;
            if holds_claim && self.current.get(id).await?.is_some_and(|claim| claim.is_deleting) {
                return Ok(Some("only its Pods keep a terminating claim from being erased"));
            }
            if change.role() == Role::Autoscaler
                && !change.ends_object()
                && let Some(target) = self.current.get(id).await?
                && compute(move || target.json()["spec"][CLAIM_POLICY]["whenScaled"] == "Delete")
                    .await?
            {
                return Ok(Some("it could scale down a StatefulSet that then deletes claims"));
            }
        }
        let Some(wanted) = change.earlier.clone().filter(|_| change.role() == Role::Job) else {
            return Ok(None);
        };
        let lifetime = |job: &Version| {
            job.json()["spec"]["ttlSecondsAfterFinished"].as_u64().unwrap_or(u64::MAX)
        };
        let expires_sooner = compute(move || lifetime(&wanted) < lifetime(&current)).await?;
        Ok(expires_sooner.then_some("it would expire sooner, with all that it owns"))
    }

    async fn find_danger_to_volume(
        &mut self,
        change: &Change,
    ) -> Result<Option<&'static str>, Error> {
        let wanted = change.version();
        if let Some(current) = &change.current
            && current.binding != wanted.binding
            && self.is_bound(current).await?
        {
            return Ok(Some("another claim uses it now"));
        }
        let is_as_now = change
            .current
            .as_ref()
            .is_some_and(|it| it.is_erased_with_claim && it.binding == wanted.binding);
        if is_as_now || !wanted.is_erased_with_claim || wanted.binding.is_none() {
            return Ok(None);
        }
        // An existing volume stays `Released` for a while after its claim has returned, and a provisioner erases it in this state.
        let claim = wanted.references.first().and_then(|claim| self.changes.get(&claim.target));
        let returns_with_claim = change.action() == Action::Restore
            && claim.is_some_and(|claim| claim.action() == Action::Restore);
        let is_safe = returns_with_claim || self.is_bound(wanted).await?;
        Ok((!is_safe).then_some("it would have the reclaim policy Delete without its claim, so Kubernetes would erase it"))
    }

    /// Returns whether the claim of a volume, which is its only reference, exists now.
    async fn is_bound(&mut self, volume: &Version) -> Result<bool, Error> {
        let Some(reference) = volume.references.first() else { return Ok(false) };
        Ok(self
            .current
            .get_alive(&reference.target)
            .await?
            .is_some_and(|claim| claim.uid == volume.binding))
    }

    /// Returns whether a possible owner of an object has another UID than at the earlier moment.
    async fn has_replaced_neighbor(&mut self, id: &ObjectId) -> Result<bool, Error> {
        if Release::of_record(id).is_some() {
            return Ok(false);
        }
        for sketch in &self.survey().await?.sketches {
            if sketch.id.namespace == id.namespace
                && !sketch.is_derived
                && let Sides { current: Some(now), earlier: Some(then) } =
                    self.read(&sketch.id).await?
                && now.uid != then.uid
                && (then.id.resource.is_custom() || then.role() == Role::ServiceAccount)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A volume with the reclaim policy `Delete` follows its claim.
    async fn add_released_volumes(&mut self) -> Result<(), Error> {
        let deleted = self
            .changes
            .values()
            .filter(|change| change.role() == Role::Claim && change.ends_object());
        for claim in Vec::from_iter(deleted.filter_map(|change| change.current.clone())) {
            for id in claim.attachments() {
                if self
                    .current
                    .get(&id)
                    .await?
                    .is_some_and(|volume| volume.is_erased_with_claim || !volume.is_readable())
                {
                    self.add_consequence(&claim.id, &id).await?;
                }
            }
        }
        Ok(())
    }

    /// A StatefulSet can have a policy that deletes the claims of the replicas that it loses.
    async fn add_released_claims(&mut self, change: Change) -> Result<(), Error> {
        let set = Arc::clone(change.version());
        let Some(replicas) = compute(move || Replicas::if_claims_follow(&change)).await? else {
            return Ok(());
        };
        let claims = Resource::new("", "persistentvolumeclaims");
        for claim in self.current.all(claims, set.id.namespace.clone()).await? {
            let Some(number) =
                set.replica_of_claim(&claim.id).filter(|it| !replicas.afterward.contains(it))
            else {
                continue;
            };
            // A restored StatefulSet adopts the Pods that have outlived it, and then scales them away.
            let pod =
                ObjectId { name: format!("{}-{number}", set.id.name), ..sibling(&set.id, "pods") };
            if replicas.now.contains(&number) || self.current.get(&pod).await?.is_some() {
                self.add_consequence(&set.id, &claim.id).await?;
            }
        }
        Ok(())
    }

    /// The garbage collector deletes an object when its last owner is gone.
    async fn add_collected(&mut self) -> Result<(), Error> {
        // Each object that disappears, with the row that is the cause.
        let mut causes = BTreeMap::new();
        for change in self.changes.values().filter(|change| change.ends_object()) {
            causes.extend(
                change.version().identity.clone().map(|identity| (identity, change.id.clone())),
            );
        }
        if causes.is_empty() {
            return Ok(());
        }
        let neighbors = self.neighbors().await?;
        if let Some(id) = causes.values().next().filter(|_| !neighbors.denied.is_empty()) {
            self.warnings.add(Warning::UnseenParts, id);
        }
        self.keep_owners_of_unseen(&neighbors);
        self.keep_used(&neighbors);
        for sketch in neighbors.dependents(causes.keys().cloned().collect()) {
            let all_causes: Option<Vec<&ObjectId>> =
                sketch.owners.iter().map(|owner| causes.get(owner)).collect();
            let Some(cause) = all_causes.and_then(|mut all| all.pop()).cloned() else { continue };
            // A row can take the owner away first.
            let written = self.changes.get(&sketch.id).and_then(|change| change.earlier.as_ref());
            if written.is_some_and(|version| {
                !version.owners.iter().any(|owner| causes.contains_key(&owner.identity))
            }) {
                continue;
            }
            // An owner has only adopted what is older than itself.
            let created = self.current.get(&cause).await?.map(|owner| owner.record.create_revision);
            if Some(sketch.created) < created && !self.changes.contains_key(&sketch.id) {
                self.leave_out_because(
                    &cause,
                    format!("Kubernetes would then delete the older {}", sketch.id),
                );
            } else if !sketch.is_derived {
                self.add_consequence(&cause, &sketch.id).await?;
            }
            causes.extend(sketch.identity.clone().map(|identity| (identity, cause)));
        }
        Ok(())
    }

    /// Leaves out the deletion of a custom resource, which usually has dependents, if these cannot all be seen.
    fn keep_owners_of_unseen(&mut self, neighbors: &Survey) {
        let mut encrypted = Vec::from_iter(&neighbors.sketches);
        encrypted.retain(|it| {
            !it.is_readable && it.release.is_none() && !self.changes.contains_key(&it.id)
        });
        let deleted = self
            .changes
            .values()
            .filter(|change| change.id.resource.is_custom() && change.ends_object());
        for owner in Vec::from_iter(deleted.filter_map(|change| change.current.clone())) {
            let mut newer = encrypted.iter().filter(|it| it.created > owner.record.create_revision);
            if let Some(object) = newer
                .find(|it| owner.id.namespace.is_none() || it.id.namespace == owner.id.namespace)
            {
                self.leave_out_because(
                    &owner.id,
                    format!("Kubernetes might delete the encrypted {} with it", object.id),
                );
            } else if !neighbors.denied.is_empty() || !neighbors.compacted.is_empty() {
                self.leave_out_because(
                    &owner.id,
                    "Kubernetes might delete objects with it that you cannot read",
                );
            }
        }
    }

    /// Leaves out the deletion of what a remaining object uses, unless the user has asked for exactly that.
    fn keep_used(&mut self, neighbors: &Survey) {
        for user in &neighbors.sketches {
            let role = Role::of(&user.id.resource);
            let is_unaffected = matches!(
                role,
                Role::Job | Role::Pod | Role::Volume | Role::Binding | Role::Autoscaler
            );
            let references = match self.changes.get(&user.id) {
                _ if is_unaffected || user.is_derived => continue,
                Some(row) if row.ends_object() => continue,
                Some(row) => row.version().references.iter().map(|it| it.target.clone()).collect(),
                None => user.references.clone(),
            };
            for used in &references {
                if !self.changes.get(used).is_some_and(Change::ends_object) {
                    continue;
                }
                if self.is_kind_requested(used) || self.goal.reversed.contains_key(used) {
                    self.warnings.add(Warning::UsesDeleted(used.to_string()), &user.id);
                } else {
                    self.leave_out_because(
                        used,
                        format!(
                            "{} still uses it, and you have not selected it by its kind or name",
                            user.id
                        ),
                    );
                }
            }
        }
    }

    /// Lists the deletion of an object that Kubernetes would delete because of the row `cause`, or leaves that row out.
    async fn add_consequence(&mut self, cause: &ObjectId, id: &ObjectId) -> Result<(), Error> {
        let Some(current) = self.current.get_alive(id).await? else { return Ok(()) };
        let is_protected = current.is_precious && !self.is_kind_requested(id);
        // What a person has added since an undo is no part of its way back.
        let is_new_work = !self.goal.reversed.is_empty()
            && !current.role().holds_data()
            && current.controller().is_none()
            && !self.changes.contains_key(id);
        if is_protected || is_new_work || self.is_excluded(id) {
            self.leave_out_because(
                cause,
                format!(
                    "Kubernetes would then delete {id}, which is not selected by its kind or name"
                ),
            );
        } else if !self.changes.get(id).is_some_and(Change::ends_object) {
            self.add(
                id,
                Some(format!("part of {cause}")),
                Sides { current: Some(current), earlier: None },
            );
        }
        Ok(())
    }
}

/// The numbers of the replicas of a StatefulSet.
struct Replicas {
    now: Range<u64>,
    afterward: Range<u64>,
}

impl Replicas {
    /// Returns `None` if the claims stay, whatever happens to the replicas.
    fn if_claims_follow(change: &Change) -> Option<Self> {
        let numbers = |set: &Value| {
            let start = set["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
            start..start.saturating_add(set["spec"]["replicas"].as_u64().unwrap_or(1))
        };
        let wanted = change.version().json();
        let (event, afterward) = if change.ends_object() {
            ("whenDeleted", 0..0)
        } else {
            ("whenScaled", numbers(&wanted))
        };
        let now = change.current.as_ref().map_or(0..0, |current| numbers(&current.json()));
        (wanted["spec"][CLAIM_POLICY][event] == "Delete").then_some(Self { now, afterward })
    }
}
