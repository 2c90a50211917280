//! The RPC `Range`.

use remex_etcd::client::Client;
use remex_etcd::proto::{PutRequest, RangeRequest, method, sort_order, sort_target};
use remex_etcd::{Code, Status};

use crate::cluster::{Cluster, bytes};

fn between(key: &str, end: &str) -> RangeRequest {
    RangeRequest { key: bytes(key), range_end: bytes(end), ..RangeRequest::default() }
}

fn all() -> RangeRequest {
    between("\0", "\0")
}

/// Returns the response as `key=value … of COUNT at REVISION`, with `+` if there are more keys.
async fn read(client: &Client, request: RangeRequest) -> Result<String, Status> {
    let response = client.call(method::RANGE, &request).await?;
    let pairs = response.kvs.iter();
    let pairs = pairs.map(|kv| format!("{}={} ", kv.key.escape_ascii(), kv.value.escape_ascii()));
    let (more, revision) =
        (if response.more { "+ " } else { "" }, response.header.unwrap().revision);
    Ok(format!("{}{more}of {} at {revision}", pairs.collect::<String>(), response.count))
}

/// Writes the revisions 2 to 6.
async fn example() -> (Cluster, Client) {
    let cluster = Cluster::start(1).await;
    for (key, value) in [("b", "0"), ("c", "1"), ("a", "3"), ("b", "2"), ("d", "1")] {
        cluster.put(key, value).await;
    }
    let client = cluster.client(0).await;
    (cluster, client)
}

#[tokio::test(flavor = "multi_thread")]
async fn bounds_limits_filters_and_sorts_follow_etcd() {
    let (_cluster, client) = example().await;
    let sorted =
        |sort_target, sort_order, limit| RangeRequest { sort_target, sort_order, limit, ..all() };
    let (none, descend) = (sort_order::NONE, sort_order::DESCEND);
    for (request, expected) in [
        (between("b", ""), "b=2 of 1"),
        (between("x", ""), "of 0"),
        (between(&"x".repeat(5000), ""), "of 0"),
        (between("b", "d"), "b=2 c=1 of 2"),
        (between("c", "\0"), "c=1 d=1 of 2"),
        (between("c", "c"), "of 0"),
        (between("c", "a"), "of 0"),
        (RangeRequest { serializable: true, limit: -1, ..all() }, "a=3 b=2 c=1 d=1 of 4"),
        (RangeRequest { limit: 4, ..all() }, "a=3 b=2 c=1 d=1 of 4"),
        (RangeRequest { limit: 2, keys_only: true, ..all() }, "a= b= + of 4"),
        (RangeRequest { limit: 2, count_only: true, min_mod_revision: 6, ..all() }, "of 4"),
        (RangeRequest { count_only: true, ..between("b", "") }, "of 1"),
        (RangeRequest { min_mod_revision: 6, ..between("b", "") }, "of 1"),
        (RangeRequest { min_mod_revision: 5, limit: 1, ..all() }, "b=2 + of 4"),
        (RangeRequest { min_mod_revision: 5, limit: 2, ..all() }, "b=2 d=1 of 4"),
        (RangeRequest { min_mod_revision: -1, max_mod_revision: 4, ..all() }, "a=3 c=1 of 4"),
        (RangeRequest { min_create_revision: 3, max_create_revision: 3, ..all() }, "c=1 of 4"),
        (RangeRequest { max_create_revision: -1, ..all() }, "of 4"),
        (
            RangeRequest { max_mod_revision: 5, ..sorted(sort_target::KEY, descend, 1) },
            "c=1 + of 4",
        ),
        (sorted(sort_target::KEY, descend, 2), "d=1 c=1 + of 4"),
        (sorted(sort_target::CREATE, none, 0), "b=2 c=1 a=3 d=1 of 4"),
        (sorted(sort_target::MOD, descend, 1), "d=1 + of 4"),
        (sorted(sort_target::VERSION, descend, 3), "b=2 a=3 c=1 + of 4"),
        (
            RangeRequest { keys_only: true, ..sorted(sort_target::VALUE, none, 3) },
            "c= d= b= + of 4",
        ),
    ] {
        let found = read(&client, request.clone()).await;
        assert_eq!(found, Ok(format!("{expected} at 6")), "{request:?}");
    }
    assert_eq!(read(&client, between("", "\0")).await, Err(Status::EMPTY_KEY));
    for request in [sorted(5, none, 0), sorted(sort_target::KEY, 3, 0)] {
        assert_eq!(read(&client, request).await, Err(Status::INVALID_SORT_OPTION));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_revision_has_its_own_keys_and_the_current_header() {
    let (_cluster, client) = example().await;
    let at = |revision, request| read(&client, RangeRequest { revision, ..request });
    assert_eq!(at(3, all()).await.unwrap(), "b=0 c=1 of 2 at 6");
    assert_eq!(at(3, between("b", "")).await.unwrap(), "b=0 of 1 at 6");
    assert_eq!(at(-1, between("b", "")).await.unwrap(), "b=2 of 1 at 6");
    assert_eq!(at(1, all()).await.unwrap(), "of 0 at 6");
    for (revision, request) in [(7, all()), (i64::MAX, between("b", "")), (7, between("c", "a"))] {
        assert_eq!(at(revision, request).await, Err(Status::FUTURE_REVISION));
    }
    for (key, expected) in [("\0", "a=3 + of 3"), ("a\0", "b=2 + of 2"), ("b\0", "c=1 of 1")] {
        let page = RangeRequest { limit: 1, ..between(key, "\0") };
        assert_eq!(at(5, page).await.unwrap(), format!("{expected} at 6"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_range_needs_memory_only_for_its_result() {
    let cluster = Cluster::start_with(1, |settings| {
        settings.http.memory_bytes_max = 8 << 20;
    })
    .await;
    for number in 0..9 {
        cluster.put(&number.to_string(), vec![b'9' - number; 1 << 20]).await;
    }
    let client = cluster.client(0).await;
    let keys = async |request| {
        let response = client.call(method::RANGE, &request).await?;
        assert!(response.kvs.iter().all(|kv| kv.value.len() == 1 << 20));
        let keys: String = response.kvs.iter().map(|kv| char::from(kv.key[0])).collect();
        Ok::<_, Status>((keys, response.more, response.count))
    };
    assert_eq!(keys(between("0", "7")).await, Ok(("0123456".into(), false, 7)));
    let smallest = RangeRequest { sort_target: sort_target::VALUE, limit: 2, ..all() };
    assert_eq!(keys(smallest).await, Ok(("87".into(), true, 9)));
    assert_eq!(keys(all()).await, Ok(("012345678".into(), false, 9)));
    let sorted = RangeRequest { sort_target: sort_target::VALUE, ..all() };
    assert_eq!(keys(sorted).await.unwrap_err().code(), Code::ResourceExhausted);
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_accepts_the_largest_keys_and_values_of_any_bytes() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    for key in ["ü".repeat(4096).into_bytes(), vec![0xff, 0, b'\n'], vec![0, b'\n']] {
        let (key, value) = (key.into(), vec![0xfe; 1500 * 1024].into());
        let put = PutRequest { key, value, ..PutRequest::default() };
        client.call(method::PUT, &put).await.unwrap();
        let get = RangeRequest { key: put.key, ..RangeRequest::default() };
        assert!(client.call(method::RANGE, &get).await.unwrap().kvs[0].value == put.value);
    }
    let listing = cluster.http(0, "GET", "/v1/kv?prefix=", "").await.text();
    for key in [r#""\u0000\n""#, r#"{"base64":"/wAK"}"#] {
        assert!(listing.contains(&format!(r#""key":{key}"#)), "{key}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn error_names_a_lower_limit_unless_etcd_has_a_text_for_it() {
    let cluster = Cluster::start_with(1, |settings| {
        (settings.node.limits.key_chars_max, settings.node.limits.value_bytes_max) = (5, 5);
    })
    .await;
    let client = cluster.client(0).await;
    for (key, value, end) in [
        ("longer", "", "remex settings max-key-chars 4096"),
        ("k", "longer", "etcdserver: request is too large"),
    ] {
        let put = PutRequest { key: bytes(key), value: bytes(value), ..PutRequest::default() };
        let error = client.call(method::PUT, &put).await.unwrap_err();
        assert!(error.message().ends_with(end), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_serializable_ranges_work_without_a_quorum() {
    let mut cluster = Cluster::start(2).await;
    cluster.put("a", "1").await;
    let client = cluster.client(0).await;
    cluster.stop(1).await;
    let hasty = client.with_metadata("grpc-timeout", "200m").unwrap();
    for request in [between("a", ""), all()] {
        assert!(read(&hasty, request.clone()).await.is_err());
        let stale = RangeRequest { serializable: true, ..request };
        assert_eq!(read(&client, stale).await.unwrap(), "a=1 of 1 at 2");
    }
}
