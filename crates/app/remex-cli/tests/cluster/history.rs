//! `remex history`, `remex diff` and reads of the past, with real processes.

use remex_client::{Browse, ChangeKind, Diff, History, List, Moment, Revert};
use remex_testkit::wait;
use serde_json::Value;

use crate::cluster::users::User;
use crate::cluster::{expect_success, put, run_on, rust_client, start, text_at, wait_for_settings};

/// Returns the words of each line of a table, without the revision and the time.
fn rows(table: &str) -> Vec<String> {
    let row = |line: &str| line.split_whitespace().skip(3).collect::<Vec<_>>().join(" ");
    table.lines().skip(1).map(row).collect()
}

#[test]
fn history_names_users_deletes_and_expiries_after_a_node_was_killed() {
    let mut cluster = start(3);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    let [alice, bob] = ["alice", "bob"].map(|name| User(node, "").add_user(name, "read,write"));
    User(node, "").auth("enable");
    for (token, request) in [
        (&alice, r#"PUT /v1/kv/app/config {"replicas":3}"#),
        // The key is app/config, and the value is {"replicas":30}.
        (&bob, r#"POST /v3/kv/put {"key":"YXBwL2NvbmZpZw==","value":"eyJyZXBsaWNhcyI6MzB9"}"#),
        (&alice, "PUT /v1/kv/app/color blue"),
        (&bob, "DELETE /v1/kv/app/color"),
        (&alice, "PUT /v1/kv/app/session?ttl=1s on"),
    ] {
        let reply = User(node, token).send(request);
        assert!(reply.status < 300, "{request}: {}", reply.text());
    }
    wait::until("expiry", || User(node, &bob).send("GET /v1/kv/app/session").status == 404);
    cluster.node(0).kill().unwrap();

    let reader = User(&cluster.nodes()[1], &alice);
    wait::until("leader", || reader.send("GET /v1/kv/app/config").status == 200);
    let session = reader.send("GET /v1/history/app/session").json().unwrap();
    let lease = session["items"][1]["lease"].as_str().unwrap();
    assert_eq!(
        rows(&expect_success(reader.run("history --prefix app/ -o table", ""))),
        [
            "- expire app/session removed: on",
            &format!("alice put app/session added: on; expires with the lease {lease}"),
            "bob delete app/color removed: blue",
            "alice put app/color added: blue",
            "bob put app/config /replicas: 3 → 30",
            r#"alice put app/config added: {"replicas":3}"#,
        ]
    );
    let diff = expect_success(reader.run("diff app/config", ""));
    assert!(diff.ends_with(")\n  /replicas: 3 → 30\n"), "{diff}");
    for line in ["history secret", "history --prefix a", "diff --prefix a 1", "get secret --at 1m"]
    {
        assert_eq!(reader.run(line, "").code, Some(5), "{line}");
    }
    assert_eq!(reader.send(r#"POST /v1/diff {"key":"secret","text":""}"#).status, 403);
}

#[test]
fn commands_compare_read_the_past_and_report_the_end_of_the_history() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    let run = |line: &str| run_on(node, &line.split(' ').collect::<Vec<_>>());
    let meta = || node.get("/v1/kv/app/text?meta").unwrap();
    put(node, "app/text", "one\ntwo\n");
    let (time, first) = (text_at(&meta(), "/time"), meta().json().unwrap()["revision"].to_string());
    wait::until("later time", || {
        put(node, "clock", "0");
        text_at(&node.get("/v1/kv/clock?meta").unwrap(), "/time") > time
    });
    put(node, "app/text", "one\n\u{1b}[2J\n");
    put(node, "app/new", "[1]");

    assert_eq!(expect_success(run(&format!("get app/text --at {time}"))), "one\ntwo\n");
    assert_eq!(expect_success(run(&format!("ls app/ --keys --at {time}"))), "app/text\n");
    let early = run(&format!("get app/new --at {time}"));
    assert!(early.code == Some(3) && early.stderr.contains(" history app/new"), "{early:?}");
    let diff = expect_success(run(&format!("diff --prefix app/ {time}")));
    assert!(diff.starts_with("app/new (added)\n+ [1]\n\napp/text (changed, revision "), "{diff}");
    assert!(diff.ends_with("@@ -1,2 +1,2 @@\n one\n-two\n+\\u{1b}[2J\n"), "{diff}");
    assert!(expect_success(run("diff app/text --color always")).contains("\x1b[31m-two\x1b[0m"));
    assert_eq!(expect_success(run(&format!("diff app/text {first} {first}"))), "");
    let patches = expect_success(run(&format!("history app/text -p --to {first}")));
    assert!(patches.ends_with("app/text (added)\n@@ -0,0 +1,2 @@\n+one\n+two\n"), "{patches}");
    let page = expect_success(run("history --prefix app/ -n 2 -o json"));
    let page: Value = serde_json::from_str(&page).unwrap();
    assert!(page["items"].as_array().unwrap().len() == 2 && page["next"].is_string(), "{page}");
    for (line, code) in [
        ("history never", 3),
        ("diff never", 3),
        ("diff never 1", 3),
        ("diff app/text 99999999", 3),
        ("diff app/text recently", 2),
        ("diff app/text 1 2 3", 2),
        ("history app/text --from 3 --to 2", 2),
    ] {
        let output = run(line);
        assert_eq!((output.code, &*output.stdout), (Some(code), ""), "{line}: {output:?}");
    }

    expect_success(run("settings history-revisions 2"));
    wait::until("end of the history", || {
        put(node, "clock", "0");
        run("diff app/new").stderr.contains("the history has no change to compare")
    });
    let (history, diff) = (run("history app/text"), run(&format!("diff app/text {first}")));
    assert!(history.stderr.contains(" settings history-revisions 4"), "{history:?}");
    assert!(diff.code == Some(3) && diff.stderr.contains("history-revisions"), "{diff:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_reads_the_history_of_a_key_that_is_not_text() {
    let cluster = start(1);
    let (node, key) = (&cluster.nodes()[0], b"\xff\n");
    wait_for_settings(node);
    for value in ["MS41MA==", "Mg=="] {
        let request = format!(r#"POST /v3/kv/put {{"key":"/wo=","value":"{value}"}}"#);
        assert_eq!(User(node, "").send(&request).status, 200);
    }
    put(node, "a", "1");
    let client = rust_client(&[node]);
    let changes = client.history(&History::key(key)).await.unwrap().items;
    let values: Vec<_> = changes.iter().map(|it| it.value().unwrap().bytes().clone()).collect();
    assert_eq!((values, changes[0].kind), (vec!["2".into(), "1.50".into()], ChangeKind::Put));
    assert_eq!(client.diff(&Diff::key(key)).await.unwrap().items[0].summary, "1.50 → 2");
    let first = Moment::Revision(changes[1].revision);
    let draft = client.diff_value(key, Some(first), "3").await.unwrap();
    assert_eq!(draft.items[0].summary, "1.50 → 3");
    assert_eq!(client.get_as_of("a", first).await.unwrap(), None);
    assert_eq!(client.list_as_of("", &Default::default(), first).await.unwrap().items.len(), 1);
}

#[tokio::test]
async fn client_finds_reverts_and_erases_a_value() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let client = rust_client(&[node]);
    put(node, "app/db/url", "public");
    let good = client.get("app/db/url").await.unwrap().unwrap().revision;
    put(node, "app/db/url", "a secret");

    let folders = client.browse("app/", &Browse::folders("/"), &List::default()).await.unwrap();
    assert!(folders.folders.iter().map(ToString::to_string).eq(["app/db/"]), "{folders:?}");
    let search = Browse::search("SECRET").with_values();
    let found = client.browse("", &search, &List::default()).await.unwrap();
    assert_eq!(found.items[0].1.as_ref().unwrap().text, "secret");

    let revert = Revert::prefix("app/", good);
    let preview = client.revert(&revert.clone().dry_run()).await.unwrap();
    assert_eq!((preview.count, preview.applied), (1, false));
    assert!(client.revert(&revert.as_previewed(&preview)).await.unwrap().applied);
    assert_eq!(client.get("app/db/url").await.unwrap().unwrap().value, "public");

    assert_eq!(client.preview_forget("app/db/url").await.unwrap().values, 2);
    assert_eq!(client.forget("app/db/url").await.unwrap().values, 2);
    assert_eq!(client.get_as_of("app/db/url", good.into()).await.unwrap_err().code, "compacted");
}

#[test]
fn end_of_the_history_does_not_blame_a_limit_that_was_raised_or_removed() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    let run = |line: &str| run_on(node, &line.split(' ').collect::<Vec<_>>());
    for (prefix, limit, change) in [
        ("a/", "history-revisions 1", "history-revisions --unset"),
        ("b/", "history-age 0", "history-age 1h"),
    ] {
        let history = format!("history {prefix}key");
        expect_success(run(&format!("settings {limit} --prefix {prefix}")));
        wait::until("end of the history", || {
            put(node, &format!("{prefix}key"), "1");
            run(&history).stderr.contains("to keep more")
        });
        expect_success(run(&format!("settings {change} --prefix {prefix}")));
        let notes = run(&history).stderr;
        assert!(notes.contains("an earlier value of the setting"), "{notes}");
        assert!(!notes.contains("to keep more"), "{notes}");
    }
}

#[test]
fn days_are_whole_and_future_or_unix_times_are_explained() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let run = |line: &str| run_on(node, &line.split(' ').collect::<Vec<_>>());
    put(node, "k", "blue");
    let time = text_at(&node.get("/v1/kv/k?meta").unwrap(), "/time");
    let time: jiff::Timestamp = time.parse().unwrap();
    let (day, unix) = (time.to_zoned(jiff::tz::TimeZone::system()).date(), time.as_second() + 1);
    for line in [
        &format!("history k --from {day} --to {day}"),
        &format!("diff k {day} {day}"),
        &format!("get k --at @{unix}"),
        "history k --from yesterday --to 2999-01-01",
        "diff k yesterday 2999-01-01",
    ] {
        assert!(expect_success(run(line)).contains("blue"), "{line}");
    }
    for keys in ["k", "--prefix k", "--start a --end z"] {
        // The failing command ends the watch at its first change.
        let output = run(&format!("watch {keys} --from yesterday --exec cat;false"));
        assert_eq!(output.stdout, "blue", "{output:?}");
    }
    let hint = format!("write @{unix}");
    for command in [
        "get k --at",
        "tree --at",
        "export --at",
        "history k --from",
        "diff k",
        "revert k --to",
        "watch k --from",
    ] {
        for (moment, text) in [("2999-01-01", "in the future"), (&unix.to_string(), &hint)] {
            let output = run(&format!("{command} {moment}"));
            assert!(output.code == Some(3) && output.stderr.contains(text), "{output:?}");
        }
    }
    for zone in ["+0000", "+0000%20UTC"] {
        let reply =
            node.get(&format!("/v1/history/k?from=2001-01-01%2007:46:55%20{zone}")).unwrap();
        assert!(reply.text().contains("blue"), "{}", reply.text());
    }
}
