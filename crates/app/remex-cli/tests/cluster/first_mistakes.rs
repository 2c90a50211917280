//! The messages for the usual mistakes of a new user lead to the right command.

use crate::cluster::{expect_success, put, run, run_on, start, wait_for_settings};

#[test]
fn folder_without_its_slash_is_named_as_a_prefix() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, "app/dev/config", "1");
    for (line, command) in [
        ("del app/dev", "del --prefix app/dev/"),
        ("del app/dev --dry-run", "del --prefix app/dev/"),
        ("get app/dev", "ls app/dev/"),
        ("history app/dev", "history --prefix app/dev/"),
    ] {
        let output = run_on(node, &Vec::from_iter(line.split(' ')));
        assert!(output.stderr.contains(command), "{line}: {output:?}");
    }
    let no_folder = run_on(node, &["del", "app/de"]);
    assert_eq!((&*no_folder.stdout, &*no_folder.stderr), ("deleted 0\n", ""));
}

#[test]
fn days_are_echoed_as_days_except_in_json() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    put(node, "a", "1");
    expect_success(run_on(node, &["lease", "grant", "7d"]));
    let schedule = format!("backup schedule --every 7d --to {}/b", cluster.directory().display());
    for line in [
        "settings history-age 7d --dry-run -o table",
        "settings history-age 7d -o table",
        "settings -o table",
        "touch a --ttl 7d --dry-run",
        "lease ls -o table",
        &format!("{schedule} -o table"),
    ] {
        let printed = expect_success(run_on(node, &Vec::from_iter(line.split(' '))));
        assert!(printed.contains("7d") && !printed.contains("168h"), "{line}: {printed}");
    }
    assert!(expect_success(run_on(node, &["settings", "history-age"])).contains(r#""168h""#));
}

#[test]
fn undo_and_log_suggest_the_commands_for_keys_and_for_kubernetes() {
    for word in ["undo", "log"] {
        let hint = run(&[word]).stderr;
        for command in ["revert", "history", &format!("kube {word}")] {
            assert!(hint.contains(command), "{hint}");
        }
    }
}

#[test]
fn mistake_in_the_configuration_file_of_etcd_names_its_line() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("etcd.yaml");
    for (mistake, line) in [
        ("max-txn-ops: many", 3),
        ("name:\n  a: b", 3),
        ("a: b: c", 3),
        ("client-transport-security: a", 3),
        ("client-transport-security:\n  cert-file: a\n  auto-tls: maybe", 5),
        ("listen-client-urls: localhost:1", 3),
        ("listen-peer-urls: localhost:1", 3),
        ("advertise-client-urls: localhost", 3),
        ("listen-client-urls: https://localhost:1", 3),
        ("initial-cluster: a", 3),
        ("initial-cluster-state: old", 3),
        ("auto-compaction-retention: long", 3),
        ("experimental-watch-progress-notify-interval: soon", 3),
        ("log-format: xml", 3),
        ("proxy: 'on'", 3),
    ] {
        let text = format!("# comment\ndata-dir: {}/data\n{mistake}\n", directory.path().display());
        std::fs::write(&file, text).unwrap();
        let output = run(&["as", "etcd", "--config-file", file.to_str().unwrap()]);
        assert_eq!(output.code, Some(2), "{mistake}: {output:?}");
        assert!(output.stderr.contains(&format!("line {line}")), "{mistake}: {output:?}");
    }
}
