//! Adds the objects without which a written object would be deleted again, or would not work.
//!
//! These *needs* are of four kinds:
//! - its *containers*, which are its namespace and its CustomResourceDefinition;
//! - its *attachments*, whose *holder* it is: the volume of a claim, or the addresses and hand-written Endpoints of a Service;
//! - its owners;
//! - the objects that it uses, such as the Secrets of its Pods.
//!
//! A *derived* object is made from its owner by a built-in controller. An object is *named* if the user has written its name.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use remex_model::{Error, ErrorCode};

use super::{LeftOut, Obstacle, Planner, Sides, describe_taken_name};
use crate::ObjectId;
use crate::undo::Change;
use crate::undo::facts::{Role, Version, containers};
use crate::undo::read::unless;
use crate::undo::warnings::Warning;

/// The state of an object that another one needs.
enum Need {
    /// It exists, and the plan does not restore it. It can be a newer object with the same name.
    Exists(Arc<Version>),
    /// The plan writes it.
    Planned,
    /// It existed, but is excepted or left out.
    Excluded,
    /// It did not exist at the earlier moment either, or no longer does in the history.
    Absent,
}

impl Planner<'_> {
    /// An interrupted undo can have written an object without what it needs. The object then has no change any more.
    pub(super) async fn complete_interrupted_undo(
        &mut self,
        selected: impl Iterator<Item = &ObjectId>,
    ) -> Result<(), Error> {
        for id in selected {
            if self.is_excluded(id) {
                continue;
            }
            let Sides { current: Some(_), earlier: Some(earlier) } = self.read(id).await? else {
                continue;
            };
            // Only the containers and the volume of a claim are written after the object that needs them.
            self.add_containers(&earlier).await?;
            if earlier.role() == Role::Claim {
                self.add_attachments(&earlier).await?;
            }
            // A StatefulSet that was scaled down and up again has no change either, but may have lost its claims.
            if earlier.role() == Role::StatefulSet {
                for used in unless(ErrorCode::Compacted, self.earlier.used_by(&earlier).await)?
                    .unwrap_or_default()
                {
                    if Role::of(&used.resource) == Role::Claim
                        && let Some(claim) = self.current.get_alive(&used).await?
                    {
                        self.check_claim(&claim, &earlier).await?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Adds the needs of a changed object. For a Service, it also deletes the attachments that the change gives up.
    pub(super) async fn add_needs(&mut self, id: &ObjectId) -> Result<(), Error> {
        let Some(Change { current, earlier, .. }) = self.changes.get(id).cloned() else {
            return Ok(());
        };
        if let Some(earlier) = &earlier {
            self.add_containers(earlier).await?;
            self.add_attachments(earlier).await?;
            self.add_owners(earlier).await?;
            self.add_used(earlier).await?;
        }
        match current {
            // If it has finalizers, the API server releases them at the end of its deletion.
            Some(service)
                if service.role() == Role::Service
                    && (earlier.is_some() || !service.needs_cleanup) =>
            {
                self.release_attachments(&service, earlier.as_deref()).await
            }
            _ => Ok(()),
        }
    }

    /// Leaves out the rows of a finished list whose owner or container has existed at the earlier moment, but is gone now.
    pub(super) async fn leave_out_with_lost_needs(&mut self, list: &[Change]) -> Result<(), Error> {
        let listed = BTreeSet::from_iter(list.iter().map(|change| &change.id));
        let rows = list.iter().filter(|change| !change.is_replaceable && !change.is_doomed);
        for version in rows.filter_map(|change| change.earlier.as_ref()) {
            let mut needed = Vec::new();
            for id in containers(&version.id) {
                needed.extend(self.earlier.get(&id).await?);
            }
            for reference in &version.owners {
                needed.extend(self.earlier.owner(&version.id, reference, self.earlier.at).await?);
            }
            for need in needed.iter().filter(|need| !need.is_deleting && !listed.contains(&need.id))
            {
                if self.current.get_alive(&need.id).await?.is_none_or(|now| now.uid != need.uid) {
                    self.leave_out_because(&version.id, format!("{} was deleted", need.id));
                }
            }
        }
        Ok(())
    }

    /// Restores an object for another one, unless it exists.
    async fn require(&mut self, id: &ObjectId, by: &Version) -> Result<Need, Error> {
        if self.changes.get(id).is_some_and(|change| change.earlier.is_some()) {
            return Ok(Need::Planned);
        }
        if let Some(existing) = self.current.get_alive(id).await? {
            return Ok(Need::Exists(existing));
        }
        if !self.earlier.reaches(id, by.at).await? {
            return Ok(Need::Excluded);
        }
        if self.earlier.get_at(id, by.at).await?.is_none() {
            return Ok(Need::Absent);
        }
        self.compare(id, Some(format!("needed by {}", by.id))).await?;
        Ok(if self.changes.contains_key(id) { Need::Planned } else { Need::Excluded })
    }

    /// Leaves out an object because `missing` does not come back. A derived one gets no warning, unless it is named.
    fn leave_out_without(&mut self, version: &Version, missing: impl Display) {
        if version.is_derived() && !self.is_named(&version.id) {
            self.leave_out_silently(&version.id);
        } else {
            self.leave_out_because(&version.id, format!("{missing} does not come back"));
        }
    }

    async fn add_containers(&mut self, version: &Version) -> Result<(), Error> {
        for id in containers(&version.id) {
            if matches!(self.require(&id, version).await?, Need::Excluded)
                && self.changes.contains_key(&version.id)
            {
                self.leave_out_without(version, &id);
            }
        }
        Ok(())
    }

    /// Restores the attachments of an object. A claim is left out if its volume is excluded, or belongs to another claim now.
    async fn add_attachments(&mut self, version: &Version) -> Result<(), Error> {
        for id in version.attachments() {
            let need = self.require(&id, version).await?;
            // While the Service had a selector, a controller has overwritten its hand-written Endpoints.
            let current = self.current.get(&version.id).await?;
            if Role::of(&id.resource) == Role::Endpoints
                && current.is_some_and(|it| it.selector.is_some())
            {
                self.compare(&id, Some(format!("needed by {}", version.id))).await?;
            }
            if let Some(change) = self.changes.get_mut(&id) {
                change.holder = Some(version.id.clone());
            }
            if version.role() != Role::Claim || !self.changes.contains_key(&version.id) {
                continue;
            }
            match need {
                // The `binding` of a volume is the UID of its claim.
                Need::Exists(volume)
                    if volume.binding.is_some() && volume.binding != version.uid =>
                {
                    let reason = format!(
                        "{id} of {} has been taken by another claim",
                        version.id.describe()
                    );
                    self.leave_out_conflict(&version.id, reason);
                }
                Need::Exists(volume) if self.goal.options.is_for_kubectl => {
                    self.rebind(volume, version).await?
                }
                Need::Excluded => self.leave_out_without(version, &id),
                Need::Exists(_) | Need::Planned | Need::Absent => {}
            }
        }
        Ok(())
    }

    /// `kubectl` gives a deleted claim a new UID, so its volume needs a manifest without the old one.
    async fn rebind(&mut self, volume: Arc<Version>, claim: &Version) -> Result<(), Error> {
        let id = volume.id.clone();
        if self.current.get(&claim.id).await?.is_some() {
            return Ok(());
        }
        if self.is_excluded(&id) {
            self.leave_out_because(&claim.id, format!("{id} would not accept its new UID"));
            return Ok(());
        }
        self.warnings.add(Warning::Rebound, &id);
        let sides = Sides { current: Some(Arc::clone(&volume)), earlier: Some(volume) };
        self.add(&id, Some(format!("needed by {}", claim.id)), sides);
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
                // An object that exists with this owner is in no greater danger after its change.
                let existing = self.current.get_alive(id).await?;
                if !existing.is_some_and(|it| {
                    it.owners.iter().any(|owner| owner.identity == reference.identity)
                }) {
                    self.leave_out_without(version, format!("its owner {}", reference.name));
                }
                continue;
            };
            match self.require(&owner.id, version).await? {
                Need::Planned if self.comes_or_goes(&owner.id) => {
                    if let Some(change) = self.changes.get_mut(id) {
                        change.owners.push(owner.id.clone());
                    }
                }
                Need::Excluded | Need::Absent => self.leave_out_without(version, &owner.id),

                // The owner with this UID is gone, so an existing one only has its name.
                Need::Exists(_) | Need::Planned => {
                    // The user could not free the name of an owner that Kubernetes creates again.
                    let is_replaceable =
                        owner.is_automatic || (version.is_derived() && !self.is_named(id));
                    if is_replaceable || self.is_excluded(&owner.id) {
                        self.leave_out_without(version, &owner.id);
                    } else {
                        self.leave_out_conflict(id, describe_taken_name(&owner.id));
                    }
                }
            }
        }
        Ok(())
    }

    /// Restores the claims, configuration and accounts that the Pods of an object use.
    async fn add_used(&mut self, version: &Version) -> Result<(), Error> {
        if !self.changes.contains_key(&version.id) {
            return Ok(());
        }
        // An old ReplicaSet or a finished Job starts no Pod, and the owner of any other derived object has the same needs.
        let starts_no_pods =
            version.outcome.is_some() || (version.is_derived() && version.role() != Role::Pod);
        if starts_no_pods {
            return Ok(());
        }
        let Some(used) = unless(ErrorCode::Compacted, self.list_used(version).await)? else {
            self.leave_out_because(
                &version.id,
                "the history of its claims does not go back so far",
            );
            return Ok(());
        };
        for id in used {
            let is_claim = Role::of(&id.resource) == Role::Claim;
            match self.require(&id, version).await? {
                Need::Planned => {
                    if let Some(change) = self.changes.get_mut(&version.id) {
                        change.uses.push(id);
                    }
                }
                // The user has not asked for a start without the data, and a StatefulSet would create an empty claim.
                Need::Excluded if is_claim && !self.goal.selection.excepts(&id) => {
                    self.leave_out_without(version, &id)
                }
                Need::Excluded => self.warnings.add(Warning::Lacks(id.to_string()), &version.id),
                Need::Exists(claim) if is_claim => {
                    self.check_claim(&claim, version).await?;
                    // A StatefulSet gives the claim of a stopping replica to its Pod, with which it would disappear.
                    if version.role() != Role::Pod
                        && claim.owners.iter().any(|owner| owner.kind == "Pod")
                    {
                        self.compare(&id, Some(format!("needed by {}", version.id))).await?;
                    }
                }
                Need::Exists(secret) if secret.role() == Role::Secret => {
                    let earlier =
                        unless(ErrorCode::Compacted, self.earlier.get_at(&id, version.at).await)?
                            .flatten();
                    if earlier.is_some_and(|earlier| !earlier.is_same_object(&secret)) {
                        self.warnings
                            .add(Warning::Lacks(format!("the earlier value of {id}")), &version.id);
                    }
                }
                Need::Exists(_) | Need::Absent => {}
            }
        }
        Ok(())
    }

    /// An autoscaler starts replicas, so it needs the claims of its target.
    async fn list_used(&mut self, version: &Version) -> Result<Vec<ObjectId>, Error> {
        let mut used = self.earlier.used_by(version).await?;
        if version.role() == Role::Autoscaler
            && let Some(reference) = version.references.first()
            && self.afterward(&reference.target).await?.is_some()
            && let Some(target) = self.earlier.get_at(&reference.target, version.at).await?
        {
            let of_target = self.earlier.used_by(&target).await?;
            used.extend(of_target.into_iter().filter(|id| Role::of(&id.resource) == Role::Claim));
        }
        Ok(used)
    }

    /// A workload would run on a newer claim with the same name, which does not have its data.
    async fn check_claim(&mut self, claim: &Version, user: &Version) -> Result<(), Error> {
        if !self.earlier.reaches(&claim.id, user.at).await? {
            return Ok(());
        }
        let earlier = self.earlier.get_at(&claim.id, user.at).await?;
        if earlier.is_none_or(|earlier| earlier.is_same_object(claim)) {
            return Ok(());
        }
        self.warnings.add(Warning::Lacks(format!("the earlier data of {}", claim.id)), &user.id);
        if !self.is_excluded(&claim.id) {
            let reason = describe_taken_name(&claim.id);
            // If the undo writes the workload, the user must decide whether it may start without its data.
            let obstacle = if self.changes.contains_key(&user.id) {
                Obstacle::Conflict
            } else {
                Obstacle::Replaced
            };
            self.leave_out(LeftOut::new(&claim.id, reason, obstacle));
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
                // The `binding` of an `IPAddress` names the Service that has it now.
                Role::IpAddress => current.binding == Some(service.id.describe()),
                _ => earlier.is_none(),
            };
            if is_released && !kept.contains(&id) && !self.is_decided(&id) {
                let sides = Sides::deletion(current);
                self.add(&id, Some(format!("part of {}", service.id)), sides);
            }
        }
        Ok(())
    }
}
