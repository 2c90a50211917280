//! Finds the rows that could destroy data by themselves. Each `find_` function returns the reason for leaving a row out.

use std::collections::BTreeSet;
use std::sync::Arc;

use remex_model::Error;
use remex_ops::compute;
use serde_json::Value;

use super::{Planner, Sides};
use crate::undo::facts::{Role, Version, items};
use crate::undo::{Action, Change};
use crate::{ObjectId, Release, Resource};

pub(super) const CLAIM_POLICY: &str = "persistentVolumeClaimRetentionPolicy";

pub(super) const HOLDS_CLAIM: &str =
    "it could end the last Pod that keeps a terminating claim from being erased";

/// The fields that limit how long Jobs and Pods run, and stay afterward.
const LIFETIMES: [&str; 4] = [
    "/spec/activeDeadlineSeconds",
    "/spec/ttlSecondsAfterFinished",
    "/spec/successfulJobsHistoryLimit",
    "/spec/failedJobsHistoryLimit",
];

impl Planner<'_> {
    pub(super) async fn find_danger(
        &mut self,
        change: &Change,
    ) -> Result<Option<&'static str>, Error> {
        let version = change.version();
        if change.ends_object() && version.is_precious && !self.goal.is_kind_requested(&change.id) {
            return Ok(Some(
                "its deletion could destroy data, and you have not selected it by its kind or name",
            ));
        }
        // Other kinds rarely own claims, so for them the word of the user suffices, as it would for `kubectl`.
        let may_own_claims = change.role().is_workload()
            || !(self.goal.is_kind_requested(&change.id) || change.role().follows_service());
        if change.ends_object() && may_own_claims {
            let namespace = change.id.namespace.as_deref();
            let claims = self.current.registry.range_of(&Resource::claims(), namespace);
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
        if let Some(current) = change.current.clone()
            && let Some(wanted) = change.earlier.clone()
            && !current.is_deleting
        {
            let is_requested = self.goal.is_kind_requested(&change.id);
            if let Some(reason) =
                compute(move || find_loss(&current, &wanted, is_requested)).await?
            {
                return Ok(Some(reason));
            }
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
        let has_pods = change.role().is_workload() || change.role() == Role::Pod;
        if has_pods && self.holds_terminating_claim(&change.id).await? {
            return Ok(Some(HOLDS_CLAIM));
        }
        if change.role() != Role::Autoscaler || change.ends_object() {
            return Ok(None);
        }
        for id in change.version().references.iter().map(|it| &it.target) {
            if self.holds_terminating_claim(id).await? {
                return Ok(Some(HOLDS_CLAIM));
            }
            // A StatefulSet that returns with its autoscaler has the size that the autoscaler has chosen.
            let returns_too =
                change.action() == Action::Restore && self.current.get_alive(id).await?.is_none();
            let Some(target) = self.afterward(id).await? else { continue };
            let scaler = Arc::clone(change.version());
            let may_lose_claims = move || loses_claims_at(&target, &scaler, "minReplicas");
            if !returns_too && compute(may_lose_claims).await? {
                return Ok(Some("it could scale down a StatefulSet that then deletes claims"));
            }
        }
        Ok(None)
    }

    /// Leaves out the workloads whose replicas an autoscaler would change as soon as they are written.
    pub(super) async fn leave_out_opposed_by_autoscalers(&mut self) -> Result<(), Error> {
        let workloads = self.rows(may_be_opposed);
        for namespace in BTreeSet::from_iter(workloads.into_iter().map(|it| it.id.namespace)) {
            let resource = Resource::new("autoscaling", "horizontalpodautoscalers");
            for current in self.current.all(resource, namespace).await? {
                let Some(scaler) = self.afterward(&current.id).await? else { continue };
                let target = scaler.references.first().and_then(|it| self.changes.get(&it.target));
                let Some(target) = target.cloned().filter(may_be_opposed) else { continue };
                let id = target.id.clone();
                if let Some(reason) = compute(move || find_opposition(&target, &scaler)).await? {
                    self.leave_out_because(&id, reason);
                }
            }
        }
        Ok(())
    }

    /// Returns whether an object uses a terminating claim that is not in the list.
    pub(super) async fn holds_terminating_claim(&mut self, id: &ObjectId) -> Result<bool, Error> {
        let Some(user) = self.current.get_alive(id).await? else { return Ok(false) };
        for id in self.current.used_by(&user).await? {
            if Role::of(&id.resource) != Role::Claim || self.changes.contains_key(&id) {
                continue;
            }
            if self.current.get(&id).await?.is_some_and(|claim| claim.is_deleting) {
                return Ok(true);
            }
        }
        Ok(false)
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

fn may_be_opposed(change: &Change) -> bool {
    // A Deployment that returns has no claims to lose and no replicas to change, so a whole namespace needs no search.
    let is_existing_deployment = change.role() == Role::Deployment && change.current.is_some();
    (is_existing_deployment || change.role() == Role::StatefulSet) && !change.ends_object()
}

fn find_opposition(change: &Change, scaler: &Version) -> Option<&'static str> {
    if loses_claims_at(change.version(), scaler, "maxReplicas") {
        return Some("its autoscaler would scale it down, and it would then delete claims");
    }
    let wanted = replicas(change.version(), "replicas");
    let is_scaled = change.current.as_ref().is_some_and(|now| replicas(now, "replicas") != wanted);
    let allowed = replicas(scaler, "minReplicas")..=replicas(scaler, "maxReplicas");
    // An autoscaler ignores a workload with zero replicas.
    let is_opposed = is_scaled && wanted > 0 && !allowed.contains(&wanted);
    is_opposed.then_some("its autoscaler does not allow the earlier number of replicas")
}

/// Returns whether a StatefulSet deletes claims if it shrinks to this bound of its autoscaler.
fn loses_claims_at(set: &Version, scaler: &Version, bound: &str) -> bool {
    let shrinks = replicas(scaler, bound) < replicas(set, "replicas");
    shrinks && set.json()["spec"][CLAIM_POLICY]["whenScaled"] == "Delete"
}

fn replicas(version: &Version, field: &str) -> u64 {
    version.json()["spec"][field].as_u64().unwrap_or(1)
}

/// Finds what an existing object would lose with other content. `is_requested` says whether the user has written its kind.
fn find_loss(current: &Version, wanted: &Version, is_requested: bool) -> Option<&'static str> {
    for owner in &wanted.owners {
        let is_new = current.owners.iter().all(|it| it.identity != owner.identity);
        let ends_by_itself = matches!(owner.kind.as_str(), "Job" | "Pod");
        if is_new && ends_by_itself && current.role() != Role::Pod {
            return Some("it would belong to a Job or a Pod, and be deleted when that ends");
        }
        // Any owner further up may be about to end.
        if is_new && current.is_precious && !is_requested {
            return Some(
                "it would be deleted with an owner again, and you have not selected it by its kind or name",
            );
        }
    }
    let is_lowered = |pointer: &&str| {
        let limit = |version: &Version| {
            version.json().pointer(pointer).and_then(Value::as_u64).unwrap_or(u64::MAX)
        };
        limit(wanted) < limit(current)
    };
    match current.role() {
        Role::Job | Role::CronJob | Role::Pod if LIFETIMES.iter().any(is_lowered) => {
            Some("Jobs or Pods would end sooner, with all that they own")
        }
        Role::Node if gains_evicting_taint(&current.json(), &wanted.json()) => {
            Some("its taint NoExecute would delete running Pods, with all that they own")
        }
        Role::Volume
            if !is_requested && wanted.is_erased_with_claim && !current.is_erased_with_claim =>
        {
            Some(
                "it would be erased with its claim again, and you have not selected it by its kind or name",
            )
        }
        Role::Definition if !is_requested && narrows_schema(&current.json(), &wanted.json()) => {
            Some(
                "its resources would lose fields, and you have not selected it by its kind or name",
            )
        }
        _ => None,
    }
}

fn gains_evicting_taint(current: &Value, wanted: &Value) -> bool {
    let is_new = |taint: &Value| items(&current["spec"]["taints"]).all(|it| it != taint);
    items(&wanted["spec"]["taints"]).any(|taint| taint["effect"] == "NoExecute" && is_new(taint))
}

/// Compares the versions that two definitions have in common.
fn narrows_schema(current: &Value, wanted: &Value) -> bool {
    for version in items(&current["spec"]["versions"]) {
        let same = items(&wanted["spec"]["versions"]).find(|it| it["name"] == version["name"]);
        let Some(same) = same else { continue };
        if drops_field(&version["schema"]["openAPIV3Schema"], &same["schema"]["openAPIV3Schema"]) {
            return true;
        }
    }
    false
}

/// Returns whether the API server keeps a field under the first schema, and may drop it under the second.
fn drops_field(current: &Value, wanted: &Value) -> bool {
    const KEEPS_ALL: &str = "x-kubernetes-preserve-unknown-fields";
    if current.is_null() {
        return false;
    }
    if wanted.is_null() || (current[KEEPS_ALL] == true && wanted[KEEPS_ALL] != true) {
        return true;
    }
    let mut properties = current["properties"].as_object().into_iter().flatten();
    properties.any(|(name, schema)| drops_field(schema, &wanted["properties"][name]))
        || ["items", "additionalProperties"]
            .iter()
            .any(|name| drops_field(&current[name], &wanted[name]))
}
