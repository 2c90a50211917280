//! Commands for the program itself: its contexts, its configuration and its completion.

pub(super) mod completions;
pub(super) mod config;
pub(super) mod context;
