//! The Git commit that a node reports to its peers, in its status and in its metrics.

use std::sync::OnceLock;

/// The first digits of the Git commit from which Remex was built. `None` if the build could not find it, and for
/// builds within the repository of Remex, where only the program `remex` contains the commit.
pub const COMMIT: Option<&str> = option_env!("COMMIT_OF_REMEX");

/// The commit belongs to the process, which also sends handshakes while it has no node.
static PROGRAM_COMMIT: OnceLock<&str> = OnceLock::new();

/// Makes all nodes of this process report `commit` instead of [`COMMIT`]. Only the first call has an effect.
#[doc(hidden)]
pub fn set_program_commit(commit: &'static str) {
    PROGRAM_COMMIT.get_or_init(|| commit);
}

pub(crate) fn program_commit() -> Option<&'static str> {
    PROGRAM_COMMIT.get().copied().or(COMMIT)
}
