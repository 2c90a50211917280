//! The server's side of `remex import`, and `Maintenance.Snapshot`.

use prost::Message;
use remex_etcd::client::Client;
use remex_etcd::proto::method::{IMPORT, LEASE_TIME_TO_LIVE, PREPARE_IMPORT, PUT, RANGE, SNAPSHOT};
use remex_etcd::proto::{
    Empty, ImportRequest, KeyValue, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    PrepareImportRequest, PutRequest, RangeRequest,
};
use remex_etcd::{Code, Status};
use remex_migrate::import::EtcdSnapshot;
use remex_testkit::wait::soon;
use sha2::{Digest, Sha256};

use crate::cluster::{Cluster, bytes};

/// Returns a key with its create revision, mod revision and version.
fn kv(key: &str, [create_revision, mod_revision, version]: [i64; 3]) -> KeyValue {
    let value = if version == 0 { bytes("") } else { mod_revision.to_string().into() };
    KeyValue { key: bytes(key), create_revision, mod_revision, version, value, lease: 0 }
}

fn step(revision: i64, is_copy: bool, changes: &[KeyValue]) -> ImportRequest {
    let changes = changes.iter().flat_map(Message::encode_length_delimited_to_vec).collect();
    ImportRequest { revision, is_copy, changes, ..ImportRequest::default() }
}

async fn send(client: &Client, request: &ImportRequest) -> Result<i64, Status> {
    Ok(client.call(IMPORT, request).await?.header.unwrap_or_default().revision)
}

async fn keys_at(client: &Client, revision: i64) -> Result<Vec<KeyValue>, Status> {
    let (key, range_end) = (bytes("\0"), bytes("\0"));
    let request = RangeRequest { key, range_end, revision, ..RangeRequest::default() };
    Ok(client.call(RANGE, &request).await?.kvs)
}

#[tokio::test]
async fn import_keeps_revisions_on_all_nodes_and_after_a_restart() {
    let mut cluster = Cluster::start(2).await;
    let client = cluster.client(0).await;
    let (a, b) = (kv("a", [3, 40, 7]), KeyValue { lease: 9, ..kv("b", [5, 5, 1]) });
    let mut second = step(50, true, std::slice::from_ref(&b));
    assert_eq!(send(&client, &second).await, Err(Status::LEASE_NOT_FOUND));
    let lease = LeaseTimeToLiveResponse { id: 9, ttl: 900, granted_ttl: 30, ..Default::default() };
    second.leases = lease.encode_length_delimited_to_vec().into();
    assert_eq!(send(&client, &step(50, true, std::slice::from_ref(&a))).await, Ok(50));
    assert_eq!(send(&client, &second).await, Ok(50));
    let changes = [kv("a", [3, 51, 8]), kv("c", [52, 52, 1]), kv("a", [0, 52, 0])];
    let followed = ImportRequest { id: bytes("first"), ..step(52, false, &changes) };
    assert_eq!(send(&client, &followed).await, Ok(52));
    assert_eq!(send(&client, &step(1000, false, &[])).await, Ok(1000));
    assert_eq!(send(&client, &followed).await, Ok(52), "a retry changes nothing");

    cluster.stop(1).await;
    cluster.restart(1).await;
    cluster.wait_until_ready(1).await;
    for client in [client, cluster.client(1).await] {
        assert_eq!(keys_at(&client, 49).await, Err(Status::COMPACTED));
        assert_eq!(keys_at(&client, 50).await, Ok(vec![a.clone(), b.clone()]));
        assert_eq!(keys_at(&client, 51).await, Ok(vec![changes[0].clone(), b.clone()]));
        assert_eq!(keys_at(&client, 53).await, Err(Status::COMPACTED));
        assert_eq!(keys_at(&client, 0).await, Ok(vec![b.clone(), changes[1].clone()]));
        let request = LeaseTimeToLiveRequest { id: 9, keys: true };
        let lease = client.call(LEASE_TIME_TO_LIVE, &request).await.unwrap();
        assert_eq!((lease.granted_ttl, lease.keys), (30, vec![bytes("b")]));
    }
    let put = PutRequest { key: bytes("d"), ..PutRequest::default() };
    let written = cluster.client(1).await.call(PUT, &put).await.unwrap();
    assert_eq!(written.header.unwrap().revision, 1001);
    assert_eq!(
        cluster.http(0, "GET", "/v1/kv/c", "").await.header("content-type"),
        Some("application/json")
    );
}

#[tokio::test]
async fn change_behind_the_store_keeps_its_revision_and_ends_the_history() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    send(&client, &step(90, true, &[kv("a", [80, 90, 2]), kv("b", [9, 9, 1])])).await.unwrap();
    let older = [kv("a", [3, 7, 2]), kv("b", [0, 8, 0])];
    assert_eq!(send(&client, &step(8, false, &older)).await, Ok(92));
    assert_eq!(keys_at(&client, 91).await, Err(Status::COMPACTED));
    assert_eq!(keys_at(&client, 92).await, Ok(vec![older[0].clone()]));
    cluster.put("a", "new").await;
    assert_eq!(keys_at(&client, 92).await, Ok(vec![older[0].clone()]));
    assert_eq!(keys_at(&client, 0).await.unwrap()[0].version, 3);
}

#[tokio::test]
async fn impossible_steps_are_refused() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    for request in [
        step(-1, false, &[]),
        step(1 << 53, true, &[]),
        step(5, true, &[kv("a", [2, 6, 1])]),
        step(5, true, &[kv("a", [5, 4, 1])]),
        step(5, true, &[kv("a", [2, 2, -1])]),
        step(5, false, &[kv("a", [0, 0, 0])]),
        step(5, false, &[kv("a", [4, 4, 1]), kv("b", [3, 3, 1])]),
        step(5, true, &vec![kv("a", [2, 2, 1]); 10_001]),
        ImportRequest { changes: bytes("\x09a"), ..ImportRequest::default() },
    ] {
        assert_eq!(send(&client, &request).await.unwrap_err().code(), Code::InvalidArgument);
    }
    assert_eq!(cluster.node(0).admin().revision().get(), 1);
}

#[tokio::test]
async fn keys_are_deleted_only_on_request_and_within_the_limits() {
    let cluster = Cluster::start_with(1, |it| it.node.limits.value_bytes_max = 1000).await;
    let client = cluster.client(0).await;
    cluster.put("a", "1").await;
    let refused = client.call(PREPARE_IMPORT, &PrepareImportRequest::default()).await;
    assert_eq!(refused.unwrap_err().code(), Code::AlreadyExists);
    let replace = PrepareImportRequest { replace: true, ..PrepareImportRequest::default() };
    let large = PrepareImportRequest { value_bytes_max: 3000, ..replace.clone() };
    let refused = client.call(PREPARE_IMPORT, &large).await.unwrap_err();
    assert!(refused.message().ends_with("remex settings max-value-bytes 3000"), "{refused}");
    assert_eq!(keys_at(&client, 0).await.unwrap().len(), 1);
    assert_eq!(client.call(PREPARE_IMPORT, &replace).await.unwrap().revision, 3);
    assert_eq!(keys_at(&client, 0).await, Ok(Vec::new()));
}

#[tokio::test]
async fn snapshot_is_a_database_of_etcd_that_remex_verifies() {
    let cluster = Cluster::start(1).await;
    for number in 0..40_u8 {
        cluster.put(&format!("key{number}"), vec![number; 10_000]).await;
    }
    for length in [0, 63, 64, 127, 128] {
        cluster.put(&format!("short{length}"), vec![1; length]).await;
        cluster.put("key0", vec![2; length]).await;
    }
    let (sender, mut parts) = cluster.client(0).await.open(SNAPSHOT).await.unwrap();
    sender.send_last(&Empty {}).unwrap();
    let (mut file, mut totals) = (Vec::new(), Vec::new());
    while let Some(part) = soon(parts.next()).await.unwrap() {
        file.extend_from_slice(&part.blob);
        totals.push(file.len() as u64 + part.remaining_bytes);
    }
    let (data, hash) = file.split_at(file.len() - 32);
    assert_eq!((data.len() % 512, hash), (0, &Sha256::digest(data)[..]));
    totals.dedup();
    assert_eq!(totals, [data.len() as u64, file.len() as u64], "the hash has its own message");

    let saved = tempfile::NamedTempFile::new().unwrap();
    let verify = |file: &[u8]| {
        std::fs::write(&saved, file).unwrap();
        remex::offline::verify(saved.path()).ok().map(|summary| summary.header.revision.get())
    };
    assert_eq!(verify(&file), Some(51));
    let has_key = |name: &[u8]| file.windows(name.len()).any(|part| part == name);
    assert!(!has_key(b"storageVersion"), "etcd 3.4.31 and later panic on that of 3.6");
    assert!(has_key(b"confState"), "without a version, etcd 3.6 needs the fields of 3.5");
    assert!(file.len() < 550_000, "long values are stored once, but the file has {}", file.len());
    assert_eq!(EtcdSnapshot::read(saved.reopen().unwrap()).unwrap().keys(), 45);
    assert_eq!(verify(&file[..file.len() - 1]), None);
    *file.last_mut().unwrap() ^= 1;
    assert_eq!(verify(&file), None);
}

#[tokio::test]
async fn snapshots_have_the_limit_of_the_native_api() {
    let cluster = Cluster::start_with(1, |settings| settings.http.snapshots_max = 0).await;
    let refused = cluster.client(0).await.call(SNAPSHOT, &Empty {}).await;
    assert_eq!(refused, Err(Status::TOO_MANY_REQUESTS));
}
