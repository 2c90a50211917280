//! The commands of `cargo xtask`.

use std::env;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail, ensure};

use crate::tidy::{self, Tree};
use crate::{mutations, rehearse};

/// Golden tests rewrite their expected output if this environment variable is set.
pub const GOLDEN_VARIABLE: &str = "REMEX_GOLDEN";

/// With this option, the libraries have the features that the tests give them, so cargo does not compile them again.
const FEATURES_OF_TESTS: &str = "--features=tokio/test-util";

/// Returns the root directory of the repository.
///
/// # Panics
/// The function never panics, because the folder of this crate always has two parent folders.
pub fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(2).expect("xtask lies two folders below the root").to_owned()
}

/// Runs all checks that a change must pass before it is merged. Writes no files of the working
/// tree.
///
/// # Errors
/// Fails if a check fails. The remaining checks are skipped.
pub fn verify(with_tests: bool) -> anyhow::Result<()> {
    cargo("format", &["fmt", "--all", "--check"], &[])?;
    tidy()?;
    let clippy = ["clippy", "--workspace", "--all-targets", "--locked"];
    cargo("clippy", &[clippy.as_slice(), &["--", "-D", "warnings"]].concat(), &[])?;
    if with_tests {
        cargo("tests", &["test", "--workspace", "--locked"], &[])?;
    }
    // Most links are in the documentation of private items, so these are included.
    let rustdoc = ["doc", "--workspace", "--no-deps", "--locked", "--document-private-items"];
    cargo(
        "rustdoc",
        &[rustdoc.as_slice(), &[FEATURES_OF_TESTS]].concat(),
        &[("RUSTDOCFLAGS", "-D warnings")],
    )
}

/// Applies the automatic fixes of clippy and rustfmt.
///
/// # Errors
/// Fails if clippy or rustfmt fails.
pub fn fix_all() -> anyhow::Result<()> {
    let fix = ["clippy", "--fix", "--allow-dirty", "--allow-staged", "--workspace"];
    cargo("clippy --fix", &[fix.as_slice(), &["--all-targets"]].concat(), &[])?;
    cargo("format", &["fmt", "--all"], &[])
}

/// Rewrites the expected output of golden tests. Passes all arguments to `cargo test`, for example
/// `-p remex-state`. No test rewrites the fixture of a released format.
///
/// # Errors
/// Fails if a test still fails after its expected output was rewritten.
pub fn golden(arguments: &[&str]) -> anyhow::Result<()> {
    let scope: &[&str] = if arguments.is_empty() { &["--workspace"] } else { arguments };
    cargo("golden", &[&["test"], scope].concat(), &[(GOLDEN_VARIABLE, "write")])
}

/// Runs the simulator with full optimization, because it runs longer than the build takes.
///
/// # Errors
/// Fails if a seed violates an invariant. The simulator prints how to replay it.
pub fn sim(arguments: &[&str]) -> anyhow::Result<()> {
    let run = ["run", "--release", "--locked", "--package", "remex-sim", "--"];
    // A panic must end only its seed, so that `--keep-going` can run the other seeds.
    let variables = [("CARGO_PROFILE_RELEASE_PANIC", "unwind")];
    cargo("simulator", &[run.as_slice(), arguments].concat(), &variables)
}

/// Runs a benchmark of the package `comparison`. Builds `remex` with full optimization, unless the arguments
/// have `--program` or need no program.
///
/// # Errors
/// Fails if the build or the benchmark fails.
pub fn benchmark(name: &str, arguments: &[&str]) -> anyhow::Result<()> {
    let binary = ["--package", "comparison", "--bin", name];
    let run = [&["run", "--release", "--locked"], &binary[..], &["--"], arguments].concat();
    if ["--program", "--help", "--draw"].iter().any(|option| arguments.contains(option)) {
        return cargo(name, &run, &[]);
    }
    let program = build_release()?.display().to_string();
    cargo(name, &[run.as_slice(), &["--program", &program]].concat(), &[])
}

/// Returns the folder in which cargo builds.
pub(crate) fn target() -> PathBuf {
    root().join(env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// Builds `remex` as `cargo dev` and the tests do, and returns the path of the program.
pub(crate) fn build() -> anyhow::Result<PathBuf> {
    build_with(FEATURES_OF_TESTS, "debug")
}

/// Builds `remex` with full optimization, and returns the path of the program.
pub(crate) fn build_release() -> anyhow::Result<PathBuf> {
    build_with("--release", "release")
}

fn build_with(option: &str, folder: &str) -> anyhow::Result<PathBuf> {
    let build = ["build", "--locked", "--package=remex-cli", option];
    cargo("the program", &build, &[("CARGO_TARGET_DIR", &target().display().to_string())])?;
    Ok(target().join(folder).join("remex"))
}

/// Runs the pods of the manifests and of the chart. The arguments are `[PART] [--binary PROGRAM]`. Builds `remex`
/// unless they name a program.
///
/// # Errors
/// See [`rehearse::run`].
pub fn rehearse(arguments: &[&str]) -> anyhow::Result<()> {
    let (parts, rest) = match arguments {
        [part, rest @ ..] if rehearse::PARTS.contains(part) => (vec![*part], rest),
        _ => (rehearse::PARTS.to_vec(), arguments),
    };
    let program = match rest {
        [] => build()?,
        ["--binary", program] => PathBuf::from(program),
        _ => bail!("usage: cargo xtask rehearse [manifests|chart] [--binary PROGRAM]"),
    };
    parts.into_iter().try_for_each(|part| rehearse::run(&root(), &program, part))
}

/// Deletes statements of the replica, one at a time, and counts how many deletions the simulator
/// notices.
///
/// # Errors
/// Fails if an argument is not a number, or the last commit cannot be checked out or built.
pub fn mutations(count: &str, seeds: &str) -> anyhow::Result<()> {
    let (count, seeds) = (count.parse()?, seeds.parse()?);
    let folder = target().join("mutations");
    let source = folder.join("source");
    let path = source.display().to_string();
    run("git", &["worktree", "add", "--force", "--detach", &path, "HEAD"], &[])?;
    let measured = mutations::run(&source, &folder.join("target"), count, seeds);
    run("git", &["worktree", "remove", "--force", &path], &[])?;
    measured
}

/// Checks the repository with [`tidy::check`].
///
/// # Errors
/// Fails if a check has findings. The error lists them.
pub fn tidy() -> anyhow::Result<()> {
    print_heading("tidy")?;
    let findings = tidy::check(&Tree::read(&root())?);
    if findings.is_empty() {
        return Ok(());
    }
    let list: String = findings.iter().map(|finding| format!("\n  {finding}")).collect();
    bail!("{} findings:{list}", findings.len())
}

/// Prints a heading and runs cargo in the root directory of the repository.
pub(crate) fn cargo(
    heading: &str,
    arguments: &[&str],
    variables: &[(&str, &str)],
) -> anyhow::Result<()> {
    print_heading(heading)?;
    let cargo = env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    run(&cargo, arguments, variables).with_context(|| format!("{heading} failed"))
}

pub(crate) fn run(
    program: &str,
    arguments: &[&str],
    variables: &[(&str, &str)],
) -> anyhow::Result<()> {
    let status = command(program).args(arguments).envs(variables.iter().copied()).status();
    let status = status.with_context(|| format!("starting {program}"))?;
    ensure!(status.success(), "{program} {}: {status}", arguments.join(" "));
    Ok(())
}

/// Returns a command that runs in the root directory of the repository.
pub(crate) fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    command.current_dir(root());
    // `cargo run` has set these for xtask. The build script of `ring` watches them, so an inner cargo would build again.
    let is_of_xtask =
        |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in env::vars_os().filter(|(name, _)| is_of_xtask(&name.to_string_lossy())) {
        command.env_remove(name);
    }
    command
}

/// Runs a tool, and returns its standard output.
pub(crate) fn output(command: &mut Command) -> anyhow::Result<String> {
    let done = command.output().with_context(|| format!("starting {command:?}"))?;
    let errors = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "{command:?}: {}\n{errors}", done.status);
    Ok(String::from_utf8(done.stdout)?)
}

pub(crate) fn print_heading(heading: &str) -> anyhow::Result<()> {
    print(&format!("\n== {heading} =="))
}

pub(crate) fn print(text: &str) -> anyhow::Result<()> {
    writeln!(std::io::stderr(), "{text}").context("writing to standard error")
}
