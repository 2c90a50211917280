//! Commands that show, undo and erase earlier changes.

pub(super) mod diff;
pub(super) mod forget;
pub(super) mod log;
pub(super) mod report;
pub(super) mod revert;
mod saved;
pub(super) mod subject;
