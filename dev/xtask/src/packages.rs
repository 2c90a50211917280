//! Command `cargo xtask packages`: checks the files in `deploy`, the `Dockerfile` and
//! `compose.yaml` with the tools that `.ci/install-tools` installs.
//!
//! The checks need no network, no cluster and no container engine. Checks that need no tool are in
//! [`crate::tidy`]. The acceptance test `helm` in the folder `dev/acceptance` uses a real API server.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use anyhow::{Context, bail, ensure};
use yaml_rust2::{Yaml, YamlLoader, yaml::Hash};

use crate::commands::print;

/// Labels that only the Helm chart sets.
const CHART_LABELS: [&str; 3] =
    ["app.kubernetes.io/version", "app.kubernetes.io/managed-by", "helm.sh/chart"];
/// Unusual values that the Helm chart must accept.
const VALID_VALUES: &[&str] = &[
    "replicas=5",
    "dialects=[{\"name\":\"hraftd\",\"port\":11000}]",
    "settings={\"max-batch-ops\":1000000,\"log-format\":\"text\"}",
    "storage.storageClassName=\"fast\"",
    "listenHost=\"[::]\"",
    "tls.secretName=\"tls\"",
    "serviceAccount.annotations={\"role\":\"backups\"}",
];
/// Values that the Helm chart must reject.
const INVALID_VALUES: &[&str] = &["replicas=0", "replica=3", "settings={\"name\":\"n1\"}"];

/// Runs every tool.
///
/// # Errors
/// Fails if a tool is missing or finds a problem, or the Helm chart and the plain manifests differ.
pub fn check(root: &Path) -> anyhow::Result<()> {
    let plain = tool(root, "kubectl", &["kustomize", "deploy/kubernetes"])?;
    let raft = tool(root, "kubectl", &["kustomize", "deploy/raft-k8s"])?;
    check_api_service(&raft)?;
    let rendered = fs::read_to_string(root.join("raft-k8s-deploy.yaml"))?;
    ensure!(
        objects(&rendered)? == objects(&raft)?,
        "raft-k8s-deploy.yaml differs from deploy/raft-k8s; run: make k8s-manifest"
    );
    print("deploy/raft-k8s offers the service of the document: ok")?;
    let template = ["template", "remex", "deploy/helm/remex", "--namespace=default"];
    compare(&plain, &tool(root, "helm", &template)?)?;
    print("the chart renders to the plain manifests: ok")?;
    let set = VALID_VALUES.iter().flat_map(|value| ["--set-json", *value]);
    let changed = tool(root, "helm", &template.into_iter().chain(set).collect::<Vec<_>>())?;
    ensure!(
        changed.contains("  annotations:\n    role: backups\n"),
        "the ServiceAccount lacks its annotations"
    );
    for wrong in INVALID_VALUES {
        let done = output(root, "helm", &[&template[..], &["--set-json", wrong]].concat())?;
        ensure!(!done.status.success(), "the Helm chart accepts {wrong}");
    }
    tool(root, "helm", &["lint", "deploy/helm/remex"])?;
    tool(root, "hadolint", &["Dockerfile"])?;
    let compose = ["--builtin-schema", "vendor.compose-spec", "compose.yaml"];
    tool(root, "check-jsonschema", &[&["--default-filetype", "yaml"], &compose[..]].concat())?;
    let folder = tempfile::tempdir().context("making a folder")?;
    let unit = unit(root, folder.path())?.display().to_string();
    tool(root, "systemd-analyze", &["verify", "--man=no", &unit]).map(drop)
}

/// Writes a copy of the systemd unit with an existing program, because `systemd-analyze` checks
/// that the program exists.
fn unit(root: &Path, folder: &Path) -> anyhow::Result<PathBuf> {
    let text = fs::read_to_string(root.join("deploy/systemd/remex.service"))?;
    let unit = folder.join("remex.service");
    fs::write(&unit, text.replace("ExecStart=/usr/local/bin/remex", "ExecStart=/bin/true"))?;
    Ok(unit)
}

/// Returns the standard output of a tool. Fails if the tool reports a problem.
fn tool(root: &Path, tool: &str, arguments: &[&str]) -> anyhow::Result<String> {
    let Output { status, stdout, stderr } = output(root, tool, arguments)?;
    let (line, text) = (format!("{tool} {}", arguments.join(" ")), String::from_utf8(stdout)?);
    ensure!(status.success(), "{line}:\n{text}{}", String::from_utf8_lossy(&stderr));
    print(&format!("{line}: ok"))?;
    Ok(text)
}

fn output(root: &Path, tool: &str, arguments: &[&str]) -> anyhow::Result<Output> {
    Command::new(tool).args(arguments).current_dir(root).output().with_context(|| {
        format!("cannot start {tool}; run `.ci/install-tools DIR`, and add DIR/bin to PATH")
    })
}

/// Checks that the Helm chart with default values creates the same objects as the plain manifests,
/// except for labels and Helm hooks.
fn compare(plain: &str, chart: &str) -> anyhow::Result<()> {
    // The guard of the chart belongs to one release, and that of the manifests to all namespaces.
    let chart = chart.replace("remex.default.upgrade-guard", "remex-upgrade-guard");
    let (plain, chart) = (objects(plain)?, objects(&chart)?);
    for (name, object) in &plain {
        let other = chart.iter().find(|(other, _)| other == name);
        let (_, other) = other.with_context(|| format!("the chart has no {name}"))?;
        let found = match name.split_once(' ') {
            Some(("ValidatingAdmissionPolicy", _)) => difference(&object["spec"], &other["spec"]),
            Some(("ValidatingAdmissionPolicyBinding", _)) => {
                difference(&object["spec"]["paramRef"], &other["spec"]["paramRef"])
            }
            _ => difference(object, other),
        };
        if let Some(place) = found {
            bail!("{name} differs at {place}");
        }
    }
    let more = chart.iter().find(|(name, _)| plain.iter().all(|(other, _)| other != name));
    if let Some((name, _)) = more {
        bail!("only the chart has {name}");
    }
    Ok(())
}

/// Checks that the Kubernetes service in `deploy/raft-k8s` is a load balancer on port 7777. The
/// documentation of the imitated store `raft` uses such a service.
fn check_api_service(manifests: &str) -> anyhow::Result<()> {
    let objects = objects(manifests)?;
    let service = objects.iter().find(|(name, _)| name == "Service raft-apiservice");
    let (_, service) = service.context("there is no Service raft-apiservice")?;
    let spec = &service["spec"];
    ensure!(spec["type"].as_str() == Some("LoadBalancer"), "raft-apiservice is not external");
    ensure!(spec["ports"][0]["port"].as_i64() == Some(7777), "raft-apiservice has another port");
    let pods = objects.iter().find(|(name, _)| name == "StatefulSet remex");
    let (_, pods) = pods.context("there is no StatefulSet remex")?;
    let labels = &pods["spec"]["template"]["metadata"]["labels"];
    let difference = difference(&spec["selector"], labels);
    ensure!(difference.is_none(), "raft-apiservice does not select the pods: {difference:?}");
    Ok(())
}

/// Returns the kind, name and content of each object, without Helm hooks and labels.
fn objects(text: &str) -> anyhow::Result<Vec<(String, Yaml)>> {
    let documents = YamlLoader::load_from_str(text)?.into_iter();
    let objects = documents.filter(|object| !object["kind"].is_badvalue());
    let kept =
        objects.filter(|object| object["metadata"]["annotations"]["helm.sh/hook"].is_badvalue());
    Ok(kept
        .map(|object| {
            let name = |value: &Yaml| value.as_str().unwrap_or("?").to_owned();
            let (kind, own) = (name(&object["kind"]), name(&object["metadata"]["name"]));
            (format!("{kind} {own}"), without_labels(object))
        })
        .collect())
}

fn without_labels(yaml: Yaml) -> Yaml {
    let is_label = |key: &Yaml| key.as_str().is_some_and(|key| CHART_LABELS.contains(&key));
    match yaml {
        Yaml::Hash(fields) => {
            let kept = fields.into_iter().filter(|(key, _)| !is_label(key));
            Yaml::Hash(kept.map(|(key, value)| (key, without_labels(value))).collect::<Hash>())
        }
        Yaml::Array(items) => Yaml::Array(items.into_iter().map(without_labels).collect()),
        other => other,
    }
}

/// Returns the path of the first difference between two values. The order of fields does not
/// matter.
fn difference(a: &Yaml, b: &Yaml) -> Option<String> {
    match (a, b) {
        (Yaml::Hash(a), Yaml::Hash(b)) => {
            let keys = a.keys().chain(b.keys());
            let differ = |key: &Yaml| match (a.get(key), b.get(key)) {
                (Some(a), Some(b)) => difference(a, b),
                _ => Some(String::new()),
            };
            keys.filter_map(|key| Some((key, differ(key)?)))
                .map(|(key, inner)| format!(".{}{inner}", key.as_str().unwrap_or("?")))
                .next()
        }
        (Yaml::Array(a), Yaml::Array(b)) if a.len() == b.len() => {
            let pairs = a.iter().zip(b).enumerate();
            pairs
                .filter_map(|(index, (a, b))| Some(format!("[{index}]{}", difference(a, b)?)))
                .next()
        }
        (a, b) => (a != b).then(String::new),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str = "kind: Service\nmetadata: {name: a, labels: {x: y}}\nspec: {ports: [1, 2]}";

    #[test]
    fn missing_tool_fails_the_check() {
        let error = tool(Path::new("."), "no-such-linter", &[]).unwrap_err();
        assert!(error.to_string().starts_with("cannot start no-such-linter; run"), "{error}");
    }

    #[test]
    fn comparison_ignores_field_order_and_chart_labels() {
        let chart = "---\nspec: {ports: [1, 2]}\nmetadata:\n  labels: {helm.sh/chart: c, x: y}\n  \
                     name: a\nkind: Service\n---\nkind: Pod\nmetadata: {name: t, annotations: \
                     {helm.sh/hook: test}}";
        compare(PLAIN, chart).unwrap();
    }

    #[test]
    fn u15_external_service_selects_pods() {
        let good = "kind: Service\nmetadata: {name: raft-apiservice}\nspec: {type: LoadBalancer, \
                    selector: {app: remex}, ports: [{port: 7777}]}\n---\nkind: StatefulSet\n\
                    metadata: {name: remex}\nspec: {template: {metadata: {labels: {app: remex}}}}";
        check_api_service(good).unwrap();
        for (from, to) in [
            ("raft-apiservice", "other"),
            ("LoadBalancer", "ClusterIP"),
            ("7777", "7480"),
            ("selector: {app: remex}", "selector: {app: other}"),
        ] {
            assert!(check_api_service(&good.replace(from, to)).is_err(), "{to}");
        }
    }

    #[test]
    fn u15_manifest_requires_a_machine_for_each_pod() {
        let manifest =
            &fs::read_to_string(crate::commands::root().join("raft-k8s-deploy.yaml")).unwrap();
        check_api_service(manifest).unwrap();
        let objects = objects(manifest).unwrap();
        let (_, pods) = objects.iter().find(|(name, _)| name == "StatefulSet remex").unwrap();
        let pod = &pods["spec"]["template"];
        let rules = &pod["spec"]["affinity"]["podAntiAffinity"];
        let rule = &rules["requiredDuringSchedulingIgnoredDuringExecution"][0];
        assert_eq!(rule["topologyKey"].as_str(), Some("kubernetes.io/hostname"));
        assert_eq!(rule["labelSelector"]["matchLabels"], pod["metadata"]["labels"]);
    }

    #[test]
    fn difference_contains_its_path() {
        for (chart, want) in [
            (PLAIN.replace('2', "3"), "Service a differs at .spec.ports[1]"),
            (PLAIN.replace("x: y", "x: z"), "Service a differs at .metadata.labels.x"),
            (PLAIN.replace("name: a", "name: b"), "the chart has no Service a"),
            (format!("{PLAIN}\n---\nkind: Pod\nmetadata: {{name: p}}"), "only the chart has Pod p"),
        ] {
            assert_eq!(compare(PLAIN, &chart).unwrap_err().to_string(), want);
        }
    }
}
