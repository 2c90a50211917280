//! Tables, memory and keys that several users or clients share, in clusters of real processes.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::thread;

use remex_client::{Diff, History, List};
use remex_testkit::cluster::TEST_TIMEOUT;
use remex_testkit::wait;

use crate::cluster::users::User;
use crate::cluster::{put, send, start, text_at};

/// Returns tokens of the admins of the prefixes `app/` and `web/`.
fn add_admins(root: &User<'_>) -> [String; 2] {
    root.auth("role add bob");
    root.auth("role grant bob admin --prefix web/");
    root.auth("user add bob --role bob --no-password");
    [root.add_user("ada", "admin"), root.auth("token create bob")]
}

/// Sends numbered requests from four clients. Returns how many were not refused by a limit.
fn count_accepted(requests: usize, send: impl Fn(usize) -> u16 + Sync) -> usize {
    let send_part = |first| Vec::from_iter((first..requests).step_by(4).map(&send));
    let statuses = thread::scope(|scope| {
        let clients = [0, 1, 2, 3].map(|first| scope.spawn(move || send_part(first)));
        clients.map(|client| client.join().unwrap()).concat()
    });
    assert!(statuses.iter().all(|status| matches!(status, 200 | 413)), "{statuses:?}");
    statuses.into_iter().filter(|status| *status == 200).count()
}

#[test]
#[ignore = "slow"]
fn admin_of_a_prefix_leaves_space_for_the_erased_keys_of_others() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let token = User(node, "").auth("enable");
    let [ada, bob] = add_admins(&User(node, &token));
    let forget = |token: &str, prefix: &str, number: usize| {
        let key = format!(r#""key":"{prefix}/{number:03}{}""#, "🔑".repeat(4089));
        let user = User(node, token);
        for _ in 0..2 {
            user.send(&format!(r#"POST /v1/batch [{{"put":{{{key},"value":1}}}}]"#));
        }
        user.send(&format!("POST /v1/forget {{{key}}}")).status
    };
    assert_eq!(count_accepted(56, |number| forget(&ada, "app", number)), 51);
    assert_eq!(forget(&ada, "app", 0), 200, "a known key needs no space");
    assert_eq!(count_accepted(12, |number| forget(&bob, "web", number)), 10);
    assert_eq!(count_accepted(67, |number| forget(&token, "top", number)), 67);
    assert_eq!(forget(&token, "top", 67), 413);
}

#[test]
fn admin_of_a_prefix_neither_sees_nor_prevents_the_settings_of_others() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let token = User(node, "").auth("enable");
    let [ada, bob] = add_admins(&User(node, &token));
    let [root, ada, bob] = [&token, &ada, &bob].map(|token| User(node, token));
    let set = |user: &User<'_>, prefix: &str| {
        user.send(&format!("PUT /v1/settings/history-age?prefix={prefix} 1h")).status
    };
    assert_eq!(count_accepted(90, |number| set(&ada, &format!("app/{number}"))), 79);
    assert_eq!([set(&bob, "web/a"), set(&root, "w"), set(&root, "web0")], [200; 3]);
    let prefixes = |user: &User<'_>| {
        let settings = user.send("GET /v1/settings").json().unwrap();
        Vec::from_iter(settings["prefixes"].as_object().unwrap().keys().cloned())
    };
    assert_eq!(prefixes(&bob), ["w", "web/a"]);
    assert_eq!([&ada, &root].map(|user| prefixes(user).len()), [79, 82]);
    let read = |user: &User<'_>| user.send("GET /v1/settings/history-age?prefix=web/a").status;
    assert_eq!([&ada, &bob].map(read), [404, 200]);
    assert_eq!((0..20).filter(|number| set(&root, &format!("x{number}")) == 200).count(), 18);
}

#[test]
fn json_inside_the_reserved_member_of_the_library_neither_crashes_nor_blocks_a_node() {
    let embed = |text: String, _| {
        let escaped = text.replace('\\', r"\u005c").replace('"', r"\u0022");
        let [open, close] = ["[", "]"].map(|it| it.repeat(120));
        format!(r#"{open}{{"$serde_json::private::RawValue":"{escaped}"}}{close}"#)
    };
    let (cluster, deep) = (start(1), (0..26).fold("1".to_owned(), embed));
    let node = &cluster.nodes()[0];
    put(node, "short", &deep);
    put(node, "long", &(deep.clone() + &" ".repeat(200_000)));
    for (request, status) in [
        (r#"POST /v1/txn {"if":[{"key":"a","value":#}]}"#, 400),
        ("POST /v3/auth/authenticate #", 400),
        (
            r#"POST /v3/kv/range {"key":"YQ==","a":{"b":1,"$serde_json::private::RawValue":"1"}}"#,
            400,
        ),
        // The import compares the two fields, which differ.
        (r#"POST /v1/import {"key":"a","value":#,"text":"1","json":true}"#, 400),
        (r#"PUT /v1/settings {"a":#}"#, 400),
        (r#"PUT /v1/quotas/a {"a":#}"#, 400),
        (r#"POST /v1/txn {"if":[{"key":"short","path":"/0","to":1}]}"#, 200),
        (r#"POST /v1/txn {"if":[{"key":"long","path":"/0","to":1}]}"#, 413),
    ] {
        assert_eq!(User(node, "").send(&request.replace('#', &deep)).status, status, "{request}");
    }
}

#[test]
fn patch_succeeds_on_every_node_while_puts_never_pause() {
    let cluster = start(3);
    let nodes = cluster.nodes();
    put(&nodes[0], "a", "0");
    let increment = |number: usize| {
        let reply = send(&mut nodes[number % 3].client(), "PATCH", "/v1/kv/a?incr", &[]);
        assert_eq!(reply.status, 200, "{}", reply.text());
    };
    increment(0);
    thread::scope(|scope| {
        let patches = scope.spawn(|| (0..12).for_each(increment));
        thread::scope(|scope| {
            for node in nodes.iter().cycle().take(12) {
                scope.spawn(|| {
                    while !patches.is_finished() {
                        put(node, "a", "0");
                    }
                });
            }
        });
    });
}

#[test]
fn unread_stream_with_long_values_reserves_memory() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let settings = r#"PUT /v1/settings {"audit-keys":"on","audit-values":"on"}"#;
    assert_eq!(User(node, "").send(settings).status, 200);
    // The buffers of the operating system cannot take all these values.
    (0..8).for_each(|number| put(node, &format!("a{number}"), &"v".repeat(1_500_000)));
    let reserved = || node.metric("remex_http_reserved_bytes", "").ok().flatten();
    for target in ["audit?follow", "watch?prefix=a&initial", "watch?prefix=a&from=2"] {
        wait::until("free memory", || reserved().is_some_and(|bytes| bytes <= 1e6));
        let mut stream = TcpStream::connect(node.address()).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        write!(stream, "GET /v1/{target} HTTP/1.0\r\n\r\n").unwrap();
        wait::until(target, || reserved().is_some_and(|bytes| bytes > 1e6));
        let lines = BufReader::new(stream).lines().map(Result::unwrap);
        assert_eq!(lines.filter(|line| line.len() > 1_500_000).take(2).count(), 2);
    }
}

#[test]
fn pages_of_the_longest_keys_fit_into_a_url() {
    let cluster = start(1);
    let (node, prefix) = (&cluster.nodes()[0], "🔑".repeat(4095));
    let puts = ["a", "b"].map(|it| format!(r#"{{"put":{{"key":"{prefix}{it}","value":1}}}}"#));
    assert_eq!(User(node, "").send(&format!("POST /v1/batch {}", puts.concat())).status, 200);
    let targets = |cursor: Option<String>| {
        let (mut history, mut diff) = (History::prefix(&prefix), Diff::prefix(&prefix));
        (history.cursor, diff.cursor) = (cursor.clone(), cursor.clone());
        let list = List { cursor, ..List::default() }.call(&prefix);
        let calls = [
            list.clone(),
            list.query("delimiter", "/"),
            history.call(),
            diff.call().query("from", "1"),
        ];
        let commands = calls.map(|call| call.query("limit", "1").curl(""));
        commands.map(|command| command.split('\'').nth(1).unwrap().to_owned())
    };
    for (position, target) in targets(None).iter().enumerate() {
        let first = node.get(target).unwrap();
        let second = node.get(&targets(Some(text_at(&first, "/next")))[position]).unwrap();
        let mut keys = [first, second].map(|it| text_at(&it, "/items/0/key").replace(&prefix, ""));
        keys.sort();
        assert_eq!(keys, ["a", "b"], "{position}");
    }
}
