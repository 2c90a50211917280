//! What a plan means for the Pods: which of them need a restart, and which workloads show that the undo has worked.
//!
//! A container reads its variables once, and a kubelet never reads an immutable ConfigMap again. So the store can have the good
//! value while the application still has the bad one. The undo does not restart Pods itself, because only the user knows when
//! the application can bear that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::{Error, ErrorCode, Revision};
use remex_ops::{Call, compute};

use super::facts::workload::{self, Pod, rolls_out};
use super::facts::{Role, Version, items};
use super::read::{Source, unless};
use super::warnings::{self, GUIDE};
use super::{Action, Change};
use crate::{ObjectId, Registry, Resource};

/// A warning names at most this number of Pods.
const NAMED_MAX: usize = 50;

/// The fields that the API server never lets change, so kubelets and controllers do not look at them a second time. They can
/// differ if an object was written directly to the store, or comes from a backup.
const IMMUTABLE_FIELDS: [(Role, &str); 12] = [
    (Role::Deployment, "/spec/selector"),
    (Role::DaemonSet, "/spec/selector"),
    (Role::StatefulSet, "/spec/selector"),
    (Role::StatefulSet, "/spec/serviceName"),
    (Role::StatefulSet, "/spec/volumeClaimTemplates"),
    (Role::Job, "/spec/selector"),
    (Role::Pod, "/spec/volumes"),
    (Role::Pod, "/spec/serviceAccountName"),
    (Role::Pod, "/spec/securityContext"),
    (Role::Claim, "/spec/volumeName"),
    (Role::Claim, "/spec/accessModes"),
    (Role::Claim, "/spec/storageClassName"),
];

/// Why a change does not reach a Pod.
#[derive(PartialEq, Eq)]
enum Cause {
    ReadOnce,
    ImmutableObject,
    /// With the path of the field.
    ImmutableField(String),
    NoRollout,
    /// A StatefulSet waits for its broken Pod forever, even if the template that has broken it is gone.
    BrokenPod,
}

impl Cause {
    /// Returns the part of a sentence that follows the changed object.
    fn text(&self) -> String {
        match self {
            Self::ReadOnce => "is read only when a container starts".to_owned(),
            Self::ImmutableObject => {
                "is immutable, so a kubelet keeps its value until all its Pods that use it are gone"
                    .to_owned()
            }
            Self::ImmutableField(field) => {
                format!("has the immutable field {field}, whose change does not reach running Pods")
            }
            Self::NoRollout => "does not replace its Pods when its template changes".to_owned(),
            Self::BrokenPod => "does not replace a Pod that is not ready".to_owned(),
        }
    }
}

/// The workloads whose readiness is worth watching, and the Pods to restart with the warnings that name them.
#[derive(Default)]
pub(super) struct Affected {
    pub(super) workloads: Vec<ObjectId>,
    pub(super) pods_to_restart: Vec<ObjectId>,
    pub(super) warnings: Vec<String>,
}

/// Finds the Pods and workloads that the changes concern. `history_since` is the earlier revision, unless that is of a backup.
pub(super) async fn find_affected(
    call: &Call,
    registry: &Registry,
    changes: &[Change],
    history_since: Option<Revision>,
    at: Revision,
) -> Result<Affected, Error> {
    let mut by_namespace = BTreeMap::<&str, Vec<Change>>::new();
    for change in changes.iter().filter(|change| change.action() != Action::Delete) {
        let is_namespace = change.role() == Role::Namespace;
        let namespace =
            if is_namespace { Some(&change.id.name) } else { change.id.namespace.as_ref() };
        if let Some(namespace) = namespace {
            by_namespace.entry(namespace).or_default().push(change.clone());
        }
    }
    let deletes = changes.iter().filter(|change| change.action() == Action::Delete);
    let deleted = BTreeSet::from_iter(deletes.map(|change| &change.id));
    let mut affected = Affected::default();
    for (namespace, changes) in by_namespace {
        let written =
            changes.iter().map(Change::version).filter(|version| should_become_ready(version));
        affected.workloads.extend(written.map(|version| version.id.clone()));
        let mut running = match Running::read(call, registry, namespace, at).await {
            Ok(running) => running,
            // The Pods only decide about advice, so the undo itself stays possible.
            Err(error)
                if matches!(
                    error.code,
                    ErrorCode::Denied | ErrorCode::RequestTooLarge | ErrorCode::Compacted
                ) =>
            {
                let cause = error.detail;
                affected.warnings.push(format!(
                    "the Pods in {namespace} that need a restart cannot be named: {cause}"
                ));
                continue;
            }
            Err(error) => return Err(error),
        };
        // What a restart does after these rows cannot be seen in the state before them.
        let changes_workload = changes
            .iter()
            .any(|change| change.role().is_workload() && change.action() == Action::Change);
        running.is_restart_safe &= deleted.is_empty() && !changes_workload;
        let found = compute(move || running.find_affected(&changes, history_since)).await?;
        affected.workloads.extend(found.workloads);
        affected.pods_to_restart.extend(found.pods_to_restart);
        affected.warnings.extend(found.warnings);
    }
    affected.workloads.retain(|id| !deleted.contains(id));
    affected.workloads.sort();
    affected.workloads.dedup();
    affected.pods_to_restart.sort();
    affected.pods_to_restart.dedup();
    Ok(affected)
}

/// Returns whether an object should become ready, so that its readiness shows whether the undo has worked. A derived object,
/// such as the ReplicaSet of a Deployment, is ready when its owner is.
fn should_become_ready(version: &Version) -> bool {
    match version.role() {
        // Only a finished Job or Pod has an outcome.
        _ if version.is_derived() || version.outcome.is_some() || version.is_deleting => false,
        Role::Pod => true,
        // The binding of a claim is the name of its volume.
        Role::Claim => version.binding.is_some(),
        role => role.is_workload(),
    }
}

/// What runs in a namespace.
struct Running {
    pods: Vec<Pod>,
    workloads: Vec<Version>,
    /// False if a claim would end with its Pod, because it is terminating or the Pod owns it.
    is_restart_safe: bool,
}

impl Running {
    async fn read(
        call: &Call,
        registry: &Registry,
        namespace: &str,
        at: Revision,
    ) -> Result<Self, Error> {
        let source = Source::Store(call);
        let range = registry.range_of(&Resource::new("", "pods"), Some(namespace));
        let mut pods = source.decode_all(registry, range, at, Pod::of).await?;
        pods.retain(Pod::is_alive);
        let mut workloads = Vec::new();
        for resource in workload::resources() {
            let range = registry.range_of(&resource, Some(namespace));
            let all = source.decode_all(registry, range, at, |version| version).await?;
            workloads.extend(all.into_iter().filter(should_become_ready));
        }
        let range = registry.range_of(&Resource::claims(), Some(namespace));
        let intact = source
            .decode_all(registry, range, at, |claim| {
                claim.is_readable()
                    && !claim.is_deleting
                    && claim.owners.iter().all(|owner| owner.kind != "Pod")
            })
            .await;
        let is_restart_safe =
            unless(ErrorCode::Denied, intact)?.is_some_and(|all| !all.contains(&false));
        Ok(Self { pods, workloads, is_restart_safe })
    }

    /// Finds the workloads that use a written object, and the Pods to restart. `changes` are those that write an object of this
    /// namespace, or the namespace itself.
    fn find_affected(mut self, changes: &[Change], history_since: Option<Revision>) -> Affected {
        self.is_restart_safe &= !changes.iter().any(removes_key);
        let mut affected = Affected::default();
        let written = BTreeSet::from_iter(changes.iter().map(|change| &change.id));
        // The deletion of a namespace stops all Pods, even those of workloads that it has not reached.
        let is_revived = changes
            .iter()
            .any(|change| change.role() == Role::Namespace && change.cancels_deletion());
        for workload in &self.workloads {
            if is_revived
                || workload.references.iter().any(|reference| written.contains(&reference.target))
            {
                affected.workloads.push(workload.id.clone());
            }
        }
        let templates = Vec::from_iter(changes.iter().filter_map(TemplateChange::of));
        if is_revived && !self.workloads.is_empty() {
            affected.warnings.push(self.describe_late_start());
        }
        for change in changes.iter().filter(|change| !change.is_doomed) {
            let Some((cause, mut pods)) = self.find_unreached(change, history_since) else {
                continue;
            };
            // A rollout replaces these Pods anyway. But its Pods overlap in time, so an immutable object stays cached.
            if !change.role().is_workload() && cause != Cause::ImmutableObject {
                pods.retain(|pod| !templates.iter().any(|template| template.replaces(pod)));
            }
            if !pods.is_empty() {
                affected.warnings.push(self.describe_restart(&change.id, &cause, &pods));
                affected.pods_to_restart.extend(pods.iter().map(|pod| pod.version.id.clone()));
            }
        }
        affected
    }

    /// Returns the Pods that a change does not reach, and why.
    fn find_unreached(
        &self,
        change: &Change,
        history_since: Option<Revision>,
    ) -> Option<(Cause, Vec<&Pod>)> {
        if matches!(change.role(), Role::ConfigMap | Role::Secret) {
            return self.find_readers(change, history_since);
        }
        let mut pods = match change.role() {
            Role::Pod => Vec::from_iter(self.pods.iter().filter(|pod| pod.version.id == change.id)),
            Role::Claim => self.users_of(&change.id),
            role if role.is_workload() => {
                let workload = change.current.as_ref()?;
                Vec::from_iter(self.pods.iter().filter(|pod| pod.belongs_to(workload)))
            }
            _ => return None,
        };
        if let Some(field) = find_immutable_field(change) {
            return Some((Cause::ImmutableField(field), pods));
        }
        if !TemplateChange::of(change)?.rolls_out {
            return Some((Cause::NoRollout, pods));
        }
        if change.role() != Role::StatefulSet {
            return None;
        }
        pods.retain(|pod| pod.problem.is_some());
        Some((Cause::BrokenPod, pods))
    }

    /// Returns the Pods that may have read the bad value of a ConfigMap or a Secret, and will not read it again.
    fn find_readers(
        &self,
        change: &Change,
        history_since: Option<Revision>,
    ) -> Option<(Cause, Vec<&Pod>)> {
        // A kubelet that has cached an immutable object gives it to every Pod, even to a Pod that starts later.
        if change.current.as_ref().is_some_and(|current| current.is_immutable) {
            return Some((Cause::ImmutableObject, self.users_of(&change.id)));
        }
        // A kubelet updates the mounted folders of a mutable object, so only Pods with a variable or a single file of it count.
        // If the undo writes an immutable object, all Pods that use it count.
        let is_immutable = change.version().is_immutable;
        let mut pods = self.users_of(&change.id);
        if !is_immutable {
            pods.retain(|pod| reads_once(pod, &change.id));
        }
        // A Pod that was not written since the good moment has not started a container since, so it has the good value.
        pods.retain(|pod| {
            pod.has_started && history_since.is_none_or(|to| pod.version.record.mod_revision > to)
        });
        Some((if is_immutable { Cause::ImmutableObject } else { Cause::ReadOnce }, pods))
    }

    /// A terminating namespace has refused the new Pods of these workloads, and their controllers do not try again.
    fn describe_late_start(&self) -> String {
        let names = Vec::from_iter(self.workloads.iter().map(|workload| workload.id.to_string()));
        let command = restart_command(
            self.workloads.iter().filter(|it| self.can_restart(it)).map(|it| &it.id),
        );
        format!(
            "{}: lost Pods can start late, by five minutes or more, because the namespace has refused them; see {GUIDE}#pods-do-not-start{}",
            warnings::list(&names, NAMED_MAX),
            command
                .map(|command| format!(", or after the undo try: {command}"))
                .unwrap_or_default()
        )
    }

    /// Returns the warning about the Pods that keep the bad value of the object `id`.
    fn describe_restart(&self, id: &ObjectId, cause: &Cause, pods: &[&Pod]) -> String {
        let find_workload = |pod: &&Pod| {
            self.workloads
                .iter()
                .find(|it| pod.belongs_to(it) && self.can_restart(it))
                .map(|it| &it.id)
        };
        let command = match cause {
            Cause::ReadOnce => {
                let workloads: Option<BTreeSet<_>> = pods.iter().map(find_workload).collect();
                restart_command(workloads.unwrap_or_default())
            }
            // Here, only the deletion of Pods helps, and the user must judge what that loses.
            Cause::ImmutableObject
            | Cause::ImmutableField(_)
            | Cause::NoRollout
            | Cause::BrokenPod => None,
        };
        let remedy = match command {
            Some(command) => format!(", for example with: {command}"),
            None => format!("; see {GUIDE}#pods-keep-the-bad-value"),
        };
        let names = Vec::from_iter(pods.iter().map(|pod| pod.version.id.to_string()));
        format!(
            "{id} {}; after the undo, restart {}{remedy}",
            cause.text(),
            warnings::list(&names, NAMED_MAX)
        )
    }

    /// Returns whether `kubectl rollout restart` replaces the Pods of a workload, and no claim disappears with them.
    fn can_restart(&self, workload: &Version) -> bool {
        let json = workload.json();
        let has_own_claims = items(&json["spec"]["template"]["spec"]["volumes"])
            .any(|volume| volume["ephemeral"].is_object());
        rolls_out(workload.role(), &json) && !has_own_claims && self.is_restart_safe
    }

    /// Returns the Pods that refer to an object.
    fn users_of(&self, id: &ObjectId) -> Vec<&Pod> {
        let is_user =
            |pod: &&Pod| pod.version.references.iter().any(|reference| reference.target == *id);
        self.pods.iter().filter(is_user).collect()
    }
}

/// Returns whether a ConfigMap or a Secret loses a key, without which a new Pod may be unable to start.
fn removes_key(change: &Change) -> bool {
    let Some(current) =
        change.current.as_ref().filter(|it| matches!(it.role(), Role::ConfigMap | Role::Secret))
    else {
        return false;
    };
    let wanted = change.version().json();
    current.json()["data"]
        .as_object()
        .is_some_and(|data| data.keys().any(|key| wanted["data"].get(key).is_none()))
}

/// Returns whether a Pod reads a ConfigMap or a Secret only when a container starts.
fn reads_once(pod: &Pod, id: &ObjectId) -> bool {
    pod.version.references.iter().any(|reference| reference.target == *id && reference.is_read_once)
}

/// A workload that exists, and gets another template for its Pods.
struct TemplateChange {
    workload: Arc<Version>,
    rolls_out: bool,
}

impl TemplateChange {
    fn of(change: &Change) -> Option<Self> {
        let workload = Arc::clone(change.current.as_ref()?);
        if !change.role().is_workload() || workload.is_derived() {
            return None;
        }
        let earlier = change.version().json();
        if workload.json()["spec"]["template"] == earlier["spec"]["template"] {
            return None;
        }
        Some(Self { workload, rolls_out: rolls_out(change.role(), &earlier) })
    }

    /// Returns whether the rollout of the template replaces a Pod.
    fn replaces(&self, pod: &Pod) -> bool {
        self.rolls_out && pod.belongs_to(&self.workload)
    }
}

/// Returns an immutable field that a change alters.
fn find_immutable_field(change: &Change) -> Option<String> {
    let role = change.role();
    let mut pointers = Vec::from_iter(
        IMMUTABLE_FIELDS
            .iter()
            .filter(|(owner, _)| *owner == role)
            .map(|(_, pointer)| (*pointer).to_owned()),
    );
    if pointers.is_empty() {
        return None;
    }
    let now = change.current.as_ref()?.json();
    let then = change.version().json();
    // A kubelet follows a change of the image, but of nothing else in a container.
    if role == Role::Pod {
        for position in 0..then["spec"]["containers"].as_array().map_or(0, Vec::len) {
            let fields = ["command", "args", "env", "envFrom", "volumeMounts"];
            pointers.extend(fields.map(|field| format!("/spec/containers/{position}/{field}")));
        }
    }
    let pointer =
        pointers.into_iter().find(|pointer| now.pointer(pointer) != then.pointer(pointer))?;
    Some(pointer.trim_start_matches('/').replace('/', "."))
}

/// Returns the command that restarts workloads of one namespace.
fn restart_command<'a>(workloads: impl IntoIterator<Item = &'a ObjectId>) -> Option<String> {
    let workloads = Vec::from_iter(workloads);
    let mut words = vec![workloads.first()?.namespace.clone()?];
    words.extend(workloads.iter().map(ToString::to_string));
    let is_usable =
        workloads.len() <= NAMED_MAX && words.iter().all(|word| is_safe_in_a_shell(word));
    is_usable.then(|| format!("kubectl rollout restart -n {}", words.join(" ")))
}

/// Returns whether a word can stand unquoted in a suggested command. Every valid name of a Pod or a namespace passes, but any
/// client of the store can write any key.
fn is_safe_in_a_shell(word: &str) -> bool {
    !word.starts_with('-')
        && word.chars().all(|it| it.is_ascii_alphanumeric() || "-._:/".contains(it))
}
