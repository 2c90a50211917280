//! Fuzz targets for the parsers of Remex. `cargo xtask fuzz` runs them with libFuzzer, and `cargo test` on their seeds.
//!
//! Each file in `targets` is one target. It builds files or frames with valid checksums from an `input`, and reads them
//! with the code of the product. That code may refuse them, but must not panic, hang or exhaust the memory.

mod fixtures;
mod input;
mod protobuf;
mod targets;

use std::path::Path;
use std::{env, fs};

use anyhow::{Context, Result};
use rustix::process::{Resource, Rlimit, setrlimit};

/// Without a sanitizer, libFuzzer misses a huge allocation that is never written. With this limit, it aborts the process.
const MEMORY_BYTES_MAX: u64 = 512 << 20;

/// The stack of a thread in a node.
const STACK_BYTES_MAX: u64 = 2 << 20;

/// The parsers of one format.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// Fails if the parsers refuse the input.
    pub run: fn(&[u8]) -> Result<()>,
    /// Creates the inputs that the fuzzer begins with.
    seeds: fn() -> Result<Vec<Vec<u8>>>,
}

/// Limits this process, and returns the target of the option `--target=NAME`. Writes its seeds if the option
/// `--seeds=FOLDER` is present. libFuzzer ignores options with two dashes.
///
/// # Errors
/// Fails if the target is unknown, or its seeds cannot be created.
pub fn start() -> Result<Target> {
    let name = find_option("--target=").context("the option --target=NAME is missing")?;
    let target = targets::find(&name).with_context(|| format!("unknown target {name}"))?;
    if let Some(folder) = find_option("--seeds=") {
        for (number, seed) in (target.seeds)()?.iter().enumerate() {
            fs::write(Path::new(&folder).join(format!("seed-{number}")), seed)?;
        }
    }
    let limit = |bytes| Rlimit { current: Some(bytes), maximum: Some(bytes) };
    setrlimit(Resource::Data, limit(MEMORY_BYTES_MAX))?;
    setrlimit(Resource::Stack, limit(STACK_BYTES_MAX))?;
    Ok(target)
}

fn find_option(prefix: &str) -> Option<String> {
    env::args().find_map(|argument| argument.strip_prefix(prefix).map(str::to_owned))
}
