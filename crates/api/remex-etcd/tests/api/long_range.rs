//! Ranges that are read while they are sent.

use futures_util::future::join_all;
use remex_etcd::client::{Client, Receiver};
use remex_etcd::proto::{
    DeleteRangeRequest, Json, RangeRequest, RangeResponse, method, sort_order, sort_target,
};
use remex_etcd::{Code, Status};
use remex_testkit::wait::{self, soon};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster::{Cluster, bytes};
use crate::transport::reserved_bytes;

const MIB: usize = 1024 * 1024;

/// Stores values of 256 KiB under the keys `k000`, `k001`, and so on. The node has 8 MiB for all responses.
async fn filled(keys: u8, history_bytes: u64) -> Cluster {
    let cluster = Cluster::start_with(1, |settings| {
        settings.node.history_bytes = history_bytes;
        settings.http.memory_bytes_max = 8 * MIB;
    })
    .await;
    for number in 0..keys {
        cluster.put(&format!("k{number:03}"), vec![number; MIB / 4]).await;
    }
    cluster
}

fn all() -> RangeRequest {
    RangeRequest { key: bytes("k"), range_end: bytes("l"), ..RangeRequest::default() }
}

/// Returns a response that has begun. It is longer than the window of the client, so the server must wait.
async fn begin(client: &Client) -> Receiver<RangeResponse> {
    let (sender, mut receiver) = client.open(method::RANGE).await.unwrap();
    sender.send_last(&all()).unwrap();
    soon(receiver.wait_for_headers()).await.unwrap();
    receiver
}

#[tokio::test(flavor = "multi_thread")]
async fn parts_have_the_same_result_as_a_range_in_memory() {
    let cluster = filled(12, u64::MAX).await;
    join_all((0..300).map(async |it| cluster.put(&format!("k005/{it}"), "small").await)).await;
    cluster.put("k999", vec![9; MIB / 4]).await;
    let client = cluster.client(0).await;
    for request in [
        all(),
        RangeRequest { limit: 310, ..all() },
        RangeRequest { revision: 9, ..all() },
        RangeRequest { sort_order: sort_order::DESCEND, limit: 5, ..all() },
        RangeRequest { min_mod_revision: 9, limit: 303, ..all() },
        RangeRequest { max_mod_revision: 7, sort_order: sort_order::DESCEND, ..all() },
    ] {
        // All keys have the version 1, so this sort keeps their order. It is never sent in parts.
        let (sort_target, sort_order) = (sort_target::VERSION, sort_order::NONE);
        let in_memory = RangeRequest { sort_target, sort_order, limit: 0, ..request.clone() };
        let mut expected = client.call(method::RANGE, &in_memory).await.unwrap();
        if request.sort_order == sort_order::DESCEND {
            expected.kvs.reverse();
        }
        if let Ok(limit @ 1..) = usize::try_from(request.limit) {
            expected.more = !expected.kvs.split_off(limit).is_empty();
        }
        assert!(client.call(method::RANGE, &request).await.unwrap() == expected, "{request:?}");

        let (mut body, mut json) = (Vec::new(), Vec::new());
        request.write_json(&[], &mut body);
        expected.write_json(&[], &mut json);
        let reply = cluster.http(0, "POST", "/v3/kv/range", str::from_utf8(&body).unwrap()).await;
        assert_eq!(reply.header("transfer-encoding"), Some("chunked"), "{request:?}");
        assert!(reply.body == json, "{request:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_reader_gets_one_revision_and_holds_little_memory() {
    let cluster = filled(48, u64::MAX).await;
    let (client, other) = (cluster.client(0).await, cluster.client(0).await);
    let mut slow = begin(&client).await;
    assert!(reserved_bytes(&cluster).await < 3 * MIB);
    let delete = DeleteRangeRequest { key: bytes("k040"), ..DeleteRangeRequest::default() };
    other.call(method::DELETE_RANGE, &delete).await.unwrap();
    cluster.put("k041", "changed").await;
    cluster.put("k042/new", "added").await;
    let response = soon(slow.next()).await.unwrap().unwrap();
    assert_eq!(
        (response.header.unwrap().revision, response.count, response.kvs.len()),
        (49, 48, 48)
    );
    assert!((0..).zip(response.kvs).all(|(number, kv)| kv.value == vec![number; MIB / 4]));

    drop(begin(&client).await);
    let is_released = async || reserved_bytes(&cluster).await <= MIB / 4;
    wait::until_async("released memory", is_released).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn page_stays_in_memory_only_while_half_of_it_is_free() {
    let cluster = filled(48, u64::MAX).await;
    for (limit, is_in_memory) in [(13, true), (24, false)] {
        let client = cluster.client(0).await;
        let (sender, mut receiver) = client.open(method::RANGE).await.unwrap();
        sender.send_last(&RangeRequest { limit, ..all() }).unwrap();
        soon(receiver.wait_for_headers()).await.unwrap();
        assert_eq!(reserved_bytes(&cluster).await > 3 * MIB, is_in_memory, "{limit}");
        assert!(soon(receiver.next()).await.unwrap().unwrap().more);
        let is_released = async || reserved_bytes(&cluster).await <= MIB / 4;
        wait::until_async("released memory", is_released).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_revision_ends_the_response_with_an_error() {
    // The gateway's response must be longer than the buffers of both sockets.
    let cluster = filled(128, 0).await;
    let client = cluster.client(0).await;
    let mut slow = begin(&client).await;
    let (mut socket, mut json) =
        (TcpStream::connect(cluster.address(0)).await.unwrap(), Vec::new());
    let body = r#"{"key":"aw==","range_end":"bA=="}"#;
    let head = "POST /v3/kv/range HTTP/1.1\r\nhost: localhost\r\nconnection: close";
    let request = format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    socket.write_all(request.as_bytes()).await.unwrap();
    json.push(soon(socket.read_u8()).await.unwrap());

    cluster.put("k127", "changed").await;
    assert_eq!(soon(slow.next()).await.map(drop), Err(Status::COMPACTED));
    soon(socket.read_to_end(&mut json)).await.unwrap();
    assert!(json.starts_with(b"HTTP/1.1 200") && !json.ends_with(b"\r\n0\r\n\r\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn range_that_fits_into_memory_needs_no_history() {
    let cluster = filled(24, 0).await;
    let client = cluster.client(0).await;
    let mut slow = begin(&client).await;
    cluster.put("k023", "changed").await;
    assert_eq!(soon(slow.next()).await.unwrap().unwrap().kvs[23].value.len(), MIB / 4);
}

/// Joins the messages of `RangeStream`. `between` runs after each of them.
pub(crate) async fn read_stream(
    client: &Client,
    request: &RangeRequest,
    between: impl AsyncFn(),
) -> Result<RangeResponse, Status> {
    let (sender, mut receiver) = client.open(method::RANGE_STREAM).await?;
    sender.send_last(request)?;
    let mut whole = RangeResponse::default();
    while let Some(message) = soon(receiver.next()).await? {
        assert_eq!((whole.header, whole.more, whole.count), (None, false, 0), "before the end");
        let part = message.range_response.unwrap();
        assert!(whole.kvs.is_empty() || !part.kvs.is_empty(), "Kubernetes stops at the last key");
        assert!(part.kvs.iter().map(|kv| kv.value.len()).sum::<usize>() <= MIB);
        whole = RangeResponse { kvs: [whole.kvs, part.kvs].concat(), ..part };
        between().await;
    }
    Ok(whole)
}

#[tokio::test(flavor = "multi_thread")]
async fn range_stream_has_the_result_of_range_despite_later_writes() {
    let cluster = filled(40, u64::MAX).await;
    let client = cluster.client(0).await;
    let write = async || cluster.put("k039", "changed").await;
    for request in [
        all(),
        RangeRequest { limit: 7, sort_order: sort_order::ASCEND, ..all() },
        RangeRequest { limit: 1, ..all() },
        RangeRequest { revision: 9, ..all() },
        RangeRequest { revision: 9_999, ..all() },
        RangeRequest { keys_only: true, ..all() },
        RangeRequest { count_only: true, ..all() },
        RangeRequest { key: bytes("absent"), ..RangeRequest::default() },
        RangeRequest::default(),
    ] {
        let expected = client.call(method::RANGE, &request).await;
        assert!(read_stream(&client, &request, &write).await == expected, "{request:?}");
    }
    for request in [
        RangeRequest { sort_order: sort_order::DESCEND, ..all() },
        RangeRequest { sort_target: sort_target::MOD, ..all() },
        RangeRequest { max_create_revision: 3, ..all() },
        RangeRequest { min_mod_revision: -1, ..all() },
    ] {
        let refusal = read_stream(&client, &request, &write).await.unwrap_err();
        assert_eq!(refusal.code(), Code::Unimplemented);
    }
}
