//! Permissions near the quota.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn request_without_permission_raises_no_alarm() {
    let cluster = Cluster::start_with(1, |settings| settings.space.quota_bytes = Some(1000)).await;
    let client = cluster.client(0).await;
    enable(&client).await;
    let token = authenticate(&client, "ada", PASSWORD).await.unwrap();
    let value = format!(r#""value":"{}""#, STANDARD.encode([0; 2000]));
    let nested = format!(r#"{{"success":[{{"request_put":{{"key":"eg==",{value}}}}}]}}"#);
    for (path, body) in [
        ("kv/put", format!(r#"{{"key":"eg==",{value}}}"#)),
        ("kv/txn", format!(r#"{{"failure":[{{"request_txn":{nested}}}]}}"#)),
        ("election/campaign", format!(r#"{{"name":"eg==",{value}}}"#)),
        ("election/proclaim", format!(r#"{{"leader":{{"key":"eg=="}},{value}}}"#)),
    ] {
        let response = http(&cluster, &format!("POST /v3/{path}"), &token, &body).await;
        assert_eq!(response["message"], "etcdserver: permission denied", "{path}");
    }
    let ada = with_token(&client, &token);
    ada.call(method::PUT, &put("a")).await.unwrap();
    let large = PutRequest { value: vec![0; 2000].into(), ..put("a") };
    assert_eq!(ada.call(method::PUT, &large).await.map(drop), Err(Status::NO_SPACE));
}
