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

use super::danger::{CLAIM_POLICY, HOLDS_CLAIM};
use super::{Planner, Sides};
use crate::undo::facts::{Role, sibling};
use crate::undo::read::survey::Survey;
use crate::undo::warnings::Warning;
use crate::undo::{Action, Change};
use crate::{ObjectId, Resource};

impl Planner<'_> {
    pub(super) async fn protect_data(&mut self) -> Result<(), Error> {
        self.leave_out_opposed_by_autoscalers().await?;
        for change in Vec::from_iter(self.changes.values().cloned()) {
            if let Some(reason) = self.find_danger(&change).await? {
                self.leave_out_because(&change.id, reason);
            } else if change.role() == Role::StatefulSet {
                self.add_released_claims(change).await?;
            }
        }
        self.keep_pods_with_claims().await?;
        self.add_collected().await?;
        self.add_released_volumes().await
    }

    /// Any change of a workload can replace its Pods, whose names begin with its own. They take along the claims that they own.
    async fn keep_pods_with_claims(&mut self) -> Result<(), Error> {
        let mut by_namespace = BTreeMap::<_, Vec<ObjectId>>::new();
        for change in self.rows(|it| it.role().is_workload() && it.action() == Action::Change) {
            by_namespace.entry(change.id.namespace.clone()).or_default().push(change.id);
        }
        let extends = |name: &str, start: &str| {
            name.strip_prefix(start).is_some_and(|rest| rest.starts_with('-'))
        };
        for (namespace, workloads) in by_namespace {
            for claim in self.current.all(Resource::claims(), namespace).await? {
                let Some(pod) = claim.owners.iter().find(|owner| owner.kind == "Pod") else {
                    continue;
                };
                let is_ephemeral =
                    claim.controller().is_some() && extends(&claim.id.name, &pod.name);
                if is_ephemeral || self.changes.contains_key(&claim.id) {
                    continue;
                }
                for workload in workloads.iter().filter(|it| extends(&pod.name, &it.name)) {
                    self.leave_out_because(
                        workload,
                        format!("it could end the Pod that owns {}", claim.id),
                    );
                }
            }
        }
        Ok(())
    }

    /// A volume with the reclaim policy `Delete` follows its claim.
    async fn add_released_volumes(&mut self) -> Result<(), Error> {
        let deleted = self.rows(|change| change.role() == Role::Claim && change.ends_object());
        for claim in deleted.into_iter().filter_map(|change| change.current) {
            for id in claim.attachments() {
                let Some(volume) = self.current.get(&id).await? else { continue };
                if volume.is_erased_with_claim || !volume.is_readable() {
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
        for claim in self.current.all(Resource::claims(), set.id.namespace.clone()).await? {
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
        if !self.changes.values().any(Change::ends_object) {
            return Ok(());
        }
        let neighbors = self.neighbors().await?;
        // Each object that disappears, with the row that is the cause.
        let mut causes = BTreeMap::new();
        for change in self.changes.values().filter(|change| change.ends_object()) {
            let identity =
                change.version().identity.as_ref().or(neighbors.passive_owners.get(&change.id));
            causes.extend(identity.map(|identity| (identity.clone(), change.id.clone())));
        }
        if !neighbors.denied.is_empty()
            && let Some(id) = causes.values().next()
        {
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
            } else if Role::of(&sketch.id.resource) == Role::Pod
                && self.holds_terminating_claim(&sketch.id).await?
            {
                self.leave_out_because(&cause, HOLDS_CLAIM);
            } else if !sketch.is_derived {
                self.add_consequence(&cause, &sketch.id).await?;
            }
            causes.extend(sketch.identity.clone().map(|identity| (identity, cause)));
        }
        Ok(())
    }

    /// Leaves out the deletion of a likely owner if its dependents cannot all be seen.
    fn keep_owners_of_unseen(&mut self, neighbors: &Survey) {
        let has_unread_kinds = !neighbors.denied.is_empty() || !neighbors.compacted.is_empty();
        let mut encrypted = Vec::from_iter(&neighbors.sketches);
        encrypted.retain(|it| {
            !it.is_readable && it.release.is_none() && !self.changes.contains_key(&it.id)
        });
        let deleted =
            self.rows(|change| change.version().may_own_secrets() && change.ends_object());
        for owner in deleted.into_iter().filter_map(|change| change.current) {
            let mut newer = encrypted.iter().filter(|it| it.created > owner.record.create_revision);
            if let Some(object) = newer
                .find(|it| owner.id.namespace.is_none() || it.id.namespace == owner.id.namespace)
            {
                self.leave_out_because(
                    &owner.id,
                    format!("Kubernetes might delete the encrypted {} with it", object.id),
                );
            } else if owner.id.resource.is_custom() && has_unread_kinds {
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
                if self.goal.is_kind_requested(used) || self.goal.reversed.contains_key(used) {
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
        let is_protected = current.is_precious && !self.goal.is_kind_requested(id);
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
            self.add(id, Some(format!("part of {cause}")), Sides::deletion(current));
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
