//! [`Change`]: one row in the list of an undo.

use std::sync::Arc;

use remex_model::Key;

use super::facts::{Role, Version};
use crate::{ObjectId, Registry};

/// What an undo does with an object. A plan lists its changes in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// The object gets its earlier fields.
    Change,
    /// The object did not exist yet.
    Delete,
    /// The object is deleted, is being deleted, or is about to be.
    Restore,
}

impl Action {
    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Change => "change",
            Self::Delete => "delete",
            Self::Restore => "restore",
        }
    }
}

/// The change of one object. At least one of its two versions exists.
#[derive(Clone, Debug)]
pub struct Change {
    /// The object.
    pub id: ObjectId,
    /// Its key.
    pub key: Key,
    /// Why the undo includes an object that the request does not select.
    pub reason: Option<String>,
    /// The object as it is stored now.
    pub(super) current: Option<Arc<Version>>,
    /// The object as it will be stored. The planner may have edited the stored version, for example its status.
    pub(super) earlier: Option<Arc<Version>>,
    /// The owners that the undo restores too.
    pub(super) owners: Vec<ObjectId>,
    /// The objects that the undo restores too, and that must exist before this one starts its Pods.
    pub(super) uses: Vec<ObjectId>,
    /// The object for which this one exists: the claim of a volume, or the Service of an `IPAddress` or of hand-written Endpoints.
    /// The holder is written first, because Kubernetes releases this object without it.
    pub(super) holder: Option<ObjectId>,
    /// Whether this is a Pod that its kubelet is stopping. It can return only after it has gone.
    pub(super) is_stopping: bool,
    /// Whether the object is still intact, but Kubernetes is about to delete it because of its container or its owner.
    pub(super) is_doomed: bool,
    /// Whether a controller makes the object again when it is needed, so that the undo is complete without it.
    pub(super) is_replaceable: bool,
}

impl Change {
    pub(super) fn new(
        id: &ObjectId,
        registry: &Registry,
        current: Option<Arc<Version>>,
        earlier: Option<Arc<Version>>,
    ) -> Self {
        Self {
            id: id.clone(),
            key: registry.key(id),
            reason: None,
            current,
            earlier,
            owners: Vec::new(),
            uses: Vec::new(),
            holder: None,
            is_stopping: false,
            is_doomed: false,
            is_replaceable: false,
        }
    }

    /// Returns what happens to the object.
    pub fn action(&self) -> Action {
        match (&self.current, &self.earlier) {
            (_, None) => Action::Delete,
            (None, Some(_)) => Action::Restore,
            (Some(current), Some(earlier)) if current.is_deleting && !earlier.is_deleting => {
                Action::Restore
            }
            (Some(_), Some(_)) if self.is_doomed => Action::Restore,
            (Some(_), Some(_)) => Action::Change,
        }
    }

    /// Returns the kind of the object, such as `Deployment`.
    pub fn kind(&self) -> &str {
        let resource = &self.id.resource;
        resource.kind().or(self.version().kind.as_deref()).unwrap_or(resource.plural())
    }

    /// Returns the version that is written or deleted.
    pub(super) fn version(&self) -> &Arc<Version> {
        self.earlier.as_ref().or(self.current.as_ref()).expect("one side of a change exists")
    }

    /// Returns the kind of the object, as far as an undo has special rules for it.
    pub(super) fn role(&self) -> Role {
        Role::of(&self.id.resource)
    }

    /// Returns whether the object still exists, and only loses its `deletionTimestamp`.
    pub(super) fn cancels_deletion(&self) -> bool {
        self.current.is_some() && self.action() == Action::Restore && !self.is_doomed
    }

    /// Returns whether the object only gets a `deletionTimestamp`, and Kubernetes removes it after its cleanup.
    pub(super) fn requests_deletion(&self) -> bool {
        self.earlier.is_none() && self.version().needs_cleanup
    }

    /// Returns whether the object is deleted, or gets an earlier `deletionTimestamp` back.
    pub(super) fn ends_object(&self) -> bool {
        self.current.is_some() && self.earlier.as_ref().is_none_or(|earlier| earlier.is_deleting)
    }

    /// Returns whether this is a deleted volume whose storage Kubernetes has probably erased.
    pub(super) fn restores_erased_volume(&self) -> bool {
        self.role() == Role::Volume && self.current.is_none() && self.version().is_erased_with_claim
    }

    /// Returns whether the object is data that returns before its owners.
    ///
    /// The controller of an owner would at once create an empty claim or a new password in its place. But the garbage collector
    /// would delete an object whose owner is missing. So the object is first written without its owners, and gets them at the end.
    pub(super) fn precedes_owners(&self) -> bool {
        let is_data = matches!(self.role(), Role::Claim | Role::Secret);
        // A token is deleted if its service account is missing, whatever its `ownerReferences` say.
        let has_account =
            self.owners.iter().any(|owner| Role::of(&owner.resource) == Role::ServiceAccount);
        is_data && !has_account && !self.owners.is_empty() && self.action() == Action::Restore
    }
}
