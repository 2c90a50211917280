//! Command `cargo xtask fuzz`: builds `dev/remex-fuzz` with libFuzzer, which needs a C++ compiler, and runs its targets.

use std::fs;
use std::path::{self, Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail, ensure};

use crate::commands::{self, cargo, print_heading, root};

const PACKAGE: &str = "dev/remex-fuzz";

/// The default time for each target.
pub(crate) const SECONDS: &str = "600";

/// An input that takes longer counts as a hang. The program limits its memory itself.
const INPUT_SECONDS_MAX: u32 = 10;

const INPUT_BYTES_MAX: u32 = 64 * 1024;

/// Fuzzes the named targets, or else all. With `--replay`, runs one saved input instead.
///
/// # Errors
/// Fails if an argument is invalid, or an input causes a panic or exceeds a limit. The later targets still run.
pub fn run(arguments: &[&str]) -> anyhow::Result<()> {
    match arguments {
        ["--replay", name, file] => {
            let status = command(&build()?, name).arg(path::absolute(file)?).status()?;
            ensure!(status.success(), "{file} still fails");
            Ok(())
        }
        ["--seconds", seconds, names @ ..] | [names @ .., "--seconds", seconds] => {
            fuzz_all(names, seconds)
        }
        names => fuzz_all(names, SECONDS),
    }
}

fn fuzz_all(chosen: &[&str], seconds: &str) -> anyhow::Result<()> {
    // libFuzzer would run forever with any other text.
    ensure!(
        matches!(seconds.parse::<i32>(), Ok(1..)),
        "--seconds needs a positive number, not {seconds}"
    );
    let mut names = list_targets()?;
    if let Some(unknown) = chosen.iter().find(|it| !names.iter().any(|name| name == *it)) {
        bail!("unknown target {unknown}; the targets are {}", names.join(", "));
    }
    names.retain(|name| chosen.is_empty() || chosen.contains(&name.as_str()));
    let program = build()?;
    let mut failures = Vec::new();
    for name in names {
        if let Err(error) = fuzz(&program, &name, seconds) {
            failures.push(format!("{name}: {error:#}"));
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

fn list_targets() -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for file in fs::read_dir(root().join(PACKAGE).join("src/targets"))? {
        names.extend(file?.file_name().to_string_lossy().strip_suffix(".rs").map(str::to_owned));
    }
    names.retain(|name| name != "mod");
    names.sort();
    Ok(names)
}

fn build() -> anyhow::Result<PathBuf> {
    let build =
        ["build", "--locked", "--profile=fuzz", "--package=remex-fuzz", "--features=libfuzzer"];
    let wrapper = root().join(PACKAGE).join("instrument").display().to_string();
    let target = commands::target().display().to_string();
    let variables = [("RUSTC_WORKSPACE_WRAPPER", &*wrapper), ("CARGO_TARGET_DIR", &*target)];
    cargo("the fuzzer", &build, &variables)?;
    Ok(commands::target().join("fuzz/remex-fuzz"))
}

fn fuzz(program: &Path, name: &str, seconds: &str) -> anyhow::Result<()> {
    print_heading(name)?;
    // The corpus stays, so that each run continues the previous one.
    let corpus = program.with_file_name("corpus").join(name);
    let failures = program.with_file_name("failures").join(name);
    fs::create_dir_all(&corpus)?;
    fs::create_dir_all(&failures)?;
    // Some targets write files for each input, which is faster in memory.
    let temporary = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?;
    let status = command(program, name)
        .env("TMPDIR", temporary.path())
        .arg(format!("--seeds={}", corpus.display()))
        .arg(format!("-dict={PACKAGE}/numbers.dict"))
        .arg(format!("-max_total_time={seconds}"))
        .arg(format!("-max_len={INPUT_BYTES_MAX}"))
        // By default, the inputs grow so slowly that a run never reaches the limits for depth.
        .arg("-len_control=0")
        .arg(format!("-artifact_prefix={}/", failures.display()))
        .arg(&corpus)
        .status()
        .context("starting the fuzzer")?;
    ensure!(
        status.success(),
        "{status}; to repeat it with a file from {}: cargo xtask fuzz --replay {name} FILE",
        failures.display()
    );
    Ok(())
}

fn command(program: &Path, name: &str) -> Command {
    let mut command = commands::command(&program.to_string_lossy());
    command.args([format!("--target={name}"), format!("-timeout={INPUT_SECONDS_MAX}")]);
    command
}
