//! Reads the StatefulSet of the manifests or of the Helm chart.

use std::path::Path;

use anyhow::{Context, ensure};
use yaml_rust2::{Yaml, YamlLoader};

use super::container::{Container, Probe, Volume, number, string};

/// Settings of the StatefulSet that `cargo xtask rehearse` needs to run its
/// pods without Kubernetes.
#[derive(Debug)]
pub struct Manifest {
    /// Name of the StatefulSet. Pod names consist of it and a number.
    pub name: String,
    /// Name of the headless service.
    pub peers: String,
    /// Initial number of pods.
    pub replicas: u64,
    /// Seconds that `preStop` waits before SIGTERM.
    pub pre_stop_s: u64,
    /// Seconds between the start of `preStop` and SIGKILL.
    pub grace_s: u64,
    /// Seconds that a pod must be ready before a rolling update continues.
    pub min_ready_s: u64,
    /// Mount path of the volume with the data.
    pub volume_path: String,
    pub(super) container: Container,
    pub(super) startup: Probe,
    pub(super) liveness: Probe,
    pub(super) readiness: Probe,
}

impl Manifest {
    /// Reads the StatefulSet of a folder of manifests.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or a required setting is missing.
    pub fn read(folder: &Path) -> anyhow::Result<Self> {
        let path = folder.join("statefulset.yaml");
        let text = std::fs::read_to_string(&path).with_context(|| format!("{}", path.display()))?;
        Self::parse(&YamlLoader::load_from_str(&text)?)
            .with_context(|| format!("{}", path.display()))
    }

    pub(super) fn parse(objects: &[Yaml]) -> anyhow::Result<Self> {
        let set = find(objects, "StatefulSet")?;
        let (spec, pod) = (&set["spec"], &set["spec"]["template"]["spec"]);
        ensure!(
            spec["podManagementPolicy"].as_str() == Some("Parallel"),
            "podManagementPolicy is not Parallel"
        );
        let (container, fields) = (Container::parse(pod)?, &pod["containers"][0]);
        let own = container.mounts.iter().find(|mount| matches!(mount.volume, Volume::Own));
        Ok(Self {
            name: string(&set["metadata"]["name"], "metadata.name")?,
            peers: string(&spec["serviceName"], "serviceName")?,
            replicas: number(&spec["replicas"], "replicas")?,
            pre_stop_s: number(&fields["lifecycle"]["preStop"]["sleep"]["seconds"], "preStop")?,
            grace_s: number(&pod["terminationGracePeriodSeconds"], "grace period")?,
            min_ready_s: number(&spec["minReadySeconds"], "minReadySeconds")?,
            volume_path: own.context("the pod has no volume for its data")?.path.clone(),
            startup: Probe::parse(&fields["startupProbe"])?,
            liveness: Probe::parse(&fields["livenessProbe"])?,
            readiness: Probe::parse(&fields["readinessProbe"])?,
            container,
        })
    }
}

/// Returns the first object of a kind.
pub(super) fn find<'a>(objects: &'a [Yaml], kind: &str) -> anyhow::Result<&'a Yaml> {
    let found = objects.iter().find(|object| object["kind"].as_str() == Some(kind));
    found.with_context(|| format!("there is no {kind}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn u15_pods_have_own_names_and_same_join_list() {
        let folder = crate::commands::root().join("deploy/kubernetes");
        let manifest = Manifest::read(&folder).unwrap();
        let pods = ["remex-1", "remex-4"].map(|pod| manifest.container.environment(pod, "ns"));
        let [first, second] = &pods;
        assert_eq!(first["REMEX_NAME"], "remex-1");
        assert_eq!(first["REMEX_PEER_ADVERTISE"], "remex-1.remex-peers.ns.svc:7481");
        assert_eq!(second["REMEX_ADVERTISE"], "http://remex-4.remex-peers.ns.svc:7480");
        assert_eq!(first["REMEX_JOIN"], second["REMEX_JOIN"]);
        let join: Vec<&str> = first["REMEX_JOIN"].split(',').collect();
        // A node removes itself from the join list only if its entry equals its advertised address.
        assert_eq!(join[1], first["REMEX_PEER_ADVERTISE"]);
        assert_eq!(join.len().to_string(), first["REMEX_EXPECT"], "two halves cannot found two");
        assert_eq!(manifest.replicas.to_string(), first["REMEX_EXPECT"]);
        assert!(first.values().all(|value| !value.contains("$(")), "{first:?}");
        let data_dir = first["REMEX_DATA_DIR"].strip_prefix(&manifest.volume_path).unwrap();
        assert!(data_dir.len() > 1, "existing volumes have their data in a subdirectory");
        assert!(manifest.pre_stop_s + 10 < manifest.grace_s, "SIGKILL would come first");
    }
}
