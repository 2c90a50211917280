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
