//! Tests of the program `remex`. They are one executable, because cargo runs executables one after the other, and most
//! of these tests wait for other processes.

#![expect(clippy::disallowed_methods, reason = "tests can access all files that they examine")]
#![expect(
    clippy::unwrap_used,
    reason = "clippy allows unwrap in test functions, but not in their helper functions"
)]

mod cli;
mod cluster;
mod dialects;
// The faults are injected through the dynamic linker and the file systems of Linux.
#[cfg(target_os = "linux")]
mod fault_injection;
mod releases;
mod terminal;

/// The commit that the build script has found for the program.
const COMMIT: Option<&str> = option_env!("COMMIT_OF_REMEX");

/// The program under test.
fn binary() -> &'static std::path::Path {
    env!("CARGO_BIN_EXE_remex").as_ref()
}
