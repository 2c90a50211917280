//! Commands that run nodes. They all use [`crate::process`], in this process or in child processes.

pub(super) mod dev;
pub(super) mod imitate;
pub(super) mod serve;
