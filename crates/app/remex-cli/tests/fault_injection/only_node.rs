//! The only node of a cluster has damaged files. It rebuilds them if nothing is lost, and otherwise names a salvage.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use remex_testkit::cluster::{
    Cluster, CommandOutput, Node, TEST_TIMEOUT, new_command, wait_for_log_line,
};
use remex_testkit::shim::{Calls, Fault, Plan, Shim};
use remex_testkit::wait;

use crate::cluster::{enable_value_files, wait_for_settings};
use crate::fault_injection::run::{Context, copy, run_work_with_faults};
use crate::fault_injection::settings::{binary, number, spread};
use crate::fault_injection::writer::revision;

fn prepare() -> Cluster {
    Cluster::prepare(&remex_testkit::cluster::Plan::new(binary(), 1, &[])).unwrap()
}

/// A node and the values that it has acknowledged.
struct Store {
    cluster: Cluster,
    data: PathBuf,
    values: BTreeMap<String, String>,
    random: fastrand::Rng,
}

impl Store {
    /// Starts a node with 60 keys, which fill several blocks.
    fn new() -> Self {
        let cluster = prepare();
        let data = cluster.nodes()[0].data_directory().to_owned();
        let mut store =
            Self { cluster, data, values: BTreeMap::new(), random: fastrand::Rng::with_seed(1) };
        store.start();
        wait_for_settings(store.node());
        store.put_all();
        store
    }

    fn node(&mut self) -> &mut Node {
        self.cluster.node(0)
    }

    fn start(&mut self) {
        self.node().set_variables(Vec::new());
        self.node().start().unwrap();
        self.node().wait_ready().unwrap();
    }

    fn stop(&mut self) {
        self.node().terminate().unwrap();
        assert!(self.node().wait_exit(TEST_TIMEOUT).unwrap().success());
    }

    /// Stops the node, and leaves it with a log that has none of its entries.
    fn stop_and_trim(&mut self) {
        self.stop();
        assert_eq!(self.recover(&["--force"]).code, Some(0));
        fs::remove_dir_all(self.data.join("set-aside")).unwrap();
    }

    fn put(&mut self, key: &str, bytes: usize) {
        let value: String = (0..bytes).map(|_| self.random.alphanumeric()).collect();
        let reply =
            self.node().client().request("PUT", &format!("/v1/kv/{key}"), &[], value.as_bytes());
        assert!(reply.unwrap().status < 300);
        self.values.insert(key.to_owned(), value);
    }

    fn put_all(&mut self) {
        (10..70).for_each(|number| self.put(&format!("k{number}"), 400));
    }

    /// Changes a byte of a stored value in all files of a folder. Returns the last file, with its new content.
    fn damage(&self, folder: &str, key: &str, mask: u8) -> (PathBuf, Vec<u8>) {
        let wanted = &self.values[key].as_bytes()[8..24];
        let mut damaged = None;
        for name in names(&self.data.join(folder)) {
            let path = Path::new(folder).join(name);
            let mut bytes = fs::read(self.data.join(&path)).unwrap();
            let Some(position) = bytes.windows(wanted.len()).position(|it| it == wanted) else {
                continue;
            };
            bytes[position] ^= mask;
            fs::write(self.data.join(&path), &bytes).unwrap();
            damaged = Some((path, bytes));
        }
        damaged.expect("a file has the value")
    }

    fn assert_kept(&self, (path, bytes): &(PathBuf, Vec<u8>)) {
        assert!(fs::read(self.data.join("set-aside").join(path)).unwrap() == *bytes);
    }

    /// Returns the absent keys. All others must have their last values.
    fn read_all(&self) -> Vec<&str> {
        let mut absent = Vec::new();
        for (key, value) in &self.values {
            let reply = wait::until("the end of the repair", || {
                self.cluster.nodes()[0]
                    .get(&format!("/v1/kv/{key}"))
                    .ok()
                    .filter(|it| it.status < 500)
            });
            match reply.status {
                404 => absent.push(key.as_str()),
                _ => assert_eq!(reply.text(), *value, "{key}"),
            }
        }
        absent
    }

    fn expect_rebuild(&mut self) {
        self.start();
        assert_eq!(self.read_all(), [""; 0]);
        wait_for_log_line(&[self.node()], &["rebuilt the data"]);
    }

    fn recover(&self, options: &[&str]) -> CommandOutput {
        let mut command = new_command(binary());
        command.args(["cluster", "recover", "--yes", "--data-dir"]).arg(&self.data).args(options);
        command.output().unwrap().into()
    }

    /// Expects a start to fail, follows its advice, and starts the node. Returns the report.
    fn expect_salvage(&mut self) -> String {
        self.node().start().unwrap();
        // A read finds the damage sooner than the check in the background.
        let status = wait::until("the exit", || {
            drop(self.node().get("/v1/kv/k40"));
            self.node().wait_exit(Duration::ZERO)
        });
        assert!(!status.success());
        let log = self.node().logs().stderr().unwrap();
        let advice = format!("cluster recover --salvage --data-dir {}", self.data.display());
        assert!(log.trim_end().ends_with(&advice), "{log}");
        let plain = self.recover(&["--dry-run"]);
        assert!(
            plain.stderr.contains("salvage") && !plain.stderr.contains("needs no"),
            "{plain:?}"
        );
        let salvage = self.recover(&["--salvage"]);
        assert_eq!(salvage.code, Some(0), "{salvage:?}");
        self.start();
        fs::read_to_string(self.data.join("set-aside/losses")).unwrap()
    }
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn engine_and_log_are_rebuilt_from_each_other() {
    for folder in ["engine/tables", "log"] {
        let mut store = Store::new();
        store.stop();
        let damaged = store.damage(folder, "k40", 0xff);
        store.expect_rebuild();
        store.assert_kept(&damaged);
        assert_eq!(revision(&mut store.node().client()), 61);
    }
}

#[test]
fn flipped_bits_in_the_only_copies_are_corrected() {
    let mut store = Store::new();
    enable_value_files(store.node());
    store.put("large", 5000);
    store.stop_and_trim();
    store.start();
    store.put("last", 100);
    store.node().kill().unwrap();
    for (folder, key) in [("engine/tables", "k40"), ("engine/values", "large"), ("log", "last")] {
        store.damage(folder, key, 4);
    }
    for name in ["identity", "places", "engine/current"] {
        let mut bytes = fs::read(store.data.join(name)).unwrap();
        bytes[12] ^= 4;
        fs::write(store.data.join(name), bytes).unwrap();
    }
    store.expect_rebuild();
}

#[test]
fn salvage_lists_the_keys_of_a_lost_block_and_serves_no_old_value() {
    let mut store = Store::new();
    store.stop_and_trim();
    store.start();
    store.put_all();
    let used = revision(&mut store.node().client());
    store.stop();
    store.damage("log", "k20", 0xff);
    let damaged = store.damage("engine/tables", "k40", 0xff);
    let report = store.expect_salvage();
    let absent = store.read_all();
    assert!(absent.contains(&"k40") && absent.len() < 15, "{absent:?}");
    assert!(absent.iter().all(|key| report.contains(&format!("LOST    key {key:?}"))), "{report}");
    store.assert_kept(&damaged);
    assert!(revision(&mut store.node().client()) > used);
}

#[test]
fn salvage_takes_the_keys_of_the_newest_table_from_the_log() {
    let mut store = Store::new();
    store.stop_and_trim();
    store.start();
    store.put("k40", 100);
    store.stop();
    store.damage("engine/tables", "k40", 0xff);
    assert!(!store.expect_salvage().contains("UNSURE"));
    assert_eq!(store.read_all(), [""; 0]);
}

#[test]
fn salvage_keeps_the_entries_after_a_lost_one() {
    let mut store = Store::new();
    store.node().kill().unwrap();
    store.damage("log", "k40", 0xff);
    fs::remove_file(store.data.join("identity")).unwrap();
    let report = store.expect_salvage();
    assert!(report.contains("log entries") && report.contains("\"k40\""), "{report}");
    assert_eq!(store.read_all(), ["k40"]);
}

#[test]
fn store_whose_users_may_be_lost_requires_a_login() {
    let mut store = Store::new();
    store.stop_and_trim();
    let (path, bytes) = store.damage("engine/tables", "k40", 0);
    fs::write(store.data.join(path), &bytes[..bytes.len() / 2]).unwrap();
    assert!(store.expect_salvage().contains("requires a login"));
    assert_eq!(store.node().get("/v1/kv/k10").unwrap().status, 401);
}

/// Kills a node, or cuts its power, at `wanted` of the calls of a start and a stop.
fn interrupt_start(wanted: usize, data: Option<&Path>, mut check: impl FnMut(Cluster)) {
    let shim = Shim::build();
    let run = |plan| {
        let mut cluster = prepare();
        data.inspect(|data| copy(data, cluster.nodes()[0].data_directory()));
        let calls = run_work_with_faults(&mut cluster, &shim, plan, |_| {}).trace.calls();
        cluster.node(0).set_variables(Vec::new());
        (cluster, calls)
    };
    for point in spread(run(Plan::COUNT).1, wanted) {
        for fault in [Fault::Half, Fault::PowerFailure] {
            let _context = Context(format!("{fault:?} at call {point}"));
            check(run(Plan { only: "", calls: Calls::All, fault: Some((fault, point, 1)) }).0);
        }
    }
}

fn interrupt_first_start(wanted: usize) {
    let finish = |mut cluster: Cluster| {
        let node = cluster.node(0);
        node.start().unwrap();
        node.wait_ready().unwrap();
        wait_for_settings(node);
        let names = names(node.data_directory());
        assert!(!names.contains(&"set-aside".to_owned()), "{names:?}");
        assert!(!node.logs().stderr().unwrap().contains("ERROR"));
        node.get("/v1/settings/max-value-bytes").unwrap().text().to_string()
    };
    let usual = finish(prepare());
    interrupt_start(wanted, None, |cluster| assert_eq!(finish(cluster), usual));
}

#[test]
fn first_start_that_is_interrupted_ends_like_any_other() {
    interrupt_first_start(2);
}

#[test]
#[ignore = "slow"]
fn first_start_can_be_interrupted_at_any_call() {
    interrupt_first_start(number("REMEX_RIG_POINTS", 40));
}

#[test]
#[ignore = "slow"]
fn rebuild_can_be_interrupted() {
    let mut store = Store::new();
    store.stop_and_trim();
    store.start();
    store.put("last", 100);
    store.node().kill().unwrap();
    store.damage("engine/tables", "k40", 4);
    store.damage("log", "last", 4);
    let damaged = tempfile::tempdir().unwrap();
    copy(&store.data, damaged.path());
    interrupt_start(number("REMEX_RIG_POINTS", 6), Some(damaged.path()), |cluster| {
        store.cluster = cluster;
        store.start();
        assert_eq!(store.read_all(), [""; 0]);
    });
}

#[test]
fn lack_of_resources_is_no_damage() {
    let mut store = Store::new();
    store.stop();
    let recover = |limit: &str, option: &str| {
        let script =
            format!(r#"ulimit {limit}; exec "$0" cluster recover --yes {option} --data-dir "$1""#);
        let output = new_command("sh")
            .args(["-c", &script])
            .arg(binary())
            .arg(&store.data)
            .output()
            .unwrap();
        assert!(!output.status.success(), "{limit}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let without_space = recover("-f 1", "--salvage");
    assert!(without_space.contains("ulimit -f"), "{without_space}");
    for files in 12..24 {
        let message = recover(&format!("-n {files}"), "");
        assert!(!message.contains("cannot salvage"), "{files}: {message}");
    }
    store.start();
    assert_eq!(store.read_all(), [""; 0]);
}
