//! Leases: the sent requests, and a lease that is renewed in the background.

use std::time::Duration;

use remex_client::{GrantLease, KeyLease, Put};
use remex_testkit::script::{Script, Step};

use crate::client;

const LEASE: &str = r#"{"id":"000000000000002a","ttl_ms":300,"remaining_ms":300}"#;
const LONG_LEASE: &str = r#"{"id":"000000000000002a","ttl_ms":6000,"remaining_ms":6000}"#;
const MISSING: &str =
    r#"{"code":"lease_not_found","detail":"the lease does not exist","outcome":"not_applied"}"#;
const WRITTEN: &str = r#"{"key":"a","revision":3,"create_revision":2,"version":2,
    "lease":"000000000000002a","ttl_ms":2000}"#;

#[tokio::test]
async fn lease_operations_send_expected_requests() {
    let script = Script::start(vec![
        Step::Reply("201 Created", LEASE),
        Step::Reply("200 OK", LEASE),
        Step::Reply(
            "200 OK",
            r#"{"id":"2a","ttl_ms":1,"remaining_ms":1,"keys":["a"],"next":"YQ"}"#,
        ),
        Step::Reply("200 OK", r#"{"revision":3,"items":[],"next":null}"#),
        Step::Reply("200 OK", WRITTEN),
        Step::Reply("200 OK", WRITTEN),
        Step::Reply("200 OK", WRITTEN),
        Step::Reply("200 OK", r#"{"deleted":1,"revision":4}"#),
        Step::Reply("404 Not Found", MISSING),
    ]);
    let client = client(&script.address, 0);
    let grant = GrantLease {
        ttl: Duration::from_millis(1500),
        id: Some("2a".to_owned()),
        idempotency_key: None,
    };
    assert_eq!(client.grant_lease(&grant).await.unwrap().id, "000000000000002a");
    assert_eq!(client.renew_lease("2a").await.unwrap().ttl_ms, 300);
    assert_eq!(client.lease("2a").await.unwrap().next.as_deref(), Some("YQ"));
    assert_eq!(client.leases(Some("1")).await.unwrap().next, None);
    let put = Put { lease: Some(KeyLease::Ttl(Duration::from_secs(1))), ..Put::default() };
    let written = client.put("a", "1", &put).await.unwrap();
    assert_eq!((written.lease.as_deref(), written.ttl_ms), (Some("000000000000002a"), Some(2000)));
    client.set_lease("a", &KeyLease::Id("2a".to_owned())).await.unwrap();
    client.set_lease("a", &KeyLease::None).await.unwrap();
    assert_eq!(client.revoke_lease("2a").await.unwrap().deleted, 1);
    assert_eq!(client.renew_lease("2a").await.unwrap_err().code, "lease_not_found");

    let seen = script.seen().await;
    let starts: Vec<&str> = seen.iter().filter_map(|one| one.head.split(" HTTP").next()).collect();
    assert_eq!(
        starts,
        [
            "POST /v1/leases",
            "POST /v1/leases/2a/keepalive",
            "GET /v1/leases/2a",
            "GET /v1/leases?cursor=1",
            "PUT /v1/kv/a?ttl=1000ms",
            "PATCH /v1/kv/a?lease=2a",
            "PATCH /v1/kv/a?lease=0",
            "DELETE /v1/leases/2a",
            "POST /v1/leases/2a/keepalive",
        ]
    );
    assert_eq!(seen[0].body, r#"{"id":"2a","ttl":"1500ms"}"#);
}

#[tokio::test]
async fn kept_lease_is_renewed_until_it_has_ended() {
    let script = Script::start(vec![
        Step::Reply("201 Created", LONG_LEASE),
        Step::Reply("200 OK", LONG_LEASE),
        Step::Reply("404 Not Found", MISSING),
    ]);
    let kept = client(&script.address, 0).keep_lease(Duration::from_secs(6)).await.unwrap();
    assert_eq!((kept.id(), kept.is_lost()), ("000000000000002a", false));
    kept.lost().await;
    assert!(kept.is_lost());
    let seen = script.seen().await;
    assert!(
        seen[1..]
            .iter()
            .all(|one| one.head.starts_with("POST /v1/leases/000000000000002a/keepalive "))
    );
}

#[tokio::test]
async fn kept_lease_is_lost_if_no_node_confirms_a_renewal() {
    let script = Script::start(vec![Step::ReplyAndClose("201 Created", LEASE)]);
    let address = script.address.clone();
    let kept = client(&address, 0).keep_lease(Duration::from_millis(300)).await.unwrap();
    script.seen().await;
    kept.lost().await;
}
