//! Power failures during and after commands that change files. A power failure removes all data and file names that the
//! command has not synced.

use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};

use remex_testkit::cluster::{Cluster, new_command};
use remex_testkit::shim::{Calls, Fault, Plan, Shim, SyncedFiles, Trace};

use crate::fault_injection::run::{
    Context, SMALL_LIMITS, copy, load, prepare, verify_present, writers,
};
use crate::fault_injection::settings::{binary, print, spread};
use crate::fault_injection::writer::Writer;

/// Runs a command that changes files in a directory, and then removes all unsynced changes.
fn run_and_cut_power(
    shim: &Shim,
    directory: &Path,
    arguments: &[&str],
    variables: Vec<(String, String)>,
) -> Output {
    let synced = SyncedFiles::new(directory);
    let mut command = new_command(binary());
    command.args(arguments).envs(variables).envs(synced.variables(shim)).stdin(Stdio::null());
    let output = command.output().unwrap();
    synced.cut_power();
    output
}

/// Starts the node and checks its data. Then kills it.
fn start_and_verify(cluster: &mut Cluster, writers: &mut [Writer]) {
    let node = cluster.node(0);
    node.start().unwrap();
    node.wait_ready().unwrap();
    verify_present(node, writers);
    node.kill().unwrap();
}

#[test]
fn saved_and_restored_snapshots_survive_power_failure() {
    let shim = Shim::build();
    let (mut cluster, mut writers) = (prepare(1), writers());
    let backups = cluster.directory().join("backups");
    fs::create_dir(&backups).unwrap();
    let snapshot = backups.join("a.snapshot").display().to_string();
    let node = cluster.node(0);
    let data_directory = node.data_directory().to_owned();
    node.start().unwrap();
    node.wait_ready().unwrap();
    load(node, &mut writers, 30);
    let endpoint = format!("http://{}", node.address());
    let save = ["snapshot", "save", &snapshot, "--endpoint", &endpoint];
    let saved = run_and_cut_power(&shim, &backups, &save, Vec::new());
    assert!(saved.status.success(), "{saved:?}");
    node.kill().unwrap();

    fs::remove_dir_all(&data_directory).unwrap();
    let data = data_directory.display().to_string();
    let restore = ["snapshot", "restore", &snapshot, "--data-dir", &data, "--name", "n1"];
    let restored = run_and_cut_power(&shim, &data_directory, &restore, Vec::new());
    assert!(restored.status.success(), "{restored:?}");
    start_and_verify(&mut cluster, &mut writers);
}

#[test]
fn certificates_survive_power_failure() {
    let shim = Shim::build();
    let cluster = prepare(1);
    let directory = cluster.directory().join("certs");
    let init = ["cert", "init", &directory.display().to_string()];
    let created = run_and_cut_power(&shim, &directory, &init, Vec::new());
    assert!(created.status.success(), "{created:?}");
    for name in ["ca.crt", "ca.key"] {
        let text = fs::read_to_string(directory.join(name)).unwrap();
        assert!(text.contains("-----END"), "{name} is incomplete");
    }
}

#[test]
fn recovery_can_be_repeated_after_an_early_or_a_late_power_failure() {
    cut_power_during_recovery(2);
}

#[test]
#[ignore = "slow"]
fn recovery_can_be_repeated_after_power_failure() {
    cut_power_during_recovery(usize::MAX);
}

/// Lets the power fail at up to `wanted` different syncs.
fn cut_power_during_recovery(wanted: usize) {
    let shim = Shim::build();
    let (mut cluster, mut writers) = (prepare(1), writers());
    let node = cluster.node(0);
    let data = node.data_directory().display().to_string();
    // With separate directories, a sync of one directory does not replace a missing sync of another one.
    let folders = [data.clone(), format!("{data}-fast"), format!("{data}-big")];
    let separate = [format!("--log-dir={}", folders[1]), format!("--engine-dir={}", folders[2])];
    node.set_flags(&[&SMALL_LIMITS.map(str::to_owned)[..], &separate].concat());
    node.start().unwrap();
    node.wait_ready().unwrap();
    load(node, &mut writers, 30);
    node.kill().unwrap();
    let backup = |folder: &str| Path::new(folder).with_extension("backup");
    folders.iter().for_each(|folder| copy(Path::new(folder), &backup(folder)));

    // Recovers the node. If `fault` is set, the power fails at this sync, and a second recovery follows.
    let trace = cluster.directory().join("trace");
    let mut recover = |fault: Option<usize>| {
        let plan = Plan {
            only: "",
            calls: Calls::Syncs,
            fault: fault.map(|point| (Fault::PowerFailure, point, 1)),
        };
        let variables = shim.variables(Path::new(&data), &trace, plan);
        let arguments = ["cluster", "recover", "--data-dir", &data, "--yes", "--force"];
        let output = run_and_cut_power(&shim, Path::new(&data), &arguments, variables);
        assert_eq!(output.status.success(), fault.is_none(), "{output:?}");
        if fault.is_some() {
            let output = new_command(binary()).args(arguments).output().unwrap();
            assert!(output.status.success(), "{output:?}");
        }
        start_and_verify(&mut cluster, &mut writers);
        for folder in &folders {
            fs::remove_dir_all(folder).unwrap();
            copy(&backup(folder), Path::new(folder));
        }
    };
    recover(None);
    // Only a sync changes what a power failure leaves, so the power fails before each sync. Log and engine are new, and the
    // recovery does not use them before they are complete.
    let counted = Trace::read(&trace);
    let is_tested = |path: &str| !path.contains("/log/") && !path.contains("/engine");
    let points: Vec<usize> = (1..)
        .zip(counted.paths())
        .filter(|(_, path)| is_tested(path))
        .map(|(point, _)| point)
        .collect();
    assert!(points.len() > 8, "too few syncs for a useful test: {points:?}");
    let sample = spread(points.len(), wanted);
    for position in &sample {
        let point = points[position - 1];
        let context = Context(format!("power failure at sync {point} of the recovery"));
        recover(Some(point));
        drop(context);
    }
    print(&format!("{} power failures during a recovery", sample.len()));
}
