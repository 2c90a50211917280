//! Command `cargo xtask nightly`: the checks that are too slow for `.ci/run`, or whose result changes without a commit.
//!
//! It needs root, a C++ compiler and the programs that `.ci/install-tools` installs.

use std::process::Command;
use std::time::{Instant, SystemTime};

use anyhow::{bail, ensure};

use crate::commands::{self, cargo, output, print, print_heading, root, run};
use crate::long_tests::{FUZZER_OPERATIONS, acceptance, crash, test, test_in, upgrade};
use crate::{arm, dist, fuzz};

/// The commits of the releases before the last one. `.ci/run` upgrades from the last one.
const EARLIER_RELEASES: [&str; 5] = ["e368541c", "8e65259d", "172ec683", "a592fc25", "3974b372"];

/// How often the steps repeat their work.
struct Amounts {
    seeds: u64,
    crash_options: &'static [&'static str],
    /// Duration of the overwrites.
    minutes: &'static str,
    /// Requests that Remex and etcd must answer in the same way.
    operations: &'static str,
    frame_seeds: &'static str,
    /// Clusters whose nodes are killed and paused under clients of etcd's API.
    etcd_fault_runs: &'static str,
    /// The time for each fuzz target.
    fuzz_seconds: &'static str,
}

const FULL: Amounts = Amounts {
    seeds: 50_000,
    crash_options: &["--points", "all", "--power-cuts", "100"],
    minutes: "10",
    operations: FUZZER_OPERATIONS,
    frame_seeds: "200",
    etcd_fault_runs: "60",
    fuzz_seconds: fuzz::SECONDS,
};

const SHORT: Amounts = Amounts {
    seeds: 200,
    crash_options: &["--power-cuts", "3"],
    minutes: "1",
    operations: "2000",
    frame_seeds: "10",
    etcd_fault_runs: "2",
    fuzz_seconds: "10",
};

type Step = fn(&Amounts) -> anyhow::Result<()>;

/// Add a new step to `.github/workflows/nightly.yaml` too.
const STEPS: &[(&str, Step)] = &[
    ("deny", |_| cargo("dependencies", &["deny", "--workspace", "--locked", "check"], &[])),
    ("builds", |_| run(&root().join(".ci/test-builds").display().to_string(), &[], &[])),
    ("simulator", simulate),
    ("crash", |it| crash(it.crash_options)),
    ("overwrites", |it| {
        crash(&["overwrites::", "--minutes", it.minutes, "--binary", &release_program()?])
    }),
    ("etcd-faults", |it| {
        let seed = first_seed()?;
        let variables = [("REMEX_FAULTS_SEED", &*seed), ("REMEX_FAULTS_RUNS", it.etcd_fault_runs)];
        test("etcd's API under faults", &["etcd_faults::", "--include-ignored"], &variables)
    }),
    ("robustness", |it| {
        acceptance(&["robustness", "--seed", &first_seed()?, "--runs", it.etcd_fault_runs])
    }),
    ("acceptance", |it| {
        acceptance(&["--timed", "--seed", &first_seed()?, "--operations", it.operations])
    }),
    ("kubelet", |_| acceptance(&["kubelet", "--timed"])),
    ("kubelet-undo", |_| acceptance(&["kubelet-undo", "--timed"])),
    ("frames", |it| {
        test(
            "false frames",
            &["false_frames::", "--include-ignored"],
            &[("REMEX_FUZZ_SEEDS", it.frame_seeds)],
        )
    }),
    ("fuzz", |it| fuzz::run(&["--seconds", it.fuzz_seconds])),
    ("manifests", |_| commands::rehearse(&["manifests", "--binary", &release_program()?])),
    ("upgrade", |_| EARLIER_RELEASES.into_iter().try_for_each(upgrade)),
    ("without-s3", |_| {
        test_in(
            &["--no-default-features", "--test=main"],
            "without S3",
            &["backups::", "--include-ignored"],
            &[],
        )
    }),
    ("arm", |_| test_arm()),
];

/// Runs the named steps, or else all. They take hours, unless `--short` reduces their repetitions.
///
/// # Errors
/// Fails if an argument is unknown or a step fails. The later steps still run.
pub fn run_steps(arguments: &[&str]) -> anyhow::Result<()> {
    let amounts = if arguments.contains(&"--short") { SHORT } else { FULL };
    let chosen: Vec<&str> = arguments.iter().copied().filter(|it| *it != "--short").collect();
    let names: Vec<&str> = STEPS.iter().map(|(name, _)| *name).collect();
    if let Some(unknown) = chosen.iter().find(|name| !names.contains(name)) {
        bail!("unknown step {unknown}; the steps are {}", names.join(", "));
    }
    let (mut summary, mut failed) = (Vec::new(), Vec::new());
    for (name, step) in STEPS.iter().filter(|(it, _)| chosen.is_empty() || chosen.contains(it)) {
        let start = Instant::now();
        let result = step(&amounts).inspect_err(|_| failed.push(*name));
        let result = result.map_or_else(|error| format!("FAILED: {error:#}"), |()| "ok".to_owned());
        summary.push(format!("{name:<12} {:>6} s  {result}", start.elapsed().as_secs()));
    }
    print_heading("summary")?;
    print(&summary.join("\n"))?;
    ensure!(
        failed.is_empty(),
        "to repeat the failed steps: cargo xtask nightly {}",
        failed.join(" ")
    );
    Ok(())
}

fn simulate(amounts: &Amounts) -> anyhow::Result<()> {
    commands::sim(&[
        "--first",
        &first_seed()?,
        "--seeds",
        &amounts.seeds.to_string(),
        "--keep-going",
    ])
}

fn test_arm() -> anyhow::Result<()> {
    ensure!(cfg!(target_arch = "x86_64"), "this step needs x86-64, on which it emulates ARM");
    arm::check_tools()?;
    let core = arm::test_core();
    let cluster = test_arm_package();
    core.and(cluster)
}

/// Builds the packages for ARM, and runs the program of the archive in a cluster of both processors.
fn test_arm_package() -> anyhow::Result<()> {
    let scratch = tempfile::tempdir()?;
    let folder = scratch.path().display().to_string();
    dist::run(&["--target", arm::TARGET, "--output", &folder])?;
    let unpack = "tar --extract --strip-components=1 --file remex-*.tar.gz";
    output(Command::new("sh").args(["-c", unpack]).current_dir(&folder))?;
    acceptance(&["arm", "--arm-program", &format!("{folder}/bin/remex")])
}

/// Each day has seeds that have never run.
fn first_seed() -> anyhow::Result<String> {
    let day = SystemTime::UNIX_EPOCH.elapsed()?.as_secs() / (24 * 60 * 60);
    Ok((day * FULL.seeds).to_string())
}

fn release_program() -> anyhow::Result<String> {
    Ok(commands::build_release()?.display().to_string())
}
