//! A store behind connections that are closed at random points of a request or a response. The store applies
//! each idempotency key once. No request may fail, and no write may be applied twice.

use std::collections::HashMap;
use std::io::{BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use remex_client::{Batch, Delete, Put};
use remex_testkit::script::{header, read_request};

use crate::client;

const RESPONSE: &str = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 60\r\n\
    \r\n{\"key\":\"a\",\"revision\":7,\"create_revision\":3,\"version\":2}    ";
const DRAINING: &str = "HTTP/1.1 503 Service Unavailable\r\ncontent-length: 44\r\n\r\n\
    {\"code\":\"draining\",\"outcome\":\"not_applied\"}  ";

/// When the server closes the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Cut {
    /// The server closes the connection before it reads the request.
    Unread,
    /// The server reads the request, and closes the connection without applying the write.
    Read,
    /// The server applies the write, and closes the connection without a response.
    Applied,
    /// The server applies the write, and sends only a part of the response headers.
    InHead,
    /// The server applies the write, and sends only a part of the response body.
    InBody,
    /// The server closes the connection after the complete response.
    AfterResponse,
    /// The connection stays open. The server responds with status 503, and does not apply the write.
    Refused,
    /// The connection stays open. The server applies the write.
    None,
}

const CUTS: [Cut; 8] = [
    Cut::Unread,
    Cut::Read,
    Cut::Applied,
    Cut::InHead,
    Cut::InBody,
    Cut::AfterResponse,
    Cut::Refused,
    Cut::None,
];

/// The store.
#[derive(Debug, Default)]
struct Store {
    /// The applied write of each idempotency key.
    applied: HashMap<String, String>,
    /// Number of requests whose idempotency key was already known.
    replays: usize,
    cuts: HashMap<Cut, usize>,
}

/// Serves a connection until the server closes it.
fn serve(stream: TcpStream, store: &Mutex<Store>, random: &mut fastrand::Rng) {
    let mut connection = BufReader::new(stream);
    loop {
        let cut = CUTS[random.usize(..CUTS.len())];
        if cut == Cut::Unread {
            *store.lock().unwrap().cuts.entry(cut).or_default() += 1;
            return;
        }
        let Some(request) = read_request(&mut connection) else { return };
        let mut store = store.lock().unwrap();
        *store.cuts.entry(cut).or_default() += 1;
        if cut == Cut::Read {
            return;
        }
        if cut != Cut::Refused {
            let key = header(&request.head, "idempotency-key").unwrap().to_owned();
            let line = request.head.lines().next().unwrap();
            let write = format!("{line} {}", request.body);
            if let Some(earlier) = store.applied.insert(key, write.clone()) {
                assert_eq!(earlier, write, "an idempotency key belongs to one write");
                store.replays += 1;
            }
        }
        drop(store);
        let response = match cut {
            Cut::Unread | Cut::Read | Cut::Applied => return,
            Cut::InHead => &RESPONSE[..30],
            Cut::InBody => &RESPONSE[..RESPONSE.len() - 10],
            Cut::AfterResponse | Cut::None => RESPONSE,
            Cut::Refused => DRAINING,
        };
        if connection.get_mut().write_all(response.as_bytes()).is_err() {
            return;
        }
        if !matches!(cut, Cut::None | Cut::Refused) {
            return;
        }
    }
}

/// Starts a test server that plays a node and closes connections at random points. Its threads end with the process.
fn node(store: &Arc<Mutex<Store>>, seed: u64) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let store = Arc::clone(store);
    std::thread::spawn(move || {
        let mut random = fastrand::Rng::with_seed(seed);
        for stream in listener.incoming() {
            let (store, mut random) = (Arc::clone(&store), random.fork());
            std::thread::spawn(move || serve(stream.unwrap(), &store, &mut random));
        }
    });
    address
}

async fn check_writes(writes: usize) {
    let store = Arc::new(Mutex::new(Store::default()));
    let nodes: Vec<String> = (1..=3).map(|seed| node(&store, seed)).collect();
    // The number of retries is so large that only the timeout can end a request.
    let client = client(&nodes.join(","), 1_000);
    for number in 0..writes {
        match number % 3 {
            0 => drop(client.put("a", format!("{number}"), &Put::default()).await.unwrap()),
            1 => {
                let call = Delete::default().call(&format!("k{number}")).unwrap();
                drop(client.send(&call).await.unwrap());
            }
            _ => drop(client.batch(&Batch::new().put("a", number)).await.unwrap()),
        }
    }
    let store = store.lock().unwrap();
    let mut applied: Vec<&String> = store.applied.values().collect();
    applied.sort();
    applied.dedup();
    assert_eq!(applied.len(), writes, "the store applied every write");
    assert_eq!(store.applied.len(), writes, "each write has one idempotency key");
    assert!(store.replays > 0, "the client repeated some applied writes");
    assert!(CUTS.iter().all(|cut| store.cuts.contains_key(cut)), "{:?}", store.cuts);
}

#[tokio::test]
async fn none_of_few_writes_fails_or_is_applied_twice() {
    check_writes(30).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn no_write_fails_or_is_applied_twice() {
    check_writes(100).await;
}
