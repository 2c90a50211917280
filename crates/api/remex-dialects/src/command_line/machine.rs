//! The host name, addresses and environment variables of this machine, for the command lines of
//! other stores.

/// The machine and the environment of the process.
pub trait Machine {
    /// Returns the host name.
    fn host_name(&self) -> String;
    /// Returns whether a host name resolves to an IPv4 address of this machine.
    fn owns_name(&self, name: &str) -> bool;
    /// Returns an environment variable, or `None` if it is empty.
    fn variable(&self, name: &str) -> Option<String>;

    /// Returns the host to advertise: the host name if it resolves to this machine, or else 127.0.0.1.
    fn advertised_host(&self) -> String {
        let name = self.host_name();
        if self.owns_name(&name) { name } else { "127.0.0.1".to_owned() }
    }
}

#[cfg(test)]
#[derive(Debug, Default)]
pub(crate) struct FakeMachine {
    /// Whether the host name `MACHINE` does not resolve to an address of this machine.
    pub(crate) is_unknown: bool,
    pub(crate) variables: Vec<(&'static str, &'static str)>,
}

#[cfg(test)]
impl Machine for FakeMachine {
    fn host_name(&self) -> String {
        "MACHINE".to_owned()
    }

    fn owns_name(&self, name: &str) -> bool {
        !self.is_unknown && name == "MACHINE"
    }

    fn variable(&self, name: &str) -> Option<String> {
        self.variables.iter().find(|(known, _)| *known == name).map(|(_, text)| (*text).to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advertised_host_is_the_host_name_or_loopback() {
        assert_eq!(FakeMachine::default().advertised_host(), "MACHINE");
        assert_eq!(
            FakeMachine { is_unknown: true, ..FakeMachine::default() }.advertised_host(),
            "127.0.0.1"
        );
    }
}
