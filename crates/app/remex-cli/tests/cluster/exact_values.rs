//! The Rust client and the command line deliver values as they are stored, but never let them control a terminal.

use std::fs;

use remex_client::{Batch, Client, ExactValue, List, Operations, Transaction, Watch};
use remex_testkit::cluster::{Logs, Process, new_command};
use remex_testkit::wait;
use serde_json::{Value, json};

use crate::cluster::{binary, expect_success, put, run_on, rust_client, start, wait_for_settings};

/// Returns keys in order, with values that look alike in JSON.
fn values() -> Vec<(String, ExactValue)> {
    let values = [
        ExactValue::raw("blue"),
        ExactValue::json("\"blue\""),
        ExactValue::json("{\r\n  \"n\": 1.50\r\n}\n"),
        ExactValue::json("null"),
        ExactValue::raw(""),
        ExactValue::raw(vec![0, 255]),
        ExactValue::json(r#"{"base64":"AP8="}"#),
    ];
    values.into_iter().enumerate().map(|(at, value)| (format!("v/{at}"), value)).collect()
}

fn batch() -> Batch {
    values().iter().fold(Batch::new(), |batch, (key, value)| batch.put_exact(key, value))
}

#[tokio::test(flavor = "multi_thread")]
async fn client_delivers_exact_values() {
    let cluster = start(1);
    let client = rust_client(&[&cluster.nodes()[0]]);
    client.batch(&batch()).await.unwrap();
    let expected: Vec<_> = values().into_iter().map(|(_, value)| Some(value)).collect();
    let page = client.list_exact("v/", &List::default()).await.unwrap();
    assert_eq!(page.items.iter().map(|it| it.exact_value()).collect::<Vec<_>>(), expected);

    let mut stream = client.watch(Watch { previous: true, ..Watch::prefix("v/") }).await.unwrap();
    let puts = values().iter().fold(Operations::new(), |all, (key, it)| all.put_exact(key, it));
    let read = Transaction::new().then(Operations::new().list("v/"));
    let transaction = Transaction::new().then(puts.transaction(&read));
    let (_, items) = client.transaction_exact(&transaction).await.unwrap();
    assert_eq!(items.iter().map(|it| it.exact_value()).collect::<Vec<_>>(), expected);
    let changes = stream.next().await.unwrap().changes;
    assert_eq!(changes.iter().map(|it| it.exact_value()).collect::<Vec<_>>(), expected);
    assert_eq!(changes.iter().map(|it| it.exact_previous()).collect::<Vec<_>>(), expected);

    let file = cluster.directory().join("cache.json");
    let fresh = client.cache("v/", &file).await.fresh().await;
    let saved = Client::connect("127.0.0.1:1").unwrap().cache("v/", &file).await.values();
    for (key, value) in values() {
        assert_eq!(
            [fresh.exact_value(&key), saved.exact_value(&key)],
            [Some(value.clone()), Some(value)]
        );
    }

    let guard = client.lock("lock", &Default::default()).await.unwrap();
    let target = format!("{}?lease={}", guard.key(), guard.lease());
    put(&cluster.nodes()[0], &target, "\"n1\"\n");
    assert_eq!(client.lock_state("lock").await.unwrap().holder.unwrap().value, "\"n1\"\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_deliver_exact_values() {
    let cluster = start(1);
    let (node, directory) = (&cluster.nodes()[0], cluster.directory());
    rust_client(&[node]).batch(&batch()).await.unwrap();
    let remex = |arguments: &[&str]| {
        let mut command = new_command(binary());
        command.args(arguments).args(["-e", &node.address().to_string()]).current_dir(directory);
        command
    };

    fs::create_dir(directory.join("v")).unwrap();
    let script = "cat > $REMEX_WATCH_KEY; echo $REMEX_WATCH_JSON";
    let command = remex(&["watch", "--prefix", "v/", "--initial", "--exec", script]);
    let watch = Process::launch(command, &Logs::new(directory, "watch")).unwrap();
    let types: String = values().iter().map(|(_, it)| format!("{}\n", it.is_json())).collect();
    wait::until("command for each key", || watch.logs().stdout().unwrap() == types);
    let mut lines = Vec::new();
    for (key, value) in values() {
        assert_eq!(fs::read(directory.join(&key)).unwrap(), value.bytes()[..], "{key}");
        lines.extend([&value.bytes()[..], b"\n"].concat());
    }

    fs::write(directory.join("read.txt"), "then\nls v/\n").unwrap();
    assert_eq!(remex(&["txn", "read.txt"]).output().unwrap().stdout, lines);
    let listed = expect_success(run_on(node, &["ls", "v/"]));
    let listed: Vec<Value> = listed.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
    let fields = |at: usize| json!([listed[at]["value"], listed[at]["json"], listed[at]["text"]]);
    assert_eq!([fields(0), fields(1)], [json!(["blue", false, null]), json!(["blue", true, null])]);
    assert_eq!(fields(2), json!([{"n": 1.5}, true, "{\r\n  \"n\": 1.50\r\n}\n"]));
}

#[test]
fn text_of_users_cannot_forge_rows() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    let text = "a\nforged\u{1b}[2J\u{9b}\u{202e}";
    let is_safe = |output: &str| {
        output.contains("forged")
            && !output.contains("\nforged")
            && !output.contains(['\u{1b}', '\u{9b}', '\u{202e}'])
    };
    expect_success(run_on(node, &["settings", "history-age", "1h", "--prefix", text]));
    let table = expect_success(run_on(node, &["settings", "-o", "table"]));
    assert!(is_safe(&table), "{table:?}");
    for arguments in [&["put", "a", text, "-v"][..], &["get", "a", "--rev", text]] {
        let stderr = run_on(node, arguments).stderr;
        assert!(is_safe(&stderr), "{stderr:?}");
    }
    assert_eq!(expect_success(run_on(node, &["get", "a"])), text);

    // The program `script` of Linux runs a command on a terminal.
    #[cfg(target_os = "linux")]
    for (arguments, shown) in [
        ("get a", r"forged\u001b[2J\u009b\u202e"),
        ("ls -o json", r"forged\u001b[2J\u009b\u202e"),
        ("txn read.txt", r"a\nforged\u{1b}[2J\u{9b}\u{202e}"),
    ] {
        fs::write(cluster.directory().join("read.txt"), "then\nget a\n").unwrap();
        let line = format!("\"$PROGRAM\" {arguments} -e {}", node.address());
        let mut script = new_command("script");
        script.args(["-qec", &line, "/dev/null"]).env("PROGRAM", binary());
        let output = script.current_dir(cluster.directory()).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(shown), "{output:?}");
    }
}
