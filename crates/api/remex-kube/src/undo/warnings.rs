//! What a user must know about an undo.
//!
//! A warning states a fact and names its objects. It suggests a command only if that cannot lose data.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::Role;
use super::{Action, Change};
use crate::{ObjectId, Registry};

pub(super) const GUIDE: &str = "docs/how-to/undo-in-kubernetes.md";
pub(super) const DIRECT_WRITES: &str =
    "the undo writes directly to the store, so admission and RBAC of Kubernetes are bypassed";

/// A warning on which the user must act names this number of objects, and counts the others.
const NAMED_MAX: usize = 1000;
/// Maximum number of sentences. Each object that is left out can have a reason of its own.
const SENTENCES_MAX: usize = 100;

/// The variants are in the order in which the user sees them.
///
/// `text` has the meaning of each. A *container* is a namespace or a CustomResourceDefinition.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Warning {
    Rewound,
    ChangedSince,
    Merged,
    ChangesSelector,
    DeletesContainer,
    DeletesClaim,
    DropsStoredVersion,
    UnrecordedVersion,
    AwaitsCleanup,
    UnseenFinalizers,
    NewUid,
    KeepsUid,
    LosesOwner,
    Rebound,
    Volume,
    ErasedVolume,
    LoadBalancer,
    Finalized,
    Pod,
    StoppingPod,
    Job,
    MayRepeatRun,
    Unreadable,
    UnseenParts,
    OperatorMayReplaceSecret,
    /// With the name of the missing thing.
    Lacks(String),
    /// With the paths of the fields.
    LostSettings(Vec<String>),
    NeedsReplace,
    NeedsRecreation,
    NeedsServerSide,
    NeedsSecondApply,
    StillDeleting,
    ChangedBeforeDeletion,
    DeletedEarlier,
    CreatedLater,
    ChangesSchema,
    /// With the deleted object.
    UsesDeleted(String),
    /// With the resource.
    ShortHistory(String),
    DeletedTogether,
    LongSeries,
    DeletedToo,
    /// With the name of the release.
    RestOfRelease(String),
    /// With the reason.
    LeftOut(String),
}

impl Warning {
    /// Returns the part of the sentence that follows the objects.
    #[expect(clippy::too_many_lines, reason = "a table with one text for each warning")]
    fn text(&self) -> String {
        let fixed = match self {
            Self::Rewound => {
                "was being deleted at that moment, so the undo goes back to before its deletionTimestamp"
            }
            Self::ChangedSince => {
                "has changed since it was created, and is deleted with these changes"
            }
            Self::DeletesContainer => {
                "did not exist at that moment, so all contents are deleted too"
            }
            Self::DeletesClaim => "Kubernetes may erase the volume of a deleted claim",
            Self::DropsStoredVersion => {
                "loses a version of status.storedVersions, in which no resource is stored now"
            }
            Self::UnrecordedVersion => {
                "is stored in a version that its definition no longer has in status.storedVersions; change the object once \
                 with kubectl before you remove that version"
            }
            Self::AwaitsCleanup => {
                "gets a deletionTimestamp, and stays until its finalizers or its kubelet have finished"
            }
            Self::UnseenFinalizers => {
                "encrypted or unreadable, so it is deleted without a look at its finalizers"
            }
            Self::NewUid => {
                "gets a new UID, because the garbage collector remembers the old one as absent"
            }
            Self::KeepsUid => {
                "keeps its UID, because an encrypted object may name it as its owner; the garbage collector remembers it as absent, \
                 and can delete its dependents until kube-controller-manager has restarted"
            }
            Self::LosesOwner => {
                "returns without the reference to its owner, for which the garbage collector would delete it"
            }
            Self::Rebound => "has a manifest too, because it must accept the new UID of its claim",
            Self::ChangedBeforeDeletion => {
                "was changed between that moment and its deletion, and returns without this change; the undo of the revision that \
                 has deleted it keeps the change"
            }
            Self::DeletedEarlier => {
                "was deleted before the other objects, perhaps on purpose; --except keeps it deleted"
            }
            Self::CreatedLater => {
                "was created after that moment and is deleted too, but returns only with a later moment"
            }
            Self::ChangesSchema => {
                "if its earlier schema lacks a field, the API server drops that field from all its resources"
            }
            Self::LongSeries => {
                "belongs to a longer series of deletions than is named here; remex kube log -A --deleted lists them all"
            }
            Self::Merged => {
                "keeps its later changes, and only --manifests would let the API server validate this combination"
            }
            Self::ChangesSelector => {
                "selects other Pods afterward, and Remex does not check that these exist"
            }
            Self::Volume => {
                "no store can bring back the contents of a volume; check that the storage still exists"
            }
            Self::ErasedVolume => {
                "has the reclaim policy Delete, so its data is probably erased, and the application would start without it"
            }
            Self::LoadBalancer => "a new load balancer may get another external address",
            Self::Finalized => {
                "whatever the finalizers have removed outside of Kubernetes stays removed"
            }
            Self::Pod => {
                "stopped containers start again, without their memory and emptyDir volumes"
            }
            Self::StoppingPod => {
                "its kubelet is still stopping it, so the undo waits for that and then starts it again"
            }
            Self::Job => "a Job that had not finished, or not succeeded, runs again",
            Self::MayRepeatRun => {
                "its last run is not in the history, so it may start a finished run again"
            }
            Self::Unreadable => {
                "encrypted or unreadable, so owners, addresses and the deletionTimestamp are not checked; \
                 the API server must still have the encryption key of that moment"
            }
            Self::UnseenParts => {
                "you may not read all objects, so others that belong to it or need it can stay unnoticed"
            }
            Self::OperatorMayReplaceSecret => {
                "stop its operator until the encrypted Secrets are back, or it may generate new passwords in their place"
            }
            Self::NeedsReplace => {
                "has newer items in a list, which kubectl apply may keep, so check it afterward"
            }
            Self::NeedsRecreation => {
                "differs in an immutable field, so the API server refuses its manifest while the object exists"
            }
            Self::NeedsServerSide => {
                "is too large for the annotation of kubectl apply, so it needs --server-side, or an undo without --manifests"
            }
            Self::NeedsSecondApply => {
                "kubectl knows its resources only after it has created it, so apply the manifests twice"
            }
            Self::StillDeleting => {
                "kubectl cannot cancel its deletion, so these manifests are incomplete; an undo without --manifests cancels it"
            }
            Self::DeletedToo => {
                "also deleted, and may belong to the restored objects; an undo of it with --only-deleted brings it back"
            }
            Self::ShortHistory(kind) => {
                return format!(
                    "the history of {kind} is too short to show whether any of them belong to it"
                );
            }
            Self::DeletedTogether => {
                "also deleted in the same moments, perhaps by the same command, and not restored; remex kube log -A --deleted has the revisions"
            }
            Self::UsesDeleted(used) => return format!("still uses {used}, which the undo deletes"),
            Self::Lacks(missing) => return format!("needs {missing}, which does not come back"),
            Self::LostSettings(fields) => {
                return format!(
                    "Kubernetes has created it again, without the earlier {}",
                    list(fields, NAMED_MAX)
                );
            }
            Self::RestOfRelease(name) => {
                return format!("also deleted, and part of the Helm release {name}");
            }
            Self::LeftOut(reason) => return format!("left out, because {reason}"),
        };
        fixed.to_owned()
    }

    /// Returns whether the user must act on each object, or may lose its data. The sentence then names the objects with
    /// their namespaces. For a consequence that the user only has to know, one example is enough.
    fn names_all_objects(&self) -> bool {
        !matches!(
            self,
            Self::Rewound
                | Self::NewUid
                | Self::KeepsUid
                | Self::UnseenFinalizers
                | Self::DropsStoredVersion
                | Self::Volume
                | Self::LoadBalancer
                | Self::Finalized
                | Self::Pod
                | Self::StoppingPod
                | Self::Unreadable
                | Self::UnseenParts
        )
    }

    /// Returns the warnings that follow from one change alone.
    fn of_change(change: &Change) -> Vec<Self> {
        let version = change.version();
        let role = change.role();
        let mut warnings = match change.action() {
            Action::Change if role == Role::Definition => vec![Self::ChangesSchema],
            Action::Change
                if role == Role::Service
                    && change
                        .current
                        .as_ref()
                        .is_some_and(|it| it.selector != version.selector) =>
            {
                vec![Self::ChangesSelector]
            }
            Action::Change => vec![],
            Action::Delete if role.is_container() => vec![Self::DeletesContainer],
            Action::Delete if role == Role::Claim => vec![Self::DeletesClaim],
            Action::Delete if !version.is_readable() => vec![Self::UnseenFinalizers],
            Action::Delete => vec![],
            Action::Restore => Self::of_restore(change),
        };
        if change.requests_deletion() && !version.is_derived() {
            warnings.push(Self::AwaitsCleanup);
        }
        if change.earlier.is_some() && !version.is_readable() {
            warnings.push(Self::Unreadable);
        }
        warnings
    }

    fn of_restore(change: &Change) -> Vec<Self> {
        let version = change.version();
        match change.role() {
            _ if change.is_doomed => vec![],
            Role::Namespace | Role::Definition => vec![],
            _ if change.restores_erased_volume() => {
                vec![Self::Volume, Self::ErasedVolume]
            }
            Role::Claim | Role::Volume => vec![Self::Volume],
            // It has finished, so it does not run again.
            Role::Pod | Role::Job if version.outcome.is_some() => vec![],
            Role::Pod if change.is_stopping => vec![Self::Pod, Self::StoppingPod],
            Role::Pod => vec![Self::Pod],
            Role::Job => vec![Self::Job],
            _ if version.is_load_balancer => vec![Self::LoadBalancer],
            _ if version.has_finalizers => vec![Self::Finalized],
            _ => vec![],
        }
    }
}

/// Warnings with their objects.
#[derive(Clone, Default)]
pub(super) struct Warnings {
    objects: BTreeMap<Warning, BTreeSet<ObjectId>>,
}

impl Warnings {
    pub(super) fn add(&mut self, warning: Warning, id: &ObjectId) {
        self.objects.entry(warning).or_default().insert(id.clone());
    }

    /// Adds what the user must know about each of these changes.
    pub(super) fn add_consequences<'a>(&mut self, changes: impl Iterator<Item = &'a Change>) {
        for change in changes {
            for warning in Warning::of_change(change) {
                self.add(warning, &change.id);
            }
        }
    }

    /// Returns one sentence for each warning.
    pub(super) fn describe(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for (warning, objects) in self.objects.iter().take(SENTENCES_MAX) {
            let subject = if warning.names_all_objects() {
                list(&Vec::from_iter(objects.iter().map(ObjectId::describe)), NAMED_MAX)
            } else {
                list(&Vec::from_iter(objects.iter().map(ObjectId::to_string)), 1)
            };
            sentences.push(format!("{subject}: {}", warning.text()));
        }
        if self.objects.len() > SENTENCES_MAX {
            sentences.push(format!("and {} more warnings", self.objects.len() - SENTENCES_MAX));
        }
        sentences
    }
}

/// Joins the first names, and counts the others.
pub(super) fn list(names: &[String], shown_max: usize) -> String {
    let (shown, others) = names.split_at(names.len().min(shown_max));
    match others.len() {
        0 => shown.join(", "),
        count => format!("{} and {count} more", shown.join(", ")),
    }
}

pub(super) fn without_journal(registry: &Registry) -> String {
    let mark = registry.undo_mark();
    format!(
        "your permissions or max-batch-ops do not allow the key {}, so each object gets its own row in the log, and no single \
         command takes this undo back",
        mark.as_text().unwrap_or_default()
    )
}
