//! What users may do with the lease of another user.

use remex_model::ClusterVersion;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn keys_of_a_lease_decide_who_sees_and_renews_it() {
    use permission_type::{READ, READWRITE, WRITE};
    // The last field is whether the user gets the time to live, gets it with the keys, and can renew the lease.
    let users = [
        ("other", permission(READWRITE, "a3", "c"), [false, false, false]),
        ("part", permission(READWRITE, "a2", ""), [true, false, false]),
        ("reader", permission(READ, "a", "b"), [true, true, false]),
        ("writer", permission(WRITE, "a", "b"), [false, false, true]),
    ];
    let (cluster, id) = (Cluster::start(1).await, 7);
    let client = cluster.client(0).await;
    for (name, permission, _) in &users {
        add_user(&client, name, std::slice::from_ref(permission)).await;
    }
    enable(&client).await;
    let ada = login(&client, "ada").await;
    ada.call(method::LEASE_GRANT, &LeaseGrantRequest { ttl: 600, id }).await.unwrap();
    for key in ["a1", "a2"] {
        ada.call(method::PUT, &PutRequest { lease: id, ..put(key) }).await.unwrap();
    }
    for (name, _, expected) in users {
        assert!(cluster.node(0).admin().cluster().version < ClusterVersion::SHARED_RENEWALS);
        let user = login(&client, name).await;
        let read = async |keys| {
            let request = LeaseTimeToLiveRequest { id, keys };
            user.call(method::LEASE_TIME_TO_LIVE, &request).await.map(|it| it.granted_ttl)
        };
        let renewed = user.call(method::LEASE_KEEP_ALIVE, &LeaseId { id }).await.map(|it| it.ttl);
        let expected =
            expected.map(|is_allowed| is_allowed.then_some(600).ok_or(Status::PERMISSION_DENIED));
        assert_eq!([read(false).await, read(true).await, renewed], expected, "{name}");
        assert_eq!(
            user.call(method::LEASE_REVOKE, &LeaseId { id }).await,
            Err(Status::PERMISSION_DENIED)
        );
    }
    let renewed =
        login(&client, "part").await.call(method::LEASE_KEEP_ALIVE, &LeaseId { id }).await;
    assert_eq!(renewed, Err(Status::PERMISSION_DENIED), "also with the new cluster version");
}

/// Returns `ada` and `bob`, who share the key `a1`. Ada has attached it and `a2` to the lease 7.
async fn share_leased_key(client: &Client) -> [Client; 2] {
    add_user(client, "bob", &[permission(permission_type::READWRITE, "a1", "")]).await;
    enable(client).await;
    let ada = login(client, "ada").await;
    ada.call(method::LEASE_GRANT, &LeaseGrantRequest { ttl: 600, id: 7 }).await.unwrap();
    for key in ["a1", "a2"] {
        ada.call(method::PUT, &PutRequest { lease: 7, ..put(key) }).await.unwrap();
    }
    [ada, login(client, "bob").await]
}

#[tokio::test(flavor = "multi_thread")]
async fn user_may_write_a_key_and_leave_it_on_the_lease_of_another() {
    let cluster = Cluster::start(1).await;
    let [ada, bob] = share_leased_key(&cluster.client(0).await).await;
    let version = || cluster.node(0).admin().cluster().version;
    let attach = PutRequest { lease: 7, ..put("a1") };
    assert_eq!(bob.call(method::PUT, &attach).await, Err(Status::PERMISSION_DENIED));
    assert!(version() < ClusterVersion::SHARED_LEASES, "a denial keeps the way back");

    let keep = PutRequest { ignore_lease: true, value: bytes("new"), ..put("a1") };
    bob.call(method::PUT, &keep).await.unwrap();
    assert_eq!(version(), ClusterVersion::SHARED_LEASES);
    let read = RangeRequest { key: bytes("a1"), ..Default::default() };
    let stored = ada.call(method::RANGE, &read).await.unwrap().kvs.remove(0);
    assert_eq!((stored.value, stored.lease), (bytes("new"), 7));
    assert_eq!(bob.call(method::PUT, &attach).await, Err(Status::PERMISSION_DENIED));
}

/// Tools change a password by deleting the user and adding it again.
#[tokio::test(flavor = "multi_thread")]
async fn keys_of_a_lease_decide_who_uses_it_after_its_user_is_deleted() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    let [_, bob] = share_leased_key(&client).await;
    let root = login(&client, "root").await;
    root.call(method::USER_DELETE, &named("ada")).await.unwrap();
    root.call(method::ROLE_DELETE, &RoleRequest { role: "ada".into() }).await.unwrap();
    add_user(&root, "ada", &[permission(permission_type::READWRITE, "a", "b")]).await;
    let ada = login(&client, "ada").await;
    ada.call(method::PUT, &PutRequest { lease: 7, ..put("a3") }).await.unwrap();
    let revoke = LeaseId { id: 7 };
    assert_eq!(bob.call(method::LEASE_REVOKE, &revoke).await, Err(Status::PERMISSION_DENIED));
    ada.call(method::LEASE_REVOKE, &revoke).await.unwrap();
}
