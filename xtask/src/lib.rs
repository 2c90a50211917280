//! Commands for developers and CI: `cargo xtask COMMAND`. Only `acceptance` needs other programs than
//! Rust and a C compiler.
//!
//! - [`commands`]: one function for each command
//! - [`tidy`]: checks of the repository that the compiler and clippy do not make; `cargo test` runs
//!   them too
//! - [`packages`] and [`rehearse`]: tests of the files in `deploy`
//! - [`freeze`]: records the API, the programs and the data of a release
//! - [`mutations`]: measures how many mistakes in the replica the simulator finds
//!
//! Only two of these commands change files of the working tree: `fix-all` applies automatic fixes,
//! and `golden` rewrites the expected output of tests.

pub mod commands;
pub mod freeze;
pub mod mutations;
pub mod packages;
pub mod rehearse;
pub mod tidy;
