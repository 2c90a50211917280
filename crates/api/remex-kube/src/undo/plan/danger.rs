//! Finds the rows that could destroy data by themselves. Each `find_` function returns the reason for leaving a row out.

use std::sync::Arc;

use remex_model::Error;
use remex_ops::compute;

use super::{Planner, Sides};
use crate::undo::facts::{Role, Version};
use crate::undo::{Action, Change};
use crate::{ObjectId, Release, Resource};

pub(super) const CLAIM_POLICY: &str = "persistentVolumeClaimRetentionPolicy";

impl Planner<'_> {
    pub(super) async fn find_danger(
        &mut self,
        change: &Change,
    ) -> Result<Option<&'static str>, Error> {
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
        for id in current.references.iter().map(|it| &it.target) {
            let is_unlisted_claim =
                Role::of(&id.resource) == Role::Claim && !self.changes.contains_key(id);
            let holds_claim = change.role().is_workload() && is_unlisted_claim;
            if holds_claim && self.current.get(id).await?.is_some_and(|claim| claim.is_deleting) {
                return Ok(Some("only its Pods keep a terminating claim from being erased"));
            }
            if change.role() == Role::Autoscaler
                && !change.ends_object()
                && let Some(target) = self.afterward(id).await?
                && compute(move || target.json()["spec"][CLAIM_POLICY]["whenScaled"] == "Delete")
                    .await?
            {
                return Ok(Some("it could scale down a StatefulSet that then deletes claims"));
            }
        }
        if change.role() != Role::Job {
            return Ok(None);
        }
        let Some(wanted) = change.earlier.clone() else {
            return Ok(None);
        };
        let lifetime = |job: &Version| {
            job.json()["spec"]["ttlSecondsAfterFinished"].as_u64().unwrap_or(u64::MAX)
        };
        let expires_sooner = compute(move || lifetime(&wanted) < lifetime(&current)).await?;
        Ok(expires_sooner.then_some("it would expire sooner, with all that it owns"))
    }

    /// Returns an object as it will be after the undo.
    pub(super) async fn afterward(&mut self, id: &ObjectId) -> Result<Option<Arc<Version>>, Error> {
        match self.changes.get(id) {
            Some(row) => Ok(row.earlier.clone()),
            None => self.current.get(id).await,
        }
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
        let claim = self.current.get_alive(&reference.target).await?;
        Ok(claim.is_some_and(|claim| claim.uid == volume.binding))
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
}
