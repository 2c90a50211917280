//! What a user or a script sees: output, messages, hints and exit codes. This module imports no other module of the
//! program.

pub(crate) mod diff;
pub(crate) mod exit;
pub(crate) mod front_page;
pub(crate) mod help;
pub(crate) mod hints;
pub(crate) mod output;
pub(crate) mod shell;
mod table;
pub(crate) mod target;
mod text;
pub(crate) mod width;
