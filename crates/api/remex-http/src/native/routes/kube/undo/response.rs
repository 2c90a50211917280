//! The bodies of the responses to an undo.

use std::collections::BTreeMap;

use remex_kube::undo::{Change, LeftOut, Manifests, Plan, Written};
use remex_kube::{ObjectDifference, ObjectId};
use remex_model::Revision;
use serde::Serialize;

use crate::native::objects::{ObjectDifferenceBody, ObjectIdBody};

/// Each list of a response has at most this number of objects.
const OBJECTS_MAX: usize = 10_000;

/// The result of an undo.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndone))]
pub(crate) struct UndoBody<'a> {
    /// The revision whose state the objects get.
    to: u64,
    /// A revision with all writes. Without a write, the revision that was read.
    revision: u64,
    applied: bool,
    count: usize,
    counts: Vec<CountBody<'a>>,
    objects: Vec<UndoneObjectBody<'a>>,
    /// Whether `objects` has fewer than `count` objects.
    truncated: bool,
    /// The objects that differ, but cannot come back.
    left_out: Vec<LeftOutBody<'a>>,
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
}

/// With these fields, a request for the same objects takes the undo back. After the undo of an entry, they select the objects too.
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
    warnings: Vec<&'a str>,
}

impl<'a> ManifestsBody<'a> {
    pub(super) fn new(plan: &'a Plan, manifests: &'a Manifests) -> Self {
        Self {
            to: plan.to.get(),
            revision: plan.revision.get(),
            count: manifests.count,
            yaml: &manifests.yaml,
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
        let listed = plan.changes.iter().take(OBJECTS_MAX).enumerate();
        let objects = listed
            .map(|(position, change)| UndoneObjectBody::new(change, differences.get(position)));
        Self {
            to: plan.to.get(),
            revision: plan.revision.get(),
            applied: false,
            count: plan.changes.len(),
            counts: counts.collect(),
            objects: objects.collect(),
            truncated: plan.changes.len() > OBJECTS_MAX,
            left_out: plan.left_out.iter().take(OBJECTS_MAX).map(Into::into).collect(),
            workloads: plan.workloads.iter().take(OBJECTS_MAX).map(Into::into).collect(),
            pods_to_restart: plan
                .pods_to_restart
                .iter()
                .take(OBJECTS_MAX)
                .map(Into::into)
                .collect(),
            warnings: plan.warnings.iter().map(String::as_str).collect(),
            undo: None,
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
        self.left_out.extend(written.left_out.iter().take(OBJECTS_MAX).map(Into::into));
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
        if let Some(release) = plan.selection.release.clone() {
            return Some(Self {
                release: Some(release.name),
                namespace: release.namespace,
                ..self
            });
        }
        let ObjectId { resource, namespace, name } = plan.selection.object()?;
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

impl<'a> From<&'a LeftOut> for LeftOutBody<'a> {
    fn from(LeftOut { id, reason, is_conflict }: &'a LeftOut) -> Self {
        Self { id: id.into(), object: id.to_string(), reason, conflict: *is_conflict }
    }
}
