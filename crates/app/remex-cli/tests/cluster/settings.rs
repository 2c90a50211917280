//! Settings of the cluster are equal on all nodes, whatever options the nodes have.

use std::thread;
use std::time::Duration;

use remex_testkit::cluster::{Cluster, Node};
use remex_testkit::wait;

use crate::cluster::{
    expect_success, prepare, put, restart_all, run_on, start, start_small, wait_for_settings,
};

fn settings(node: &Node, arguments: &str) {
    let arguments: Vec<&str> = ["settings"].into_iter().chain(arguments.split(' ')).collect();
    expect_success(run_on(node, &arguments));
}

fn assert_value_limit(cluster: &Cluster, bytes: usize) {
    for node in cluster.nodes() {
        // After this write, the node has applied all earlier changes of the settings.
        put(node, "a", "1");
        let status = |bytes| {
            node.client().request("PUT", "/v1/kv/a", &[], &vec![b'v'; bytes]).unwrap().status
        };
        assert_eq!([status(bytes), status(bytes + 1)], [200, 413], "{}", node.name());
    }
}

#[test]
fn limit_is_equal_on_nodes_with_different_options() {
    let mut cluster = prepare(3);
    for (number, node) in (1..).zip(cluster.nodes_mut()) {
        node.set_variables(vec![("REMEX_MAX_VALUE_BYTES".to_owned(), format!("{number}00"))]);
    }
    restart_all(&mut cluster);
    // An early change of one setting must not prevent the first values of the others.
    settings(&cluster.nodes()[0], "history-age 1h");
    wait_for_settings(&cluster.nodes()[0]);
    let first = cluster.nodes()[0].get("/v1/settings/max-value-bytes").unwrap().json().unwrap();
    assert_value_limit(&cluster, first["value"].as_u64().unwrap().try_into().unwrap());

    settings(&cluster.nodes()[1], "max-value-bytes 20KiB");
    assert_value_limit(&cluster, 20 * 1024);
    restart_all(&mut cluster);
    assert_value_limit(&cluster, 20 * 1024);
    settings(&cluster.nodes()[2], "max-value-bytes --unset");
    assert_value_limit(&cluster, 1536 * 1024);
}

#[test]
fn retention_applies_to_prefix_or_to_store() {
    // Each case has its own node, and mostly waits.
    thread::scope(|scope| {
        for limit in ["history-revisions 2", "history-age 1s", "history-bytes 1KiB"] {
            scope.spawn(move || check_retention(limit));
        }
    });
}

fn check_retention(limit: &str) {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    settings(node, &format!("{limit} --prefix log/"));
    let status = |key: &str| {
        ["log/a", "other"].iter().for_each(|key| put(node, key, &"v".repeat(1000)));
        node.get(&format!("/v1/kv/{key}?rev=3")).unwrap().status
    };
    // One write ages the history by only a small part of `history-age`, so the writes must be more frequent than the probes.
    let is_dropped = |key: &str| {
        for _ in 0..32 {
            if status(key) == 410 {
                return true;
            }
            thread::sleep(Duration::from_millis(10));
        }
        false
    };
    wait::until(&format!("effect of {limit} on the prefix"), || is_dropped("log/a"));
    assert_eq!(status("other"), 200, "{limit}");
    settings(node, limit);
    wait::until(&format!("effect of {limit} on the store"), || is_dropped("other"));
}

#[test]
fn value_larger_than_log_segment_survives_restart() {
    let (mut cluster, value) = (start_small(1), "v".repeat(1_500_000));
    settings(&cluster.nodes()[0], "max-value-bytes 1500KiB");
    put(&cluster.nodes()[0], "large", &value);
    cluster.node(0).kill().unwrap();
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
    assert!(crate::cluster::get(&cluster.nodes()[0], "large") == value);
}

#[test]
fn existing_key_can_be_read_and_deleted_after_limit_is_lowered() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    put(node, "long", "1");
    settings(node, "max-key-chars 3");
    put(node, "a", "1");
    let status =
        |method| crate::cluster::send(&mut node.client(), method, "/v1/kv/long", &[]).status;
    assert_eq!(["PUT", "GET", "DELETE", "GET", "DELETE"].map(status), [400, 200, 200, 400, 400]);
}

#[test]
fn several_settings_change_together_or_not_at_all() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    let change = |body: &str| {
        node.client().request("PUT", "/v1/settings", &[], body.as_bytes()).unwrap().status
    };
    assert_eq!(change(r#"{"history-age":"2h","max-txn-ops":64}"#), 200);
    for invalid in [r#""unknown":1"#, r#""max-txn-ops":null"#, r#""max-key-chars":999999"#, ""] {
        assert_eq!(change(&format!(r#"{{"history-age":"3h",{invalid}}}"#)), 400, "{invalid}");
    }
    let all = node.get("/v1/settings").unwrap().json().unwrap();
    assert_eq!(all["settings"]["history-age"], "2h");
    assert_eq!(all["settings"]["max-txn-ops"], 64);
}

#[test]
fn invalid_name_or_value_is_usage_error() {
    let cluster = start(1);
    for arguments in [&["settings", "histor-age"][..], &["settings", "history-age", "24"]] {
        let output = run_on(&cluster.nodes()[0], arguments);
        assert_eq!(output.code, Some(2), "{output:?}");
    }
}
