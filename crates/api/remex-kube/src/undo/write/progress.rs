//! [`Progress`]: what remains to do for a change, now that the controllers have worked on since the plan was made.
//!
//! A *derived* object is made from its owner by a built-in controller. One version *replaces* another if Kubernetes, and not a
//! person, would create it in place of the other.

use crate::undo::facts::Version;
use crate::undo::{Action, Change};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// The object must be written.
    Open,
    /// The object already has its earlier state.
    Done,
    /// A controller has replaced or changed the object, and its version stays.
    Superseded,
    /// The object is no longer as the plan has shown it.
    Outdated,
}

impl Progress {
    /// Compares a change with the newest version of its object.
    pub(super) fn of(change: &Change, newest: Option<&Version>) -> Self {
        let action = change.action();
        // The version that the change writes or deletes.
        let version = change.version();
        let Some(newest) = newest else {
            return match action {
                Action::Restore => Self::Open,
                Action::Delete => Self::Done,
                Action::Change if version.is_derived() => Self::Superseded,
                Action::Change => Self::Outdated,
            };
        };
        // Another undo can have restored the object with another UID than the dependents in this list name.
        let has_other_uid =
            newest.uid.is_some() && version.uid.is_some() && newest.uid != version.uid;
        if has_other_uid || !newest.is_same_object(version) {
            return if newest.replaces(version) { Self::Superseded } else { Self::Outdated };
        }
        if newest.is_deleting && change.requests_deletion() {
            return Self::Done;
        }
        let has_wanted_owners =
            newest.owners.iter().map(|it| &it.uid).eq(version.owners.iter().map(|it| &it.uid));
        if change.is_doomed && !newest.is_deleting && has_wanted_owners {
            return Self::Done;
        }
        // The content does not include the status, which controllers write all the time.
        if change.current.as_ref().is_some_and(|shown| shown.has_content_of(newest)) {
            return Self::Open;
        }
        match action {
            // A deletion goes on, and removes one finalizer after the other.
            Action::Restore | Action::Delete if newest.is_deleting => Self::Open,
            // Only an earlier attempt can have brought the UID back.
            Action::Restore => Self::Done,
            // The controller of an object may change it until it is deleted.
            Action::Delete if newest.replaces(version) => Self::Open,
            Action::Change if newest.has_content_of(version) => Self::Done,
            Action::Change if version.is_derived() => Self::Superseded,
            Action::Change | Action::Delete => Self::Outdated,
        }
    }
}
