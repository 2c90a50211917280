//! The services `Lock` and `Election`.

use remex_etcd::Code;
use remex_etcd::client::Receiver;
use remex_etcd::proto::{
    CampaignRequest, LeaderRequest, LeaderResponse, LeaseId, LockRequest, ProclaimRequest,
    ResignRequest, UnlockRequest, method,
};
use remex_testkit::wait::{self, soon};

use crate::cluster::{Cluster, bytes};
use crate::lease::grant;

async fn wait_for_status(cluster: &Cluster, key: &str, status: u16) {
    let target = format!("/v1/kv/{key}");
    let has_status = async || cluster.http(0, "GET", &target, "").await.status == status;
    wait::until_async(key, has_status).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_passes_to_the_next_waiter_that_is_still_there() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    let request = |lease| LockRequest { name: bytes("jobs"), lease };
    let missing = client.call(method::LOCK, &request(1)).await.unwrap_err();
    assert_eq!(
        (missing.code(), missing.message()),
        (Code::Unknown, "etcdserver: requested lease not found")
    );
    let mut waiters = Vec::new();
    for lease in 1..=4 {
        grant(&client, lease, 600).await.unwrap();
        let (sender, receiver) = client.open(method::LOCK).await.unwrap();
        sender.send_last(&request(lease)).unwrap();
        wait_for_status(&cluster, &format!("jobs/{lease}"), 200).await;
        waiters.push(receiver);
    }
    let [mut first, canceled, mut revoked, mut last] = waiters.try_into().unwrap();
    let key = soon(first.next()).await.unwrap().unwrap().key;
    assert_eq!(key, "jobs/1");
    assert_eq!(cluster.http(0, "POST", "/v1/locks/jobs", r#"{"ttl":"1m"}"#).await.status, 409);

    drop(canceled);
    wait_for_status(&cluster, "jobs/2", 404).await;
    client.call(method::LEASE_REVOKE, &LeaseId { id: 3 }).await.unwrap();
    client.call(method::UNLOCK, &UnlockRequest { key }).await.unwrap();
    assert_eq!(soon(revoked.next()).await.unwrap_err().message(), "mutex: session is expired");
    assert_eq!(soon(last.next()).await.unwrap().unwrap().key, "jobs/4");
}

#[tokio::test(flavor = "multi_thread")]
async fn observer_sees_each_value_of_each_leader() {
    async fn next_value(observer: &mut Receiver<LeaderResponse>) -> bytes::Bytes {
        soon(observer.next()).await.unwrap().unwrap().kv.unwrap().value
    }
    let cluster = Cluster::start(1).await;
    let (client, name) = (cluster.client(0).await, LeaderRequest { name: bytes("boss") });
    assert_eq!(
        client.call(method::LEADER, &name).await.unwrap_err().message(),
        "election: no leader"
    );
    let (sender, mut observer) = client.open(method::OBSERVE).await.unwrap();
    sender.send_last(&name).unwrap();
    let campaign = |value| CampaignRequest { name: bytes("boss"), lease: 0, value: bytes(value) };
    let leader = client.call(method::CAMPAIGN, &campaign("a")).await.unwrap().leader;
    assert_eq!(next_value(&mut observer).await, "a");

    let proclaim = |value| ProclaimRequest { leader: leader.clone(), value: bytes(value) };
    client.call(method::PROCLAIM, &proclaim("b")).await.unwrap();
    client.call(method::PROCLAIM, &proclaim("c")).await.unwrap();
    assert_eq!([next_value(&mut observer).await, next_value(&mut observer).await], ["b", "c"]);
    assert_eq!(client.call(method::LEADER, &name).await.unwrap().kv.unwrap().value, "c");

    let (second, resign) = (campaign("d"), ResignRequest { leader: leader.clone() });
    let (won, resigned) =
        tokio::join!(client.call(method::CAMPAIGN, &second), client.call(method::RESIGN, &resign));
    assert!(won.is_ok() && resigned.is_ok(), "{won:?} {resigned:?}");
    assert_eq!(next_value(&mut observer).await, "d");
    assert_eq!(
        client.call(method::PROCLAIM, &proclaim("e")).await.unwrap_err().message(),
        "election: not leader"
    );
    client.call(method::RESIGN, &resign).await.unwrap();
}
