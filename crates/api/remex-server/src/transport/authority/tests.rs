#![expect(clippy::indexing_slicing, reason = "a test may panic")]

use std::convert::Infallible;

use hyper::body::Incoming;
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

const SETTINGS: u8 = 0x04;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    Head { length: payload.len(), kind, flags, stream: stream.to_be_bytes() }.write(&mut frame);
    [&frame, payload].concat()
}

fn string(text: &str, is_coded: bool) -> Vec<u8> {
    let mut bytes = Vec::new();
    match is_coded {
        true => httlib_huffman::encode(text.as_bytes(), &mut bytes).unwrap(),
        false => bytes.extend(text.as_bytes()),
    }
    let length = bytes
        .len()
        .checked_sub(127)
        .map_or(vec![bytes.len()], |it| vec![127, it % 128 + 128, it / 128]);
    bytes.splice(..0, length.into_iter().map(|it| u8::try_from(it).unwrap()));
    bytes[0] |= u8::from(is_coded) << 7;
    bytes
}

/// Returns the input of a connection with nine requests, which encode the authority in different ways.
fn requests(authority: &str, is_coded: bool) -> Vec<u8> {
    let (name, value) = (string(":authority", is_coded), string(authority, is_coded));
    let long_field = [&b"\0\x01a"[..], &string(&"a".repeat(9000), false)].concat();
    let fields: [&[&[u8]]; 9] = [
        &[b"\x41", &value],
        &[b"\xbe"],
        &[b"\x40", &name, &value, b"\x40\x01a\x01/"],
        &[b"\x7f\0", &value],
        &[b"\x0f\x2f", &value],
        &[b"\x01", &value],
        &[b"\x10", &name, &value],
        &[b"\xbe"],
        &[b"\x01", &value, &long_field, &long_field],
    ];
    let mut input = [PREFACE, &frame(SETTINGS, 0, 0, b"")].concat();
    for (stream, fields) in (1..).step_by(2).zip(fields) {
        let block = [&b"\x82\x86\x84"[..], &fields.concat()].concat();
        if stream % 4 == 3 {
            input.extend(frame(HEADERS, END_STREAM | END_HEADERS, stream, &block));
            continue;
        }
        let (first, second) = block.split_at(block.len() / 2);
        let padded = [b"\x02\0\0\0\0\x10", first, b"\0\0"].concat();
        input.extend(frame(HEADERS, END_STREAM | PADDED | PRIORITY, stream, &padded));
        input.extend(frame(CONTINUATION, END_HEADERS, stream, second));
    }
    input
}

async fn repair(input: &[u8], read_bytes: usize) -> Vec<u8> {
    let (mut reader, mut buffer, mut output) =
        (AnyAuthority::new(input), vec![0; read_bytes], Vec::new());
    while let length @ 1.. = reader.read(&mut buffer).await.unwrap() {
        output.extend(&buffer[..length]);
    }
    output
}

/// Returns the authorities of the requests that the HTTP library accepts.
async fn accepted(input: &[u8]) -> Vec<String> {
    let (mut client, server) = tokio::io::duplex(1 << 20);
    let last = frame(HEADERS, END_STREAM | END_HEADERS, 99, b"\x82\x86\x84\x01\x04last");
    client.write_all(&[input, &last].concat()).await.unwrap();
    let (sender, mut receiver) = tokio::sync::mpsc::channel(16);
    let service = service_fn(move |request: http::Request<Incoming>| {
        sender.try_send(request.uri().authority().unwrap().to_string()).unwrap();
        std::future::ready(Ok::<_, Infallible>(http::Response::new(String::new())))
    });
    let mut builder = Builder::new(TokioExecutor::new());
    tokio::spawn(
        builder.max_header_list_size(1 << 16).serve_connection(TokioIo::new(server), service),
    );
    let mut authorities = Vec::new();
    while let Some(authority) = receiver.recv().await.filter(|it| it != "last") {
        authorities.push(authority);
    }
    authorities
}

#[tokio::test]
async fn every_request_with_an_invalid_authority_is_accepted() {
    let long = ["10.0.0.1:2379"; 20].join(",");
    for authority in
        ["http://a:1", "#initially=[http://a;http://b]", "a:1%2Cb:2", "/run/ü.sock", "", &long]
    {
        for input in [false, true].map(|is_coded| requests(authority, is_coded)) {
            assert_eq!(accepted(&input).await, [""; 0], "{authority}");
            let output = repair(&input, input.len()).await;
            assert_eq!(accepted(&output).await, ["x"; 9], "{authority}");
            for read_bytes in [1, 7, 100] {
                assert!(repair(&input, read_bytes).await == output, "{authority} {read_bytes}");
            }
        }
    }
}

#[tokio::test]
async fn other_input_stays_unchanged() {
    let invalid = requests("a:1,b:2", true);
    let http1 = [b"PUT", &invalid[3..]].concat();
    let in_data = [PREFACE, &frame(0, 0, 1, &invalid[PREFACE.len()..])].concat();
    let endless = frame(CONTINUATION, 0, 1, b"").repeat(BLOCK_FRAMES_MAX);
    let endless = [PREFACE, &frame(HEADERS, 0, 1, b""), &endless].concat();
    for input in
        [requests("[::1]:2379", true), requests("a.example", false), http1, in_data, endless]
    {
        for read_bytes in [1, 7, input.len()] {
            assert!(repair(&input, read_bytes).await == input);
        }
    }
}

#[tokio::test]
async fn damaged_input_gives_the_same_requests_with_any_size_of_reads() {
    for seed in 0..1000 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut input = requests("#initially=[http://a]", random.bool())[..300].to_vec();
        (0..4).for_each(|_| input[random.usize(PREFACE.len()..300)] = random.u8(..));
        assert_eq!(
            repair(&input, random.usize(1..40)).await,
            repair(&input, 300).await,
            "seed {seed}"
        );
    }
}
