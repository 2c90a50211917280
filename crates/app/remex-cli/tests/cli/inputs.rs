//! Files as people save them, and arguments as they type them.

use std::fs;
use std::path::Path;

use remex_testkit::script::{Script, reply};

use crate::cli::node::Node;
use crate::cli::{CommandOutput, remex_command, run, run_with_input};

/// Returns a text as Notepad saves it, and as `>` of Windows PowerShell does.
fn windows_forms(text: &str) -> [Vec<u8>; 2] {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [text.clone().into(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()]
}

/// Runs a command line without quotes in a directory, which is also the home directory.
fn run_in(directory: &Path, node: &Node, line: &str) -> CommandOutput {
    let mut command = remex_command(&line.split(' ').collect::<Vec<_>>());
    command.current_dir(directory).env("HOME", directory).env("REMEX_ENDPOINTS", &node.url);
    command.output().unwrap().into()
}

#[track_caller]
fn assert_note(output: &CommandOutput, code: i32, stdout: &str, note: &str) {
    assert!(output.expect(code, stdout).stderr.contains(note), "{output:?}");
}

#[test]
fn transactions_bodies_and_values_from_windows_are_understood() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), &["--dialect", "tailfeather"], &[]);
    let remex = |line: &str| run_in(directory.path(), &node, line);
    let save = |bytes: &[u8]| fs::write(directory.path().join("file"), bytes).unwrap();

    remex("put lock alice").expect(0, "");
    for text in windows_forms("if\n \"lock\" absent\nthen\n put lock bob\nelse\n get 'lock'\n") {
        save(&text);
        remex("txn file").expect(4, "alice\n");
    }
    for (method, path, body) in [
        ("POST", "/v1/batch", r#"[{"put":{"key":"a","text":"Zoë"}}]"#),
        ("POST", "/v1/txn", r#"{"then":[{"put":{"key":"b","text":"Zoë"}}]}"#),
        ("POST", "/v1/data", r#"{"k":"c","v":"Zoë"}"#),
        ("POST", "/tailfeather/key-val/batch", r#"[{"Key":"d","Value":1}]"#),
        ("POST", "/v1/leases", r#"{"ttl":"1.5 min"}"#),
        ("PUT", "/v1/quotas/q", r#"{"prefix":"q/","bytes":"1.5M"}"#),
        ("PUT", "/v1/settings/history-age", "1w\n"),
    ] {
        for body in windows_forms(body) {
            let (status, response) = node.request(method, path, body);
            assert!((200..300).contains(&status), "{path}: {status} {response}");
        }
    }
    for key in ["a", "b", "c"] {
        remex(&format!("get {key}")).expect(0, "Zoë");
    }
    remex("settings history-age -o table").expect(0, "7d\n");
    let (status, response) = node.request("POST", "/v1/batch", b"[\"Zo\xeb\"]");
    assert!(status == 400 && response.contains("Latin-1"), "{response}");

    for value in windows_forms("{\"n\": 3}\n") {
        save(&value);
        assert_note(&remex("put v @~/file"), 0, "", "conditions on its fields are false");
        assert_eq!(remex_command(&["get", "v", "-e", &node.url]).output().unwrap().stdout, value);
    }
    save(b"{\"n\":1}\n{\"n\":2}\n");
    remex("put v @file").expect(0, "");
    remex("get v").expect(0, "{\"n\":1}\n{\"n\":2}\n");
    save(b"{\"n\":1}\n{\"n\":");
    assert_note(&remex("put v @file"), 1, "", "is not JSON");
}

#[test]
fn habits_from_etcdctl_work_and_patterns_get_a_note() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), &[], &[]);
    let remex = |line: &str| run_in(directory.path(), &node, line);
    for line in ["put app/a 1", "put app/b two", "put other 3"] {
        remex(line).expect(0, "");
    }
    for line in ["get app/ --prefix", "get --prefix app/", "get --prefix=app/ --consistency=s"] {
        remex(line).expect(0, "app/a\n1\napp/b\ntwo\n");
    }
    remex("get --prefix --keys-only app/").expect(0, "app/a\napp/b\n");
    remex("get app/ --prefix --print-value-only --limit 1").expect(0, "1\n");
    remex("ls app/ --prefix --keys-only").expect(0, "app/a\napp/b\n");
    let endpoints = format!("--endpoints={0};{0}", node.url);
    run(&[&endpoints, "get", "other"]).expect(0, "3");
    run(&["get", "other", &endpoints]).expect(0, "3");
    let by_name = node.url.replace("127.0.0.1", "localhost");
    let both = run(&["health", "--wait", "-e", &node.url, "-e", &by_name]);
    assert_eq!((both.code, both.stdout.lines().count()), (Some(0), 2), "{both:?}");
    assert!(remex("lease grant 60 -o json").stdout.contains("\"ttl_ms\":60000"));

    assert_note(&remex("get app/"), 3, "", " ls app/");
    assert_note(&remex("get app/*"), 3, "", " ls app/");
    assert_note(&remex("get --prefix app/*"), 0, "", "no wildcards");
    assert_note(&remex("ls app/*"), 0, "", "no wildcards");
    assert_note(&remex("del app/*"), 0, "deleted 0\n", " del --prefix app/");
    assert_note(&remex("del --prefix app/* --yes"), 0, "deleted 0\n", "no wildcards");
    remex("auth role add app").expect(0, "");
    for line in [
        "auth role grant app read --prefix app/*",
        "auth role grant app read app/*",
        "auth role grant app read app/",
        "quota set app --keys 9 --prefix app/*",
        "settings history-age 1h --prefix app/*",
    ] {
        let output = remex(line);
        assert!(output.code == Some(0) && output.stderr.contains("--prefix app/\n"), "{output:?}");
    }
    assert_note(&remex("del --prefix --yes"), 2, "", "a value is required");
    remex("del app/ --prefix --yes").expect(0, "deleted 2\n");
    remex("ls --keys").expect(0, "other\n");
}

#[test]
fn watch_takes_prefix_after_key_and_notes_other_selections() {
    for (arguments, query, note) in [
        (&["app/", "--prefix"][..], "prefix=app", None),
        (&["app/"], "key=app", Some("watching only the key")),
        (&["--prefix", "app/*"], "prefix=app", Some("no wildcards")),
    ] {
        let server =
            Script::without_sessions(vec![reply("403 Forbidden", r#"{"code":"forbidden"}"#)]);
        let output = run(&[&["watch", "-e", &server.url], arguments].concat());
        assert!(note.is_none_or(|note| output.stderr.contains(note)), "{output:?}");
        assert_eq!(output.stderr.contains(" watch --prefix app/"), note.is_some(), "{output:?}");
        let requests = server.finish();
        assert!(requests[0].contains(query), "{requests:?}");
    }
}

#[test]
fn tokens_and_passwords_from_windows_are_understood() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), &[], &[]);
    let remex = |line: &str| run_in(directory.path(), &node, line);
    let save = |name: &str, bytes: &[u8]| fs::write(directory.path().join(name), bytes).unwrap();
    let login = |user: &str, password: &str| {
        let body = serde_json::json!({ "user": user, "password": password });
        node.request("POST", "/v1/auth/login", body.to_string()).0
    };

    // An earlier release has sent the byte-order mark as a part of the password.
    let old = r#"{"name":"old","password":"\ufeffopen sesame"}"#;
    node.request("POST", "/v1/auth/users", old);
    remex("auth user add new --no-password").expect(0, "");
    for password in windows_forms("open sesame\n") {
        save("password", &password);
        remex("auth user passwd new --password-file=~/password").expect(0, "");
        assert_eq!(login("new", "open sesame"), 200);
        assert_eq!(remex("auth login old --password-file password").code, Some(0));
    }
    assert_eq!(login("new", "\u{feff}open sesame"), 200);
    assert_eq!(login("old", "\u{feff}open sesam"), 401);

    for token in windows_forms(remex("auth enable").stdout.as_str()) {
        save("token", &token);
        remex("ls --token-file token").expect(0, "");
    }
    save("token", b"");
    let refused = remex("status --token-file token");
    assert_note(&refused, 5, "", "token is empty");
    assert!(refused.stderr.contains("auth recover"), "{refused:?}");
    assert_eq!(remex("auth login old --password-file password --token-file token").code, Some(0));
}

#[test]
fn login_repeats_password_as_an_earlier_release_has_stored_it() {
    let wrong = reply("401 Unauthorized", r#"{"code":"unauthenticated"}"#);
    let server = Script::without_sessions(vec![wrong, reply("200 OK", r#"{"token":"t"}"#)]);
    let input = "\u{feff}open sesame\r\n".as_bytes();
    run_with_input(&["auth", "login", "ada", "-e", &server.url], input).expect(0, "t\n");
    let requests = server.finish();
    assert!(requests[0].contains("\"open sesame\""), "{requests:?}");
    assert!(requests[1].contains("\"\u{feff}open sesame\""), "{requests:?}");
}

#[test]
fn tilde_in_settings_file_is_the_home_directory_unless_the_path_exists() {
    let (directory, home) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let [_, settings] = windows_forms("data-dir = \"~/data\"\nelection-timeout = \"0.5s\"\n");
    fs::write(home.path().join("remex.toml"), settings).unwrap();
    let variables = [("HOME", home.path().to_str().unwrap())];
    let start = || Node::start(directory.path(), &["--config=~/remex.toml"], &variables);

    let node = start();
    run(&["put", "a", "1", "-e", &node.url]).expect(0, "");
    node.stop();
    let literal = directory.path().join("~");
    assert!(!literal.exists());

    // An earlier release has created its data directory here.
    fs::create_dir(&literal).unwrap();
    fs::rename(home.path().join("data"), literal.join("data")).unwrap();
    let node = start();
    run(&["get", "a", "-e", &node.url]).expect(0, "1");
    let log = node.stop();
    assert!(log.contains("using ./~/data, because it exists"), "{log}");
}

#[test]
fn quotes_and_line_ends_of_an_environment_file_are_not_part_of_a_value() {
    let directory = tempfile::tempdir().unwrap();
    let variables = [("REMEX_DATA_DIR", "\"data\"\r"), ("REMEX_REQUEST_TIMEOUT", "'60s'")];
    let start = || Node::start(directory.path(), &[], &variables);
    let node = start();
    run(&["put", "a", "1", "-e", &node.url]).expect(0, "");
    let token = format!("\"{}\"", run(&["auth", "enable", "-e", &node.url]).stdout.trim());
    node.stop();

    // An earlier release has created its data directory under the name as it is written.
    fs::rename(directory.path().join("data"), directory.path().join(variables[0].1)).unwrap();
    let node = start();
    let mut get = remex_command(&["get", "a", "-e", &node.url]);
    CommandOutput::from(get.env("REMEX_TOKEN", token).output().unwrap()).expect(0, "1");
}

#[test]
fn host_in_cluster_add_has_the_default_port() {
    let server = Script::without_sessions(vec![reply("403 Forbidden", r#"{"code":"forbidden"}"#)]);
    run(&["cluster", "add", "n4.example", "-e", &server.url]);
    let requests = server.finish();
    assert!(requests[0].contains("n4.example:7481"), "{requests:?}");
}

#[test]
fn advice_never_overwrites_a_file_that_is_not_a_join_token() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("ca.key"), "-----BEGIN PRIVATE KEY-----").unwrap();
    let mut serve = remex_command(&["serve", "--join", "127.0.0.1:1", "--token-file", "ca.key"]);
    let output = serve.current_dir(directory.path()).output().unwrap().into();
    assert_note(&output, 2, "", "join token; check that --token-file names");
}

#[test]
fn reports_of_compare_from_windows_are_understood() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let directory = serde_json::json!({
        "directory": "/data", "cluster_id": "c", "node": "n1", "node_id": "1", "last_term": 1,
        "last_index": 1, "commit_index": 1, "revision": 1, "voters": ["n1"], "damage": null,
    });
    let report =
        serde_json::json!({ "recover": null, "directories": [directory], "unreadable": [] });
    for bytes in windows_forms(&format!("{report}\n")) {
        fs::write(file.path(), &bytes).unwrap();
        let path = file.path().to_str().unwrap();
        run(&["cluster", "compare", path, "-o", "value"]).expect(0, "/data\n");
        run_with_input(&["cluster", "compare", "-", "-o", "value"], &bytes.repeat(2))
            .expect(0, "/data\n");
    }
}

#[test]
fn compressed_file_is_reported_as_compressed() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), b"\x1f\x8b\x08\0\0\0\0\0\0\x03").unwrap();
    let path = file.path().to_str().unwrap();
    for (command, code) in [
        (&["snapshot", "verify"][..], 8),
        (&["txn"], 2),
        (&["serve", "--config"], 2),
        (&["serve", "--name", "n1", "--cluster-file"], 2),
        (&["status", "--token-file"], 2),
    ] {
        let output = run(&[command, &[path]].concat());
        assert_note(&output, code, "", &format!("{path} is compressed with gzip"));
    }
}
