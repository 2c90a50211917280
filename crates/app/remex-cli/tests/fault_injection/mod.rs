//! Kills nodes at chosen system calls, and runs them on disks that fail, fill up or lose power.
//!
//! - `points`: kills a node before or during each system call that changes its files
//! - `snapshots`: does the same while a node fetches and installs a snapshot
//! - `faults`: system calls fail with `EIO` or `ENOSPC`, or write only a part of the data
//! - `value_files`: both kinds of faults hit a node that writes and sweeps its first value files
//! - `power`: the file system of a node loses power
//! - `unsynced`: the power fails during or after a command, and unsynced data is lost
//! - `sync_order`: commands sync and rename their files in the expected order
//! - `full`: the disk of a node becomes full
//! - `resources`: another program takes the bytes or inodes of a disk, or the process reaches a limit
//! - `doctor`: `remex doctor` finds a nearly full disk
//! - `only_node`: the files of the only node are damaged, or its first start is interrupted
//! - `overwrites`: overwrites keys many times and measures the disk usage
//!
//! After each fault, the node restarts normally. All acknowledged writes must exist with their revisions and versions, and
//! no refused write may exist.
//!
//! `cargo test` runs a few faults, the slow tests run a larger sample, and `cargo xtask crash` can run all. Tests that need
//! root are ignored by default.

pub(crate) mod disks;
mod doctor;
mod faults;
mod full;
mod only_node;
mod overwrites;
mod points;
mod power;
mod resources;
mod run;
mod settings;
mod snapshots;
mod sync_order;
mod unsynced;
mod value_files;
mod writer;
