//! Commands for the program itself: its contexts, its configuration, its completion and its manual.

pub(super) mod completions;
pub(super) mod config;
pub(super) mod context;
pub(super) mod man;
