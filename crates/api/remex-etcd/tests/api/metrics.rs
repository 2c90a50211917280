//! The series of etcd in `/metrics`. The acceptance test `prometheus` checks them with faults.

use remex_etcd::proto::method::{PUT, STATUS, WATCH};
use remex_etcd::proto::{Empty, PutRequest};
use remex_testkit::wait;

use crate::cluster::Cluster;

/// Returns the value of the first series that starts with a text.
async fn value(cluster: &Cluster, series: &str) -> f64 {
    let text = cluster.http(0, "GET", "/metrics", "").await.text();
    let line = text.lines().find(|line| line.starts_with(series)).expect(series);
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

#[tokio::test]
async fn calls_count_with_their_code_and_size_and_streams_until_they_end() {
    let cluster = Cluster::start(1).await;
    assert!(value(&cluster, "etcd_server_quota").await > 1e6, "a starting node looks full");
    let client = cluster.client(0).await;
    let request =
        PutRequest { key: "key".into(), value: vec![0; 5_000].into(), ..Default::default() };
    client.call(PUT, &request).await.unwrap();
    client.call(PUT, &PutRequest::default()).await.unwrap_err();
    cluster.http(0, "POST", "/v3/kv/put", r#"{"key":"YQ=="}"#).await;
    let put = r#"grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}"#;
    for (start, count) in [
        ("started_total{", 3.0),
        ("handling_seconds_count{", 3.0),
        (r#"handled_total{grpc_code="OK","#, 2.0),
        (r#"handled_total{grpc_code="InvalidArgument","#, 1.0),
        (r#"handled_total{grpc_code="Unavailable","#, 0.0),
    ] {
        assert_eq!(value(&cluster, &format!("grpc_server_{start}{put}")).await, count, "{start}");
    }
    cluster.http(0, "POST", "/v3/kv/range", r#"{"key":"a2V5"}"#).await;
    for direction in ["received", "sent"] {
        let bytes = value(&cluster, &format!("etcd_network_client_grpc_{direction}")).await;
        assert!((5_000.0..10_000.0).contains(&bytes), "{direction}: {bytes}");
    }

    let watch = r#"grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"}"#;
    let started = format!("grpc_server_started_total{{{watch}");
    let canceled = format!(r#"grpc_server_handled_total{{grpc_code="Canceled",{watch}"#);
    let stream = client.open(WATCH).await.unwrap();
    wait::until_async("an open stream", async || value(&cluster, &started).await == 1.0).await;
    assert_eq!(value(&cluster, &canceled).await, 0.0);
    drop(stream);
    wait::until_async("its end", async || value(&cluster, &canceled).await == 1.0).await;
}

#[tokio::test]
async fn sizes_are_those_of_the_status() {
    let quota = Some(1 << 20);
    let cluster =
        Cluster::start_with(1, |it| (it.etcd.quota_bytes, it.space.quota_bytes) = (quota, quota))
            .await;
    cluster.put("key", vec![0; 5_000]).await;
    let status = cluster.client(0).await.call(STATUS, &Empty {}).await.unwrap();
    for (series, bytes) in [
        ("etcd_mvcc_db_total_size_in_bytes", status.db_size),
        ("etcd_mvcc_db_total_size_in_use_in_bytes", status.db_size_in_use),
        ("etcd_server_quota_backend_bytes", 1 << 20),
    ] {
        assert_eq!(value(&cluster, series).await, bytes as f64, "{series}");
    }
}
