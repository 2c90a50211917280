//! Renewals through a member whose disk hangs. The disk never resumes, so only another member can have committed them.

use remex_testkit::shim::Shim;
use remex_testkit::wait;

use crate::cluster::stuck_voters::start;
use crate::cluster::users::User;
use crate::cluster::{SHORT_TIMEOUT, text_at};

const GRANT: &str = r#"POST /v1/leases {"ttl":"1h","id":"7"}"#;
const RENEW: &str = "POST /v1/leases/7/keepalive";

#[test]
fn follower_relays_renewals_with_the_current_permissions_of_their_client() {
    let shim = Shim::build();
    let (cluster, disks) = start(&shim);
    let first = cluster.wait_leader().unwrap();
    let [leader, stuck] = [0, 1].map(|offset| &cluster.nodes()[(first + offset) % 3]);
    let root = User(leader, "").auth("enable");
    let token = User(leader, &root).add_user("app", "write");
    assert_eq!(User(stuck, &token).send(GRANT).status, 201);
    disks[(first + 1) % 3].hang();

    assert_eq!(User(stuck, &token).send(RENEW).json().unwrap()["ttl_ms"], 3_600_000);

    // The stuck member learns of neither of the next two changes.
    User(leader, &root).auth("role revoke app write --prefix app/");
    let bearer = format!("Bearer {token}");
    let headers = [("authorization", bearer.as_str()), SHORT_TIMEOUT];
    let denied = stuck.client().request("POST", "/v1/leases/7/keepalive", &headers, b"");
    assert_ne!(denied.unwrap().status, 200);

    assert_eq!(User(leader, &root).send("DELETE /v1/leases/7").status, 200);
    assert_eq!(text_at(&User(stuck, &root).send(RENEW), "/code"), "lease_not_found");
}

#[test]
fn former_leader_relays_renewals_that_require_a_leader() {
    let shim = Shim::build();
    let (cluster, disks) = start(&shim);
    let first = cluster.wait_leader().unwrap();
    let stuck = &cluster.nodes()[first];
    assert_eq!(User(stuck, "").send(GRANT).status, 201);
    disks[first].hang();

    assert_eq!(User(stuck, "").send(RENEW).status, 200);
    wait::until("end of the leadership", || {
        let status = stuck.get("/v1/status").unwrap().json().unwrap();
        status["role"] != "leader" && stuck.get("/readyz/disk").unwrap().status == 503
    });
    // etcd's client for Go always sends this metadata with its renewals.
    let headers = [("grpc-metadata-hasleader", "true")];
    let reply = stuck.client().request("POST", "/v3/lease/keepalive", &headers, br#"{"ID":7}"#);
    assert_eq!(text_at(&reply.unwrap(), "/result/TTL"), "3600");
}
