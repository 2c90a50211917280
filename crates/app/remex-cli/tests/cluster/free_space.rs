//! Idle nodes free the space of unneeded values by themselves. The unit tests of the cleaner cover more causes, with a
//! clock that they advance.

use std::fs;

use remex_testkit::cluster::Node;
use remex_testkit::{random_text, wait};

use crate::cluster::{enable_value_files, expect_success, get, put, restart_all, run_on, start};

const VALUES: u64 = 24;
const VALUE_BYTES: u64 = 512 << 10;
const ALL_BYTES: u64 = VALUES * VALUE_BYTES;

fn value_file_bytes(node: &Node) -> u64 {
    let Ok(files) = fs::read_dir(node.data_directory().join("engine/values")) else { return 0 };
    // The node may delete a file in the meantime.
    files.flatten().filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
}

/// Writes to the keys under `cache/` in turn, and waits until most of the values are in value files.
fn fill(nodes: &[Node], keys: u64) {
    let mut random = fastrand::Rng::with_seed(1);
    for number in 0..VALUES {
        let value = random_text(&mut random, VALUE_BYTES.try_into().unwrap());
        put(&nodes[0], &format!("cache/{}", number % keys), &value);
    }
    for node in nodes {
        wait::until("values on the disk", || value_file_bytes(node) > ALL_BYTES / 2);
    }
}

fn wait_for_free_space(nodes: &[Node]) {
    for node in nodes {
        wait::until("free space", || value_file_bytes(node) < ALL_BYTES / 8);
        assert_eq!(get(node, "color"), "blue");
    }
}

#[test]
#[ignore = "slow"]
fn idle_nodes_free_deleted_values_when_their_history_expires() {
    let cluster = start(3);
    let first = &cluster.nodes()[0];
    enable_value_files(first);
    expect_success(run_on(first, &["settings", "history-age", "3s"]));
    put(first, "color", "blue");
    fill(cluster.nodes(), VALUES);
    expect_success(run_on(first, &["del", "--prefix", "cache/", "--yes"]));
    wait_for_free_space(cluster.nodes());
}

#[test]
#[ignore = "slow"]
fn idle_nodes_free_erased_values_although_they_are_killed() {
    let mut cluster = start(3);
    let first = &cluster.nodes()[0];
    enable_value_files(first);
    put(first, "color", "blue");
    fill(cluster.nodes(), 1);
    expect_success(run_on(first, &["forget", "cache/0", "--yes"]));
    restart_all(&mut cluster);
    wait_for_free_space(cluster.nodes());
}
