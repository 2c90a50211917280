//! Reports whether workloads run, which is what an undo is for.
//!
//! A restored workload still has a status from before its deletion, which can show it as ready. So the report counts the Pods instead.

use std::collections::BTreeMap;

use remex_model::{Consistency, Error, ErrorCode, Revision};
use remex_ops::Call;

use super::facts::workload::{self, Pod, Workload};
use super::facts::{Outcome, Role, Version};
use super::read::{Reader, Source, unless};
use super::{history_range, newest_revision};
use crate::{ObjectId, Part, Resource, Selector};

/// The state of some workloads.
#[derive(Debug)]
pub struct Readiness {
    /// The revision that was read.
    pub revision: Revision,
    /// Whether the cluster is known to have no Node, so that waiting is useless.
    pub lacks_nodes: bool,
    /// The selected workloads, Pods and claims.
    pub objects: Vec<ObjectReadiness>,
}

/// The state of one workload, Pod or claim.
#[derive(Debug)]
pub struct ObjectReadiness {
    /// The object.
    pub id: ObjectId,
    /// Whether it needs nothing more.
    pub is_ready: bool,
    /// A text such as `1 of 2 Pods; pod/web-1: ImagePullBackOff`.
    pub detail: String,
}

/// Reads the state of the selected objects in one namespace. Without a kind, these are all its workloads.
///
/// # Errors
/// [`ErrorCode::BadRequest`] without a namespace, or for a kind that has no readiness. See also [`Selector::resolve`].
pub async fn readiness(call: &Call, selector: &Selector) -> Result<Readiness, Error> {
    let selection = selector.resolve(call, Consistency::Linearizable).await?;
    let registry = &selection.registry;
    let Some(namespace) = &selection.namespace else {
        return Err(Error::new(ErrorCode::BadRequest, "the request needs a namespace")
            .hint("add `namespace`"));
    };
    let revision = newest_revision(call, history_range(&selection)).await?;
    let call = call.clone().with_follow_up(true);
    let mut reader = Reader::new(Source::Store(&call), registry, revision);
    let mut parts = selection.parts.clone();
    if parts.is_empty() {
        let namespace = Some(namespace.clone());
        let to_part = |resource| Part {
            resource,
            namespace: namespace.clone(),
            name: None,
            is_namespaced: true,
            is_implied: true,
        };
        parts = workload::resources().into_iter().map(to_part).collect();
    }
    let range = registry.range_of(&Resource::new("", "pods"), Some(namespace));
    let pods = reader.source.decode_all(registry, range, revision, Pod::of).await?;

    let mut states = BTreeMap::new();
    for part in &parts {
        let role = Role::of(&part.resource);
        if !role.is_workload() && !matches!(role, Role::Pod | Role::Claim) {
            let detail = format!("{} have no readiness", part.resource);
            return Err(
                Error::new(ErrorCode::BadRequest, detail).hint("select workloads, Pods or claims")
            );
        }
        // A named object that is not found below has disappeared again.
        states.extend(part.object().map(|id| (id, Err("it does not exist".to_owned()))));
        for object in
            reader.source.decode_all(registry, part.range(registry), revision, Workload::of).await?
        {
            // Unless the user has named its kind, an object that a controller makes from its owner is covered by this owner.
            if part.is_implied && object.version.is_derived() {
                continue;
            }
            let version = &object.version;
            let state = match role {
                _ if version.is_deleting => Err("it is being deleted".to_owned()),
                _ if !version.is_readable() => {
                    Err("it is encrypted, so Remex cannot see its state".to_owned())
                }
                Role::Claim => state_of_claim(&mut reader, version).await?,
                Role::Pod => state_of_pod(version, &pods),
                _ => state_of_workload(&object, &pods),
            };
            states.insert(version.id.clone(), state);
        }
    }
    let objects = states.into_iter().map(|(id, state)| {
        let is_ready = state.is_ok();
        let (Ok(detail) | Err(detail)) = state;
        ObjectReadiness { id, is_ready, detail }
    });
    let nodes = Resource::new("", "nodes");
    let has_nodes = unless(ErrorCode::Denied, reader.has_any(&nodes).await)?;
    let lacks_nodes = has_nodes == Some(false);
    Ok(Readiness { revision, lacks_nodes, objects: objects.collect() })
}

/// The detail of an object, which is `Ok` if the object is ready.
type State = Result<String, String>;

fn state_of_workload(workload: &Workload, pods: &[Pod]) -> State {
    let version = &workload.version;
    if version.outcome == Some(Outcome::Succeeded) {
        return Ok("complete".to_owned());
    }
    let own = Vec::from_iter(pods.iter().filter(|pod| pod.is_alive() && pod.belongs_to(version)));
    let ready = own.iter().filter(|pod| pod.problem.is_none()).count() as u64;
    let mut detail = format!("{ready} of {} Pods", workload.desired);
    if ready >= workload.desired && workload.pending.is_none() {
        return Ok(detail);
    }
    // The problem of a Pod is the cause of an incomplete rollout, so it says more.
    let of_pod =
        own.iter().find_map(|pod| Some(format!("{}: {}", pod.version.id, pod.problem.as_ref()?)));
    if let Some(reason) = of_pod.as_ref().or(workload.pending.as_ref()) {
        detail.push_str(&format!("; {reason}"));
    }
    Err(detail)
}

fn state_of_pod(version: &Version, pods: &[Pod]) -> State {
    if version.outcome == Some(Outcome::Succeeded) {
        return Ok("complete".to_owned());
    }
    match pods.iter().find(|pod| pod.version.id == version.id).and_then(|pod| pod.problem.clone()) {
        Some(problem) => Err(problem),
        None => Ok("running".to_owned()),
    }
}

/// The status of a restored claim always says `Bound`, so this looks at its volume.
async fn state_of_claim(reader: &mut Reader<'_>, claim: &Version) -> Result<State, Error> {
    // The only attachment of a claim is its volume, and the `binding` of a volume is the UID of its claim.
    let Some(id) = claim.attachments().pop() else {
        return Ok(Err("it has no volume yet".to_owned()));
    };
    let Some(volume) = reader.get_alive(&id).await? else {
        return Ok(Err(format!("{id} does not exist")));
    };
    if volume.binding != claim.uid {
        return Ok(Err(format!("{id} is not bound to it")));
    }
    Ok(Ok(format!("bound to {id}")))
}
