//! Commands for developers and CI: `cargo xtask COMMAND`. Most of them need only Rust and a C compiler.
//!
//! - [`commands`]: checks, fixes and benchmarks
//! - [`long_tests`]: long repetitions, acceptance tests, and tests that need other programs
//! - [`nightly`]: all checks that are too slow for CI
//! - [`fuzz`]: runs libFuzzer on the parsers
//! - [`tidy`]: checks of the repository that the compiler and clippy do not make; `cargo test` runs
//!   them too
//! - [`packages`] and [`rehearse`]: tests of the files in `deploy`
//! - [`dist`]: builds the Debian package and the tar archive
//! - [`freeze`]: records the API, the programs and the data of a release
//! - [`kube_schema`]: generates the table for decoding the objects of Kubernetes
//! - [`mutations`]: measures how many mistakes in the replica the simulator finds
//!
//! Only five of these commands change files of the working tree: `fix-all` applies automatic fixes,
//! `golden` rewrites the expected output of tests, `freeze` adds the files of a release, `kube-schema`
//! rewrites its table, and `nightly` records which builds have passed.

mod arm;
pub mod commands;
pub mod dist;
pub mod freeze;
pub mod fuzz;
pub mod kube_schema;
pub mod long_tests;
pub mod mutations;
pub mod nightly;
pub mod packages;
pub mod rehearse;
pub mod tidy;
