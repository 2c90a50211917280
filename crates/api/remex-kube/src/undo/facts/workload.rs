//! [`Pod`] and [`Workload`]: what runs now, and why it does not.

use serde_json::Value;

use super::{Outcome, Role, Version, has_condition, items, text};
use crate::Resource;

/// Maximum length of a message of Kubernetes in a reason.
const MESSAGE_CHARS_MAX: usize = 200;

/// Returns the resources for whose objects a controller keeps Pods running.
pub(in crate::undo) fn resources() -> Vec<Resource> {
    let kinds = ["deploy", "sts", "ds", "rs", "rc", "jobs"];
    kinds.into_iter().filter_map(Resource::built_in).collect()
}

#[derive(Debug)]
pub(in crate::undo) struct Pod {
    pub(in crate::undo) version: Version,
    /// Whether its containers have started, and have read their configuration.
    pub(in crate::undo) has_started: bool,
    /// Why it is not ready. `None` if it is.
    pub(in crate::undo) problem: Option<String>,
}

impl Pod {
    pub(in crate::undo) fn of(version: Version) -> Self {
        let json = version.json();
        let has_started = json["status"]["phase"] == "Running";
        let problem =
            if has_condition(&json, "Ready") { None } else { Some(describe_problem(&json)) };
        Self { version, has_started, problem }
    }

    /// Returns whether it runs or will run.
    pub(in crate::undo) fn is_alive(&self) -> bool {
        !self.version.is_deleting && self.version.outcome.is_none()
    }

    /// Returns whether the selector of a workload matches this Pod.
    pub(in crate::undo) fn belongs_to(&self, workload: &Version) -> bool {
        let Some(selector) = &workload.selector else { return false };
        !selector.is_empty() && selector.matches(&self.version.labels)
    }
}

/// Returns the most specific reason in the status of a Pod.
fn describe_problem(pod: &Value) -> String {
    let status = &pod["status"];
    let containers =
        items(&status["initContainerStatuses"]).chain(items(&status["containerStatuses"]));
    let waiting = containers.map(|container| &container["state"]["waiting"]);
    let unmet = items(&status["conditions"]).filter(|condition| condition["status"] == "False");
    match waiting.chain([status]).chain(unmet).find_map(describe_reason) {
        Some(reason) => reason,
        None => text(&status["phase"]).unwrap_or_else(|| "Pending".to_owned()),
    }
}

/// Describes a part of a status that has the fields `reason` and `message`.
fn describe_reason(state: &Value) -> Option<String> {
    let reason = text(&state["reason"])?;
    let described = match text(&state["message"]) {
        Some(message) => format!("{reason}: {message}"),
        None => reason,
    };
    Some(described.chars().take(MESSAGE_CHARS_MAX).collect())
}

/// An object for which a controller keeps Pods running.
#[derive(Debug)]
pub(in crate::undo) struct Workload {
    pub(in crate::undo) version: Version,
    /// The number of Pods that should run.
    pub(in crate::undo) desired: u64,
    /// Why the controller has not finished its work. `None` if it has.
    pub(in crate::undo) pending: Option<String>,
}

impl Workload {
    pub(in crate::undo) fn of(version: Version) -> Self {
        let json = version.json();
        let desired = match version.role() {
            Role::DaemonSet => json["status"]["desiredNumberScheduled"].as_u64().unwrap_or(0),
            Role::Job if version.outcome.is_some() || json["spec"]["suspend"] == true => 0,
            // One running Pod shows that a Job makes progress.
            Role::Job => 1,
            _ => json["spec"]["replicas"].as_u64().unwrap_or(1),
        };
        let pending = describe_pending(&version, &json, desired);
        Self { version, desired, pending }
    }
}

/// Returns why the controller has not finished its work, or `None` if it has.
fn describe_pending(version: &Version, json: &Value, desired: u64) -> Option<String> {
    let status = &json["status"];
    if version.role() == Role::Job {
        return (version.outcome == Some(Outcome::Failed)).then(|| "it has failed".to_owned());
    }
    // Until the controller has seen the newest generation, all numbers in the status describe the state before the undo.
    if status["observedGeneration"].as_u64() < json["metadata"]["generation"].as_u64() {
        return Some("its controller has not seen the change".to_owned());
    }
    // A quota, a webhook or a missing service account can forbid the Pods.
    let mut conditions = items(&status["conditions"]);
    if let Some(failure) =
        conditions.find(|it| it["type"] == "ReplicaFailure" && it["status"] == "True")
    {
        return describe_reason(failure);
    }
    if !rolls_out(version.role(), json) {
        return None;
    }
    let count = |name: &str| status[name].as_u64().unwrap_or(0);
    let updated = match version.role() {
        Role::DaemonSet => count("updatedNumberScheduled"),
        _ => count("updatedReplicas"),
    };
    // `replicas` also counts the Pods of the old template, so a larger number means that some of them remain.
    let is_complete = updated >= desired && count("replicas") <= desired;
    (!is_complete).then(|| "the rollout is not complete".to_owned())
}

/// Returns whether the controller replaces all Pods of a workload when its template changes.
pub(in crate::undo) fn rolls_out(role: Role, json: &Value) -> bool {
    let strategy = &json["spec"]["updateStrategy"];
    match role {
        Role::Deployment => json["spec"]["paused"] != true,
        Role::StatefulSet | Role::DaemonSet => {
            let partition = strategy["rollingUpdate"]["partition"].as_u64().unwrap_or(0);
            strategy["type"] != "OnDelete" && partition == 0
        }
        _ => false,
    }
}
