//! Requests to etcd's API: the headers in the frames of HTTP/2, the messages of gRPC, and the JSON of the gateway.

use anyhow::{Result, ensure};
use bytes::BufMut;
use remex_etcd::fuzzing::decode_body;
use remex_etcd::proto::{
    Compare, DeleteRangeRequest, ImportRequest, MemberAddRequest, Message, MirrorRequest,
    PutRequest, RangeRequest, RequestOp, RoleGrantPermissionRequest, TxnRequest,
    WatchCreateRequest, WatchRequest, WatchResponse, compare_result,
};
use remex_server::fuzzing::repair_authority;

use crate::input::{Input, inactive_damage, part};

/// A frame of HTTP/2 without its length: `u8 kind, u8 flags, u32 stream, payload`.
const FRAME: u8 = b'F';
const FRAME_FIELDS_BYTES: usize = 6;
/// A message of gRPC without its prefix.
const MESSAGE: u8 = b'M';
/// The body of a request to the gateway.
const JSON: u8 = b'J';

pub(super) fn run(input: &[u8]) -> Result<()> {
    let input = Input::split(input);
    read_frames(&input);
    let mut body = Vec::new();
    for message in input.list(MESSAGE) {
        body.put_u8(0);
        body.put_u32(message.len().try_into()?);
        body.put_slice(message);
    }
    input.damage(0, &mut body);
    read_body(&body, false)?;
    input.list(JSON).try_for_each(|body| read_body(body, true))
}

fn read_frames(input: &Input<'_>) {
    let mut stream = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    for frame in input.list(FRAME) {
        stream.put_uint(frame.len().saturating_sub(FRAME_FIELDS_BYTES) as u64, 3);
        stream.put_slice(frame);
    }
    input.damage(1, &mut stream);
    let at_once = repair_authority(&stream, stream.len());
    assert!(
        repair_authority(&stream, 13) == at_once,
        "the result depends on the size of the reads"
    );
}

/// One macro defines all messages, so a few with different kinds of fields are enough.
fn read_body(body: &[u8], is_json: bool) -> Result<()> {
    let results = [
        decode_body::<TxnRequest>(body, is_json).is_ok(),
        decode_body::<WatchRequest>(body, is_json).is_ok(),
        decode_body::<WatchResponse>(body, is_json).is_ok(),
        decode_body::<MemberAddRequest>(body, is_json).is_ok(),
        decode_body::<RoleGrantPermissionRequest>(body, is_json).is_ok(),
        decode_body::<ImportRequest>(body, is_json).is_ok(),
        decode_body::<MirrorRequest>(body, is_json).is_ok(),
    ];
    ensure!(results.contains(&true), "no decoder accepts the body");
    Ok(())
}

pub(super) fn seeds() -> Result<Vec<Vec<u8>>> {
    let create =
        WatchCreateRequest { key: "a".into(), filters: vec![1], ..WatchCreateRequest::default() };
    let watch = WatchRequest { create_request: Some(create), ..WatchRequest::default() };
    // The first request stores an invalid authority in the table of HPACK, and the second one refers to it.
    let headers = part(FRAME, b"\x01\x00\0\0\0\x01\x83\x86\x84");
    let continuation = part(FRAME, b"\x09\x04\0\0\0\x01\x40\x0a:authority\x08http://a");
    let second_request = part(FRAME, b"\x01\x05\0\0\0\x03\x83\x86\x84\xbe");

    let mut seeds = vec![[inactive_damage(), headers, continuation, second_request].concat()];
    seeds.extend(encode(&sample_transaction()));
    seeds.extend(encode(&watch));
    Ok(seeds)
}

fn encode(message: &impl Message) -> [Vec<u8>; 2] {
    let mut json = Vec::new();
    message.write_json(&[], &mut json);
    [[inactive_damage(), part(MESSAGE, &message.encode_to_vec())].concat(), part(JSON, &json)]
}

pub(super) fn sample_transaction() -> TxnRequest {
    let put = PutRequest {
        key: "b".into(),
        value: "value".into(),
        prev_kv: true,
        ..PutRequest::default()
    };
    let range = RangeRequest { key: "a".into(), limit: 5, revision: 2, ..RangeRequest::default() };
    let delete = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: true };
    let result = compare_result::LESS;
    let mut transaction = TxnRequest {
        compare: vec![Compare { key: "a".into(), result, version: 9, ..Compare::default() }],
        success: vec![
            RequestOp { request_put: Some(put), ..RequestOp::default() },
            RequestOp { request_range: Some(range), ..RequestOp::default() },
            RequestOp { request_delete_range: Some(delete), ..RequestOp::default() },
        ],
        failure: Vec::new(),
    };
    let nested = RequestOp { request_txn: Some(transaction.clone()), ..RequestOp::default() };
    transaction.failure.push(nested);
    transaction
}
