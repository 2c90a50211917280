//! The settings `value-format` and `value-schema` hold for every way to write.

use std::thread;

use remex_testkit::cluster::Cluster;

use crate::cluster::edit_and_run::shell;
use crate::cluster::{get, put, restart_all, start};

const SET_SCHEMA: &str =
    r#"remex settings value-schema '{"properties":{"n":{"maximum":5}}}' --prefix p/"#;
const MISMATCH: &str = "at /n: must be <=5";

/// Runs a script that must end with this code, and returns its standard error.
fn exits(cluster: &Cluster, code: i32, script: &str) -> String {
    let output = shell(cluster, script);
    assert_eq!(output.status.code(), Some(code), "{script}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn every_write_and_its_dry_run_is_refused() {
    let mut cluster = start(1);
    for (key, value) in [("p/a", r#"{"n":9}"#), ("p/a", r#"{"n":5}"#), ("bad", r#"{"n":9}"#)] {
        put(&cluster.nodes()[0], key, value);
    }
    exits(&cluster, 0, SET_SCHEMA);
    // The bad file is in the second batch of the import.
    exits(
        &cluster,
        0,
        "remex settings max-batch-ops 2; mkdir files; cd files; printf {} | tee a b c; echo 'n: 9' > d.yaml",
    );
    restart_all(&mut cluster);
    for command in [
        r#"put p/a '{"n":9}'"#,
        r#"patch p/a '{"n":9}'"#,
        "cp bad p/b",
        "mv bad p/b",
        "revert p/a --to 2",
        "import files --prefix p/",
    ] {
        // An import has the code 2 for all invalid input.
        let code = if command.starts_with("import") { 2 } else { 1 };
        for option in ["--yes", "--dry-run"] {
            let error = exits(&cluster, code, &format!("remex {command} {option}"));
            assert!(error.contains(MISMATCH), "{command} {option}: {error}");
        }
    }
    assert!(exits(&cluster, 1, "remex incr p/a --path /n").contains(MISMATCH));
    let node = &cluster.nodes()[0];
    for (path, body) in [
        ("/v1/batch", r#"[{"put":{"key":"p/a","value":{"n":9}}}]"#),
        ("/v1/txn", r#"{"then":[{"put":{"key":"p/a","value":{"n":9}}}]}"#),
        ("/v3/kv/put", r#"{"key":"cC9h","value":"eyJuIjo5fQ=="}"#),
        ("/v3/kv/txn", r#"{"success":[{"request_put":{"key":"cC9h","value":"eyJuIjo5fQ=="}}]}"#),
    ] {
        let reply = node.client().request("POST", path, &[], body.as_bytes()).unwrap();
        assert!(reply.status == 400 && reply.text().contains("at /n"), "{path}: {}", reply.text());
    }
    assert_eq!(get(node, "p/a"), r#"{"n":5}"#);
}

#[test]
fn new_rule_lists_all_violations_and_spares_locks_and_longer_prefixes() {
    let cluster = start(1);
    exits(
        &cluster,
        0,
        "mkdir files; for n in $(seq 1100); do printf x > files/$n; done; remex import files --prefix p/ --yes",
    );
    exits(&cluster, 0, "remex settings value-format any --prefix p/1100");
    for option in ["--dry-run", ""] {
        put(&cluster.nodes()[0], "p/1", "x");
        let list =
            exits(&cluster, 0, &format!("remex settings value-format json --prefix p/ {option}"));
        assert_eq!(list.matches("line 1, column 1").count(), 1099, "{list}");
    }
    exits(&cluster, 1, "remex put p/1 x");
    exits(
        &cluster,
        0,
        "remex put p/1100 x && remex put q x && remex del p/1 && remex lock p/lock -- true",
    );
    let typo = format!(r#"remex settings value-schema '{{"minimun":1{:2000}}}' --prefix n/"#, "");
    assert!(exits(&cluster, 0, &typo).contains("`minimun` is no keyword"));
    exits(
        &cluster,
        0,
        "remex settings -o json | grep '2013 bytes' && remex settings value-schema --prefix n/ | grep minimun",
    );
    exits(&cluster, 2, "remex settings value-format xml");
    exits(&cluster, 2, "remex settings value-schema '{'");
    exits(&cluster, 0, "remex settings value-format --prefix p/ --unset && remex put p/1 x");
}

#[test]
fn removal_of_an_absent_rule_keeps_the_cluster_version() {
    let cluster = start(1);
    for arguments in ["value-format", "value-schema --prefix p/", "preferred-leaders"] {
        exits(&cluster, 0, &format!("remex settings {arguments} --unset"));
    }
    let text = cluster.nodes()[0].get("/v1/cluster").unwrap().text();
    let status: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert!(status["cluster_version"].as_u64().unwrap() < 9, "{status}");
}

#[test]
fn retry_of_a_write_from_before_the_rule_gets_its_result() {
    let cluster = start(1);
    let send = |key| {
        let headers = [("Idempotency-Key", key)];
        cluster.nodes()[0]
            .client()
            .request("PUT", "/v1/kv/p/a", &headers, br#"{"n":9}"#)
            .unwrap()
            .status
    };
    assert_eq!(send("first"), 201);
    exits(&cluster, 0, SET_SCHEMA);
    assert_eq!([send("first"), send("second")], [201, 400]);
}

#[test]
fn bad_patch_does_not_fail_the_patches_after_it() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, "p/a", "{}");
    exits(&cluster, 0, SET_SCHEMA);
    let headers = [("Content-Type", "application/merge-patch+json")];
    thread::scope(|scope| {
        for (patch, status) in [(r#"{"n":9}"#, 400), (r#"{"m":1}"#, 200)].repeat(3) {
            let mut client = node.client();
            scope.spawn(move || {
                for _ in 0..20 {
                    assert_eq!(
                        client
                            .request("PATCH", "/v1/kv/p/a", &headers, patch.as_bytes())
                            .unwrap()
                            .status,
                        status
                    );
                }
            });
        }
    });
}
