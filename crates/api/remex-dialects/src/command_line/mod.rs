//! Parses the command lines of other stores, which `remex as` accepts.
//!
//! `remex as` reads a command line exactly as the other store does. The result is a [`Plan`] with the equivalent
//! settings of `remex serve`. This crate does not start a node.
//!
//! - `address`, `go_flags`: read addresses and flags as Go programs do.
//! - `machine`: the host name, addresses and environment variables that a command line refers to.

pub(crate) mod address;
pub(crate) mod go_flags;
mod machine;
mod option_names;
mod plan;

#[cfg(test)]
pub(crate) use machine::FakeMachine;
pub use machine::Machine;
pub use option_names::OptionNames;
pub use plan::{JoinRequest, Plan, RunMode};

/// The command line of another store, which `remex as` accepts.
#[derive(Debug)]
pub struct CommandLine {
    /// Returns the help text for this command line.
    pub help: fn() -> String,
    /// Parses the arguments after `remex as NAME`.
    pub plan: fn(&[String], &dyn Machine) -> Result<Plan, UsageError>,
    /// Returns whether this command line has an option with this name.
    pub has_option: fn(&str) -> bool,
    /// Always empty, because a node names the options of its command line when it creates a message.
    pub option_names: OptionNames,
    /// Whether keys and values have at most 128 characters and 16 KiB. Otherwise they have the highest allowed
    /// limits.
    pub has_limits: bool,
}

/// The error for an invalid command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsageError {
    /// Description of the mistake in the command line.
    pub message: String,
    /// Whether the message is from Go's `flag` package. It then ends with the list of flags, and the
    /// program exits with code 2. After any other message the program exits with code 1.
    pub is_from_flag_package: bool,
}

/// Returns an error after which `remex as` exits with code 1.
pub(crate) fn usage_error(message: impl Into<String>) -> UsageError {
    UsageError { message: message.into(), is_from_flag_package: false }
}

/// Splits a command line without quotes into its arguments.
#[cfg(test)]
pub(crate) fn arguments(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}
