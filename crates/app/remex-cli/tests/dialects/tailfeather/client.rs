//! Tests of `TailFeatherClient`, which finds the leader and retries requests like the client
//! library of the store TailFeather.

use remex_client::{Code, Outcome};
use remex_dialects::TailFeatherClient;
use remex_testkit::cluster::ports;
use remex_testkit::wait;
use serde_json::json;

use super::{sorted, value};
use crate::dialects::{cluster, limited_cluster};

fn run<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(work)
}

#[test]
fn t23_client_finds_the_leader_through_any_node() {
    let cluster = limited_cluster(3);
    let (leader, others) = sorted(&cluster);
    // The client has two URLs: one without a running node, and that of a follower.
    let dead = ports::free_address().unwrap();
    run(async {
        let client = TailFeatherClient::new([format!("http://{dead}"), others[0].to_string()]);
        let client = client.unwrap();
        let database = json!({"Url": "http://live-test.ravendb.net", "n": 1.5});
        client.set("ravendb", &database).await.unwrap();
        assert_eq!(client.get("ravendb").await.unwrap(), Some(database.clone()));
        assert_eq!(value(leader, "ravendb"), database);
        client.set("null", &()).await.unwrap();
        assert_eq!(client.get("null").await.unwrap(), Some(json!(null)), "null is a value");
        client.set("large", &"v".repeat(16_000)).await.unwrap();
        client.remove("ravendb").await.unwrap();
        client.remove("ravendb").await.unwrap();
        assert_eq!(client.get("ravendb").await.unwrap(), None);
        let error = client.set("large", &"v".repeat(17_000)).await.unwrap_err();
        assert_eq!((error.status, error.outcome), (Some(400), Outcome::NotApplied));
        assert!(error.problem.detail.contains("17002 bytes"), "{error}");
    });
}

#[test]
fn t23_client_follows_a_change_of_leader() {
    let mut cluster = cluster(3);
    let (_, others) = sorted(&cluster);
    let urls: Vec<String> = others.iter().map(|node| format!("http://{node}")).collect();
    run(async {
        let client = TailFeatherClient::new(&urls).unwrap();
        client.set("k", &1).await.unwrap();
        let leader = cluster.wait_leader().unwrap();
        cluster.node(leader).kill().unwrap();
        // On a busy machine, an election can take longer than all retries of the client.
        wait::until_async("a write", async || client.set("k", &2).await).await;
        assert_eq!(client.get("k").await.unwrap(), Some(json!(2)));
    });
}

#[test]
fn t23_client_reports_invalid_urls_and_unreachable_nodes() {
    assert!(TailFeatherClient::new(Vec::<String>::new()).is_err());
    assert!(TailFeatherClient::new(["ftp://a"]).is_err());
    let dead = ports::free_address().unwrap();
    let error = run(async {
        TailFeatherClient::new([dead.to_string()]).unwrap().get("k").await.unwrap_err()
    });
    assert_eq!((error.code, error.outcome), (Code::UNREACHABLE, Outcome::NotApplied));
}
