//! Runs the pods of the Helm chart with TLS and users. Probes, `helm test`, backups and scraping must work in each
//! combination, with the command lines, variables and volumes that Helm has rendered.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, ensure};
use yaml_rust2::{Yaml, YamlLoader};

use super::Manifest;
use super::certificates::{Issuer, Style};
use super::cluster::{CLIENT_PORT, Cluster, NAMESPACE, wait_until};
use super::container::{Container, SecretName, string};
use super::manifest::find;
use super::network::output_of;
use super::secrets::Data;
use crate::commands::{print, print_heading};

const PODS: [u64; 3] = [0, 1, 2];
const COMMON_VALUES: &str = "podMonitor.enabled=true,podMonitor.tokenSecret=token,\
                             backup.claimName=shared,backup.credentialsSecret=s3";
const TLS: &str = "tls.secretName=tls";
const CLIENT_CERTIFICATES: &str =
    "settings.require-client-cert=true,podMonitor.clientCertSecret=client";
/// The certificates, and whether clients need one too.
const COMBINATIONS: [(Style, bool); 4] = [
    (Style::Wildcard, false),
    (Style::Listed, true),
    (Style::PerPod, false),
    (Style::PerPod, true),
];

struct Release<'a> {
    cluster: &'a mut Cluster,
    issuer: Issuer,
    objects: Vec<Yaml>,
    /// The Secret of the CronJob in `deploy/kubernetes/extra`.
    backup_secret: Data,
}

pub(super) fn run(program: &Path, cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.name_server.set_answers(true);
    let issuer = Issuer::create(cluster.folder.join("ca"), program)?;
    cluster.secrets.set("client", issuer.client()?)?;
    cluster.secrets.set("s3", data([("AWS_REGION", "eu-west-1")]))?;
    let mut release = Release { cluster, issuer, objects: Vec::new(), backup_secret: Data::new() };

    print_heading("the chart with users, without TLS")?;
    release.install(&[])?;
    print_heading("the running cluster changes to TLS")?;
    release.cluster.secrets.set("tls", release.issuer.issue(Style::Wildcard, 90)?)?;
    release.upgrade(&[TLS, "settings.security-transition=true"])?;
    release.trust_ca(false)?;
    release.upgrade(&[TLS])?;
    release.check()?;
    release.uninstall()?;

    for (style, requires_certificate) in COMBINATIONS {
        print_heading(&format!(
            "users and TLS: {style:?}, client certificates: {requires_certificate}"
        ))?;
        let mut values = vec![TLS];
        values.extend((style == Style::PerPod).then_some("tls.perPod=true"));
        values.extend(requires_certificate.then_some(CLIENT_CERTIFICATES));
        release.cluster.secrets.set("tls", release.issuer.issue(style, 90)?)?;
        release.trust_ca(requires_certificate)?;
        release.install(&values)?;
        release.renew(style)?;
        release.uninstall()?;
    }
    Ok(())
}

impl Release<'_> {
    fn render(&mut self, values: &[&str]) -> anyhow::Result<()> {
        let mut helm = Command::new("helm");
        helm.args(["template", "remex", "deploy/helm/remex", "--namespace", NAMESPACE]);
        helm.args(values.iter().chain(&[COMMON_VALUES]).map(|value| format!("--set={value}")));
        self.objects =
            YamlLoader::load_from_str(&output_of(helm.current_dir(&self.cluster.root))?)?;
        self.cluster.manifest = Arc::new(Manifest::parse(&self.objects)?);
        Ok(())
    }

    /// Starts the pods, and enables users as `docs/how-to/deploy/kubernetes.md` describes.
    fn install(&mut self, values: &[&str]) -> anyhow::Result<()> {
        self.render(values)?;
        PODS.into_iter().try_for_each(|pod| self.cluster.start(pod))?;
        self.cluster.wait_healthy(&PODS)?;
        let root = self.cluster.exec(0, "auth enable")?;
        self.cluster.image.set_client_file("REMEX_TOKEN_FILE", &root)?;
        self.backup_secret.extend(data([("token", &root), ("REMEX_TOKEN_FILE", "/secret/token")]));
        self.run_as_root("auth user add monitor --no-password")?;
        let token = self.run_as_root("auth token create monitor")?;
        self.cluster.secrets.set("token", data([("token", &token)]))?;
        self.check()
    }

    fn run_as_root(&self, line: &str) -> anyhow::Result<String> {
        self.cluster.exec(0, &format!("{line} --token-file /client/REMEX_TOKEN_FILE"))
    }

    fn upgrade(&mut self, values: &[&str]) -> anyhow::Result<()> {
        self.render(values)?;
        PODS.into_iter().rev().try_for_each(|pod| self.restart(pod))
    }

    fn restart(&mut self, pod: u64) -> anyhow::Result<()> {
        self.cluster.kill(pod)?;
        self.cluster.start(pod)?;
        self.cluster.wait_healthy(&PODS).map(drop)
    }

    fn uninstall(&mut self) -> anyhow::Result<()> {
        for pod in PODS {
            self.cluster.kill(pod)?;
            self.cluster.lose_volume(pod)?;
        }
        self.cluster.secrets.unmount_all();
        self.backup_secret.clear();
        self.cluster.image.remove_client_files()
    }

    /// Gives the clients and the CronJob their files for TLS.
    fn trust_ca(&mut self, with_certificate: bool) -> anyhow::Result<()> {
        let client = self.issuer.client()?;
        let files =
            [("REMEX_CACERT", "ca.crt"), ("REMEX_CERT", "tls.crt"), ("REMEX_KEY", "tls.key")];
        for (variable, file) in files.into_iter().take(if with_certificate { 3 } else { 1 }) {
            let text = client.get(file).context("a file of the client is missing")?;
            self.cluster.image.set_client_file(variable, text)?;
            self.backup_secret.extend(data([(file, text), (variable, &format!("/secret/{file}"))]));
        }
        Ok(())
    }

    /// Replaces the Secret, and waits until all nodes use the new certificates without a restart.
    fn renew(&mut self, style: Style) -> anyhow::Result<()> {
        let old = PODS.map(|pod| self.read_expiry(pod));
        self.cluster.secrets.set("tls", self.issuer.issue(style, 120)?)?;
        for (pod, old) in PODS.into_iter().zip(old) {
            let old = old?;
            wait_until("the renewed certificate", || Ok(self.read_expiry(pod)? != old))?;
        }
        // The restart needs new connections between the nodes.
        self.restart(1)?;
        print("  the certificates are renewed")?;
        self.check()
    }

    fn check(&mut self) -> anyhow::Result<()> {
        for pod in PODS {
            self.cluster.check_probes(pod)?;
            wait_until("metrics", || Ok(self.scrape(pod)?.contains("\nremex_has_leader 1")))?;
        }
        self.run_as_root("status")?;
        ensure!(self.cluster.exec(0, "ls").is_err(), "the certificate of a node names a user");
        let test = Container::parse(&find(&self.objects, "Pod")?["spec"])?;
        self.cluster.run_pod(&test).context("helm test")?;
        self.run_cron_job()?;
        self.check_schedule()?;
        print("  probes, helm test, scraping and backups work")
    }

    /// Lets the leader write a backup to the shared volume. Another pod must be able to read it.
    fn check_schedule(&self) -> anyhow::Result<()> {
        let place = format!("/backups/{}", fastrand::u64(..));
        self.run_as_root(&format!("backup schedule --to {place} --every 1h --keep 2"))?;
        let other = (self.cluster.leader()? + 1) % 3;
        let verify = format!("backup verify {place}");
        wait_until("a backup", || self.cluster.exec(other, &verify).map(|_| true))
    }

    fn run_cron_job(&mut self) -> anyhow::Result<()> {
        let objects = self.cluster.read_extra("backup.yaml")?;
        let job = &find(&objects, "CronJob")?["spec"]["jobTemplate"]["spec"];
        self.cluster.secrets.set("remex-backup", self.backup_secret.clone())?;
        self.cluster
            .run_pod(&Container::parse(&job["template"]["spec"])?)
            .context("the CronJob")?;
        let volume = self.cluster.claim("remex-backups");
        let mut names = fs::read_dir(&volume)?.flatten().map(|entry| entry.file_name());
        ensure!(names.any(|name| name != "lost+found"), "the CronJob has saved no backup");
        Ok(fs::remove_dir_all(volume)?)
    }

    fn read_expiry(&self, pod: u64) -> anyhow::Result<String> {
        let metrics = self.scrape(pod)?;
        Ok(metrics.lines().filter(|line| line.starts_with("remex_certificate_expiry")).collect())
    }

    /// Sends the request that Prometheus would send for the PodMonitor.
    fn scrape(&self, pod: u64) -> anyhow::Result<String> {
        let endpoint = &find(&self.objects, "PodMonitor")?["spec"]["podMetricsEndpoints"][0];
        let (tls, address) = (&endpoint["tlsConfig"], self.cluster.address(pod)?.to_string());
        let token = self.read_key(&endpoint["authorization"]["credentials"])?;
        let mut curl = Command::new("curl");
        curl.args(["--fail", "--silent", "--show-error", "--noproxy", "*", "--max-time", "10"]);
        curl.args(["--oauth2-bearer", token.trim(), "--connect-to", &format!("::{address}:")]);
        for (option, key) in [
            ("--cacert", &tls["ca"]["secret"]),
            ("--cert", &tls["cert"]["secret"]),
            ("--key", &tls["keySecret"]),
        ] {
            if !key.is_badvalue() {
                let file = self.cluster.folder.join(format!("prometheus{option}"));
                fs::write(&file, self.read_key(key)?)?;
                curl.arg(option).arg(file);
            }
        }
        let host = tls["serverName"].as_str().unwrap_or(&address);
        let scheme = string(&endpoint["scheme"], "scheme")?;
        let path = string(&endpoint["path"], "path")?;
        output_of(curl.arg(format!("{scheme}://{host}:{CLIENT_PORT}{path}")))
    }

    /// Returns the value that a reference to a key of a Secret selects.
    fn read_key(&self, reference: &Yaml) -> anyhow::Result<String> {
        let secret = SecretName { name: string(&reference["name"], "name")?, is_optional: false };
        let key = string(&reference["key"], "key")?;
        self.cluster.secrets.get(&secret)?.remove(&key).with_context(|| format!("{key} is missing"))
    }
}

fn data<const N: usize>(pairs: [(&str, &str); N]) -> Data {
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}
