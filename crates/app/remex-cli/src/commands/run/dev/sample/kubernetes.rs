//! The history of the namespace `shop`: an installation, a bad rollout and a deletion.
//!
//! As with an API server, each write has its own revision. There are no Node objects, so an undo does not wait for Pods.

use jiff::{SignedDuration, Timestamp};
use remex_client::{Batch, BatchResult, Client, Error};
use serde_json::{Value, json};

use super::objects::{self, Object, Release};

const KUBECTL_APPLY: &str = "kubectl-client-side-apply";
const CONTROLLERS: &str = "kube-controller-manager";

const GOOD: Release = Release { number: 1, image: "shop/web:1.4.2", hash: "7d4b9c6f58" };
const BAD: Release = Release { number: 2, image: "shop/web:1.5.0", hash: "5c8f67b9d4" };

/// Returns the revision of the bad rollout.
pub(super) async fn write(client: &Client) -> Result<u64, Error> {
    // The clock advances with each write, and must not reach the future.
    let time = Timestamp::now() - SignedDuration::from_mins(1);
    let mut server = ApiServer { client, time };

    server.store(&mut objects::namespace(), "kubectl-create").await?;
    server.store(&mut objects::config_map(), KUBECTL_APPLY).await?;
    server.store(&mut objects::secret(), KUBECTL_APPLY).await?;
    let mut service = objects::service();
    server.store(&mut service, KUBECTL_APPLY).await?;
    let mut web = objects::deployment(&GOOD);
    server.store(&mut web, KUBECTL_APPLY).await?;
    server.roll_out(&mut web, &GOOD, &["k2x9p", "w7mqz"], true).await?;
    server.store_status(&mut web, CONTROLLERS, objects::deployment_status(1, 2, 2)).await?;

    // The new Pod crashes, so the rollout stops while the old Pods still run.
    web.set_image(BAD.image);
    let bad_rollout = server.store(&mut web, "kubectl-set").await?;
    server.roll_out(&mut web, &BAD, &["t4hvn"], false).await?;
    server.store_status(&mut web, CONTROLLERS, objects::deployment_status(2, 3, 1)).await?;

    // The Pods do not need the Service, so the undo of the rollout leaves this mistake for a second undo.
    client.send(&Batch::new().delete(&service.key).call()).await?;
    Ok(bad_rollout)
}

/// Stores objects with the metadata that an API server adds.
struct ApiServer<'a> {
    client: &'a Client,
    time: Timestamp,
}

impl ApiServer<'_> {
    /// Does what the controllers and a kubelet do for a new template of Pods.
    async fn roll_out(
        &mut self,
        deployment: &mut Object,
        release: &Release,
        pod_suffixes: &[&str],
        is_ready: bool,
    ) -> Result<(), Error> {
        let replicas = pod_suffixes.len();
        let mut replica_set = objects::replica_set(deployment, release, replicas);
        self.store(&mut replica_set, CONTROLLERS).await?;
        for suffix in pod_suffixes {
            let mut pod = objects::pod(&replica_set, suffix);
            self.store(&mut pod, CONTROLLERS).await?;
            self.store_status(&mut pod, "kubelet", objects::pod_status(release, is_ready)).await?;
        }
        let ready = if is_ready { replicas } else { 0 };
        let status = json!({ "observedGeneration": 1, "replicas": replicas, "readyReplicas": ready, "availableReplicas": ready });
        self.store_status(&mut replica_set, CONTROLLERS, status).await?;
        deployment.json["metadata"]["annotations"] = release.annotations();
        Ok(())
    }

    /// Creates or changes an object, and returns the revision.
    async fn store(&mut self, object: &mut Object, manager: &str) -> Result<u64, Error> {
        self.put(object, json!({ "manager": manager })).await
    }

    async fn store_status(
        &mut self,
        object: &mut Object,
        manager: &str,
        status: Value,
    ) -> Result<u64, Error> {
        object.json["status"] = status;
        self.put(object, json!({ "manager": manager, "subresource": "status" })).await
    }

    /// `author` has the fields that identify an entry of `managedFields`.
    async fn put(&mut self, object: &mut Object, author: Value) -> Result<u64, Error> {
        // Only the second of an entry shows which manager has written last.
        self.time += SignedDuration::from_secs(1);
        object.record_write(author, &self.time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string());
        let put = Batch::new().put_text(&object.key, &object.json.to_string());
        let result: BatchResult = self.client.send(&put.call()).await?.json()?;
        Ok(result.revision)
    }
}
