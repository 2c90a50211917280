//! Folders and searches on real nodes.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_testkit::cluster::Node;
use serde_json::{Value, json};

use crate::cluster::users::User;
use crate::cluster::{expect_success, put, run_on, start};

/// Writes a key of any bytes, as an etcd client does.
pub(crate) fn etcd_put(node: &Node, key: &[u8], value: &[u8]) {
    let body = json!({ "key": STANDARD.encode(key), "value": STANDARD.encode(value) });
    let reply = User(node, "").send(&format!("POST /v3/kv/put {body}"));
    assert_eq!(reply.status, 200, "{}", reply.text());
}

/// Returns the keys and then the folders of a page, and its cursor.
fn page(user: &User<'_>, query: &str) -> (Value, Option<String>) {
    let reply = user.send(&format!("GET /v1/kv?{query}"));
    assert_eq!(reply.status, 200, "{query}: {}", reply.text());
    let page = reply.json().unwrap();
    let keys = page["items"].as_array().unwrap().iter().map(|item| &item["key"]);
    let names = keys.chain(page["prefixes"].as_array().into_iter().flatten());
    (names.cloned().collect(), page["next"].as_str().map(str::to_owned))
}

#[test]
fn folders_and_searches_have_pages_of_one_revision_and_keys_of_any_bytes() {
    let cluster = start(1);
    let (node, user) = (&cluster.nodes()[0], User(&cluster.nodes()[0], ""));
    for key in ["app/a/1", "app/a/2", "app/b", "app/c/1", "top"] {
        put(node, key, "{\n  \"host\": \"DB1\"\n}");
    }
    etcd_put(node, b"\xff\n/x", b"db1");
    let (first, cursor) = page(&user, "prefix=app/&delimiter=/&limit=2");
    assert_eq!(first, json!(["app/b", "app/a/"]));
    put(node, "app/d", "1");
    let cursor = cursor.unwrap();
    assert_eq!(page(&user, &format!("cursor={cursor}")), (json!(["app/c/"]), None));
    let (first, next) = page(&user, "prefix=app/&delimiter=/&order=desc&limit=2");
    assert_eq!(first, json!(["app/d", "app/c/"]));
    assert_eq!(page(&user, &format!("cursor={}", next.unwrap())).0, json!(["app/b", "app/a/"]));
    for query in ["prefix=%FF%0A", "start=%FF%0A/x&end=%FF%0A/x%00", "prefix=%FF%0A/&delimiter=/"] {
        assert_eq!(page(&user, query).0, json!([{ "base64": "/woveA==" }]));
    }
    let other_search = format!("cursor={cursor}&q=a");
    for query in
        ["values", "depth=2", "start=a&delimiter=/", &other_search, &format!("cursor={cursor}A")]
    {
        assert_eq!(user.send(&format!("GET /v1/kv?{query}")).status, 400, "{query}");
    }

    let run = |line: &str| run_on(node, &line.split(' ').collect::<Vec<_>>());
    assert_eq!(
        expect_success(run("tree --depth 2 --keys")),
        ".\n├── app/\n│   ├── a/\n│   ├── b\n│   ├── c/\n│   └── d\n├── top\n└── \\xff\\n/\n    └── x\n"
    );
    assert_eq!(expect_success(run("tree app/d")), "app/\n└── d = 1\n");
    assert!(run("tree --limit 1").stderr.contains("there are more keys"));
    assert_eq!(expect_success(run("search A/")), "app/a/1\napp/a/2\n");
    assert_eq!(
        expect_success(run("search db1 --prefix t --values")),
        "top:2:12: \"host\": \"DB1\"\n"
    );
    let missing = run("search db1");
    assert_eq!((missing.code, &*missing.stdout), (Some(3), ""));
    assert!(missing.stderr.contains("--values"), "{missing:?}");
}

#[test]
fn sizes_have_the_largest_folder_first_and_pages_of_one_revision() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let user = User(node, "");
    for key in ["a/1", "b/x/1", "b/y/1", "b/y/2", "c"] {
        put(node, key, "12345");
    }
    let drawing = [
        "      SIZE  KEYS  FOLDER",
        "      44 B     5  .",
        "      30 B     3  ├── b/",
        "      20 B     2  │   ├── y/",
        "      10 B     1  │   └── x/",
        "       8 B     1  └── a/\n",
    ];
    assert_eq!(expect_success(user.run("tree --size", "")), drawing.join("\n"));
    assert_eq!(expect_success(user.run("tree --size -L 1 -o ndjson", "")).lines().count(), 2);

    // The names of their folders fill a page after two of these keys.
    for digit in ["1", "2", "3"] {
        etcd_put(node, format!("d/{}{}", digit.repeat(3000), "/".repeat(98)).as_bytes(), b"");
    }
    let sum = expect_success(user.run("tree --size --limit 1 -o json", ""));
    let sum: Value = serde_json::from_str(&sum).unwrap();
    assert_eq!(sum["folders"], json!([{"prefix": "d/", "keys": 3, "bytes": 9300}]));
    let first = user.send("GET /v1/sizes?depth=99").json().unwrap();
    put(node, "e", "1");
    let next = format!("GET /v1/sizes?cursor={}", first["next"].as_str().unwrap());
    assert_eq!(user.send(&next).json().unwrap()["keys"], 1);
    assert_eq!(user.send(&format!("{next}&depth=1")).status, 400);
}

#[test]
fn user_browses_and_searches_exactly_the_readable_keys() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for key in ["app/a", "inbox/a", "secret/a", "team/public/a", "team/private/a", "x", "y"] {
        put(node, key, "needle");
    }
    let token = User(node, "").auth("enable");
    let root = User(node, &token);
    let token = root.add_user("ann", "read");
    for permission in ["write --prefix inbox/", "read --prefix team/public/", "read x"] {
        root.auth(&format!("role grant ann {permission}"));
    }
    let ann = User(node, &token);
    assert_eq!(page(&ann, "delimiter=/").0, json!(["x", "app/", "team/"]));
    assert_eq!(page(&ann, "delimiter=/&prefix=team/").0, json!(["team/public/"]));
    assert_eq!(page(&ann, "delimiter=/&at=0s").0, json!(["x", "app/", "team/"]));
    assert_eq!(expect_success(ann.run("search needle --values --keys --at 2", "")), "app/a\n");
    assert_eq!(expect_success(ann.run("tree --at 1000d", "")), "");
    assert_eq!(ann.send("GET /v1/sizes").json().unwrap()["keys"], 3);
    assert_eq!(ann.send("GET /v1/sizes?prefix=secret/").status, 403);
    let (first, cursor) = page(&ann, "q=needle&values&limit=1");
    assert_eq!(first, json!(["app/a"]));
    let rest = format!("cursor={}", cursor.unwrap());
    assert_eq!(page(&ann, &rest), (json!(["team/public/a", "x"]), None));
    root.auth("role revoke ann read x");
    assert_eq!(page(&ann, &rest).0, json!(["team/public/a"]));
    for query in [
        "prefix=",
        "at=0s",
        "prefix=secret/&q=a&at=0s",
        "prefix=secret/&delimiter=/",
        "prefix=inbox/&q=a",
    ] {
        assert_eq!(ann.send(&format!("GET /v1/kv?{query}")).status, 403, "{query}");
    }
    assert_eq!(User(node, "").send("GET /v1/kv?delimiter=/").status, 401);
}
