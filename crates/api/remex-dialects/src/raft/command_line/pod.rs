//! Finds the peers of a Kubernetes pod in the labels of the pod (`--join-mode=k8s`).
//!
//! The downward API of Kubernetes writes the labels to a file, with a line `key="value"` for each. Three
//! labels have the name of the cluster, its size and its headless service. The pods of the StatefulSet
//! have the host names `NAME-0.SERVICE`, `NAME-1.SERVICE` and so on, and the same ports.

use std::collections::BTreeMap;
use std::path::Path;

use super::read_file;
use crate::command_line::{Plan, UsageError, usage_error};

const ID: &str = "raft-cluster/id";
const SIZE: &str = "raft-cluster/size";
const SERVICE: &str = "raft-cluster/svcName";

/// Maximum size of a cluster that the labels of a pod can specify.
const SIZE_MAX: usize = 99;

/// Sets the addresses of this pod and of the other pods in its cluster.
pub(super) fn set_peers(
    plan: &mut Plan,
    folder: &Path,
    node: &str,
    (api_port, rpc_port): (u16, u16),
) -> Result<(), UsageError> {
    let path = folder.join("labels");
    let invalid =
        |why: String| usage_error(format!("--cluster-config-path: {}: {why}", path.display()));
    let text = read_file(&path, "--cluster-config-path")?;
    let labels = labels(&text).map_err(invalid)?;
    let label = |name: &str| {
        let label = labels.get(name).copied().filter(|text| !text.is_empty());
        label.ok_or_else(|| invalid(format!("the pod has no label {name}")))
    };
    let (id, size, service) = (label(ID)?, label(SIZE)?, label(SERVICE)?);
    let count = size.parse::<usize>().ok().filter(|count| (1..=SIZE_MAX).contains(count));
    let count = count
        .ok_or_else(|| invalid(format!("{SIZE}: '{size}' is not a number from 1 to {SIZE_MAX}")))?;

    let own = format!("{node}.{service}");
    let own_peer = format!("{own}:{rpc_port}");
    let peers: Vec<String> = (0..count).map(|i| format!("{id}-{i}.{service}:{rpc_port}")).collect();
    plan.set("advertise", format!("http://{own}:{api_port}")).set("peer-advertise", &own_peer);
    // A single pod creates its cluster without other nodes. A pod that is not in the list of peers joins them.
    if peers != [own_peer] {
        plan.set("join", peers.join(",")).switch_on("first-start");
    }
    Ok(())
}

/// Reads the labels of a pod.
fn labels(text: &str) -> Result<BTreeMap<&str, &str>, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines
        .map(|line| label(line).ok_or_else(|| format!("'{line}' is not a label: key=\"value\"")))
        .collect()
}

fn label(line: &str) -> Option<(&str, &str)> {
    let (key, value) = line.split_once('=')?;
    Some((key, value.strip_prefix('"')?.strip_suffix('"')?))
}
