//! The objects that an object names in its fields. Unlike owners, they have only a name and no UID.

use serde_json::Value;

use super::{Role, items, text};
use crate::{ObjectId, Resource};

/// How an object depends on another one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::undo) struct Reference {
    pub(in crate::undo) target: ObjectId,
    /// Whether the object does not work without the target. An undo then restores the target too, and otherwise only names it.
    pub(in crate::undo) is_needed: bool,
    /// Whether a container reads the target only when it starts. The kubelet updates mounted folders, but no variables.
    pub(in crate::undo) is_read_once: bool,
}

/// Returns the references of an object.
pub(in crate::undo) fn of(id: &ObjectId, json: &Value) -> Vec<Reference> {
    let mut found = Finder { namespace: id.namespace.as_deref(), references: Vec::new() };
    let spec = &json["spec"];
    match Role::of(&id.resource) {
        Role::Pod => found.in_pod(spec),
        Role::CronJob => found.in_pod(&spec["jobTemplate"]["spec"]["template"]["spec"]),
        Role::StatefulSet => {
            found.in_pod(&spec["template"]["spec"]);
            // This Service gives the Pods their host names.
            found.needs("services", &spec["serviceName"]);
        }
        role if role.is_workload() => found.in_pod(&spec["template"]["spec"]),
        Role::Volume => found.mentions_object("persistentvolumeclaims", &spec["claimRef"]),
        Role::ServiceAccount => {
            for secret in items(&json["imagePullSecrets"]) {
                found.mentions_object("secrets", secret);
            }
        }
        Role::Binding => found.in_binding(json),
        Role::Definition => found
            .mentions_object("services", &spec["conversion"]["webhook"]["clientConfig"]["service"]),
        Role::Extension => {
            found.mentions_object("services", &spec["service"]);
            for webhook in items(&json["webhooks"]) {
                found.mentions_object("services", &webhook["clientConfig"]["service"]);
            }
        }
        _ if id.resource.is("networking.k8s.io", "ingresses") => found.in_ingress(spec),
        Role::Autoscaler => {
            let target = &spec["scaleTargetRef"];
            found.mentions_object(target["kind"].as_str().unwrap_or_default(), target);
        }
        _ => {}
    }
    let mut references = found.references;
    references.sort();
    references.dedup();
    references
}

/// Collects references. Its methods take a built-in kind as `kubectl` would, and ignore an absent name.
struct Finder<'a> {
    /// The namespace of the object, which is that of its targets unless they name another one.
    namespace: Option<&'a str>,
    references: Vec<Reference>,
}

impl Finder<'_> {
    fn in_pod(&mut self, pod: &Value) {
        self.needs("serviceaccounts", &pod["serviceAccountName"]);
        self.needs("priorityclasses", &pod["priorityClassName"]);
        self.needs("runtimeclasses", &pod["runtimeClassName"]);
        for secret in items(&pod["imagePullSecrets"]) {
            self.needs("secrets", &secret["name"]);
        }
        let containers =
            Vec::from_iter(items(&pod["initContainers"]).chain(items(&pod["containers"])));
        for container in &containers {
            // A container reads its variables only when it starts, so `is_read_once` is true.
            for variable in items(&container["env"]) {
                self.reads("configmaps", &variable["valueFrom"]["configMapKeyRef"], true);
                self.reads("secrets", &variable["valueFrom"]["secretKeyRef"], true);
            }
            for variables in items(&container["envFrom"]) {
                self.reads("configmaps", &variables["configMapRef"], true);
                self.reads("secrets", &variables["secretRef"], true);
            }
        }
        // The kubelet does not update a single file that is mounted from a volume.
        let mounts = containers.iter().flat_map(|container| items(&container["volumeMounts"]));
        let is_file =
            |mount: &&Value| mount["subPath"].is_string() || mount["subPathExpr"].is_string();
        let mut volumes_with_files =
            Vec::from_iter(mounts.filter(is_file).map(|mount| mount["name"].as_str()));
        volumes_with_files.sort_unstable();
        for volume in items(&pod["volumes"]) {
            let is_read_once = volumes_with_files.binary_search(&volume["name"].as_str()).is_ok();
            self.needs("persistentvolumeclaims", &volume["persistentVolumeClaim"]["claimName"]);
            // The credentials of a storage driver.
            self.needs("secrets", &volume["azureFile"]["secretName"]);
            for driver in volume.as_object().into_iter().flat_map(|fields| fields.values()) {
                self.needs("secrets", &driver["secretRef"]["name"]);
                self.needs("secrets", &driver["nodePublishSecretRef"]["name"]);
            }
            for source in items(&volume["projected"]["sources"]).chain([volume]) {
                self.reads("configmaps", &source["configMap"], is_read_once);
                self.reads("secrets", &source["secret"], is_read_once);
            }
        }
    }

    /// Adds the role and the service accounts of a RoleBinding or a ClusterRoleBinding.
    fn in_binding(&mut self, binding: &Value) {
        let role = &binding["roleRef"];
        self.needs(role["kind"].as_str().unwrap_or_default(), &role["name"]);
        for subject in items(&binding["subjects"]) {
            if subject["kind"] == "ServiceAccount" {
                self.mentions_object("serviceaccounts", subject);
            }
        }
    }

    fn in_ingress(&mut self, spec: &Value) {
        self.mentions_object("services", &spec["defaultBackend"]["service"]);
        for path in items(&spec["rules"]).flat_map(|rule| items(&rule["http"]["paths"])) {
            self.mentions_object("services", &path["backend"]["service"]);
        }
        for certificate in items(&spec["tls"]) {
            self.needs("secrets", &certificate["secretName"]);
        }
    }

    /// Adds a target without which the object does not work.
    fn needs(&mut self, kind: &str, name: &Value) {
        if let Some(target) = find_target(kind, self.namespace, name) {
            self.references.push(Reference { target, is_needed: true, is_read_once: false });
        }
    }

    /// Adds a ConfigMap or a Secret, which can be optional. Only a volume of a Secret has the field `secretName`.
    fn reads(&mut self, kind: &str, source: &Value, is_read_once: bool) {
        let name = source.get("secretName").unwrap_or(&source["name"]);
        if let Some(target) = find_target(kind, self.namespace, name) {
            let is_needed = source["optional"] != true;
            self.references.push(Reference { target, is_needed, is_read_once });
        }
    }

    /// Adds a target that an undo only names, and does not restore. `reference` has the field `name`, and perhaps `namespace`.
    fn mentions_object(&mut self, kind: &str, reference: &Value) {
        let namespace = reference["namespace"].as_str().or(self.namespace);
        if let Some(target) = find_target(kind, namespace, &reference["name"]) {
            self.references.push(Reference { target, is_needed: false, is_read_once: false });
        }
    }
}

fn find_target(kind: &str, namespace: Option<&str>, name: &Value) -> Option<ObjectId> {
    let name = text(name)?;
    let resource = Resource::built_in(kind)?;
    let namespace = if resource.is_namespaced()? { Some(namespace?.to_owned()) } else { None };
    Some(ObjectId { resource, namespace, name })
}
