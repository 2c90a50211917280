//! The cost and the pages of comparisons.

#![expect(clippy::unwrap_used, reason = "a test panics at an unexpected result")]

use remex_model::{Command, Value, Write};
use serde_json::Value as Json;

use crate::server::Server;

fn put_all(server: &Server, numbers: impl Iterator<Item = usize>, value: &str) {
    let value = Value::from(value);
    let put = |number| Write::Put {
        key: format!("k/{number:05}").into(),
        value: value.clone(),
        lease: 0,
    };
    server.fake.apply(Command { writes: numbers.map(put).collect(), ..Command::default() });
}

/// Follows the links to the next pages. Returns the keys of all items, and the number of pages.
async fn read_all(server: &Server, target: &str) -> (Vec<String>, usize) {
    let (mut client, mut next) = (server.connect().await, Some(target.to_owned()));
    let (mut keys, mut pages) = (Vec::new(), 0);
    while let Some(target) = next {
        let response = client.request(&format!("GET {target} HTTP/1.1"), b"").await;
        let page: Json = serde_json::from_slice(&response.body).unwrap();
        let items = page["items"].as_array().unwrap_or_else(|| panic!("{page}"));
        keys.extend(items.iter().map(|item| item["key"].as_str().unwrap().to_owned()));
        next = response.header("link").map(|link| link[1..link.find('>').unwrap()].to_owned());
        pages += 1;
    }
    (keys, pages)
}

#[tokio::test]
async fn few_changes_in_a_large_prefix_need_few_reads() {
    let server = Server::start().await;
    put_all(&server, 0..12_000, "old");
    put_all(&server, [5, 7_000, 11_999].into_iter(), "new");
    let (keys, _) = read_all(&server, "/v1/diff?prefix=k/&from=2").await;
    assert_eq!(keys, ["k/00005", "k/07000", "k/11999"]);
    // Listing both revisions would take 24 reads.
    assert!(server.fake.calls() < 20, "{}", server.fake.calls());
}

#[tokio::test]
async fn large_differences_end_a_page_without_losing_a_key() {
    let server = Server::start().await;
    put_all(&server, 0..60, &"line\n".repeat(1000));
    let expected: Vec<_> = (0..60).map(|number| format!("k/{number:05}")).collect();
    for target in ["/v1/diff?prefix=k/&from=1", "/v1/history?prefix=k/&diff"] {
        let (keys, pages) = read_all(&server, target).await;
        assert!(keys == expected && pages > 1, "{target}: {pages} pages with {keys:?}");
    }
}
