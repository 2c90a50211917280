//! What all RPCs share: frames, errors, and the JSON of the gateway.

use remex_etcd::proto::{HealthCheckRequest, method, serving_status};

use crate::cluster::{Cluster, soon};

#[tokio::test(flavor = "multi_thread")]
async fn health_and_version_are_reported_in_every_form() {
    let cluster = Cluster::start(1).await;
    let (client, request) = (cluster.client(0).await, HealthCheckRequest::default());
    assert_eq!(
        client.call(method::HEALTH_CHECK, &request).await.unwrap().status,
        serving_status::SERVING
    );
    let (sender, mut receiver) = client.open(method::HEALTH_WATCH).await.unwrap();
    sender.send_last(&request).unwrap();
    assert_eq!(soon(receiver.next()).await.unwrap().unwrap().status, serving_status::SERVING);

    assert_eq!(
        cluster.http(0, "GET", "/health", "").await.text(),
        r#"{"health":"true","reason":""}"#
    );
    assert_eq!(cluster.http(0, "POST", "/health", "").await.status, 405);
    let version = cluster.http(0, "GET", "/version", "").await.json().unwrap();
    assert_eq!(
        (&version["etcdserver"], &version["etcdcluster"]),
        (&remex_etcd::VERSION.into(), &"3.6.0".into())
    );
    assert_eq!(version["api"][0], "v1");
}
