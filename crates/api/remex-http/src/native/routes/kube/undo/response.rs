//! The bodies of the responses to an undo.

use std::collections::BTreeMap;

use remex_kube::undo::{Change, LeftOut, Manifests, Missing, Obstacle, Plan, Written};
use remex_kube::{ObjectDifference, ObjectId};
use remex_model::Revision;
use serde::Serialize;

use crate::native::objects::{ObjectDifferenceBody, ObjectIdBody};

/// Each list of a response has at most this number of objects.
const OBJECTS_MAX: usize = 10_000;
const CUT_SHORT: &str = "only the first 10000 objects of each list are shown or watched, but all are written and compared";

/// The result of an undo.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndone))]
pub(crate) struct UndoBody<'a> {
    /// The revision whose state the objects get.
    to: u64,
    /// A revision with all writes. Without a write, the revision that was read.
    revision: u64,
    applied: bool,
    /// Whether all objects in `left_out` are accepted, and none is `missing`.
    complete: bool,
    /// A checksum of the list, for `if_digest`.
    digest: u32,
    /// After a write, the `entry` of a request that reverses it.
    #[serde(skip_serializing_if = "Option::is_none")]
    entry: Option<u64>,
    count: usize,
    counts: Vec<CountBody<'a>>,
    objects: Vec<UndoneObjectBody<'a>>,
    /// Whether `objects` has fewer than `count` objects.
    truncated: bool,
    /// The objects that differ, but cannot come back.
    left_out: Vec<LeftOutBody<'a>>,
    /// After a write or with `check`, the objects that are not as the list wants them.
    missing: Vec<MissingBody<'a>>,
    /// The objects whose readiness shows that the undo has worked.
    workloads: Vec<NamedBody<'a>>,
    /// The Pods that the changes reach only after a restart.
    pods_to_restart: Vec<NamedBody<'a>>,
    warnings: Vec<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    undo: Option<ReversalBody>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndoneCount))]
struct CountBody<'a> {
    action: &'static str,
    kind: &'a str,
    count: usize,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndoneObject))]
struct UndoneObjectBody<'a> {
    /// `restore`, `change` or `delete`.
    action: &'static str,
    key: &'a str,
    kind: &'a str,
    #[serde(flatten)]
    id: ObjectIdBody<'a>,
    /// A name such as `deployment/web`.
    object: String,
    /// Why the undo includes an object that the request does not select.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'a str>,
    /// From the current to the earlier state. Only the first objects have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    diff: Option<ObjectDifferenceBody<'a>>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeNamedObject))]
struct NamedBody<'a> {
    #[serde(flatten)]
    id: ObjectIdBody<'a>,
    /// A name such as `deployment/web`.
    object: String,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeLeftOutObject))]
struct LeftOutBody<'a> {
    #[serde(flatten)]
    id: ObjectIdBody<'a>,
    /// A name such as `deployment/web`.
    object: String,
    reason: &'a str,
    /// Whether the object stops an undo without `skip_conflicts`.
    conflict: bool,
    /// Whether `skip_conflicts` covers the object.
    accepted: bool,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeMissingObject))]
struct MissingBody<'a> {
    #[serde(flatten)]
    id: ObjectIdBody<'a>,
    /// A name such as `deployment/web`.
    object: String,
    reason: &'a str,
    /// The field manager that has written the object last. Kubernetes records none for a deletion.
    #[serde(skip_serializing_if = "Option::is_none")]
    manager: Option<&'a str>,
    /// Whether Kubernetes is still carrying out a deletion of the undo.
    pending: bool,
}

/// With these fields, a request for the same objects returns them to before the undo, which also takes back all later changes.
/// Prefer `entry`.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndoReversal))]
struct ReversalBody {
    to: u64,
    keep_deleting: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    release: Option<String>,
}

/// The changes of an undo for `kubectl apply`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeManifests))]
pub(crate) struct ManifestsBody<'a> {
    /// The revision whose state the objects get.
    to: u64,
    /// The revision that was read.
    revision: u64,
    /// The number of documents.
    count: usize,
    yaml: &'a str,
    /// Whether all objects in `left_out` are accepted.
    complete: bool,
    /// The objects that applying the manifests does not undo.
    left_out: Vec<LeftOutBody<'a>>,
    warnings: Vec<&'a str>,
}

impl<'a> ManifestsBody<'a> {
    pub(super) fn new(plan: &'a Plan, manifests: &'a Manifests) -> Self {
        let left_out = plan.left_out.iter().chain(&manifests.left_out);
        Self {
            to: plan.to.get(),
            revision: plan.revision.get(),
            count: manifests.count,
            yaml: &manifests.yaml,
            complete: left_out.clone().all(|object| plan.is_accepted(object)),
            left_out: LeftOutBody::list(plan, left_out),
            warnings: plan.warnings.iter().chain(&manifests.warnings).map(String::as_str).collect(),
        }
    }
}

impl<'a> UndoBody<'a> {
    pub(super) fn preview(plan: &'a Plan, differences: &'a [ObjectDifference]) -> Self {
        let mut counts = BTreeMap::new();
        for change in &plan.changes {
            *counts.entry((change.action().as_str(), change.kind())).or_default() += 1;
        }
        let counts =
            counts.into_iter().map(|((action, kind), count)| CountBody { action, kind, count });
        let lengths = [
            plan.changes.len(),
            plan.left_out.len(),
            plan.workloads.len(),
            plan.pods_to_restart.len(),
        ];
        let cut_short = lengths.iter().any(|length| *length > OBJECTS_MAX).then_some(CUT_SHORT);
        let listed = plan.changes.iter().take(OBJECTS_MAX).enumerate();
        let objects = listed
            .map(|(position, change)| UndoneObjectBody::new(change, differences.get(position)));
        Self {
            to: plan.to.get(),
            revision: plan.revision.get(),
            applied: false,
            complete: plan.left_out.iter().all(|object| plan.is_accepted(object)),
            digest: plan.digest(),
            entry: None,
            count: plan.changes.len(),
            counts: counts.collect(),
            objects: objects.collect(),
            truncated: plan.changes.len() > OBJECTS_MAX,
            left_out: LeftOutBody::list(plan, plan.left_out.iter()),
            missing: Vec::new(),
            workloads: plan.workloads.iter().take(OBJECTS_MAX).map(Into::into).collect(),
            pods_to_restart: plan
                .pods_to_restart
                .iter()
                .take(OBJECTS_MAX)
                .map(Into::into)
                .collect(),
            warnings: plan.warnings.iter().map(String::as_str).chain(cut_short).collect(),
            undo: None,
        }
    }

    pub(super) fn add_missing(&mut self, missing: &'a [Missing]) {
        self.complete &= missing.is_empty();
        for Missing { id, reason, manager, is_pending } in missing.iter().take(OBJECTS_MAX) {
            let manager = manager.as_deref();
            self.missing.push(MissingBody {
                id: id.into(),
                object: id.to_string(),
                reason,
                manager,
                pending: *is_pending,
            });
        }
    }

    /// Turns a preview into the result. `before` is a revision from before the first write.
    pub(super) fn add_result(
        &mut self,
        plan: &Plan,
        written: &'a Written,
        before: Revision,
        is_of_entry: bool,
    ) {
        self.applied = true;
        self.revision = written.revision.get();
        self.entry = written.entry.map(Revision::get);
        self.complete &= written.left_out.is_empty();
        self.left_out.extend(LeftOutBody::list(plan, written.left_out.iter()));
        self.warnings.extend(written.warnings.iter().map(String::as_str));
        let reversal = ReversalBody {
            to: before.get(),
            keep_deleting: plan.cancels_deletions(),
            ..ReversalBody::default()
        };
        self.undo = if is_of_entry { reversal.with_selection_of(plan) } else { Some(reversal) };
    }
}

impl ReversalBody {
    /// Returns `None` for an entry with several objects, because no request may be able to select them.
    fn with_selection_of(self, plan: &Plan) -> Option<Self> {
        if let Some(release) = plan.selection().release.clone() {
            return Some(Self {
                release: Some(release.name),
                namespace: release.namespace,
                ..self
            });
        }
        let ObjectId { resource, namespace, name } = plan.selection().object()?;
        Some(Self { kind: Some(resource.to_string()), name: Some(name), namespace, ..self })
    }
}

impl<'a> UndoneObjectBody<'a> {
    fn new(change: &'a Change, difference: Option<&'a ObjectDifference>) -> Self {
        Self {
            action: change.action().as_str(),
            key: change.key.as_text().unwrap_or_default(),
            kind: change.kind(),
            id: (&change.id).into(),
            object: change.id.to_string(),
            reason: change.reason.as_deref(),
            diff: difference.map(Into::into),
        }
    }
}

impl<'a> From<&'a ObjectId> for NamedBody<'a> {
    fn from(id: &'a ObjectId) -> Self {
        Self { id: id.into(), object: id.to_string() }
    }
}

impl<'a> LeftOutBody<'a> {
    fn list(plan: &Plan, objects: impl Iterator<Item = &'a LeftOut>) -> Vec<Self> {
        let to_body = |object: &'a LeftOut| Self {
            id: (&object.id).into(),
            object: object.id.to_string(),
            reason: &object.reason,
            conflict: object.obstacle == Obstacle::Conflict,
            accepted: plan.is_accepted(object),
        };
        objects.take(OBJECTS_MAX).map(to_body).collect()
    }
}
