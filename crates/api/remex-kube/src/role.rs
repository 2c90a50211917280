//! [`Role`]: the kinds for which the log or the undo has rules of its own.

use crate::{ObjectId, Resource};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Namespace,
    /// A CustomResourceDefinition.
    Definition,
    /// Events and leases, of which only the newest state is of use.
    Transient,
    Node,
    Deployment,
    StatefulSet,
    DaemonSet,
    /// Also its predecessor, the ReplicationController.
    ReplicaSet,
    /// An earlier template of a StatefulSet or a DaemonSet.
    ControllerRevision,
    CronJob,
    Job,
    Pod,
    Service,
    Endpoints,
    EndpointSlice,
    IpAddress,
    /// A PersistentVolumeClaim.
    Claim,
    /// A PersistentVolume.
    Volume,
    VolumeAttachment,
    /// A HorizontalPodAutoscaler.
    Autoscaler,
    ConfigMap,
    Secret,
    ServiceAccount,
    /// A RoleBinding or a ClusterRoleBinding.
    Binding,
    /// A webhook or an APIService, which makes the API server depend on a Service.
    Extension,
    Other,
}

impl Role {
    pub(crate) fn of(resource: &Resource) -> Self {
        match (resource.group(), resource.plural()) {
            ("", "namespaces") => Self::Namespace,
            ("apiextensions.k8s.io", "customresourcedefinitions") => Self::Definition,
            ("" | "events.k8s.io", "events") | ("coordination.k8s.io", _) => Self::Transient,
            ("", "nodes") => Self::Node,
            ("apps", "deployments") => Self::Deployment,
            ("apps", "statefulsets") => Self::StatefulSet,
            ("apps", "daemonsets") => Self::DaemonSet,
            ("apps", "replicasets") | ("", "replicationcontrollers") => Self::ReplicaSet,
            ("apps", "controllerrevisions") => Self::ControllerRevision,
            ("batch", "cronjobs") => Self::CronJob,
            ("batch", "jobs") => Self::Job,
            ("", "pods") => Self::Pod,
            ("", "services") => Self::Service,
            ("", "endpoints") => Self::Endpoints,
            ("discovery.k8s.io", "endpointslices") => Self::EndpointSlice,
            ("networking.k8s.io", "ipaddresses") => Self::IpAddress,
            ("", "persistentvolumeclaims") => Self::Claim,
            ("", "persistentvolumes") => Self::Volume,
            ("storage.k8s.io", "volumeattachments") => Self::VolumeAttachment,
            ("autoscaling", "horizontalpodautoscalers") => Self::Autoscaler,
            ("", "configmaps") => Self::ConfigMap,
            ("", "secrets") => Self::Secret,
            ("", "serviceaccounts") => Self::ServiceAccount,
            ("rbac.authorization.k8s.io", "rolebindings" | "clusterrolebindings") => Self::Binding,
            (
                "admissionregistration.k8s.io",
                "mutatingwebhookconfigurations" | "validatingwebhookconfigurations",
            )
            | ("apiregistration.k8s.io", "apiservices") => Self::Extension,
            _ => Self::Other,
        }
    }

    /// Returns whether other objects can exist only while such an object does.
    pub(crate) fn is_container(self) -> bool {
        matches!(self, Self::Namespace | Self::Definition)
    }

    /// Returns whether the deletion of such an object can destroy data that no undo brings back.
    pub(crate) fn holds_data(self) -> bool {
        self.is_container() || matches!(self, Self::Claim | Self::Volume)
    }

    /// Returns whether such objects only record where a Service and its Pods can be reached.
    pub(crate) fn follows_service(self) -> bool {
        matches!(self, Self::Endpoints | Self::EndpointSlice | Self::IpAddress)
    }

    /// Returns whether a built-in controller usually makes such objects from their owner.
    pub(crate) fn is_usually_derived(self) -> bool {
        matches!(
            self,
            Self::ReplicaSet
                | Self::ControllerRevision
                | Self::Job
                | Self::Pod
                | Self::EndpointSlice
        )
    }

    /// Returns whether a controller keeps Pods running for such an object.
    pub(crate) fn is_workload(self) -> bool {
        matches!(
            self,
            Self::Deployment | Self::StatefulSet | Self::DaemonSet | Self::ReplicaSet | Self::Job
        )
    }
}

/// Returns the namespace and the CustomResourceDefinition without which an object cannot exist. The undo calls both *containers*.
pub(crate) fn containers(id: &ObjectId) -> Vec<ObjectId> {
    let mut containers = Vec::from_iter(id.namespace.as_ref().map(ObjectId::namespace));
    if id.resource.is_custom() {
        containers.push(ObjectId::definition(&id.resource));
    }
    containers
}

/// Returns the resource that a `CustomResourceDefinition` with this name defines.
pub(crate) fn defined_resource(name: &str) -> Option<Resource> {
    let (plural, group) = name.split_once('.')?;
    Some(Resource::new(group, plural))
}

/// Returns the object with the same name in another resource of the core group.
pub(crate) fn sibling(id: &ObjectId, plural: &str) -> ObjectId {
    ObjectId { resource: Resource::new("", plural), ..id.clone() }
}
