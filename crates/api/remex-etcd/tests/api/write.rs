//! `Put`, `DeleteRange` and `Txn`. The module `differential` compares many more cases with a real etcd.

use std::time::Instant;

use bytes::Bytes;
use futures_util::future::join_all;
use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::{
    Compare, DeleteRangeRequest, KeyValue, LeaseGrantRequest, LeaseId, PutRequest, RangeRequest,
    RangeResponse, RequestOp, ResponseOp, TxnRequest, TxnResponse, compare_result, compare_target,
    method, sort_order, sort_target,
};
use remex_model::{Command, Context, Value, Write};
use remex_testkit::wait::TEST_TIMEOUT;

use crate::cluster::{Cluster, bytes};

async fn start() -> (Cluster, Client) {
    let cluster = Cluster::start_with(1, |it| {
        (it.node.limits.value_bytes_max, it.node.limits.request_bytes_max) = (1536 << 10, 2 << 20);
    })
    .await;
    let client = cluster.client(0).await;
    (cluster, client)
}

fn put(key: &str, value: &str) -> PutRequest {
    PutRequest { key: bytes(key), value: bytes(value), ..Default::default() }
}

fn get(key: &str, end: &str) -> RangeRequest {
    RangeRequest { key: bytes(key), range_end: bytes(end), ..Default::default() }
}

fn delete(key: &str, end: &str) -> DeleteRangeRequest {
    DeleteRangeRequest { key: bytes(key), range_end: bytes(end), prev_kv: true }
}

fn write(request: PutRequest) -> RequestOp {
    RequestOp { request_put: Some(request), ..Default::default() }
}

fn read(request: RangeRequest) -> RequestOp {
    RequestOp { request_range: Some(request), ..Default::default() }
}

fn remove(request: DeleteRangeRequest) -> RequestOp {
    RequestOp { request_delete_range: Some(request), ..Default::default() }
}

fn nested(compare: Vec<Compare>, success: Vec<RequestOp>, failure: Vec<RequestOp>) -> RequestOp {
    RequestOp { request_txn: Some(TxnRequest { compare, success, failure }), ..Default::default() }
}

fn is_absent(key: &str) -> Compare {
    Compare { key: bytes(key), target: compare_target::MOD, ..Default::default() }
}

async fn run(client: &Client, success: Vec<RequestOp>) -> Result<TxnResponse, Status> {
    client.call(method::TXN, &TxnRequest { success, ..Default::default() }).await
}

async fn revision(client: &Client) -> i64 {
    run(client, vec![]).await.unwrap().header.unwrap().revision
}

async fn grant(client: &Client, id: i64) {
    client.call(method::LEASE_GRANT, &LeaseGrantRequest { id, ttl: 600 }).await.unwrap();
}

fn found(response: &ResponseOp) -> &RangeResponse {
    response.response_range.as_ref().unwrap()
}

fn keys(kvs: &[KeyValue]) -> Vec<&str> {
    kvs.iter().map(|kv| str::from_utf8(&kv.key).unwrap()).collect()
}

/// Writes the keys `k000000`, `k000001`, and so on.
async fn fill(cluster: &Cluster, count: usize, value_bytes: usize, lease: u64) {
    let value = Value::raw(vec![b'v'; value_bytes]);
    let put =
        |number| Write::Put { key: format!("k{number:06}").into(), value: value.clone(), lease };
    let writes: Vec<_> = (0..count).map(put).collect();
    for writes in writes.chunks((1_000_000 / value_bytes).clamp(1, 1000)) {
        let command = Command { writes: writes.to_vec(), ..Command::default() };
        let context = Context::of_node(Instant::now() + TEST_TIMEOUT);
        cluster.node(0).service().write(&context, command).await.unwrap();
    }
}

#[tokio::test]
async fn only_changes_take_a_revision_and_each_header_shows_its_step() {
    let (_cluster, client) = start().await;
    let deleted = client.call(method::DELETE_RANGE, &delete("a", "z")).await.unwrap();
    assert_eq!((deleted.deleted, deleted.header.unwrap().revision), (0, 1));
    let steps =
        vec![read(get("a", "")), write(put("a", "1")), write(put("b", "2")), read(get("a", "z"))];
    let response = run(&client, steps).await.unwrap();
    assert_eq!(response.header.unwrap().revision, 2);
    let [before, after] = [0, 3].map(|step| found(&response.responses[step]).clone());
    assert_eq!((keys(&before.kvs), keys(&after.kvs)), (vec![], vec!["a", "b"]));
    let headers = [before, after].map(|it| it.header.map(|it| (it.revision, it.raft_term)));
    assert_eq!(headers, [Some((1, 0)), Some((2, 0))]);

    client.call(method::DELETE_RANGE, &delete("a", "")).await.unwrap();
    let again = run(&client, vec![write(put("a", "1")), read(get("a", ""))]).await.unwrap();
    let kv = &found(&again.responses[1]).kvs[0];
    assert_eq!((kv.version, kv.create_revision), (1, 4));
}

#[tokio::test]
async fn comparisons_see_the_store_before_the_first_operation() {
    let (_cluster, client) = start().await;
    let inner = nested(vec![is_absent("a")], vec![read(get("a", ""))], vec![]);
    let response = run(&client, vec![write(put("a", "1")), inner]).await.unwrap();
    let inner = response.responses[1].response_txn.as_ref().unwrap();
    assert!(inner.succeeded && found(&inner.responses[0]).count == 1);

    use compare_result::{EQUAL, GREATER, LESS, NOT_EQUAL};
    use compare_target::{VALUE, VERSION};
    run(&client, vec![write(put("b", "2"))]).await.unwrap();
    for (key, end, target, result, version, expected) in [
        ("missing", "", VALUE, NOT_EQUAL, 0, false),
        ("missing", "", VERSION, EQUAL, 0, true),
        ("z", "a", VERSION, EQUAL, 0, true),
        ("a", "z", VERSION, EQUAL, 1, true),
        ("a", "z", VALUE, EQUAL, 0, false),
        ("a", "", VERSION, GREATER, -1, true),
        ("a", "", VERSION, LESS, -1, false),
        ("a", "", VERSION, 9, 5, true),
        ("missing", "", VALUE, 9, 0, false),
        ("a", "", 9, EQUAL, 5, true),
        ("a", "", 9, LESS, 5, false),
    ] {
        let (key, range_end, value) = (bytes(key), bytes(end), bytes("1"));
        let compare =
            vec![Compare { key, range_end, target, result, version, value, ..Default::default() }];
        let request = TxnRequest { compare, ..Default::default() };
        assert_eq!(
            client.call(method::TXN, &request).await.unwrap().succeeded,
            expected,
            "{request:?}"
        );
    }
}

#[tokio::test]
async fn invalid_transactions_have_the_errors_of_etcd_and_write_nothing() {
    let (_cluster, client) = start().await;
    let a = || write(put("a", "1"));
    let reads = |count| vec![read(get("a", "")); count];
    let at = |revision| read(RangeRequest { revision, ..get("a", "") });
    for (step, expected) in [
        (a(), Status::DUPLICATE_KEY),
        (remove(delete("a", "b")), Status::DUPLICATE_KEY),
        (nested(vec![], vec![], vec![a()]), Status::DUPLICATE_KEY),
        (nested(vec![], reads(127), vec![]), Status::TOO_MANY_OPERATIONS),
        (RequestOp::default(), Status::KEY_NOT_FOUND),
        (nested(vec![is_absent("")], vec![a()], vec![]), Status::EMPTY_KEY),
        (write(PutRequest { ignore_value: true, ..put("b", "1") }), Status::VALUE_PROVIDED),
        (
            write(PutRequest { ignore_lease: true, lease: 1, ..put("b", "") }),
            Status::LEASE_PROVIDED,
        ),
        (write(PutRequest { ignore_value: true, ..put("b", "") }), Status::KEY_NOT_FOUND),
        (write(PutRequest { ignore_lease: true, ..put("b", "") }), Status::KEY_NOT_FOUND),
        (write(PutRequest { lease: 7, ..put("b", "") }), Status::LEASE_NOT_FOUND),
        (nested(vec![is_absent("a")], vec![at(9)], vec![at(-2)]), Status::FUTURE_REVISION),
        (nested(vec![is_absent("a")], vec![at(-2)], vec![at(9)]), Status::COMPACTED),
    ] {
        assert_eq!(run(&client, vec![a(), step.clone()]).await, Err(expected), "{step:?}");
    }
    assert_eq!(run(&client, reads(129)).await, Err(Status::TOO_MANY_OPERATIONS));
    let large = PutRequest { value: Bytes::from(vec![0; 1536 * 1024 + 1]), ..put("a", "") };
    assert_eq!(client.call(method::PUT, &large).await, Err(Status::REQUEST_TOO_LARGE));
    assert_eq!(revision(&client).await, 1);

    let unselected = nested(vec![], vec![a()], vec![a(), at(9)]);
    assert!(run(&client, vec![unselected]).await.is_ok());
    assert!(run(&client, vec![remove(delete("x", "y")); 128]).await.is_ok());
}

#[tokio::test]
async fn put_can_keep_the_value_or_the_lease_and_revoke_takes_one_revision() {
    let (cluster, client) = start().await;
    grant(&client, 7).await;
    for (request, value, lease) in [
        (PutRequest { lease: 7, ..put("a", "1") }, "1", 7),
        (PutRequest { ignore_lease: true, ..put("a", "2") }, "2", 7),
        (PutRequest { ignore_lease: true, ignore_value: true, ..put("a", "") }, "2", 7),
        (PutRequest { ignore_value: true, ..put("a", "") }, "2", 0),
        (PutRequest { ignore_lease: true, ..put("a", "3") }, "3", 0),
    ] {
        let before = client.call(method::RANGE, &get("a", "")).await.unwrap().kvs.pop();
        let response = client.call(method::PUT, &PutRequest { prev_kv: true, ..request }).await;
        assert_eq!(response.unwrap().prev_kv, before);
        let after = client.call(method::RANGE, &get("a", "")).await.unwrap().kvs.remove(0);
        assert_eq!((after.value, after.lease), (bytes(value), lease));
    }
    fill(&cluster, 2000, 1, 7).await;
    let before = revision(&client).await;
    client.call(method::LEASE_REVOKE, &LeaseId { id: 7 }).await.unwrap();
    let left = client.call(method::RANGE, &get("a", "z")).await.unwrap();
    assert_eq!((keys(&left.kvs), left.header.unwrap().revision), (vec!["a"], before + 1));
}

#[tokio::test]
async fn put_keeps_a_lease_that_another_client_has_just_set() {
    let (_cluster, client) = start().await;
    client.call(method::PUT, &put("a", "")).await.unwrap();
    for lease in 1..10 {
        grant(&client, lease).await;
        let attach = PutRequest { lease, ..put("a", "") };
        let keep = PutRequest { ignore_lease: true, ..put("a", "") };
        let requests = [&keep, &attach, &keep].map(|request| client.call(method::PUT, request));
        assert!(join_all(requests).await.iter().all(Result::is_ok));
        assert_eq!(client.call(method::RANGE, &get("a", "")).await.unwrap().kvs[0].lease, lease);
    }
}

#[tokio::test]
async fn reads_of_several_pages_see_exactly_the_earlier_steps() {
    let cluster = Cluster::start_with(1, |it| it.node.limits.list_keys_max = 2).await;
    let client = cluster.client(0).await;
    fill(&cluster, 5, 1, 0).await;
    let newest = RangeRequest {
        limit: 1,
        sort_order: sort_order::DESCEND,
        sort_target: sort_target::MOD,
        ..get("k", "l")
    };
    let past = RangeRequest { revision: 2, ..newest.clone() };
    let steps = vec![
        read(newest.clone()),
        write(put("k1", "new")),
        remove(delete("k", "k000001")),
        read(newest.clone()),
        remove(delete("k", "k000004")),
        read(newest),
        read(past),
    ];
    let responses = run(&client, steps).await.unwrap().responses;
    let reads = [0, 3, 5, 6].map(|step| found(&responses[step]));
    let reads = reads.map(|it| (keys(&it.kvs)[0], it.count, it.more));
    assert_eq!(
        reads,
        [("k000000", 5, true), ("k1", 5, true), ("k1", 2, true), ("k000000", 5, true)]
    );
    let deleted = responses[4].response_delete_range.as_ref().unwrap();
    assert_eq!(
        (keys(&deleted.prev_kvs), deleted.deleted),
        (vec!["k000001", "k000002", "k000003"], 3)
    );
}

#[tokio::test]
async fn many_small_keys_are_deleted_in_one_revision() {
    let (cluster, client) = start().await;
    fill(&cluster, 10_500, 1, 0).await;
    let before = revision(&client).await;
    let deleted = client.call(method::DELETE_RANGE, &delete("k", "\0")).await.unwrap();
    assert_eq!((deleted.deleted, deleted.prev_kvs.len()), (10_500, 10_500));
    assert_eq!(deleted.header.unwrap().revision, before + 1);
}

#[tokio::test]
async fn too_much_data_for_one_revision_is_deleted_in_steps() {
    let (cluster, client) = start().await;
    fill(&cluster, 21, 1 << 20, 0).await;
    assert_eq!(run(&client, vec![remove(delete("k", "l"))]).await, Err(Status::REQUEST_TOO_LARGE));
    let deleted = client.call(method::DELETE_RANGE, &delete("k", "l")).await.unwrap();
    assert_eq!((deleted.deleted, deleted.prev_kvs.len()), (21, 21));
    assert_eq!(client.call(method::RANGE, &get("k", "l")).await.unwrap().count, 0);
}

#[tokio::test]
async fn writes_outlive_their_leader_and_serializable_reads_need_none() {
    let mut cluster = Cluster::start(3).await;
    let is_leader = |number: &usize| {
        let admin = cluster.node(*number).admin();
        admin.leader() == Some(admin.id())
    };
    let leader = (0..3).find(is_leader).unwrap_or_default();
    let client = cluster.client((leader + 1) % 3).await;
    let create = async |number: usize| {
        let key = format!("k{number}");
        let (compare, success) = (vec![is_absent(&key)], vec![write(put(&key, ""))]);
        let request = TxnRequest { compare, success, failure: vec![] };
        assert!(
            client.call(method::TXN, &request).await.unwrap().succeeded,
            "{key} was created twice"
        );
    };
    create(0).await;
    tokio::join!(join_all((1..50).map(&create)), cluster.stop(leader));
    create(50).await;
    cluster.stop((leader + 2) % 3).await;
    let reads = vec![read(RangeRequest { serializable: true, ..get("k", "l") }); 128];
    let responses = run(&client, reads).await.unwrap().responses;
    assert!(responses.iter().all(|response| found(response).count == 51));
}
