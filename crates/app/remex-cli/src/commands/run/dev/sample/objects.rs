//! The objects of the namespace `shop`, in the JSON that an API server stores.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::{Map, Value, json};

const NAMESPACE: &str = "shop";

/// A version of the application, for which the Deployment has a ReplicaSet.
pub(super) struct Release {
    pub(super) number: u32,
    pub(super) image: &'static str,
    /// The value of the label `pod-template-hash`.
    pub(super) hash: &'static str,
}

impl Release {
    pub(super) fn annotations(&self) -> Value {
        json!({ "deployment.kubernetes.io/revision": self.number.to_string() })
    }
}

pub(super) struct Object {
    pub(super) key: String,
    pub(super) json: Value,
    /// The last version that was written. Null before the first write.
    stored: Value,
}

impl Object {
    /// `folder` is the part of the key that names the resource. `json` lacks the name, the namespace and the UID.
    fn new(folder: &str, name: &str, mut json: Value) -> Self {
        json["metadata"]["namespace"] = json!(NAMESPACE);
        Self::with_key(format!("/registry/{folder}/{NAMESPACE}/{name}"), name, json)
    }

    fn with_key(key: String, name: &str, mut json: Value) -> Self {
        json["metadata"]["name"] = json!(name);
        json["metadata"]["uid"] = json!(uid(&key));
        Self { key, json, stored: Value::Null }
    }

    fn name(&self) -> &str {
        self.json["metadata"]["name"].as_str().expect("every object has a name")
    }

    /// Returns the `ownerReferences` of the objects that this one controls.
    fn as_owner(&self) -> Value {
        json!([{
            "apiVersion": self.json["apiVersion"],
            "kind": self.json["kind"],
            "name": self.name(),
            "uid": self.json["metadata"]["uid"],
            "controller": true,
            "blockOwnerDeletion": true,
        }])
    }

    /// Changes the image of a Deployment.
    pub(super) fn set_image(&mut self, image: &str) {
        self.json["spec"]["template"]["spec"]["containers"][0]["image"] = json!(image);
        let generation = self.json["metadata"]["generation"].as_u64().unwrap_or_default();
        self.json["metadata"]["generation"] = json!(generation + 1);
    }

    /// Records a write in the metadata. `entry` identifies its entry of `managedFields`.
    pub(super) fn record_write(&mut self, mut entry: Value, time: &str) {
        if self.stored.is_null() {
            self.json["metadata"]["creationTimestamp"] = json!(time);
        }
        let mut entries =
            self.json["metadata"]["managedFields"].as_array().cloned().unwrap_or_default();
        entries.retain(|other| other["manager"] != entry["manager"]);
        entry["operation"] = json!("Update");
        entry["apiVersion"] = self.json["apiVersion"].clone();
        entry["time"] = json!(time);
        entry["fieldsType"] = json!("FieldsV1");
        entry["fieldsV1"] = changed_fields(&self.stored, &self.json);
        entries.push(entry);
        self.json["metadata"]["managedFields"] = Value::Array(entries);
        self.stored = self.json.clone();
    }
}

/// Returns the fields that differ, in the format `FieldsV1`. A list counts as one field.
fn changed_fields(old: &Value, new: &Value) -> Value {
    const UNMANAGED: [&str; 8] = [
        "apiVersion",
        "kind",
        "name",
        "namespace",
        "uid",
        "creationTimestamp",
        "generation",
        "managedFields",
    ];
    let mut fields = Map::new();
    for (name, value) in new.as_object().into_iter().flatten() {
        if old[name] == *value || UNMANAGED.contains(&name.as_str()) {
            continue;
        }
        let parts = changed_fields(&old[name], value);
        // An empty set would stand for the whole map.
        if !value.is_object() || parts != json!({}) {
            fields.insert(format!("f:{name}"), parts);
        }
    }
    Value::Object(fields)
}

/// Returns a UUID that depends only on the key.
fn uid(key: &str) -> String {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    let digits = format!("{:016x}", hasher.finish());
    format!("{}-{}-4c1e-9b27-{}5d0e83a6", &digits[..8], &digits[8..12], &digits[12..])
}

pub(super) fn namespace() -> Object {
    let json = json!({
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": { "labels": { "kubernetes.io/metadata.name": NAMESPACE } },
        "spec": { "finalizers": ["kubernetes"] },
        "status": { "phase": "Active" },
    });
    Object::with_key(format!("/registry/namespaces/{NAMESPACE}"), NAMESPACE, json)
}

pub(super) fn config_map() -> Object {
    let json = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "data": { "CURRENCY": "EUR", "LOG_LEVEL": "info" },
    });
    Object::new("configmaps", "settings", json)
}

pub(super) fn secret() -> Object {
    let json = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "Opaque",
        // The text is "only an example".
        "data": { "password": "b25seSBhbiBleGFtcGxl" },
    });
    Object::new("secrets", "database", json)
}

pub(super) fn service() -> Object {
    let json = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": { "labels": { "app": "web" } },
        "spec": {
            "type": "ClusterIP",
            "clusterIP": "10.96.14.7",
            "clusterIPs": ["10.96.14.7"],
            "selector": { "app": "web" },
            "ports": [{ "protocol": "TCP", "port": 80, "targetPort": 8080 }],
        },
    });
    Object::new("services/specs", "web", json)
}

pub(super) fn deployment(release: &Release) -> Object {
    let container = json!({
        "name": "web",
        "image": release.image,
        "ports": [{ "containerPort": 8080, "protocol": "TCP" }],
        "envFrom": [{ "configMapRef": { "name": "settings" } }, { "secretRef": { "name": "database" } }],
    });
    let json = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "generation": 1, "labels": { "app": "web" } },
        "spec": {
            "replicas": 2,
            "selector": { "matchLabels": { "app": "web" } },
            "template": {
                "metadata": { "labels": { "app": "web" } },
                "spec": { "containers": [container] },
            },
        },
    });
    Object::new("deployments", "web", json)
}

/// `updated` of the `replicas` have the newest template. The two Pods of the first release are ready.
pub(super) fn deployment_status(generation: u32, replicas: u32, updated: u32) -> Value {
    json!({
        "observedGeneration": generation,
        "replicas": replicas,
        "updatedReplicas": updated,
        "readyReplicas": 2,
        "availableReplicas": 2,
    })
}

pub(super) fn replica_set(deployment: &Object, release: &Release, replicas: usize) -> Object {
    let labels = json!({ "app": "web", "pod-template-hash": release.hash });
    let json = json!({
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {
            "generation": 1,
            "labels": labels,
            "annotations": release.annotations(),
            "ownerReferences": deployment.as_owner(),
        },
        "spec": {
            "replicas": replicas,
            "selector": { "matchLabels": labels },
            "template": {
                "metadata": { "labels": labels },
                "spec": deployment.json["spec"]["template"]["spec"],
            },
        },
    });
    Object::new("replicasets", &format!("{}-{}", deployment.name(), release.hash), json)
}

pub(super) fn pod(replica_set: &Object, suffix: &str) -> Object {
    let template = &replica_set.json["spec"]["template"];
    let json = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "generateName": format!("{}-", replica_set.name()),
            "labels": template["metadata"]["labels"],
            "ownerReferences": replica_set.as_owner(),
        },
        "spec": template["spec"],
    });
    Object::new("pods", &format!("{}-{suffix}", replica_set.name()), json)
}

pub(super) fn pod_status(release: &Release, is_ready: bool) -> Value {
    let state = match is_ready {
        true => json!({ "running": {} }),
        false => json!({ "waiting": { "reason": "CrashLoopBackOff" } }),
    };
    json!({
        "phase": "Running",
        "conditions": [{ "type": "Ready", "status": if is_ready { "True" } else { "False" } }],
        "containerStatuses": [{
            "name": "web",
            "image": release.image,
            "ready": is_ready,
            "restartCount": if is_ready { 0 } else { 4 },
            "state": state,
        }],
    })
}
