//! What a node uses under a ready API server of Kubernetes that updates one lease per second.

use std::time::{Duration, Instant};

use serde_json::json;

use super::api_server::ApiServer;
use crate::cluster::{Cluster, NODES};
use crate::process::milliseconds;
use crate::run::Run;
use crate::wait;

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";

/// An API server and its store.
#[derive(Debug)]
struct ControlPlane {
    server: ApiServer,
    cluster: Cluster,
}

/// Measures the stores at the same time, because they hardly use the processors.
pub(crate) fn measure(run: &mut Run) {
    let mut planes = Vec::new();
    for store in run.stores() {
        run.attempt(&format!("{store:?}"), |run| {
            let cluster = run.start(store, None)?;
            let server = ApiServer::start(run, &cluster, "")?;
            planes.push(ControlPlane { server, cluster });
            Ok(())
        });
    }
    if planes.is_empty() {
        return;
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
    fn wait_ready(&mut self) -> anyhow::Result<()> {
        self.server.wait_for("/readyz")?;
        self.server.wait_for("/api/v1/namespaces/kube-node-lease")?;
        self.update_lease(0)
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
        let options = ["--request", "PATCH", "--header", header, "--data", &body];
        self.server.request(&path, &options).map(drop)
    }
}
