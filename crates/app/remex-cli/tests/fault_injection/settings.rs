//! Environment variables that `cargo xtask crash` sets, and output of tests that pass.

use std::env;
use std::io::Write;
use std::path::PathBuf;

/// Returns the path in `REMEX_RIG_BINARY`, or the program `remex` that cargo has built.
pub(crate) fn binary() -> PathBuf {
    env::var_os("REMEX_RIG_BINARY")
        .map_or_else(|| PathBuf::from(env!("CARGO_BIN_EXE_remex")), PathBuf::from)
}

/// Returns the number in an environment variable, or `default` if the variable is not set. `all` means no limit.
pub(crate) fn number(name: &str, default: usize) -> usize {
    match env::var(name) {
        Ok(text) if text == "all" => usize::MAX,
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number")),
        Err(_) => default,
    }
}

/// Prints a line even if the test passes. The test harness hides the output of `println!` in tests that pass.
pub(crate) fn print(text: &str) {
    let line = format!("fault injection: {text}\n");
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}

/// Returns `wanted` evenly distributed numbers from 1 to `last`, or all of them if there are fewer.
pub(crate) fn spread(last: usize, wanted: usize) -> Vec<usize> {
    if wanted >= last {
        return (1..=last).collect();
    }
    (0..wanted).map(|position| 1 + position * last / wanted + last / wanted / 2).collect()
}
