//! Reads the only container of a pod: its command line, environment, volumes and probes.

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use yaml_rust2::Yaml;

/// The default of Kubernetes for the files of a Secret.
const DEFAULT_MODE: u32 = 0o644;

#[derive(Debug)]
pub(super) struct Container {
    /// User and group of the process.
    pub(super) user: u64,
    pub(super) mounts: Vec<Mount>,
    /// Secrets whose keys become environment variables.
    pub(super) secrets: Vec<SecretName>,
    arguments: Vec<String>,
    env: Vec<(String, Source)>,
}

#[derive(Debug)]
enum Source {
    Text(String),
    PodName,
    Namespace,
}

#[derive(Clone, Debug)]
pub(super) struct SecretName {
    pub(super) name: String,
    pub(super) is_optional: bool,
}

#[derive(Debug)]
pub(super) struct Mount {
    pub(super) path: String,
    pub(super) volume: Volume,
}

#[derive(Debug)]
pub(super) enum Volume {
    /// The claim that the StatefulSet creates for the pod.
    Own,
    Claim(String),
    Secret(SecretVolume),
}

#[derive(Clone, Debug)]
pub(super) struct SecretVolume {
    pub(super) secret: SecretName,
    /// The file name of each key. Empty for all keys under their own names.
    pub(super) items: BTreeMap<String, String>,
    pub(super) mode: u32,
    /// The `fsGroup` of the pod, or root.
    pub(super) group: u32,
}

#[derive(Clone, Debug)]
pub(super) enum Probe {
    Http { scheme: String, path: String },
    Tcp,
    Exec(Vec<String>),
}

impl Container {
    /// Reads the `spec` of a pod.
    pub(super) fn parse(pod: &Yaml) -> anyhow::Result<Self> {
        let [container] = list(&pod["containers"]) else {
            bail!("the pod does not have exactly one container")
        };
        let locked = &container["securityContext"]["readOnlyRootFilesystem"];
        ensure!(locked.as_bool() == Some(true), "readOnlyRootFilesystem is not true");
        let mounts = list(&container["volumeMounts"]).iter().map(|it| mount(it, pod));
        let secrets = list(&container["envFrom"]).iter();
        let secrets = secrets.map(|it| secret_name(&it["secretRef"], "name"));
        Ok(Self {
            user: number(&pod["securityContext"]["runAsUser"], "runAsUser")?,
            mounts: mounts.collect::<Result<_, _>>()?,
            secrets: secrets.collect::<Result<_, _>>()?,
            arguments: strings(&container["args"])?,
            env: list(&container["env"]).iter().map(variable).collect::<Result<_, _>>()?,
        })
    }

    /// Returns the variables in `env`. Replaces references to earlier variables, as Kubernetes does.
    pub(super) fn environment(&self, pod: &str, namespace: &str) -> BTreeMap<String, String> {
        let mut done = BTreeMap::new();
        for (name, source) in &self.env {
            let value = match source {
                Source::PodName => pod.to_owned(),
                Source::Namespace => namespace.to_owned(),
                Source::Text(text) => expand(text, &done),
            };
            done.insert(name.clone(), value);
        }
        done
    }

    pub(super) fn arguments(&self, environment: &BTreeMap<String, String>) -> Vec<String> {
        self.arguments.iter().map(|text| expand(text, environment)).collect()
    }
}

impl Probe {
    pub(super) fn parse(probe: &Yaml) -> anyhow::Result<Self> {
        if !probe["exec"].is_badvalue() {
            return strings(&probe["exec"]["command"]).map(Self::Exec);
        }
        let http = &probe["httpGet"];
        let port = http["port"].as_str().or(probe["tcpSocket"]["port"].as_str());
        ensure!(port == Some("client"), "a probe does not use the port for clients");
        let scheme = http["scheme"].as_str().unwrap_or("HTTP").to_ascii_lowercase();
        Ok(http["path"].as_str().map_or(Self::Tcp, |path| Self::Http { scheme, path: path.into() }))
    }
}

fn expand(text: &str, variables: &BTreeMap<String, String>) -> String {
    let replace = |text: String, (name, value): (&String, &String)| {
        text.replace(&format!("$({name})"), value)
    };
    variables.iter().fold(text.to_owned(), replace)
}

fn variable(entry: &Yaml) -> anyhow::Result<(String, Source)> {
    let name = string(&entry["name"], "the name of a variable")?;
    let field = &entry["valueFrom"]["fieldRef"]["fieldPath"];
    let source = match (entry["value"].as_str(), field.as_str()) {
        (Some(text), None) => Source::Text(text.to_owned()),
        (None, Some("metadata.name")) => Source::PodName,
        (None, Some("metadata.namespace")) => Source::Namespace,
        _ => bail!("the variable {name} is neither text nor a known field"),
    };
    Ok((name, source))
}

fn mount(entry: &Yaml, pod: &Yaml) -> anyhow::Result<Mount> {
    ensure!(entry["subPath"].is_badvalue(), "Kubernetes does not update a mount with subPath");
    let path = string(&entry["mountPath"], "mountPath")?;
    let Some(volume) = list(&pod["volumes"]).iter().find(|it| it["name"] == entry["name"]) else {
        return Ok(Mount { path, volume: Volume::Own });
    };
    if let Some(claim) = volume["persistentVolumeClaim"]["claimName"].as_str() {
        return Ok(Mount { path, volume: Volume::Claim(claim.to_owned()) });
    }
    let secret = &volume["secret"];
    let items = list(&secret["items"]).iter();
    let items = items.map(|it| Ok((string(&it["key"], "key")?, string(&it["path"], "path")?)));
    let volume = SecretVolume {
        secret: secret_name(secret, "secretName")?,
        items: items.collect::<anyhow::Result<_>>()?,
        mode: secret["defaultMode"].as_i64().map_or(Ok(DEFAULT_MODE), u32::try_from)?,
        group: pod["securityContext"]["fsGroup"].as_i64().map_or(Ok(0), u32::try_from)?,
    };
    Ok(Mount { path, volume: Volume::Secret(volume) })
}

fn secret_name(reference: &Yaml, field: &str) -> anyhow::Result<SecretName> {
    Ok(SecretName {
        name: string(&reference[field], "the name of a Secret")?,
        is_optional: reference["optional"].as_bool() == Some(true),
    })
}

/// Returns the items of a list, or no items if the field is missing.
fn list(yaml: &Yaml) -> &[Yaml] {
    yaml.as_vec().map_or(&[], Vec::as_slice)
}

fn strings(yaml: &Yaml) -> anyhow::Result<Vec<String>> {
    list(yaml).iter().map(|text| string(text, "an argument")).collect()
}

pub(super) fn string(yaml: &Yaml, what: &str) -> anyhow::Result<String> {
    yaml.as_str().map(str::to_owned).with_context(|| format!("{what} is missing"))
}

pub(super) fn number(yaml: &Yaml, what: &str) -> anyhow::Result<u64> {
    let number = yaml.as_i64().and_then(|number| u64::try_from(number).ok());
    number.with_context(|| format!("{what} is missing"))
}
