//! Recognizes the deletions of the built-in controllers.
//!
//! Kubernetes records no manager for a deletion. So these rules ask whether the controller had a reason to delete the object at
//! that moment. If it had none, a person has deleted it.

use remex_model::Error;
use serde_json::Value;

use super::past::Past;
use crate::changes::LogEntry;
use crate::changes::Verb;
use crate::changes::facts::{Owner, is_deleting, items, time_ms};
use crate::role::Role;

/// The Pods of a larger ReplicaSet are not listed. Its status has their number, but can be a moment late.
const COUNTED_PODS_MAX: u64 = 32;

/// A controller deletes an outdated Pod that is not ready within this time after the change of its owner.
const REACTION_MS_MAX: u64 = 5000;

/// The clocks of the API server and of Remex may differ by this time.
const CLOCK_MS_MAX: u64 = 2000;

/// The default of `spec.revisionHistoryLimit`.
const REVISION_HISTORY: u64 = 10;

/// The conditions of a finished Job, each with the field of its CronJob that limits such Jobs, and the default of that field.
const JOB_ENDS: [(&str, &str, u64); 2] =
    [("Complete", "successfulJobsHistoryLimit", 3), ("Failed", "failedJobsHistoryLimit", 1)];

/// Returns whether a deleted Job has reached its `ttlSecondsAfterFinished`.
pub(super) async fn has_expired(past: &Past<'_>, deletion: &LogEntry) -> Result<bool, Error> {
    if Role::of(&deletion.change.id.resource) != Role::Job {
        return Ok(false);
    }
    let Some(job) = past.get(&deletion.change.id, deletion.previous_revision()).await? else {
        return Ok(false);
    };
    let end = JOB_ENDS.iter().find_map(|(name, ..)| find_condition(&job, name));
    let finished_ms = end.and_then(|condition| time_ms(&condition["lastTransitionTime"]));
    let seconds = job["spec"]["ttlSecondsAfterFinished"].as_u64();
    let (Some(finished_ms), Some(seconds), Some(deleted_ms)) =
        (finished_ms, seconds, deletion.time_ms)
    else {
        return Ok(false);
    };
    let expiry_ms = finished_ms.saturating_add(seconds.saturating_mul(1000));
    Ok(deleted_ms.saturating_add(CLOCK_MS_MAX) >= expiry_ms)
}

/// Returns whether the owner no longer wanted a deleted object. `cause` is the last change of the owner.
pub(super) async fn is_surplus(
    past: &Past<'_>,
    deletion: &LogEntry,
    reference: &Owner,
    cause: &LogEntry,
) -> Result<bool, Error> {
    let id = &deletion.change.id;
    let role = Role::of(&id.resource);
    let owner_role = Role::of(&reference.resource);
    let before = deletion.previous_revision();
    let owner_id = reference.candidates(id).remove(0);
    let Some(owner) = past.get(&owner_id, before).await? else { return Ok(false) };
    let Some(object) = past.get(id, before).await? else { return Ok(false) };
    let case = Case { past, deletion, reference, cause, object, owner };
    match (role, owner_role) {
        (Role::Pod, Role::ReplicaSet) => case.exceeds_replicas().await,
        (Role::Pod, Role::StatefulSet) => Ok(case.is_surplus_in_stateful_set()),
        (Role::Pod, Role::DaemonSet) => Ok(case.is_outdated_in_daemon_set()),
        (Role::Pod, Role::Job) => {
            Ok(case.owner["spec"]["suspend"] == true && is_active(&case.object))
        }
        (Role::ReplicaSet | Role::ControllerRevision, _) => case.exceeds_revision_history().await,
        (Role::Job, Role::CronJob) => case.exceeds_job_history().await,
        (Role::EndpointSlice, _) => Ok(items(&case.object["endpoints"]).next().is_none()),
        _ => Ok(false),
    }
}

/// A deleted object and its owner, as they were just before the deletion.
struct Case<'a> {
    past: &'a Past<'a>,
    deletion: &'a LogEntry,
    reference: &'a Owner,
    cause: &'a LogEntry,
    object: Value,
    owner: Value,
}

impl Case<'_> {
    async fn exceeds_replicas(&self) -> Result<bool, Error> {
        let Some(wanted) = self.owner["spec"]["replicas"].as_u64() else { return Ok(false) };
        // A ReplicaSet that has never changed has not been scaled down.
        if self.cause.change.verb == Verb::Created || !is_active(&self.object) {
            return Ok(false);
        }
        let reported = self.owner["status"]["replicas"].as_u64().unwrap_or_default();
        if wanted.max(reported) > COUNTED_PODS_MAX {
            return Ok(reported > wanted);
        }
        Ok(wanted == 0 || self.count_dependents(is_active).await? > wanted)
    }

    fn is_surplus_in_stateful_set(&self) -> bool {
        let spec = &self.owner["spec"];
        let ordinal = self.deletion.change.id.name.rsplit('-').next().unwrap_or_default();
        let (Ok(ordinal), Some(replicas)) = (ordinal.parse::<u64>(), spec["replicas"].as_u64())
        else {
            return false;
        };
        let start = spec["ordinals"]["start"].as_u64().unwrap_or_default();
        if !(start..start.saturating_add(replicas)).contains(&ordinal) {
            return true;
        }
        let partition = spec["updateStrategy"]["rollingUpdate"]["partition"].as_u64();
        let status = &self.owner["status"];
        let hash = &self.object["metadata"]["labels"]["controller-revision-hash"];
        // The controller deletes the first Pod before it reports the new revision.
        let is_unreported = status["observedGeneration"] != self.owner["metadata"]["generation"];
        let is_outdated = is_unreported || *hash != status["updateRevision"];
        is_outdated && ordinal - start >= partition.unwrap_or_default() && self.is_rolled_out()
    }

    fn is_outdated_in_daemon_set(&self) -> bool {
        let annotations = &self.owner["metadata"]["annotations"];
        let generation = &self.object["metadata"]["labels"]["pod-template-generation"];
        *generation != annotations["deprecated.daemonset.template.generation"]
            && self.is_rolled_out()
    }

    /// Returns whether the controller would replace the Pod if it is outdated. A broken Pod blocks a rollout until a person
    /// deletes it.
    fn is_rolled_out(&self) -> bool {
        let is_prompt = match (self.deletion.time_ms, self.cause.time_ms) {
            (Some(deleted), Some(changed)) => deleted.saturating_sub(changed) < REACTION_MS_MAX,
            _ => false,
        };
        self.owner["spec"]["updateStrategy"]["type"] != "OnDelete"
            && self.cause.change.verb == Verb::Changed
            && (is_prompt || find_condition(&self.object, "Ready").is_some())
    }

    async fn exceeds_revision_history(&self) -> Result<bool, Error> {
        if self.object["spec"]["replicas"].as_u64().is_some_and(|replicas| replicas > 0) {
            return Ok(false);
        }
        let limit = self.owner["spec"]["revisionHistoryLimit"].as_u64().unwrap_or(REVISION_HISTORY);
        // The current revision does not count for the limit.
        Ok(self.count_dependents(|_| true).await? > limit.saturating_add(1))
    }

    async fn exceeds_job_history(&self) -> Result<bool, Error> {
        for (end, field, default) in JOB_ENDS {
            if find_condition(&self.object, end).is_some() {
                let limit = self.owner["spec"][field].as_u64().unwrap_or(default);
                let count =
                    self.count_dependents(move |job| find_condition(job, end).is_some()).await?;
                return Ok(count > limit);
            }
        }
        Ok(false)
    }

    /// Counts some of the objects of the same kind and owner, including the deleted one.
    async fn count_dependents(
        &self,
        counts: impl Fn(&Value) -> bool + Send + 'static,
    ) -> Result<u64, Error> {
        let range = self.past.range_of_siblings(&self.deletion.change.id);
        let Owner { name, uid, .. } = self.reference.clone();
        let is_counted = move |object: Value| {
            let controller = Owner::controller_of(&object);
            let is_dependent =
                controller.is_some_and(|owner| owner.name == name && owner.uid == uid);
            is_dependent && !is_deleting(&object) && counts(&object)
        };
        let counted = self.past.list(range, self.deletion.previous_revision(), is_counted).await?;
        Ok(counted.into_iter().map(u64::from).sum())
    }
}

fn is_active(pod: &Value) -> bool {
    !matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed"))
}

/// Returns a condition that is true.
fn find_condition<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    items(&object["status"]["conditions"]).find(|it| it["type"] == name && it["status"] == "True")
}
