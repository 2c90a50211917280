//! Builds and runs programs for 64-bit ARM on another processor, with Debian's cross compiler and QEMU.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;

use crate::commands::{cargo, command, output, root, target};

pub(crate) const TARGET: &str = "aarch64-unknown-linux-gnu";
pub(crate) const STRIP: &str = "aarch64-linux-gnu-strip";
/// Debian installs the C libraries for ARM below this folder.
pub(crate) const SYSTEM_ROOT: &str = "/usr/aarch64-linux-gnu";

const COMPILER: &str = "aarch64-linux-gnu-gcc";
const EMULATOR: &str = "qemu-aarch64";
const LINKER_VARIABLE: &str = "CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER";
const RUNNER_VARIABLE: &str = "CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER";

/// Fails if a tool is missing. Some are first used after the build, which takes many minutes.
pub(crate) fn check_tools() -> anyhow::Result<()> {
    let hint = "run: apt install gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user";
    for tool in [COMPILER, STRIP, EMULATOR] {
        let version = output(Command::new(tool).arg("--version"));
        ensure!(version.is_ok(), "{tool} is not installed; {hint}");
    }
    // The package of the compiler only recommends the C library.
    let library = Path::new(SYSTEM_ROOT).join("lib/libc.so");
    ensure!(library.exists(), "{} is not installed; {hint}", library.display());
    Ok(())
}

fn check_standard_library() -> anyhow::Result<()> {
    let folder = output(command("rustc").args(["--print=target-libdir", "--target", TARGET]))?;
    // After `rustup target remove`, an empty folder can remain.
    let has_files = fs::read_dir(folder.trim()).is_ok_and(|mut files| files.next().is_some());
    ensure!(has_files, "Rust has no standard library for ARM; run: rustup target add {TARGET}");
    Ok(())
}

/// Builds `remex` with full optimization, and returns the path of the program.
pub(crate) fn build_release() -> anyhow::Result<PathBuf> {
    run_cargo("the program for ARM", &["build", "--release", "--package=remex-cli"])?;
    Ok(target().join(TARGET).join("release/remex"))
}

/// Runs the first tier of the tests of all crates in `crates/core`.
pub(crate) fn test_core() -> anyhow::Result<()> {
    let mut packages = Vec::new();
    for folder in fs::read_dir(root().join("crates/core"))? {
        packages.push(format!("--package={}", folder?.file_name().display()));
    }
    let mut arguments = vec!["test", "--no-fail-fast", "--quiet"];
    arguments.extend(packages.iter().map(String::as_str));
    run_cargo("tests of the core on ARM", &arguments)
}

/// Returns a command that runs a program for ARM. It names the emulator, so the kernel needs no `binfmt_misc`.
pub(crate) fn emulate(program: &Path) -> Command {
    let mut emulator = Command::new(EMULATOR);
    emulator.args(["-L", SYSTEM_ROOT]).arg(program);
    emulator
}

fn run_cargo(heading: &str, arguments: &[&str]) -> anyhow::Result<()> {
    check_standard_library()?;
    let folder = target().display().to_string();
    let runner = format!("{EMULATOR} -L {SYSTEM_ROOT}");
    let variables =
        [(LINKER_VARIABLE, COMPILER), (RUNNER_VARIABLE, &runner), ("CARGO_TARGET_DIR", &folder)];
    let arguments = [arguments, &["--locked", "--target", TARGET]].concat();
    cargo(heading, &arguments, &variables)
}
