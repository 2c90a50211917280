//! What a node uses under a ready API server of Kubernetes that updates one lease per second.

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use remex_testkit::cluster::{Logs, Process, ports};
use serde_json::json;

use crate::cluster::{Cluster, NODES};
use crate::process::{milliseconds, output};
use crate::run::Run;
use crate::wait;

const START_TIMEOUT: Duration = Duration::from_secs(120);
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";

/// An API server and its store.
#[derive(Debug)]
struct ControlPlane {
    server: Process,
    url: String,
    token: String,
    cluster: Cluster,
}

/// Measures the stores at the same time, because they hardly use the processors.
pub(crate) fn measure(run: &mut Run) {
    if !run.api_server.is_file() {
        let path = run.api_server.display().to_string();
        return run.attempt("kube-apiserver", |_| {
            bail!("{path} does not exist: run `dev/acceptance/install kubernetes`, or use --api-server")
        });
    }
    let mut planes = Vec::new();
    for store in run.stores() {
        run.attempt(&format!("{store:?}"), |run| {
            planes.push(ControlPlane::start(run, run.start(store, None)?)?);
            Ok(())
        });
    }
    run.attempt("updating leases", |run| {
        planes.iter_mut().try_for_each(ControlPlane::wait_ready)?;
        run.show("  the API servers are ready");
        wait::sleep(run.time(3))?;
        let before = planes.iter().map(|plane| plane.cluster.processor_time());
        let (before, begin) = (before.collect::<anyhow::Result<Vec<_>>>()?, Instant::now());
        for second in 1..=run.time(20).as_secs() {
            planes.iter().try_for_each(|plane| plane.update_lease(second))?;
            wait::sleep(Duration::from_secs(second).saturating_sub(begin.elapsed()))?;
        }
        for (ControlPlane { cluster, .. }, before) in planes.iter().zip(before) {
            let (target, used) = (cluster.store.grpc(), cluster.processor_time()? - before);
            let node_seconds = begin.elapsed().as_secs_f64() * NODES as f64;
            run.record("idle.cpu", target, milliseconds(used) / node_seconds);
            run.record("idle.memory", target, cluster.memory_mb("VmRSS")?);
            run.record("idle.disk", target, cluster.disk_mb());
        }
        Ok(())
    });
}

impl ControlPlane {
    fn start(run: &Run, cluster: Cluster) -> anyhow::Result<Self> {
        let (directory, address) = (cluster.processes.directory(), ports::free_address()?);
        let (url, token) = (format!("https://{address}"), format!("{:x}", fastrand::u128(..)));
        output(Command::new("openssl").args(["genrsa", "-out", "key"]).current_dir(directory))?;
        fs::write(directory.join("tokens"), format!("{token},admin,admin,system:masters\n"))?;
        let stores: Vec<_> = cluster.addresses().iter().map(|it| format!("http://{it}")).collect();
        let options = format!(
            "--etcd-servers={} --secure-port={} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 \
             --endpoint-reconciler-type=none --cert-dir=pki --token-auth-file=tokens \
             --authorization-mode=RBAC --service-cluster-ip-range=10.96.0.0/24 \
             --service-account-issuer={url} --service-account-key-file=key \
             --service-account-signing-key-file=key",
            stores.join(","),
            address.port()
        );
        let mut command = Command::new(std::path::absolute(&run.api_server)?);
        command.args(options.split(' ')).current_dir(directory).stdin(Stdio::null());
        let server = Process::launch(command, &Logs::new(directory, "kube-apiserver"))?;
        Ok(Self { server, url, token, cluster })
    }

    fn wait_ready(&mut self) -> anyhow::Result<()> {
        wait::until("the API server", START_TIMEOUT, || {
            let has_exited = self.server.exit_status()?.is_some();
            ensure!(!has_exited, "the API server has exited\n{}", self.server.logs().tail());
            wait::sleep(Duration::from_millis(250))?;
            Ok(self.request("/readyz", &[]).and_then(|()| self.update_lease(0)).ok())
        })
    }

    /// Creates or updates the lease of one of ten nodes.
    fn update_lease(&self, number: u64) -> anyhow::Result<()> {
        let name = format!("node-{}", number % 10);
        let lease = json!({
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": name},
            "spec": {"leaseTransitions": number},
        });
        let (header, body) = ("content-type: application/apply-patch+yaml", lease.to_string());
        let path = format!("{LEASES}/{name}?fieldManager=comparison");
        self.request(&path, &["--request", "PATCH", "--header", header, "--data", &body])
    }

    fn request(&self, path: &str, options: &[&str]) -> anyhow::Result<()> {
        let mut curl = Command::new("curl");
        curl.args("--silent --show-error --fail --max-time 30 --noproxy * --cacert".split(' '));
        curl.arg(self.cluster.processes.directory().join("pki/apiserver.crt"));
        curl.args(["--oauth2-bearer", &self.token])
            .args(options)
            .arg(format!("{}{path}", self.url));
        output(&mut curl).map(drop)
    }
}
