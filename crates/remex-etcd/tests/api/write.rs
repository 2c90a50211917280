//! `Put`, `DeleteRange` and `Txn`.

use remex_etcd::proto::{
    Compare, PutRequest, RangeRequest, RequestOp, TxnRequest, compare_target, method,
};

use crate::cluster::{Cluster, bytes};

#[tokio::test]
async fn compare_and_swap_returns_the_key_if_it_fails() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    let key = bytes("k");
    let put = PutRequest { key: key.clone(), value: bytes("v"), ..Default::default() };
    let get = RangeRequest { key: key.clone(), ..Default::default() };
    let create = TxnRequest {
        compare: vec![Compare { key, target: compare_target::MOD, ..Default::default() }],
        success: vec![RequestOp { request_put: Some(put), ..Default::default() }],
        failure: vec![RequestOp { request_range: Some(get), ..Default::default() }],
    };
    assert!(client.call(method::TXN, &create).await.unwrap().succeeded);
    let second = client.call(method::TXN, &create).await.unwrap();
    assert_eq!(second.responses[0].response_range.as_ref().unwrap().kvs[0].value, "v");
}
