//! What a user must know about an undo.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::order::DELAY_MAX;
use super::version::Role;
use super::{Action, Change};
use crate::ObjectId;

const BYPASS: &str =
    "the undo writes directly to the store, so admission and RBAC of Kubernetes are bypassed";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Warning {
    Rewound,
    AlwaysDeleting,
    Replaced,
    Bound,
    Orphan,
    DeletesContainer,
    DeletesClaim,
    DropsApiVersion,
    SkipsFinalizers,
    CancelsDeletion,
    Volume,
    LoadBalancer,
    Finalized,
    Pod,
    Job,
    Unreadable,
}

impl Warning {
    fn text(self) -> &'static str {
        match self {
            Self::Rewound => {
                "was being deleted at that moment, so the undo goes back to before its deletionTimestamp"
            }
            Self::AlwaysDeleting => {
                "left out, because all stored versions have a deletionTimestamp"
            }
            Self::Replaced => "left out, because a controller has created a replacement",
            Self::Bound => "left out, because the binding to a node, volume or claim would be lost",
            Self::Orphan => {
                "an owner no longer exists, so the garbage collector may delete the object"
            }
            Self::DeletesContainer => {
                "did not exist at that moment, so all contents are deleted too"
            }
            Self::DeletesClaim => "Kubernetes may erase the volume of a deleted claim",
            Self::DropsApiVersion => {
                "loses a version of status.storedVersions, so the API server cannot read resources that are stored in it; \
                 undo the resources first"
            }
            Self::SkipsFinalizers => "deleted without running the finalizers",
            Self::CancelsDeletion => {
                "a controller may be deleting further contents right now; if it does, repeat the undo"
            }
            Self::Volume => {
                "no store can bring back the contents of a volume; check that the storage still exists"
            }
            Self::LoadBalancer => "a new load balancer may get another external address",
            Self::Finalized => {
                "whatever the finalizers have removed outside of Kubernetes stays removed"
            }
            Self::Pod => {
                "stopped containers start again, without their memory and emptyDir volumes"
            }
            Self::Job => "a Job that was not finished at that moment runs again",
            Self::Unreadable => {
                "encrypted or unreadable, so owners, addresses and the deletionTimestamp are not checked; \
                 the API server must still have the encryption key of that moment"
            }
        }
    }

    fn of_change(change: &Change) -> [Option<Self>; 2] {
        let (version, role) = (change.version(), change.role());
        let warning = match (change.action(), role) {
            (Action::Change, _) => {
                let drops =
                    change.current.as_deref().is_some_and(|it| version.lacks_api_version_of(it));
                drops.then_some(Self::DropsApiVersion)
            }
            (Action::Delete, _) if role.is_container() => Some(Self::DeletesContainer),
            (Action::Delete, Role::Claim) => Some(Self::DeletesClaim),
            (Action::Delete, _) => version.has_finalizers.then_some(Self::SkipsFinalizers),
            (Action::Restore, _) if role.is_container() => {
                change.cancels_deletion().then_some(Self::CancelsDeletion)
            }
            (Action::Restore, Role::Claim | Role::Volume) => Some(Self::Volume),
            (Action::Restore, Role::Pod) => Some(Self::Pod),
            (Action::Restore, Role::Job) => Some(Self::Job),
            (Action::Restore, _) if version.is_load_balancer => Some(Self::LoadBalancer),
            (Action::Restore, _) => version.has_finalizers.then_some(Self::Finalized),
        };
        [warning, (change.earlier.is_some() && !version.is_readable).then_some(Self::Unreadable)]
    }
}

/// Warnings with their objects.
#[derive(Default)]
pub(super) struct Warnings(BTreeMap<Warning, BTreeSet<ObjectId>>);

impl Warnings {
    pub(super) fn add(&mut self, warning: Warning, id: &ObjectId) {
        self.0.entry(warning).or_default().insert(id.clone());
    }

    /// Returns one sentence for each kind of warning.
    pub(super) fn describe(&self) -> Vec<String> {
        let describe = |(warning, objects): (&Warning, &BTreeSet<ObjectId>)| {
            let (first, text) = (objects.first()?, warning.text());
            Some(match objects.len() - 1 {
                0 => format!("{first}: {text}"),
                others => format!("{first} and {others} more: {text}"),
            })
        };
        self.0.iter().filter_map(describe).collect()
    }
}

/// Describes the consequences of changes. `delay` is the time that the garbage collector may still need.
pub(super) fn of_changes(changes: &[Change], delay: Duration) -> Vec<String> {
    let mut warnings = Warnings::default();
    for change in changes {
        for warning in Warning::of_change(change).into_iter().flatten() {
            warnings.add(warning, &change.id);
        }
    }
    let mut sentences = warnings.describe();
    if let seconds @ 1.. = delay.as_secs() {
        let consequence = match delay > DELAY_MAX {
            true => "and would delete restored objects; wait, or restart kube-controller-manager",
            false => "so the undo waits for it",
        };
        sentences.push(format!(
            "the garbage collector may need {seconds} s more for the deletion, {consequence}"
        ));
    }
    sentences.extend(changes.first().map(|_| BYPASS.to_owned()));
    sentences
}
