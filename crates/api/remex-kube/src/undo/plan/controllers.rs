//! Drops the changes that the controllers make better than an undo can.
//!
//! A *derived* object is made from its owner by a built-in controller, such as a ReplicaSet. A *container* is a namespace or a
//! CustomResourceDefinition. An object *comes or goes* if the plan restores or deletes it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::{Error, ErrorCode};

use super::{LeftOut, Obstacle, Planner};
use crate::undo::facts::{Role, Version, automatic, containers, sibling};
use crate::undo::read::unless;
use crate::undo::{Action, Change};
use crate::{ObjectId, Resource};

/// An object that a controller makes from another one.
struct Derived {
    id: ObjectId,
    /// `None` if the plan does not change this other object.
    origin: Option<ObjectId>,
}

impl Planner<'_> {
    /// Drops the changes of Pods and similar objects whose owner stays. Its controller then replaces them gradually, whereas the
    /// undo would stop all running Pods at once.
    pub(super) async fn leave_to_controllers(&mut self) -> Result<(), Error> {
        let changes = Vec::from_iter(self.changes.values().cloned());
        let mut by_identity = BTreeMap::new();
        let mut with_stopping_pods = BTreeSet::new();
        for change in &changes {
            by_identity
                .extend(change.version().identity.as_ref().map(|identity| (identity, &change.id)));
            if self.is_stopping(change).await? {
                with_stopping_pods.extend(change.id.namespace.as_ref().map(ObjectId::namespace));
            }
        }
        // No controller works in a namespace that comes or goes, so the undo writes all its objects. The exception is a
        // namespace whose Pods are still stopping. These cannot return, so there the controllers must start all Pods anew.
        let is_rebuilt = |planner: &Self, container: &ObjectId| {
            planner.comes_or_goes(container) && !with_stopping_pods.contains(container)
        };
        let mut derived = Vec::new();
        for change in &changes {
            let id = change.id.clone();
            // Existing endpoints have the addresses of today's Pods, whatever happens to their namespace.
            let has_addresses = matches!(change.role(), Role::Endpoints | Role::EndpointSlice)
                && change.action() == Action::Change;
            let is_in_rebuilt = containers(&id).iter().any(|container| is_rebuilt(self, container));
            if self.is_kind_selected(&id) || (is_in_rebuilt && !has_addresses) {
                continue;
            }
            if change.version().is_derived() {
                let origin = change.version().controller().and_then(|owner| by_identity.get(owner));
                derived.push(Derived { id, origin: origin.map(|origin| (*origin).clone()) });
            } else if change.role() == Role::Endpoints
                && self.is_replaceable(change.version()).await?
            {
                // Endpoints name no owner, but a controller makes them from the Service with their name.
                derived.push(Derived { origin: Some(sibling(&id, "services")), id });
            }
        }
        // Dropping a ReplicaSet also drops its Pods, so this takes one pass for each level.
        let mut count_before = 0;
        while count_before != self.changes.len() {
            count_before = self.changes.len();
            for Derived { id, origin } in &derived {
                if !origin.as_ref().is_some_and(|origin| self.comes_or_goes(origin)) {
                    self.changes.remove(id);
                }
            }
        }
        Ok(())
    }

    /// Leaves out the Pods that would not run, and that would keep their controller from starting a working Pod.
    pub(super) async fn leave_out_pods_without_future(&mut self) -> Result<(), Error> {
        let pods =
            self.rows(|change| change.role() == Role::Pod && change.action() == Action::Restore);
        for change in pods {
            let pod = change.version();
            let is_stopping = self.is_stopping(&change).await?;
            let has_lost_node = self.has_lost_node(pod).await?;
            if pod.is_derived() && (is_stopping || has_lost_node) && !self.is_named(&pod.id) {
                self.leave_out_silently(&pod.id);
            } else if let Some(change) = self.changes.get_mut(&pod.id) {
                change.is_stopping = is_stopping;
            }
        }
        Ok(())
    }

    /// Returns whether a kubelet is stopping a Pod. It never cancels that, even if the `deletionTimestamp` disappears.
    async fn is_stopping(&mut self, change: &Change) -> Result<bool, Error> {
        if change.role() != Role::Pod || !change.cancels_deletion() {
            return Ok(false);
        }
        let Some(node) = change.current.as_deref().and_then(node_of) else { return Ok(false) };
        // Without its Node, no kubelet stops the Pod. If the Node cannot be read, the harmless assumption is that it exists.
        let found = self.read_node(&node).await?;
        Ok(found.is_none_or(|node| node.is_some()))
    }

    /// Returns whether the Node of a Pod has left the cluster. Kubernetes would delete such a Pod after a minute.
    pub(super) async fn has_lost_node(&mut self, pod: &Version) -> Result<bool, Error> {
        let Some(node) = node_of(pod) else { return Ok(false) };
        if !matches!(self.read_node(&node).await?, Some(None)) {
            return Ok(false);
        }
        // In a cluster without any Node, a Pod has no better place.
        Ok(unless(ErrorCode::Denied, self.current.has_any(&node.resource).await)? == Some(true))
    }

    /// Returns `None` if the caller may not read the Node, or if its short history has ended since the preview.
    /// `Some(None)` means that the Node does not exist.
    async fn read_node(&mut self, node: &ObjectId) -> Result<Option<Option<Arc<Version>>>, Error> {
        let permitted = unless(ErrorCode::Denied, self.current.get(node).await);
        Ok(unless(ErrorCode::Compacted, permitted)?.flatten())
    }

    /// A container is deleted only if the list has all its contents that Kubernetes has not made, because they disappear with it.
    pub(super) async fn keep_containers_with_contents(&mut self) -> Result<(), Error> {
        let deleted = self.rows(|change| change.role().is_container() && change.ends_object());
        for container in deleted {
            let contents = self.current.contents(&container.id).await?;
            let is_wanted = |object: &&Arc<Version>| {
                !object.is_derived() && !object.is_automatic && !object.role().follows_service()
            };
            if let Some(staying) = contents
                .iter()
                .filter(is_wanted)
                .find(|object| !self.changes.contains_key(&object.id))
            {
                let reason = format!("{} still contains {}", container.id, staying.id);
                // In the undo of one entry of `remex kube log`, the user may not know of this object.
                let is_conflict = self.goal.entry.is_some() && !self.is_excluded(&staying.id);
                let obstacle = if is_conflict { Obstacle::Conflict } else { Obstacle::Harm };
                self.leave_out(LeftOut::new(&container.id, reason, obstacle));
            }
        }
        Ok(())
    }

    /// Marks the rows without which the undo is still complete.
    pub(super) async fn mark_replaceable(&mut self) -> Result<(), Error> {
        for change in Vec::from_iter(self.changes.values().cloned()) {
            if self.is_named(&change.id) {
                continue;
            }
            // Kubernetes cleans up finished Jobs and Pods all the time, so they count only for a user who wants them.
            let is_leftover =
                change.version().outcome.is_some() && !self.goal.is_kind_requested(&change.id);
            let is_replaceable = is_leftover || self.is_replaceable(change.version()).await?;
            self.changes.insert(change.id.clone(), Change { is_replaceable, ..change });
        }
        Ok(())
    }

    /// Returns whether Kubernetes makes an object again when it is needed.
    pub(super) async fn is_replaceable(&mut self, version: &Version) -> Result<bool, Error> {
        if version.role() == Role::Endpoints {
            let sides = self.read(&sibling(&version.id, "services")).await?;
            return Ok(sides
                .earlier
                .or(sides.current)
                .is_some_and(|service| service.selector.is_some()));
        }
        Ok(version.is_derived()
            || version.role() == Role::IpAddress
            || automatic::is_maintained(&version.id))
    }
}

fn node_of(pod: &Version) -> Option<ObjectId> {
    Some(ObjectId {
        resource: Resource::new("", "nodes"),
        namespace: None,
        name: pod.binding.clone()?,
    })
}
