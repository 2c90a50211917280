//! [`Tables`]: a list of objects with one table for each kind, as `kubectl get` prints it.

use jiff::Timestamp;
use remex_kube::{ObjectId, Resource};
use serde_json::Value;

use crate::commands::kube::scope::qualify;
use crate::terminal::output;

/// A longer table is printed in parts, so that it is never in memory as a whole.
const ROWS_MAX: usize = 5000;

/// The rows of the current kind. Objects arrive in the order of their keys, and so kind by kind.
pub(super) struct Tables {
    has_namespaces: bool,
    /// Whether a name begins with its kind.
    has_kinds: bool,
    resource: Option<Resource>,
    heading: Vec<&'static str>,
    rows: Vec<Vec<String>>,
}

impl Tables {
    pub(super) fn new(has_namespaces: bool, has_kinds: bool) -> Self {
        Self { has_namespaces, has_kinds, resource: None, heading: Vec::new(), rows: Vec::new() }
    }

    /// Adds a row. Returns the previous table if the row begins a new one, and otherwise an empty text.
    pub(super) fn add(&mut self, id: &ObjectId, object: &Value) -> String {
        let is_other_kind = self.resource.as_ref().is_some_and(|kind| *kind != id.resource);
        let is_complete = is_other_kind || self.rows.len() >= ROWS_MAX;
        let previous = if is_complete { self.take() + "\n" } else { String::new() };
        let mut cells = Vec::new();
        if self.has_namespaces && id.namespace.is_some() {
            cells.push(("NAMESPACE", id.namespace.clone()));
        }
        let name = match self.has_kinds {
            true => qualify(&id.to_string(), object["kind"].as_str()),
            false => id.name.clone(),
        };
        cells.push(("NAME", Some(name)));
        // Nothing is known about an encrypted or damaged object.
        let is_decoded = object["metadata"].is_object();
        for (column, cell) in describe(id.resource.kind().unwrap_or_default(), object) {
            cells.push((column, cell.filter(|_| is_decoded)));
        }
        cells.push(("AGE", format_age(&object["metadata"]["creationTimestamp"])));
        self.resource = Some(id.resource.clone());
        self.heading = cells.iter().map(|(column, _)| *column).collect();
        self.rows.push(cells.into_iter().map(|(_, cell)| cell.unwrap_or("-".to_owned())).collect());
        previous
    }

    /// Returns the table of the rows that are not printed yet.
    pub(super) fn take(&mut self) -> String {
        if self.rows.is_empty() {
            return String::new();
        }
        output::table(&self.heading, std::mem::take(&mut self.rows))
    }
}

/// Returns the main columns that kubectl has for a kind.
fn describe(kind: &str, object: &Value) -> Vec<(&'static str, Option<String>)> {
    let text = |pointer| object.pointer(pointer)?.as_str().map(str::to_owned);
    // The API server omits a number that is 0.
    let number = |pointer| object.pointer(pointer).and_then(Value::as_u64).unwrap_or_default();
    let share = |part, all| Some(format!("{}/{}", number(part), number(all)));
    let count = |field: &str| object[field].as_object().map_or(0, serde_json::Map::len);
    let is_deleting = !object["metadata"]["deletionTimestamp"].is_null();
    let status = if is_deleting { Some("Terminating".to_owned()) } else { text("/status/phase") };
    match kind {
        "Deployment" | "StatefulSet" | "ReplicaSet" | "ReplicationController" => {
            vec![("READY", share("/status/readyReplicas", "/spec/replicas"))]
        }
        "DaemonSet" => {
            vec![("READY", share("/status/numberReady", "/status/desiredNumberScheduled"))]
        }
        "Pod" => vec![("STATUS", status), ("NODE", text("/spec/nodeName"))],
        "Service" => vec![("TYPE", text("/spec/type")), ("CLUSTER-IP", text("/spec/clusterIP"))],
        "ConfigMap" => vec![("DATA", Some((count("data") + count("binaryData")).to_string()))],
        "Secret" => vec![("TYPE", text("/type")), ("DATA", Some(count("data").to_string()))],
        "CronJob" => vec![("SCHEDULE", text("/spec/schedule"))],
        "Job" => vec![("SUCCEEDED", Some(number("/status/succeeded").to_string()))],
        "Namespace" => vec![("STATUS", status)],
        "PersistentVolumeClaim" => vec![("STATUS", status), ("VOLUME", text("/spec/volumeName"))],
        "PersistentVolume" => vec![("STATUS", status), ("CLAIM", text("/spec/claimRef/name"))],
        _ => Vec::new(),
    }
}

fn format_age(created: &Value) -> Option<String> {
    let created: Timestamp = created.as_str()?.parse().ok()?;
    let seconds = (Timestamp::now().as_second() - created.as_second()).max(0);
    for (unit, length) in [("d", 24 * 60 * 60), ("h", 60 * 60), ("m", 60)] {
        if seconds >= 2 * length {
            return Some(format!("{}{unit}", seconds / length));
        }
    }
    Some(format!("{seconds}s"))
}
