//! `remex cp`, `remex mv` and `remex diff --with` in clusters of real processes.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::cluster::revert::{put_many, run_printed, state};
use crate::cluster::users::User;
use crate::cluster::{expect_success, get, put, start, wait_for_settings};

#[test]
fn keys_get_new_names_in_one_revision() {
    let cluster = start(1);
    let user = User(&cluster.nodes()[0], "");
    let run = |line: &str| user.run(line, "");
    for line in ["put a/json [1]", "put a/old/json 2 --raw --ttl 1h", "put b 3"] {
        expect_success(run(line));
    }
    let lease = user.send("GET /v1/kv/a/old/json").header("remex-lease").unwrap().to_owned();
    run("cp a/json b --dry-run")
        .expect(0, "would copy 'a/json' to 'b', and replace its value\n  3 → [1]\n");
    for (line, code, reason) in [
        ("cp a/json b", 9, "replace the key 'b'"),
        ("mv --prefix a/ c", 9, "'a/json' to 'cjson'"),
        ("mv a/ c/", 3, "add --prefix"),
        ("mv --prefix c/ d/ --yes", 3, "no key starts with"),
        ("mv b b", 1, "both the source and the destination"),
    ] {
        assert!(run(line).expect(code, "").stderr.contains(reason), "{line}");
    }
    run("mv --prefix a/ a/old/").expect(0, "moved 2 keys at revision 5\n");
    run("cp b a/").expect(0, "copied 1 key at revision 6\n");
    run("cp a/old/json b --yes").expect(0, "copied 1 key at revision 7\n");
    run("get --prefix=").expect(0, "a/b\n3\na/old/json\n[1]\na/old/old/json\n2\nb\n[1]\n");
    let moved = user.send("GET /v1/kv/a/old/old/json");
    assert_eq!(moved.header("remex-lease"), Some(&*lease));
    assert!(moved.header("content-type").unwrap().starts_with("text/plain"));

    let hint = run("get a/json").expect(3, "").stderr.clone();
    assert!(hint.contains("deleted at revision 5") && hint.contains("history a/json"), "{hint}");
    assert!(!run("get never").expect(3, "").stderr.contains("history"));

    for body in [r#""from":"b","to":"c""#, r#""from":"a/b","to":"b""#] {
        assert_eq!(user.send(&format!(r#"POST /v1/move {{{body},"if_revision":6}}"#)).status, 412);
    }
    expect_success(run("settings max-batch-ops 4"));
    assert!(run("mv --prefix a/ c/").expect(1, "").stderr.contains("more than 2 keys"));
    run("list c/").expect(0, "");
}

#[test]
fn retry_of_a_move_gets_the_first_result() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let send = || {
        let (headers, body) = ([("idempotency-key", "once")], br#"{"from":"a","to":"b"}"#);
        let text = node.client().request("POST", "/v1/move", &headers, body).unwrap().text();
        assert!(text.starts_with(r#"{"revision":3,"applied":true,"count":1,"#), "{text}");
    };
    put(node, "a", "1");
    send();
    send();
    put(node, "a", "2");
    send();
    assert_eq!([get(node, "a"), get(node, "b")], ["2", "1"]);
}

#[test]
fn move_loses_none_of_a_few_concurrent_writes() {
    increment_during_moves(5);
}

#[test]
#[ignore = "slow"]
fn move_loses_no_concurrent_write() {
    increment_during_moves(30);
}

fn increment_during_moves(increments: usize) {
    let cluster = start(1);
    let (user, is_done) = (User(&cluster.nodes()[0], ""), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in (0..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                user.send(&format!(r#"POST /v1/move {{"from":"n","to":"n{number}"}}"#));
            }
        });
        let codes: Vec<_> = (0..increments).map(|_| user.run("incr n", "").code).collect();
        is_done.store(true, Ordering::Relaxed);
        assert_eq!(codes, vec![Some(0); increments]);
    });
    let values = expect_success(user.run("get --prefix n --print-value-only", ""));
    assert_eq!(values.lines().map(|it| it.parse::<usize>().unwrap()).sum::<usize>(), increments);
}

#[test]
fn caller_needs_permissions_for_both_names() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, "app/a", "1");
    put(node, "apple", "secret");
    let root = User(node, "").auth("enable --yes");
    let token = User(node, &root).add_user("ada", "read,write");
    for line in ["cp apple app/b", "mv app/a b", "cp --prefix app app/b"] {
        for option in ["--yes", "--dry-run"] {
            User(node, &token).run(&format!("{line} {option}"), "").expect(5, "");
        }
    }
    expect_success(User(node, &token).run("mv --prefix app/ app/b/", ""));
}

#[test]
fn preview_shows_changed_values_and_no_equal_key_as_replaced() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let run = |line: &str| User(node, "").run(line, "");
    for (key, value) in [("new/host", "b"), ("old/host", "a"), ("new/n", "1"), ("old/n", "1")] {
        put(node, key, value);
    }
    run("cp --prefix new/ old/ --dry-run").expect(
        0,
        "would copy 'new/host' to 'old/host', and replace its value\n@@ -1,1 +1,1 @@\n-a\n+b\n\
         would copy 'new/n' to 'old/n', which has the same value\n",
    );
    let refused = run("cp --prefix new/ old/");
    assert!(refused.expect(9, "").stderr.contains("replace the key 'old/host'"), "{refused:?}");
    let equal = run("cp new/n old/n");
    assert!(!equal.expect(0, "copied 1 key at revision 6\n").stderr.contains("to undo"));

    put(
        node,
        "secret",
        r#"{"apiVersion":"v1","kind":"Secret","metadata":{},"data":{"password":"b2xk"}}"#,
    );
    assert!(expect_success(run("cp secret old/n --dry-run --show-secrets")).contains("b2xk"));
    for option in ["--dry-run", "--yes"] {
        let masked = run(&format!("cp secret old/n {option}"));
        assert!(masked.code == Some(0) && !format!("{masked:?}").contains("b2xk"), "{masked:?}");
    }
}

#[test]
fn printed_command_undoes_a_copy_or_a_move() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let run = |line: &str| User(node, "").run(line, "");
    wait_for_settings(node);
    for line in [
        "put app/a/1 a",
        "put app/a/b/2 ab --ttl 1h",
        "put app/a/b/1 ab",
        "put app/c/1 c",
        "put app/it's d",
    ] {
        expect_success(run(line));
    }
    for line in [
        "cp --prefix app/a/ app/c/",
        "mv --prefix app/a/ app/c/",
        "mv --prefix app/a/ app/a/b/",
        "mv --prefix app/a/b/ app/a/",
        "mv app/it's app/c/",
    ] {
        let before = state(node);
        let done = run(&format!("{line} --yes"));
        assert_ne!(state(node), before, "{done:?}");
        run_printed(&done.stderr, node);
        assert_eq!(state(node), before, "{done:?}");
    }
}

#[test]
fn copy_over_large_values_advises_no_delete_and_has_an_undo_in_steps() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let run = |line: &str| User(node, "").run(line, "");
    let large = "x".repeat(1 << 20);
    for number in 10..31 {
        put(node, &format!("new/{number}"), "1");
        put(node, &format!("old/{number}"), &large);
    }
    for option in ["--dry-run", "--yes"] {
        let refused = run(&format!("cp --prefix new/ old/ {option}"));
        assert!(refused.expect(1, "").stderr.contains("longer prefixes"), "{refused:?}");
    }
    let done = run("cp --prefix new/1 old/1 --yes");
    run_printed(&done.stderr, node);
    assert!(get(node, "old/19") == large);
}

#[test]
fn diff_compares_two_keys_or_two_prefixes() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let user = User(node, "");
    let run = |line: &str| user.run(line, "");
    for (key, value) in [("a/n", "[1]"), ("b/n", "[2]"), ("a/left", "1"), ("b/right", "2")] {
        put(node, key, value);
    }
    run("diff a/n --with b/n").expect(0, "a/n → b/n (changed)\n  /0: 1 → 2\n");
    run("diff a/n --with a/n").expect(0, "");
    for line in ["diff a/n --with c", "diff c --with a/n", "diff --prefix c/ --with d/"] {
        run(line).expect(3, "");
    }
    let all = "a/left (removed; b/left does not exist)\n- 1\n\na/n → b/n (changed)\n  /0: 1 → 2\n\n\
               b/right (added; a/right does not exist)\n+ 2\n";
    run("diff a/ --with b/ --prefix").expect(0, all);

    // The pages of the two sides end at different keys.
    put_many(&user, 0..1000, 1);
    put_many(&user, 1000..1600, 1);
    expect_success(run("cp --prefix app/00 copy/00 -q"));
    expect_success(run("cp --prefix app/01 copy/01 -q"));
    expect_success(run("del --prefix copy/000 --yes"));
    put(node, "copy/01500", "2");
    let lines = expect_success(run("diff --prefix app/ --with copy/ -o ndjson"));
    assert_eq!(lines.lines().count(), 101);
    assert!(lines.contains(r#""key":"app/01500","with":"copy/01500""#), "{lines}");
    let first = user.send("GET /v1/diff?prefix=a/&with=b/&limit=2").json().unwrap();
    let rest = user.send(&format!("GET /v1/diff?cursor={}", first["next"].as_str().unwrap()));
    assert_eq!(rest.json().unwrap()["items"][0]["with"], "b/right");
}
