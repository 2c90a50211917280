//! The service `Lease`.

use remex_etcd::client::Client;
use remex_etcd::proto::{
    Empty, LeaseGrantRequest, LeaseId, LeaseResponse, LeaseTimeToLiveRequest, method,
};
use remex_etcd::{Code, Status};
use remex_testkit::wait::soon;

use crate::cluster::Cluster;

pub(crate) async fn grant(client: &Client, id: i64, ttl: i64) -> Result<LeaseResponse, Status> {
    client.call(method::LEASE_GRANT, &LeaseGrantRequest { ttl, id }).await
}

#[tokio::test(flavor = "multi_thread")]
async fn grant_follows_the_rules_for_ids_and_times() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    for (id, ttl) in [(7, 9_000_000_000), (i64::MAX, 600), (5, 6_000)] {
        let granted = grant(&client, id, ttl).await.unwrap();
        assert_eq!((granted.id, granted.ttl, granted.header.unwrap().revision), (id, ttl, 1));
    }
    let listed = client.call(method::LEASE_LEASES, &Empty {}).await.unwrap().leases;
    assert_eq!(listed, [i64::MAX, 5, 7].map(|id| LeaseId { id }));
    for ttl in [-5, 0, 1] {
        let granted = grant(&client, 0, ttl).await.unwrap();
        assert_eq!((granted.id > 0, granted.ttl), (true, 2));
    }
    assert_eq!(grant(&client, 7, 10).await, Err(Status::LEASE_EXISTS));
    assert_eq!(grant(&client, 8, 9_000_000_001).await, Err(Status::LEASE_TTL_TOO_LARGE));
    assert_eq!(grant(&client, -1, 10).await.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_is_shared_with_the_native_api_and_ends_at_one_revision() {
    let cluster = Cluster::start_with(1, |it| it.node.limits.list_keys_max = 2).await;
    let client = cluster.client(0).await;
    grant(&client, 0xab, 600).await.unwrap();
    let keys = ["a", "b", "c", "d", "e"];
    for key in keys {
        assert_eq!(
            cluster.http(0, "PUT", &format!("/v1/kv/{key}?lease=ab"), "1").await.status,
            201
        );
    }
    for (with_keys, expected) in [(true, &keys[..]), (false, &[])] {
        let request = LeaseTimeToLiveRequest { id: 0xab, keys: with_keys };
        let lease = client.call(method::LEASE_TIME_TO_LIVE, &request).await.unwrap();
        assert_eq!((lease.granted_ttl, (1..=600).contains(&lease.ttl)), (600, true));
        assert_eq!(lease.keys, expected);
    }
    let revoked = client.call(method::LEASE_REVOKE, &LeaseId { id: 0xab }).await.unwrap();
    assert_eq!(revoked.header.unwrap().revision, 7);
    assert_eq!(cluster.http(0, "GET", "/v1/kv/e", "").await.status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_lease_is_an_error_only_for_revoke_and_a_session_is_no_lease() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    let session = cluster.http(0, "POST", "/v1/sessions", r#"{"ttl":"10m"}"#).await.json().unwrap();
    let session = u64::from_str_radix(session["id"].as_str().unwrap(), 16).unwrap().cast_signed();
    for id in [0, 9, session, i64::MIN] {
        assert_eq!(
            client.call(method::LEASE_REVOKE, &LeaseId { id }).await,
            Err(Status::LEASE_NOT_FOUND),
            "{id}"
        );
        let request = LeaseTimeToLiveRequest { id, keys: true };
        let lease = client.call(method::LEASE_TIME_TO_LIVE, &request).await.unwrap();
        assert_eq!((lease.id, lease.ttl), (id, -1));
        let renewed = client.call(method::LEASE_KEEP_ALIVE, &LeaseId { id }).await.unwrap();
        assert_eq!((renewed.id, renewed.ttl), (id, 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keep_alive_responds_in_order_on_every_node_and_through_the_gateway() {
    let cluster = Cluster::start(3).await;
    grant(&cluster.client(0).await, 1, 600).await.unwrap();
    for node in 0..3 {
        let (mut sender, mut receiver) =
            cluster.client(node).await.open(method::LEASE_KEEP_ALIVE).await.unwrap();
        let ids = (0..300).map(|number| 1 + number % 2);
        ids.clone().for_each(|id| sender.send(&LeaseId { id }).unwrap());
        for id in ids {
            let response = soon(receiver.next()).await.unwrap().unwrap();
            assert_eq!((response.id, response.ttl), (id, if id == 1 { 600 } else { 0 }));
        }
    }
    let reply = cluster
        .http(1, "POST", "/v3/lease/keepalive", "{\"ID\": 1}\r\n{\"ID\":\"2\"}")
        .await
        .text();
    let lines: Vec<serde_json::Value> =
        reply.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(
        lines.iter().map(|line| line["result"]["TTL"].as_str()).collect::<Vec<_>>(),
        [Some("600"), None]
    );
}
