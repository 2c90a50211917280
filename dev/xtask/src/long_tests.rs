//! Commands that run tests for longer than `cargo test`, or with other programs.
//!
//! They need root and the programs that `.ci/install-tools` installs.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, bail, ensure};

use crate::commands::{self, cargo, output, print_heading, root, run};

/// Number of operations that the differential fuzzer sends to Remex and to etcd.
pub(crate) const FUZZER_OPERATIONS: &str = "100000";

/// The test that needs the program of an earlier commit.
const UPGRADE_TEST: &str = "upgrade_and_downgrade";

/// Runs the fault injection tests with more faults than `cargo test`. The arguments are the name of
/// a test and options with their values.
///
/// # Errors
/// Fails if a test fails, or an argument is unknown.
pub fn crash(arguments: &[&str]) -> anyhow::Result<()> {
    let options = [
        ("--points", "REMEX_RIG_POINTS"),
        ("--power-cuts", "REMEX_RIG_CUTS"),
        ("--minutes", "REMEX_RIG_MINUTES"),
        ("--binary", "REMEX_RIG_BINARY"),
    ];
    let (mut filter, variables) = parse_options(arguments, &options)?;
    if filter.is_empty() {
        filter.push("fault_injection::");
    }
    filter.extend(["--include-ignored", "--nocapture", "--test-threads", "1"]);
    test("crash", &filter, &variables)
}

/// Runs the acceptance tests in the folder `dev/acceptance`, and the second tier of
/// tests, except for the test of [`upgrade`]. Names select acceptance tests or Rust tests.
///
/// # Errors
/// Fails if a test fails, a program is not installed, or an argument is unknown.
pub fn acceptance(arguments: &[&str]) -> anyhow::Result<()> {
    let Selection { judges, tests } = Selection::parse(arguments)?;
    let judged = judges.map_or(Ok(()), run_judges);
    tests.map_or(Ok(()), |tests| run_ignored_tests(&tests)).and(judged)
}

/// The arguments for the acceptance tests and for the Rust tests. `None` means that they do not run.
#[derive(Debug, PartialEq)]
struct Selection<'a> {
    judges: Option<Vec<&'a str>>,
    tests: Option<Vec<&'a str>>,
}

impl<'a> Selection<'a> {
    fn parse(arguments: &[&'a str]) -> anyhow::Result<Self> {
        let (mut judges, mut tests) = (Vec::new(), Vec::new());
        let (mut names_judge, mut names_test) = (false, false);
        let mut rest = arguments.iter().copied();
        while let Some(argument) = rest.next() {
            let mut value = || rest.next().with_context(|| format!("{argument} needs a value"));
            match argument {
                "--timed" => judges.push(argument),
                "--store" | "--program" | "--arm-program" | "--jobs" | "--fuzz" | "--runs" => {
                    judges.extend([argument, value()?])
                }
                "--operations" => tests.extend([argument, value()?]),
                "--seed" => {
                    let seed = [argument, value()?];
                    judges.extend(seed);
                    tests.extend(seed);
                }
                _ if argument.starts_with('-') => bail!("unknown option {argument}"),
                _ if is_judge(argument) => {
                    names_judge = true;
                    judges.insert(0, argument);
                }
                _ => {
                    names_test = true;
                    tests.push(argument);
                }
            }
        }
        let everything = !names_judge && !names_test;
        // The tests always run on Remex.
        let runs_tests = names_test || (everything && !is_for_etcd(&judges));
        Ok(Self {
            judges: (names_judge || everything).then_some(judges),
            tests: runs_tests.then_some(tests),
        })
    }
}

fn is_judge(name: &str) -> bool {
    root().join(format!("dev/acceptance/judges/{}.py", name.replace('-', "_"))).exists()
}

fn is_for_etcd(arguments: &[&str]) -> bool {
    arguments.windows(2).any(|pair| pair == ["--store", "etcd"])
}

fn run_judges(arguments: Vec<&str>) -> anyhow::Result<()> {
    let needs_program = !is_for_etcd(&arguments) && !arguments.contains(&"--program");
    let build =
        if arguments.contains(&"--timed") { commands::build_release } else { commands::build };
    let built = needs_program.then(build).transpose()?;
    let built = built.map(|path| format!("--program={}", path.display()));
    let arguments: Vec<&str> = arguments.into_iter().chain(built.as_deref()).collect();
    print_heading("acceptance tests")?;
    run(&root().join("dev/acceptance/run").display().to_string(), &arguments, &[])
}

fn run_ignored_tests(arguments: &[&str]) -> anyhow::Result<()> {
    let options = [("--seed", "REMEX_ETCD_SEED"), ("--operations", "REMEX_ETCD_OPERATIONS")];
    // A later value of an option replaces this default.
    let arguments = [&["--operations", FUZZER_OPERATIONS], arguments].concat();
    let (mut filter, variables) = parse_options(&arguments, &options)?;
    filter.extend(["--ignored", "--skip", UPGRADE_TEST, "--test-threads", "6"]);
    test("ignored tests", &filter, &variables)
}

/// Builds an earlier commit, and upgrades a cluster from it to the current program while clients
/// send requests. Then downgrades the cluster and upgrades it again.
///
/// # Errors
/// Fails if the earlier commit cannot be built, or if a client request fails during an upgrade or
/// downgrade.
pub fn upgrade(commit: &str) -> anyhow::Result<()> {
    let program = build_commit(commit)?.display().to_string();
    test("upgrade", &["--ignored", UPGRADE_TEST], &[("REMEX_PREVIOUS", &program)])
}

/// Builds `remex` of a commit without optimization, and returns the path of the program. It is outside the repository, so
/// that other clones reuse it.
///
/// # Errors
/// Fails if the commit does not exist or cannot be built.
pub fn build_commit(commit: &str) -> anyhow::Result<PathBuf> {
    let target = commands::target().join("earlier");
    let hash =
        output(Command::new("git").args(["rev-parse", "--verify", commit]).current_dir(root()))?;
    let home = || env::home_dir().unwrap_or_default().join(".cache");
    let cache = env::var_os("XDG_CACHE_HOME").map_or_else(home, PathBuf::from);
    let releases = cache.join("remex-ci/releases");
    let program = releases.join(hash.trim()).join("remex");
    if program.exists() {
        return Ok(program);
    }
    fs::create_dir_all(releases.join(hash.trim()))?;
    let source = tempfile::tempdir()?;
    let [archive, manifest, folder] = ["source.tar", "Cargo.toml", "."]
        .map(|name| source.path().join(name).display().to_string());
    run("git", &["archive", "--output", &archive, commit], &[])?;
    // With the times of the commit, cargo would take the build of another commit as up to date.
    run("tar", &["-xmf", &archive, "-C", &folder], &[])?;
    copy_libraries(&target.join("debug"))?;
    // An example turns on the features of the tests, which the copied libraries have.
    let targets = ["--workspace", "--all-features", "--bin=remex", "--example=ten_lines"];
    let build = [&["build", "--locked", "--manifest-path", &manifest], &targets[..]].concat();
    let built = target.display().to_string();
    let variables = [
        ("CARGO_TARGET_DIR", built.as_str()),
        ("CARGO_PROFILE_DEV_OPT_LEVEL", "0"),
        ("CARGO_PROFILE_DEV_DEBUG", "0"),
        ("CARGO_PROFILE_DEV_CODEGEN_UNITS", "16"),
        ("CARGO_PROFILE_DEV_LTO", "off"),
    ];
    cargo("earlier program", &build, &variables)?;
    // An interrupted copy must not look like a complete program.
    let unfinished = program.with_extension("new");
    fs::copy(target.join("debug/remex"), &unfinished)?;
    fs::rename(unfinished, &program)?;
    Ok(program)
}

/// Starts a new build folder with the libraries of the current one, because an earlier commit uses most of them too.
fn copy_libraries(folder: &Path) -> anyhow::Result<()> {
    if folder.exists() {
        return Ok(());
    }
    fs::create_dir_all(folder)?;
    let parts =
        [".fingerprint", "build", "deps"].map(|it| commands::target().join("debug").join(it));
    output(Command::new("cp").arg("-a").args(parts).arg(folder)).map(drop)
}

/// Runs `cargo test` with arguments for the test executables. Selecting single packages would
/// change the features of dependencies, and build them again.
pub(crate) fn test(
    heading: &str,
    arguments: &[&str],
    variables: &[(&str, &str)],
) -> anyhow::Result<()> {
    test_in(&["--workspace", "--tests"], heading, arguments, variables)
}

/// Runs tests of the executables that `scope` selects. Unlike cargo, it fails if the arguments match no test.
pub(crate) fn test_in(
    scope: &[&str],
    heading: &str,
    arguments: &[&str],
    variables: &[(&str, &str)],
) -> anyhow::Result<()> {
    let test =
        [&["test", "--locked", "--no-fail-fast", "--quiet"], scope, &["--"], arguments].concat();
    cargo(heading, &test, variables)?;
    let list = output(commands::command("cargo").args(test).arg("--list"))?;
    ensure!(list.contains(": test"), "no test matches: {}", arguments.join(" "));
    Ok(())
}

/// Names of tests, and environment variables with their values.
type TestArguments<'a> = (Vec<&'a str>, Vec<(&'static str, &'a str)>);

/// Separates names of tests from options. Each option sets an environment variable of the tests.
fn parse_options<'a>(
    arguments: &[&'a str],
    options: &[(&str, &'static str)],
) -> anyhow::Result<TestArguments<'a>> {
    let (mut filter, mut variables) = (Vec::new(), Vec::new());
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        if !argument.starts_with('-') {
            filter.push(*argument);
            continue;
        }
        let option = options.iter().find(|(option, _)| option == argument);
        let Some((_, variable)) = option else { bail!("unknown option {argument}") };
        let value = rest.next().with_context(|| format!("{argument} needs a value"))?;
        variables.push((*variable, *value));
    }
    Ok((filter, variables))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_select_judges_or_tests() {
        let select = |arguments: &[&'static str]| {
            let Selection { judges, tests } = Selection::parse(arguments).expect("valid arguments");
            (judges.map(|words| words.join(" ")), tests.map(|words| words.join(" ")))
        };
        let words = |text: &str| Some(text.to_owned());
        let seeded = (words("--timed --seed 7"), words("--seed 7"));
        assert_eq!(select(&["--timed", "--seed", "7"]), seeded);
        assert_eq!(select(&["--store", "etcd"]), (words("--store etcd"), None));
        assert_eq!(select(&["--timed", "etcd-client"]), (words("etcd-client --timed"), None));
        assert_eq!(select(&["documents"]), (None, words("documents")));
        assert!(Selection::parse(&["--store"]).is_err());
        assert!(Selection::parse(&["--unknown"]).is_err());
    }
}
