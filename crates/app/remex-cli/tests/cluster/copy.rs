//! `remex cp` and `remex mv` in clusters of real processes.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::cluster::users::User;
use crate::cluster::{expect_success, get, put, start};

#[test]
fn keys_get_new_names_in_one_revision() {
    let cluster = start(1);
    let user = User(&cluster.nodes()[0], "");
    let run = |line: &str| user.run(line, "");
    for line in ["put a/json [1]", "put a/old/json 2 --raw --ttl 1h", "put b 3"] {
        expect_success(run(line));
    }
    let lease = user.send("GET /v1/kv/a/old/json").header("remex-lease").unwrap().to_owned();
    run("cp a/json b --dry-run").expect(0, "would copy 'a/json' to 'b', and replace its value\n");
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
