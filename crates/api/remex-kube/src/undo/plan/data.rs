//! Keeps an undo from destroying data on the side.
//!
//! A claim, a volume, a namespace or a definition is deleted only if the user has written its kind. This also covers what
//! Kubernetes would delete because of a row: such an object gets a row of its own, or its cause is left out.

use std::collections::BTreeMap;
use std::ops::Range;

use remex_model::Error;
use remex_ops::compute;
use serde_json::Value;

use super::{Planner, Sides};
use crate::undo::Change;
use crate::undo::facts::Role;
use crate::{ObjectId, Resource};

impl Planner<'_> {
    pub(super) async fn protect_data(&mut self) -> Result<(), Error> {
        for change in Vec::from_iter(self.changes.values().cloned()) {
            if let Some(reason) = self.find_danger(&change).await? {
                self.leave_out_because(&change.id, reason);
            } else if change.role() == Role::StatefulSet {
                self.add_released_claims(change).await?;
            }
        }
        self.add_collected().await
    }

    async fn find_danger(&mut self, change: &Change) -> Result<Option<&'static str>, Error> {
        let version = change.version();
        if change.ends_object() && change.role().holds_data() && !self.is_kind_requested(&change.id)
        {
            return Ok(Some(
                "its deletion could destroy data, and you have not selected it by its kind or name; --except accepts this",
            ));
        }
        // Secrets and ConfigMaps rarely have finalizers, and the undo of a Helm upgrade must delete its record.
        let is_passive = matches!(change.role(), Role::Secret | Role::ConfigMap);
        if change.ends_object() && !version.is_readable() && !is_passive {
            return Ok(Some(
                "Remex cannot see the finalizers and the dependents of an encrypted object",
            ));
        }
        if change.role() != Role::Volume || change.ends_object() || !version.is_erased_with_claim {
            return Ok(None);
        }
        // The only reference of a volume is its claim.
        let Some(reference) = version.references.first() else { return Ok(None) };
        let claim = match self.changes.get(&reference.target) {
            Some(planned) => planned.earlier.clone(),
            None => self.current.get_alive(&reference.target).await?,
        };
        let is_released =
            version.binding.is_some() && claim.is_none_or(|claim| claim.uid != version.binding);
        Ok(is_released.then_some("it would have the reclaim policy Delete without its claim, so Kubernetes would erase it"))
    }

    /// A StatefulSet can have a policy that deletes the claims of the replicas that it loses.
    async fn add_released_claims(&mut self, change: Change) -> Result<(), Error> {
        let Some(current) = change.current.clone() else { return Ok(()) };
        let Some(replicas) = compute(move || Replicas::if_claims_follow(&change)).await? else {
            return Ok(());
        };
        let claims = Resource::new("", "persistentvolumeclaims");
        for claim in self.current.all(claims, current.id.namespace.clone()).await? {
            let Some(number) = current.replica_of_claim(&claim.id) else { continue };
            if replicas.now.contains(&number) && !replicas.afterward.contains(&number) {
                self.add_consequence(&current.id, &claim.id).await?;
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
        if neighbors.is_partly_denied || !neighbors.compacted.is_empty() {
            for id in causes.values().filter(|id| id.resource.is_custom()) {
                self.leave_out_because(
                    id,
                    "not all objects are readable that Kubernetes might delete with it",
                );
            }
        }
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
            if !sketch.is_derived {
                self.add_consequence(&cause, &sketch.id).await?;
            }
            causes.extend(sketch.identity.clone().map(|identity| (identity, cause)));
        }
        Ok(())
    }

    /// Lists the deletion of an object that Kubernetes would delete because of the row `cause`, or leaves that row out.
    async fn add_consequence(&mut self, cause: &ObjectId, id: &ObjectId) -> Result<(), Error> {
        let Some(current) = self.current.get_alive(id).await? else { return Ok(()) };
        let is_protected = current.role().holds_data() && !self.is_kind_requested(id);
        // What a person has added since an undo is no part of its way back.
        let is_new_work = !self.goal.reversed.is_empty()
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
        let now = numbers(&change.current.as_ref()?.json());
        (wanted["spec"]["persistentVolumeClaimRetentionPolicy"][event] == "Delete")
            .then_some(Self { now, afterward })
    }
}
