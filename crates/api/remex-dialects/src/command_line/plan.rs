//! The result of reading the command line of another store.

use std::path::PathBuf;

use remex_client::Endpoint;

use super::Machine;
use super::address::Address;

/// Settings of `remex serve` and further steps that are equivalent to a command line of another
/// store.
#[derive(Debug, Default, PartialEq)]
pub struct Plan {
    /// The settings, in the order in which they are printed.
    pub settings: Vec<(&'static str, String)>,
    /// Directories that the other store would create. Remex creates them too, but stores nothing
    /// there.
    pub folders: Vec<PathBuf>,
    /// Notes for the user: options without effect, for example. They are printed once.
    pub remarks: Vec<String>,
    /// Whether the node joins a cluster, and when it stops.
    pub run_mode: RunMode,
}

/// Whether a node joins a cluster, and when it stops.
#[derive(Debug, Default, PartialEq)]
pub enum RunMode {
    /// The node runs until it gets a signal to stop.
    #[default]
    Serve,
    /// The node runs until the user presses Enter, or until it gets a signal to stop.
    ServeUntilEnter {
        /// The line that the program prints when the node is ready.
        ready: &'static str,
    },
    /// The node runs, and sends a request to join until it is a member.
    ServeAndJoin(JoinRequest),
    /// The program creates a cluster of one node, unless the node is a member already. Then it exits.
    CreateCluster {
        /// The line that the program prints before it exits.
        done: &'static str,
    },
}

/// A request to join a cluster, which a new node sends to a member.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinRequest {
    /// The member.
    pub node: Endpoint,
    /// The path of the join request.
    pub path: &'static str,
    /// The JSON body of the join request.
    pub body: String,
}

impl Plan {
    /// Adds a setting.
    pub fn set(&mut self, name: &'static str, text: impl Into<String>) -> &mut Self {
        self.settings.push((name, text.into()));
        self
    }

    /// Adds a setting that is on or off, and turns it on.
    pub fn switch_on(&mut self, name: &'static str) -> &mut Self {
        self.set(name, "true")
    }

    /// Adds a note for the user that `program` ignores these arguments, if there are any.
    pub(crate) fn note_ignored(&mut self, program: &str, arguments: &[impl AsRef<str>]) {
        if !arguments.is_empty() {
            let arguments: Vec<&str> = arguments.iter().map(AsRef::as_ref).collect();
            self.remarks
                .push(format!("{program} ignores these arguments: {}", arguments.join(" ")));
        }
    }

    /// Adds options of `remex serve`. They extend lists and replace other settings.
    pub fn add_options(
        &mut self,
        options: &[(&'static str, String)],
        is_list: impl Fn(&str) -> bool,
        machine: &dyn Machine,
    ) {
        for (name, text) in options.iter().cloned() {
            match self.settings.iter_mut().find(|(known, _)| *known == name) {
                Some((_, before)) if is_list(name) => *before = format!("{before},{text}"),
                Some((_, before)) => *before = text,
                None => self.settings.push((name, text)),
            }
        }
        self.derive_peer_address(options, machine);
    }

    /// If `single-port` is set, derives the peer address from `--advertise` or `--listen`, so that all addresses have
    /// the same port. `--peer-advertise` has precedence.
    fn derive_peer_address(&mut self, options: &[(&'static str, String)], machine: &dyn Machine) {
        let given = |name| options.iter().rfind(|(known, _)| *known == name).map(|(_, text)| text);
        if given("peer-advertise").is_some() || self.setting("single-port").is_none() {
            return;
        }
        let Some(text) = given("advertise").or(given("listen")) else { return };
        let address = text.trim_start_matches("http://").trim_end_matches('/');
        // No peer address is derived from an invalid address. The server reports the invalid address when it reads its
        // settings.
        let Ok(address) = address.parse::<Address>() else { return };
        let peer = self.settings.iter_mut().find(|(name, _)| *name == "peer-advertise");
        if let Some((_, peer)) = peer {
            *peer = address.advertised(machine);
        }
    }

    /// Returns the value of a setting.
    pub fn setting(&self, name: &str) -> Option<&str> {
        let found = self.settings.iter().find(|(known, _)| *known == name);
        found.map(|(_, text)| text.as_str())
    }

    /// Returns the settings as arguments of `remex serve`, without quotes.
    #[cfg(test)]
    pub(crate) fn arguments(&self) -> String {
        let argument = |(name, text): &(_, String)| match text.as_str() {
            "true" => format!("--{name}"),
            text => format!("--{name} {text}"),
        };
        self.settings.iter().map(argument).collect::<Vec<_>>().join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::super::FakeMachine;
    use super::*;

    #[test]
    fn peer_address_is_derived_from_the_other_addresses() {
        for (own, want) in [
            (&[("listen", "127.0.0.2:2223")][..], "127.0.0.2:2223"),
            (&[("listen", "0.0.0.0:2223")], "MACHINE:2223"),
            (&[("listen", "0.0.0.0:2222"), ("advertise", "http://host1:2222")], "host1:2222"),
            (&[("listen", "0.0.0.0:2222"), ("peer-advertise", "host2:1")], "host2:1"),
            (&[("name", "n1")], "localhost:2222"),
        ] {
            let mut plan = Plan::default();
            plan.switch_on("single-port").set("peer-advertise", "localhost:2222");
            let own: Vec<_> = own.iter().map(|&(name, text)| (name, text.to_owned())).collect();
            plan.add_options(&own, |_| false, &FakeMachine::default());
            assert_eq!(plan.setting("peer-advertise"), Some(want));
        }
    }
}
