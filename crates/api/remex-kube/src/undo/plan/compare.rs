//! Compares the two versions of one object, and decides between a change, no change and leaving it out.
//!
//! An *entry* is the revision of `remex kube log` that the undo takes back, if the user has named one. Kubernetes creates an
//! *automatic* object again by itself, and a built-in controller makes a *derived* one from its owner. An object is *named* if the
//! user has written its name.

use std::sync::Arc;

use remex_model::{Error, ErrorCode};
use remex_ops::compute;
use serde_json::Value;

use super::{LeftOut, Obstacle, Planner, Sides, describe_taken_name};
use crate::undo::facts::automatic::{self, Settings};
use crate::undo::facts::{Role, Version};
use crate::undo::warnings::{GUIDE, Warning};
use crate::{ObjectId, Resource};

impl Planner<'_> {
    /// Adds the change of an object if it differs. `reason` is set if the user has not selected the object.
    pub(super) async fn compare(
        &mut self,
        id: &ObjectId,
        reason: Option<String>,
    ) -> Result<(), Error> {
        if self.changes.contains_key(id) || self.is_excluded(id) {
            return Ok(());
        }
        let sides = match self.goal.entry {
            Some(entry) if reason.is_none() => self.revert_entry(id, entry).await?,
            // What the undo adds for the objects of an entry is deleted, so it has no later changes.
            _ => Some(self.read(id).await?),
        };
        let Some(mut sides) = sides else { return Ok(()) };
        // A user who only wants an object back keeps what was done during its deletion, such as the policy `Retain` for a volume.
        let is_only_wanted_back =
            self.goal.entry.is_some() || self.goal.options.restores_only || reason.is_some();
        if is_only_wanted_back
            && let (Some(current), Some(earlier)) = (sides.current.clone(), sides.earlier.clone())
            && current.is_deleting
            && current.is_same_object(&earlier)
            && let Some(revived) = compute(move || without_deletion(&current, &earlier)).await?
        {
            sides.earlier = Some(Arc::new(revived));
        }
        if let Some(earlier) = &sides.earlier
            && earlier.is_deleting
            && self.earlier.skips_deletions
        {
            return self.refuse_always_deleting(id);
        }
        let is_needed = match (&sides.current, &sides.earlier) {
            (None, None) => false,
            (None, Some(_)) => true,
            (Some(current), None) => self.may_delete(current).await?,
            (Some(current), Some(earlier)) if !self.counts_as_same(current, earlier) => {
                return self.compare_with_newer_object(current, earlier).await;
            }
            (Some(current), Some(earlier)) => self.may_change(current, earlier).await?,
        };
        // The undo adds objects of the whole cluster, such as volumes, but never those of another namespace.
        let namespace = &self.goal.requested.namespace;
        let is_elsewhere =
            namespace.is_some() && id.namespace.is_some() && *namespace != id.namespace;
        let has_global_kind = self.goal.requested.parts.iter().any(|part| !part.is_namespaced);
        if is_needed && is_elsewhere && !has_global_kind {
            self.leave_out_because(
                id,
                "it is in another namespace, which needs an undo of its own",
            );
        } else if is_needed {
            self.add(id, reason, sides);
        }
        Ok(())
    }

    /// Handles an object whose history has no version from before its deletion began. The undo fails for a namespace, a
    /// CustomResourceDefinition or a named object, and leaves out any other.
    fn refuse_always_deleting(&mut self, id: &ObjectId) -> Result<(), Error> {
        if Role::of(&id.resource).is_container() || self.is_named(id) {
            let detail = format!("{id} is being deleted in all its stored versions");
            return Err(Error::new(ErrorCode::Compacted, detail));
        }
        self.leave_out_because(id, "all stored versions have a deletionTimestamp");
        Ok(())
    }

    /// Returns whether the undo treats two versions as one object, and not as two objects with the same name.
    fn counts_as_same(&self, current: &Version, earlier: &Version) -> bool {
        // `kubectl apply` knows objects only by their names. But it cannot give a claim another volume.
        let is_name_enough = self.goal.options.is_for_kubectl
            && current.role() != Role::Claim
            && !current.replaces(earlier);
        is_name_enough || current.is_same_object(earlier)
    }

    /// Decides about an object that did not exist yet.
    async fn may_delete(&mut self, current: &Version) -> Result<bool, Error> {
        if self.goal.options.restores_only {
            return Ok(false);
        }
        if !current.is_automatic || self.is_named(&current.id) {
            return Ok(true);
        }
        // Kubernetes would only create it again, unless its namespace goes too.
        let Some(namespace) = current.id.namespace.as_ref().map(ObjectId::namespace) else {
            return Ok(false);
        };
        Ok(self.goal.is_kind_requested(&namespace)
            && !self.is_excluded(&namespace)
            && self.earlier.get(&namespace).await?.is_none())
    }

    /// Decides about an object that exists at both moments.
    async fn may_change(
        &mut self,
        current: &Arc<Version>,
        earlier: &Arc<Version>,
    ) -> Result<bool, Error> {
        let id = &current.id;
        if current.has_content_of(earlier) {
            return Ok(false);
        }
        if self.goal.options.restores_only
            && !current.is_readable()
            && self.may_be_deleting(id).await?
        {
            self.leave_out_because(id, "it is encrypted and may be in deletion; undo it by its name, without --only-deleted");
            return Ok(false);
        }
        // Kubernetes keeps a maintained object up to date, so the undo would write old addresses or certificates into it.
        if !current.is_deleting && (self.goal.options.restores_only || automatic::is_maintained(id))
        {
            return Ok(false);
        }
        // Since the earlier moment, a Pod has got its node, a claim its volume, or a volume its claim.
        if current.binding.is_some() && earlier.binding.is_none() {
            if !current.is_derived() {
                self.leave_out_because(id, "the binding to a node, volume or claim would be lost");
            }
            return Ok(false);
        }
        if matches!(current.role(), Role::Claim | Role::Volume | Role::Node) {
            let versions = [Arc::clone(current), Arc::clone(earlier)];
            if let Some(reason) = compute(move || find_one_way_change(&versions)).await? {
                self.leave_out_because(id, reason);
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether the user or a terminating namespace suggests that the change of an object is its `deletionTimestamp`.
    async fn may_be_deleting(&mut self, id: &ObjectId) -> Result<bool, Error> {
        if self.is_named(id) {
            return Ok(true);
        }
        let Some(name) = &id.namespace else {
            return Ok(true);
        };
        Ok(self.current.get(&ObjectId::namespace(name)).await?.is_some_and(|it| it.is_deleting))
    }

    /// Decides about an object whose name belongs to another object now.
    async fn compare_with_newer_object(
        &mut self,
        newer: &Arc<Version>,
        earlier: &Arc<Version>,
    ) -> Result<(), Error> {
        let id = &newer.id;
        if newer.is_automatic {
            return self.carry_over_settings(newer, earlier).await;
        }
        // Deleting and creating it is the only way to change an immutable object, so the user regards that as a change.
        if (newer.is_immutable || earlier.is_immutable) && !self.goal.options.restores_only {
            let [new, old] = [Arc::clone(newer), Arc::clone(earlier)];
            if let Some(changed) = compute(move || with_identity_of(&new, &old)).await? {
                if !changed.has_content_of(newer) {
                    self.add(id, None, Sides::update(newer, changed));
                }
                return Ok(());
            }
        }
        let is_named = self.is_named(id);
        // `replaces` means that Kubernetes, and not a person, has created the newer object.
        if newer.replaces(earlier) && !is_named {
            if newer.is_derived() || newer.role().follows_service() {
                self.leave_out_silently(id);
            } else {
                self.leave_out(LeftOut::new(
                    id,
                    "a controller has created a replacement",
                    Obstacle::Replaced,
                ));
            }
        } else if !is_named && self.is_claim_of_running_set(id).await? {
            let reason = format!(
                "its StatefulSet has created a new claim without the earlier data; see {GUIDE}#a-claim-was-replaced"
            );
            self.leave_out(LeftOut::new(id, reason, Obstacle::Replaced));
        } else {
            let reason = describe_taken_name(id);
            // With `--only-deleted`, the user wants existing objects to stay.
            let is_conflict = is_named || !self.goal.options.restores_only;
            let obstacle = if is_conflict { Obstacle::Conflict } else { Obstacle::Replaced };
            self.leave_out(LeftOut::new(id, reason, obstacle));
        }
        Ok(())
    }

    /// Keeps the automatic object `newer`, gives it the user's settings from `earlier`, and warns of those that cannot be copied.
    async fn carry_over_settings(
        &mut self,
        newer: &Arc<Version>,
        earlier: &Arc<Version>,
    ) -> Result<(), Error> {
        let [new, old] = [Arc::clone(newer), Arc::clone(earlier)];
        let settings = compute(move || Settings::carry_over(&new, &old)).await?;
        let is_wanted = self.is_named(&newer.id) || newer.role() == Role::Node;
        if is_wanted && !settings.lost.is_empty() && settings.completed.is_none() {
            self.leave_out_because(&newer.id, "its earlier settings cannot be copied");
        }
        if !settings.lost.is_empty() {
            self.warnings.add(Warning::LostSettings(settings.lost), &newer.id);
        }
        if let Some(completed) = settings.completed {
            let reason = "Kubernetes has created it again, without your settings".to_owned();
            self.add(&newer.id, Some(reason), Sides::update(newer, completed));
        }
        Ok(())
    }

    /// Returns whether the name of a claim fits a `volumeClaimTemplate` of a current StatefulSet.
    async fn is_claim_of_running_set(&mut self, id: &ObjectId) -> Result<bool, Error> {
        if Role::of(&id.resource) != Role::Claim {
            return Ok(false);
        }
        let sets =
            self.current.all(Resource::new("apps", "statefulsets"), id.namespace.clone()).await?;
        Ok(sets.iter().any(|set| set.replica_of_claim(id).is_some()))
    }
}

/// Returns `current` with the earlier values of the fields that Kubernetes changes during a deletion.
fn without_deletion(current: &Version, earlier: &Version) -> Option<Version> {
    const FIELDS: &[&[&str]] = &[
        &["metadata", "deletionTimestamp"],
        &["metadata", "deletionGracePeriodSeconds"],
        &["metadata", "finalizers"],
        &["metadata", "ownerReferences"],
        &["metadata", "generation"],
        &["spec", "finalizers"],
        &["status"],
    ];
    Some(earlier.with_bytes(current.bytes_with(FIELDS, earlier)?))
}

/// Returns `earlier` as a version of the object that has its name now.
fn with_identity_of(newer: &Version, earlier: &Version) -> Option<Version> {
    const FIELDS: &[&[&str]] = &[&["metadata", "uid"], &["metadata", "creationTimestamp"]];
    Some(earlier.with_bytes(earlier.bytes_with(FIELDS, newer)?))
}

/// Returns why Kubernetes could not follow a change, for the fields that the API server lets move in only one direction.
fn find_one_way_change([current, earlier]: &[Arc<Version>; 2]) -> Option<&'static str> {
    let now = current.json();
    let then = earlier.json();
    let differs = |pointer| now.pointer(pointer) != then.pointer(pointer);
    let is_lost = |pointer| now.pointer(pointer).is_some_and(Value::is_string) && differs(pointer);
    // A claim that has only asked for more space may ask for less again, which is the way out of a failed expansion.
    let has_grown = match current.role() {
        Role::Claim => {
            differs("/spec/resources/requests/storage") && differs("/status/capacity/storage")
        }
        _ => differs("/spec/capacity/storage"),
    };
    if has_grown {
        return Some("the volume has grown since, and cannot shrink");
    }
    if is_lost("/spec/podCIDR") || is_lost("/spec/providerID") {
        return Some("the Node would lose its podCIDR or its providerID");
    }
    None
}
