//! The list of other stores whose API and command line Remex imitates.

use std::fmt;
use std::str::FromStr;

use remex_http::mount::{Availability, Protocol};

use crate::command_line::CommandLine;
use crate::{hraftd, raft, raft_example, raftexample, tailfeather};

/// All stores whose API and command line Remex imitates.
pub static IMITATED_STORES: [ImitatedStore; 5] = [
    ImitatedStore { protocol: &tailfeather::PROTOCOL, command_line: tailfeather::COMMAND_LINE },
    ImitatedStore { protocol: &raft_example::PROTOCOL, command_line: raft_example::COMMAND_LINE },
    ImitatedStore { protocol: &hraftd::PROTOCOL, command_line: hraftd::COMMAND_LINE },
    ImitatedStore { protocol: &raftexample::PROTOCOL, command_line: raftexample::COMMAND_LINE },
    ImitatedStore { protocol: &raft::PROTOCOL, command_line: raft::COMMAND_LINE },
];

/// A store whose API and command line Remex imitates.
#[derive(Debug)]
pub struct ImitatedStore {
    /// The API.
    pub protocol: &'static Protocol,
    /// The command line.
    pub command_line: CommandLine,
}

/// The API of another store, which a node serves only if its settings name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dialect(&'static Protocol);

impl Dialect {
    /// Returns all APIs of other stores that a node serves only if its settings name them.
    pub fn all() -> impl Iterator<Item = Self> {
        let protocols = IMITATED_STORES.iter().map(|store| store.protocol);
        protocols.filter(|protocol| protocol.availability != Availability::ClientPort).map(Self)
    }

    /// Returns the protocol that a listener serves.
    pub fn protocol(self) -> &'static Protocol {
        self.0
    }

    /// Returns whether the client port can serve this API. Otherwise the API needs its own port.
    pub fn fits_client_port(self) -> bool {
        self.0.availability == Availability::OnRequest
    }
}

impl FromStr for Dialect {
    type Err = String;

    /// # Errors
    /// Returns an error if Remex does not know an API with this name, or if every node always
    /// serves it.
    fn from_str(text: &str) -> Result<Self, String> {
        Self::all().find(|dialect| dialect.0.name == text).ok_or_else(|| {
            let names: Vec<&str> = Self::all().map(|dialect| dialect.0.name).collect();
            let names = names.join(", ");
            match IMITATED_STORES.iter().any(|store| store.protocol.name == text) {
                true => {
                    format!(
                        "every node always serves the API of {text}; the other APIs are {names}"
                    )
                }
                false => {
                    format!("remex does not know the API of {text}; the known APIs are {names}")
                }
            }
        })
    }
}

impl fmt::Display for Dialect {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.0.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_the_options_of_the_program() {
        for (store, option) in IMITATED_STORES.iter().zip([
            "--DataPath",
            "--raft-port",
            "-raddr",
            "-cluster",
            "-raft-state-path",
        ]) {
            let help = (store.command_line.help)();
            assert!(help.starts_with("Usage"), "{help}");
            assert!(help.contains(option) && help.ends_with('\n'), "{help}");
            assert!(help.lines().all(|line| line.chars().count() <= 120), "{help}");
        }
    }
}
