//! [`Resource`], and the table of the built-in ones.

use std::fmt;

const ADMISSION: &str = "admissionregistration.k8s.io";

/// The resources that the API server stores. The acceptance test `kubernetes-objects` compares them with a real one.
pub(super) const BUILT_IN: &[BuiltIn] = &[
    namespaced("", "ConfigMap", "configmaps").short(&["cm"]),
    namespaced("", "Endpoints", "endpoints").short(&["ep"]).stored_in("services/endpoints"),
    namespaced("", "Event", "events").short(&["ev"]),
    namespaced("", "LimitRange", "limitranges").short(&["limits"]),
    global("", "Namespace", "namespaces").short(&["ns"]),
    global("", "Node", "nodes").short(&["no"]).stored_in("minions"),
    global("", "PersistentVolume", "persistentvolumes").short(&["pv"]),
    namespaced("", "PersistentVolumeClaim", "persistentvolumeclaims").short(&["pvc"]),
    namespaced("", "Pod", "pods").short(&["po"]),
    namespaced("", "PodTemplate", "podtemplates"),
    namespaced("", "ReplicationController", "replicationcontrollers")
        .short(&["rc"])
        .stored_in("controllers"),
    namespaced("", "ResourceQuota", "resourcequotas").short(&["quota"]),
    namespaced("", "Secret", "secrets"),
    namespaced("", "Service", "services").short(&["svc"]).stored_in("services/specs"),
    namespaced("", "ServiceAccount", "serviceaccounts").short(&["sa"]),
    global(ADMISSION, "MutatingAdmissionPolicy", "mutatingadmissionpolicies"),
    global(ADMISSION, "MutatingAdmissionPolicyBinding", "mutatingadmissionpolicybindings"),
    global(ADMISSION, "MutatingWebhookConfiguration", "mutatingwebhookconfigurations"),
    global(ADMISSION, "ValidatingAdmissionPolicy", "validatingadmissionpolicies"),
    global(ADMISSION, "ValidatingAdmissionPolicyBinding", "validatingadmissionpolicybindings"),
    global(ADMISSION, "ValidatingWebhookConfiguration", "validatingwebhookconfigurations"),
    global("apiextensions.k8s.io", "CustomResourceDefinition", "customresourcedefinitions")
        .short(&["crd", "crds"])
        .stored_in("apiextensions.k8s.io/customresourcedefinitions"),
    global("apiregistration.k8s.io", "APIService", "apiservices")
        .stored_in("apiregistration.k8s.io/apiservices"),
    namespaced("apps", "ControllerRevision", "controllerrevisions"),
    namespaced("apps", "DaemonSet", "daemonsets").short(&["ds"]),
    namespaced("apps", "Deployment", "deployments").short(&["deploy"]),
    namespaced("apps", "ReplicaSet", "replicasets").short(&["rs"]),
    namespaced("apps", "StatefulSet", "statefulsets").short(&["sts"]),
    namespaced("autoscaling", "HorizontalPodAutoscaler", "horizontalpodautoscalers")
        .short(&["hpa"]),
    namespaced("batch", "CronJob", "cronjobs").short(&["cj"]),
    namespaced("batch", "Job", "jobs"),
    global("certificates.k8s.io", "CertificateSigningRequest", "certificatesigningrequests")
        .short(&["csr"]),
    global("certificates.k8s.io", "ClusterTrustBundle", "clustertrustbundles"),
    namespaced("certificates.k8s.io", "PodCertificateRequest", "podcertificaterequests"),
    namespaced("coordination.k8s.io", "Lease", "leases"),
    namespaced("coordination.k8s.io", "LeaseCandidate", "leasecandidates"),
    namespaced("discovery.k8s.io", "EndpointSlice", "endpointslices"),
    global("flowcontrol.apiserver.k8s.io", "FlowSchema", "flowschemas"),
    global(
        "flowcontrol.apiserver.k8s.io",
        "PriorityLevelConfiguration",
        "prioritylevelconfigurations",
    ),
    global("internal.apiserver.k8s.io", "StorageVersion", "storageversions"),
    global("networking.k8s.io", "IPAddress", "ipaddresses").short(&["ip"]),
    namespaced("networking.k8s.io", "Ingress", "ingresses").short(&["ing"]).stored_in("ingress"),
    global("networking.k8s.io", "IngressClass", "ingressclasses"),
    namespaced("networking.k8s.io", "NetworkPolicy", "networkpolicies").short(&["netpol"]),
    global("networking.k8s.io", "ServiceCIDR", "servicecidrs"),
    global("node.k8s.io", "RuntimeClass", "runtimeclasses"),
    namespaced("policy", "PodDisruptionBudget", "poddisruptionbudgets").short(&["pdb"]),
    global("rbac.authorization.k8s.io", "ClusterRole", "clusterroles"),
    global("rbac.authorization.k8s.io", "ClusterRoleBinding", "clusterrolebindings"),
    namespaced("rbac.authorization.k8s.io", "Role", "roles"),
    namespaced("rbac.authorization.k8s.io", "RoleBinding", "rolebindings"),
    global("resource.k8s.io", "DeviceClass", "deviceclasses"),
    global("resource.k8s.io", "DeviceTaintRule", "devicetaintrules"),
    namespaced("resource.k8s.io", "ResourceClaim", "resourceclaims"),
    namespaced("resource.k8s.io", "ResourceClaimTemplate", "resourceclaimtemplates"),
    global("resource.k8s.io", "ResourceSlice", "resourceslices"),
    global("scheduling.k8s.io", "PriorityClass", "priorityclasses").short(&["pc"]),
    global("storage.k8s.io", "CSIDriver", "csidrivers"),
    global("storage.k8s.io", "CSINode", "csinodes"),
    namespaced("storage.k8s.io", "CSIStorageCapacity", "csistoragecapacities"),
    global("storage.k8s.io", "StorageClass", "storageclasses").short(&["sc"]),
    global("storage.k8s.io", "VolumeAttachment", "volumeattachments"),
    global("storage.k8s.io", "VolumeAttributesClass", "volumeattributesclasses").short(&["vac"]),
    global("storagemigration.k8s.io", "StorageVersionMigration", "storageversionmigrations"),
];

#[derive(Debug)]
pub(super) struct BuiltIn {
    group: &'static str,
    kind: &'static str,
    plural: &'static str,
    short_names: &'static [&'static str],
    pub(super) folder: &'static str,
    pub(super) is_namespaced: bool,
}

const fn namespaced(group: &'static str, kind: &'static str, plural: &'static str) -> BuiltIn {
    BuiltIn { group, kind, plural, short_names: &[], folder: plural, is_namespaced: true }
}

const fn global(group: &'static str, kind: &'static str, plural: &'static str) -> BuiltIn {
    BuiltIn { is_namespaced: false, ..namespaced(group, kind, plural) }
}

impl BuiltIn {
    const fn short(self, short_names: &'static [&'static str]) -> Self {
        Self { short_names, ..self }
    }

    const fn stored_in(self, folder: &'static str) -> Self {
        Self { folder, ..self }
    }

    pub(super) fn find(word: &str) -> Option<&'static Self> {
        BUILT_IN.iter().find(|it| {
            let names = || [it.plural, it.kind].into_iter().chain(it.short_names.iter().copied());
            // Two groups serve the same stored events.
            is_named(word, it.group, names())
                || (it.kind == "Event" && is_named(word, "events.k8s.io", names()))
        })
    }

    pub(super) fn resource(&self) -> Resource {
        Resource::new(self.group, self.plural)
    }
}

/// Returns whether a word is `NAME`, `NAME.GROUP` or `NAME.VERSION.GROUP`. The group may lack its last labels.
pub(super) fn is_named<'a>(
    word: &str,
    group: &str,
    names: impl IntoIterator<Item = &'a str>,
) -> bool {
    let (name, rest) = word.split_once('.').unwrap_or((word, ""));
    let (version, after_version) = rest.split_once('.').unwrap_or((rest, ""));
    let is_version = matches!(version.as_bytes(), [b'v', b'1'..=b'9', ..]);
    let is_group =
        |text: &str| text.is_empty() || format!("{group}.").starts_with(&format!("{text}."));
    !name.is_empty()
        && names.into_iter().any(|known| known.eq_ignore_ascii_case(name))
        && (is_group(rest) || (is_version && is_group(after_version)))
}

/// All objects of one kind. It is displayed with its full name, such as `deployments.apps`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resource {
    group: String,
    plural: String,
}

impl Resource {
    /// The group is empty for the core resources, and for built-in ones that are newer than this program.
    pub fn new(group: impl Into<String>, plural: impl Into<String>) -> Self {
        Self { group: group.into(), plural: plural.into() }
    }

    pub(crate) fn claims() -> Self {
        Self::new("", "persistentvolumeclaims")
    }

    /// Finds a built-in resource by any name that `kubectl` accepts.
    pub fn built_in(word: &str) -> Option<Self> {
        BuiltIn::find(word).map(BuiltIn::resource)
    }

    /// Returns a name such as `apps`.
    pub fn group(&self) -> &str {
        &self.group
    }

    /// Returns a name such as `deployments`.
    pub fn plural(&self) -> &str {
        &self.plural
    }

    /// Returns a name such as `Deployment` for a built-in resource.
    pub fn kind(&self) -> Option<&'static str> {
        self.row().map(|row| row.kind)
    }

    /// Returns whether the objects of a built-in resource are in namespaces.
    pub(crate) fn is_namespaced(&self) -> Option<bool> {
        self.row().map(|row| row.is_namespaced)
    }

    /// Returns whether the resource has these names.
    pub fn is(&self, group: &str, plural: &str) -> bool {
        self.plural == plural && self.group == group
    }

    /// Returns whether the resource needs a CustomResourceDefinition.
    pub fn is_custom(&self) -> bool {
        !self.group.is_empty() && self.row().is_none()
    }

    pub(super) fn folder(&self) -> String {
        match self.row() {
            Some(row) => row.folder.to_owned(),
            None if self.group.is_empty() => self.plural.clone(),
            None => format!("{}/{}", self.group, self.plural),
        }
    }

    fn row(&self) -> Option<&'static BuiltIn> {
        BUILT_IN.iter().find(|row| self.is(row.group, row.plural))
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.group.is_empty() { "" } else { "." };
        write!(formatter, "{}{dot}{}", self.plural, self.group)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_resource_has_the_names_of_kubectl() {
        for word in ["deploy", "Deployment", "deployments.apps", "deployment.v1.apps"] {
            assert_eq!(Resource::built_in(word), Some(Resource::new("apps", "deployments")));
        }
        for word in ["", "deployments.app", "services.serving.knative.dev", "minions"] {
            assert_eq!(Resource::built_in(word), None, "{word}");
        }
        for resource in BUILT_IN.iter().map(BuiltIn::resource) {
            assert_eq!(Resource::built_in(&resource.to_string()), Some(resource));
        }
    }
}
