//! Finds the commit of the source code. The crates `remex` and `remex-cli` share this file.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// Names the commit if the source code is not a Git checkout, as in the build of the image.
const VARIABLE: &str = "REMEX_COMMIT";
/// `.cargo/config.toml` sets this variable, so it applies only to builds within this repository.
const PROGRAM_ONLY: &str = "COMMIT_ONLY_IN_REMEX_CLI";
const FOLDERS: [&str; 2] = ["crates/node/remex/", "crates/app/remex-cli/"];
const DIGITS: usize = 8;

fn main() {
    // With the commit in the library, every commit would rebuild it and all crates that depend on it.
    println!("cargo::rerun-if-env-changed={PROGRAM_ONLY}");
    let is_library = env!("CARGO_PKG_NAME") == "remex";
    if is_library && env::var_os(PROGRAM_ONLY).is_some() {
        return;
    }

    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let named = env::var(VARIABLE).ok().and_then(|hash| shorten(&hash));
    if let Some(commit) = named.or_else(read_package).or_else(read_checkout) {
        println!("cargo::rustc-env=COMMIT_OF_REMEX={commit}");
    }
}

/// Returns `None` if the text is not a hash.
fn shorten(hash: &str) -> Option<String> {
    let short: String = hash.trim().chars().take(DIGITS).collect();
    (!short.is_empty() && short.chars().all(|it| it.is_ascii_hexdigit())).then_some(short)
}

/// Reads the file in which `cargo package` has recorded the commit.
fn read_package() -> Option<String> {
    let json = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    shorten(json.split_once(r#""sha1""#)?.1.split('"').nth(1)?)
}

fn read_checkout() -> Option<String> {
    // In a vendored copy, Git would find the repository of another project.
    let folder = git(&["rev-parse", "--show-prefix"])?;
    if !FOLDERS.contains(&folder.as_str()) {
        return None;
    }
    let branch = git(&["rev-parse", "--symbolic-full-name", "HEAD"])?;
    // A packed branch has no file, but a commit still adds a line to the log.
    for name in ["HEAD", "logs/HEAD", &branch] {
        let path = git(&["rev-parse", "--git-path", name])?;
        // Cargo would take a missing file as changed, in every build.
        #[expect(clippy::disallowed_methods, reason = "cargo could not examine the file either")]
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    shorten(&git(&["rev-parse", "HEAD"])?)
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
