//! Makes the controllers start Pods again, after the undo has canceled the deletion of their namespace.
//!
//! Kubernetes deletes the Pods of a namespace first. Their controllers try to replace them, and the API server refuses that. The
//! controllers do not try again, because they expect the namespace to disappear. Those of ReplicaSets, DaemonSets and Jobs even
//! keep waiting for the refused Pods, and ignore all changes for five minutes.
//!
//! A controller forgets these Pods only when it sees the deletion of its object. So the undo deletes each such object that has no
//! living Pod, and writes it again a moment later. For a Deployment or a StatefulSet, any write suffices.

use std::collections::BTreeSet;
use std::time::Duration;

use remex_model::Error;

use super::store::{Replacement, Store};
use crate::undo::facts::workload::{self, Pod, Workload};
use crate::undo::facts::{Role, Version};
use crate::{ObjectId, Registry, Resource};

/// The controller of Jobs notices a deletion only if the Job is still absent when it looks.
const ABSENCE: Duration = Duration::from_secs(1);

pub(super) async fn wake(
    store: &mut Store<'_>,
    registry: &Registry,
    namespace: &str,
) -> Result<(), Error> {
    let mut stalled = find_stalled(store, registry, namespace).await?;
    stalled.retain(|version| !matches!(version.role(), Role::Deployment | Role::StatefulSet));
    // The garbage collector deletes the dependents of an absent object, so an owner of data stays and waits the five minutes.
    let with_data = find_owners_of_data(store, registry, namespace).await?;
    stalled.retain(|version| version.uid.as_ref().is_none_or(|uid| !with_data.contains(uid)));
    // The history of a DaemonSet is among these dependents too, and is simply written again.
    let history = find_history(store, registry, namespace, &stalled).await?;

    let mut deleted = Vec::new();
    for version in stalled {
        let key = registry.key(&version.id);
        // If the object has changed, its controller is at work, and needs no help.
        if store.replace(vec![Replacement { key, old: Some(&version.record), new: None }]).await? {
            deleted.push(version);
        }
    }
    if !deleted.is_empty() {
        tokio::time::sleep(ABSENCE).await;
    }
    for version in deleted.iter().chain(&history) {
        // If the name is taken, a Deployment has already created its ReplicaSet again.
        let new = Some(version.record.value.clone());
        store.replace(vec![Replacement { key: registry.key(&version.id), old: None, new }]).await?;
    }

    // Deployments and StatefulSets are only written again, with the same value.
    for version in find_stalled(store, registry, namespace).await? {
        if matches!(version.role(), Role::Deployment | Role::StatefulSet) {
            let new = Some(version.record.value.clone());
            store
                .replace(vec![Replacement {
                    key: registry.key(&version.id),
                    old: Some(&version.record),
                    new,
                }])
                .await?;
        }
    }
    Ok(())
}

/// Returns the workloads that should have Pods, and have no living one. So deleting them stops nothing.
async fn find_stalled(
    store: &mut Store<'_>,
    registry: &Registry,
    namespace: &str,
) -> Result<Vec<Version>, Error> {
    let reader = store.read_newest(&registry.key(&ObjectId::namespace(namespace))).await?;
    let range = registry.range_of(&Resource::new("", "pods"), Some(namespace));
    let mut pods = reader.source.decode_all(registry, range, reader.at, Pod::decode).await?;
    pods.retain(Pod::is_alive);
    let mut stalled = Vec::new();
    for resource in workload::resources() {
        let range = registry.range_of(&resource, Some(namespace));
        for Workload { version, desired, .. } in
            reader.source.decode_all(registry, range, reader.at, Workload::decode).await?
        {
            let has_pods = pods.iter().any(|pod| {
                pod.belongs_to(&version) || pod.version.controller() == version.uid.as_ref()
            });
            let is_known = version.is_readable() && version.selector.is_some();
            if is_known && desired > 0 && !has_pods && !version.is_deleting {
                stalled.push(version);
            }
        }
    }
    Ok(stalled)
}

/// Returns the UIDs of the objects that own a claim, a ConfigMap, a Secret or a Service.
async fn find_owners_of_data(
    store: &Store<'_>,
    registry: &Registry,
    namespace: &str,
) -> Result<BTreeSet<String>, Error> {
    let reader = store.reader();
    let mut owners = BTreeSet::new();
    for plural in ["persistentvolumeclaims", "configmaps", "secrets", "services"] {
        let range = registry.range_of(&Resource::new("", plural), Some(namespace));
        for object in reader.source.decode_all(registry, range, reader.at, Version::decode).await? {
            owners.extend(object.owners.into_iter().map(|owner| owner.uid));
        }
    }
    Ok(owners)
}

/// Returns the ControllerRevisions of these owners, in which a DaemonSet keeps its earlier templates.
async fn find_history(
    store: &Store<'_>,
    registry: &Registry,
    namespace: &str,
    owners: &[Version],
) -> Result<Vec<Version>, Error> {
    let owners = BTreeSet::from_iter(owners.iter().filter_map(|owner| owner.uid.as_ref()));
    let reader = store.reader();
    let range = registry.range_of(&Resource::new("apps", "controllerrevisions"), Some(namespace));
    let mut history = reader.source.decode_all(registry, range, reader.at, Version::decode).await?;
    history.retain(|revision| revision.controller().is_some_and(|uid| owners.contains(uid)));
    Ok(history)
}
