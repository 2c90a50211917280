//! Other users of the machine cannot read what Remex writes, whatever the umask is.

use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;

use remex_testkit::cluster::{Node, TEST_TIMEOUT, new_command};

use super::{binary, defragment, enable_value_files, expect_success, get, prepare, put};

const CLOSED: &str = "closed the data directory to other users";
const EXPOSED: &str = "all users of this machine can read";

/// Runs a script without a umask. `$0` is the program `remex`.
fn run_script(folder: &Path, script: &str) -> String {
    let mut shell = new_command("sh");
    shell.args(["-ec", &format!("umask 0; {script}")]).arg(binary()).current_dir(folder);
    expect_success(shell.output().unwrap().into())
}

/// Checks that a file, or a folder with all its content, has the modes of etcd.
pub(crate) fn assert_private(path: &Path) {
    let found = path.metadata().unwrap();
    let mode = found.permissions().mode() & 0o777;
    assert_eq!(mode, if found.is_dir() { 0o700 } else { 0o600 }, "{path:?} has {mode:o}");
    if found.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| assert_private(&entry.unwrap().path()));
    }
}

fn stop(node: &mut Node) {
    node.terminate().unwrap();
    assert!(node.wait_exit(TEST_TIMEOUT).unwrap().success());
}

fn count_lines(node: &Node, text: &str) -> usize {
    node.logs().stderr().unwrap().matches(text).count()
}

#[test]
fn data_and_its_copies_are_private_and_a_start_closes_an_open_directory_once() {
    let mut cluster = prepare(1);
    let folder = cluster.directory().to_owned();
    let node = cluster.node(0);
    let data = node.data_directory().to_owned();
    let log_dir = folder.join("wal");
    node.set_flags(&[format!("--log-dir={}", log_dir.display())]);
    node.start_after("umask 0").unwrap();
    node.wait_ready().unwrap();
    enable_value_files(node);
    put(node, "app/db/password", &"secret".repeat(1000));
    defragment(node);
    let copies = format!(
        r#"export REMEX_ENDPOINTS={}
        "$0" snapshot save saved
        "$0" snapshot restore saved --data-dir restored
        "$0" snapshot convert saved --to etcd converted
        "$0" import --from etcd-snapshot converted --data-dir imported
        "$0" export app/ --dir exported"#,
        node.address()
    );
    run_script(&folder, &copies);
    stop(node);
    for name in ["saved", "restored", "converted", "imported", "exported"] {
        assert_private(&folder.join(name));
    }
    for path in [&data, &data.join("engine/values"), &log_dir, &data.with_extension("backups")] {
        assert_private(path);
    }
    assert_eq!(count_lines(node, CLOSED), 0);

    run_script(&data, "mkdir set-aside; cp -R engine set-aside; chmod -R go+rX .");
    run_script(&log_dir, "chmod -R go+rX .");
    for _ in 0..2 {
        node.start_after("umask 0").unwrap();
        node.wait_ready().unwrap();
        stop(node);
        assert_private(&data);
        assert_private(&log_dir);
        assert_eq!(count_lines(node, CLOSED), 1);
    }
}

#[test]
#[ignore = "needs root and setpriv"]
fn volume_with_fs_group_works_for_changing_users() {
    let mut cluster = prepare(1);
    let program = cluster.directory().join("program");
    // Other users may have no access to the folder of the build.
    run_script(cluster.directory(), r#"cp "$0" program; chmod 755 . program"#);
    let node = cluster.node(0);
    node.set_binary(&program);
    let volume = node.data_directory().to_owned();
    fs::create_dir_all(&volume).unwrap();
    chown(&volume, Some(0), Some(2000)).unwrap();
    let start_pod = |node: &mut Node, user: u32| {
        // The kubelet makes these changes before it starts a pod.
        run_script(&volume, "chmod -R g+rwX .; chmod 2775 .");
        let ids = format!("--reuid={user} --regid={user} --groups=2000");
        node.start_after(&format!(r#"exec setpriv {ids} "$0" "$@""#)).unwrap();
        node.wait_ready().unwrap();
    };
    start_pod(node, 1001);
    put(node, "a", "1");
    stop(node);
    assert_private(&volume.join("log"));

    start_pod(node, 1002);
    put(node, "b", "2");
    assert_eq!(get(node, "a"), "1");
    stop(node);
    assert_eq!(count_lines(node, EXPOSED), 0);

    run_script(&volume, "chmod -R o+rX .");
    start_pod(node, 1003);
    assert_eq!(count_lines(node, EXPOSED), 1);
}
