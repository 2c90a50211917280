//! The files of a node. `docs/reference/data-format.md` describes their formats.
//!
//! The [`data_directory`] holds the [`identity`] of the node, its [`protections`], its [`peer_marks`] and its
//! [`applied_file`]. The [`placement`] decides which directories hold the log, the engine and the snapshots, and
//! [`replica_storage`] opens them for the replica. The [`probe`] tests their disks for `remex doctor`. All files are [`private`].
//! Before a start, [`contents`] finds out whose data a directory has, and [`access`] checks that the node can use it.

pub(crate) mod access;
pub(crate) mod applied_file;
pub(crate) mod comparison;
pub(crate) mod contents;
pub(crate) mod data_directory;
pub(crate) mod exemptions;
pub(crate) mod file_ops;
pub(crate) mod first_peer;
mod folder_lock;
pub(crate) mod identity;
mod identity_file;
pub(crate) mod incidents;
pub(crate) mod names;
pub(crate) mod pacing;
pub(crate) mod peer_marks;
pub(crate) mod placement;
pub(crate) mod private;
pub(crate) mod probe;
pub(crate) mod protections;
pub(crate) mod quarantine;
pub(crate) mod random;
pub(crate) mod replica_storage;
pub(crate) mod second_cluster;
