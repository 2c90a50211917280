//! Compares the syncs and renames of commands with the expected ones.
//!
//! A later sync of the same directory often hides a missing sync from the tests with power failures. But the earlier sync
//! still decides in which order two changes reach the disk. These tests fail if any sync is removed or moved.
//!
//! `cargo golden -p remex-cli sync_order` rewrites `sync_order.txt`. Review the diff.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Stdio;

use remex_testkit::cluster::{Cluster, new_command};
use remex_testkit::shim::{Plan, Shim, Trace};
use remex_testkit::wait;

use crate::fault_injection::run::prepare;
use crate::fault_injection::settings::binary;
use crate::fault_injection::writer::BYTES_HEADERS;

/// Runs `remex`. Returns the arguments, followed by one line for each sync and rename below `root`.
fn record(shim: &Shim, cluster: &Cluster, root: &Path, arguments: &str) -> String {
    let trace = cluster.directory().join("trace");
    fs::remove_file(&trace).ok();
    let output = new_command(binary())
        .args(arguments.split(' ').map(|word| word.replace("ROOT", &root.display().to_string())))
        .env("REMEX_ENDPOINTS", cluster.nodes()[0].address().to_string())
        .envs(shim.variables(root, &trace, Plan::COUNT))
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let trace = Trace::read(&trace);
    let mut calls: Vec<String> = trace.syncs_and_renames().into_iter().map(normalize).collect();
    // Large files are synced in steps.
    calls.dedup_by(|a, b| a == b && a.starts_with("fdatasync"));
    format!("$ remex {arguments}\n{}\n\n", calls.join("\n"))
}

/// Replaces the random name of a temporary file, and adds the root directory.
fn normalize(call: &str) -> String {
    let call = call.replacen(' ', " ROOT", 1);
    match call.split_once("/.") {
        Some((before, _)) => format!("{before}/TEMPORARY"),
        None => call,
    }
}

#[test]
fn commands_sync_and_rename_in_expected_order() {
    let shim = Shim::build();
    let mut cluster = prepare(1);
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
    // The engine syncs a table in steps only if the table is larger than 1 MiB.
    let mut client = cluster.nodes()[0].client();
    for key in 0..100 {
        let value = [0; 16 * 1024].map(|_| fastrand::u8(..));
        let reply = client.request("PUT", &format!("/v1/kv/{key}"), BYTES_HEADERS, &value);
        assert_eq!(reply.unwrap().status, 201);
    }
    let root = cluster.directory().canonicalize().unwrap().join("root");
    fs::create_dir(&root).unwrap();
    let commands = [
        "cert init ROOT/new/certs --node n1",
        "snapshot save ROOT/a.snapshot",
        "snapshot restore ROOT/a.snapshot --data-dir ROOT/new/data --name n1",
        "cluster recover --data-dir ROOT/new/data --yes --force",
    ];
    let found = commands.map(|arguments| record(&shim, &cluster, &root, arguments)).concat();
    let found = format!("{}\n", found.trim_end());
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fault_injection/sync_order.txt");
    if std::env::var_os("REMEX_GOLDEN").is_some() {
        fs::write(&path, &found).unwrap();
    }
    assert!(found == fs::read_to_string(path).unwrap(), "the calls have changed:\n{found}");
}

#[test]
fn audit_file_is_synced_before_its_rotation() {
    let shim = Shim::build();
    let mut cluster = prepare(1);
    let root = cluster.directory().canonicalize().unwrap().join("root");
    fs::create_dir(&root).unwrap();
    let (audit, trace) = (root.join("audit"), root.with_extension("trace"));
    File::create(&audit).unwrap().write_all_at(b"\n", 64 << 20).unwrap();
    let node = cluster.node(0);
    node.set_flags(&[format!("--audit-file={}", audit.display())]);
    node.set_variables(shim.variables(&root, &trace, Plan::COUNT));
    node.start().unwrap();
    node.wait_ready().unwrap();
    record(&shim, &cluster, &cluster.directory().join("unused"), "settings history-revisions 1000");
    wait::until("the rotation of the audit file", || root.join("audit.1").exists());
    assert_eq!(Trace::read(&trace).syncs_and_renames(), ["fdatasync /audit", "rename /audit.1"]);
}
