//! Tells the files of a node from other files in its directories.

use std::ffi::OsStr;

use remex_input::lookup::LOST_AND_FOUND;

use crate::disk::comparison::COMPARISON;
use crate::disk::data_directory::{DEFAULTS, RESTORED};
use crate::disk::exemptions::EXEMPTIONS;
use crate::disk::first_peer::FIRST_PEER;
use crate::disk::incidents::INCIDENTS;
use crate::disk::protections::PROTECTIONS;
use crate::disk::second_cluster::SECOND_CLUSTER;

/// Snapshot that an unfinished recovery keeps in the data directory.
pub(crate) const RECOVERY_SNAPSHOT: &str = "before-recovery.snapshot";

/// Name of the identity file during a recovery.
pub(crate) const RECOVERING: &str = "identity.recovering";

/// What the members of an adoption have agreed on, for those that finish later.
pub(crate) const FIRST_STATE: &str = "adopted-state";

/// All names that a version of Remex has created in a data directory. Each name can also end with `.new` or `.rebuilt`.
const OWN: [&str; 29] = [
    "lock",
    "identity",
    RECOVERING,
    "places",
    "owner",
    "members",
    "member",
    FIRST_PEER,
    SECOND_CLUSTER,
    DEFAULTS,
    RESTORED,
    "adopted",
    FIRST_STATE,
    COMPARISON,
    "adopted-time",
    "adopted-files",
    "adopted-peer-option",
    "applied",
    INCIDENTS,
    PROTECTIONS,
    EXEMPTIONS,
    "log",
    "engine",
    "snapshots",
    "tls",
    "set-aside",
    RECOVERY_SNAPSHOT,
    "before-recovery.part",
    LOST_AND_FOUND,
];

pub(crate) fn is_own(name: &OsStr) -> bool {
    let name = name.to_str().unwrap_or_default();
    let unfinished = name.strip_suffix(".new").or_else(|| name.strip_suffix(".rebuilt"));
    OWN.contains(&unfinished.unwrap_or(name))
}
