//! Addresses as Go's `net` package reads them.

use std::str::FromStr;

use super::Machine;

/// An address `host:port`. An empty host means all addresses of the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Address {
    /// Returns the address of a port on all addresses of the machine.
    pub(crate) fn any(port: u16) -> Self {
        Self { host: String::new(), port }
    }

    /// Returns the address of a port on `localhost`.
    pub(crate) fn localhost(port: u16) -> Self {
        Self { host: "localhost".to_owned(), port }
    }

    /// Returns the address to listen on. `localhost` becomes 127.0.0.1, as for Go on most machines.
    pub(crate) fn listen(&self) -> String {
        let host = match self.host.as_str() {
            "" => "0.0.0.0",
            "localhost" => "127.0.0.1",
            host => host,
        };
        format!("{host}:{}", self.port)
    }

    /// Returns the address that clients and other nodes connect to.
    pub(crate) fn advertised(&self, machine: &dyn Machine) -> String {
        let host = if self.is_any() { &machine.advertised_host() } else { &self.host };
        format!("{host}:{}", self.port)
    }

    /// Returns whether the address means all addresses of the machine.
    pub(crate) fn is_any(&self) -> bool {
        matches!(self.host.as_str(), "" | "0.0.0.0" | "[::]")
    }

    /// Returns whether a process cannot listen on both addresses.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        let same_host = self.is_any() || other.is_any();
        self.port == other.port && (same_host || self.listen() == other.listen())
    }
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (host, number) = text.rsplit_once(':').ok_or("the port is missing; write HOST:PORT")?;
        let is_ipv6 = host.starts_with('[') && host.ends_with(']');
        if !is_ipv6 && (host.contains(['/', ' ']) || host.contains("::")) {
            return Err("an address must be HOST:PORT".to_owned());
        }
        Ok(Self { host: host.to_owned(), port: port(number)? })
    }
}

/// Reads a port number.
pub(crate) fn port(text: &str) -> Result<u16, String> {
    let port = text.parse().ok().filter(|port| *port != 0);
    port.ok_or_else(|| "the port must be a number from 1 to 65535".to_owned())
}

#[cfg(test)]
mod tests {
    use super::super::FakeMachine;
    use super::*;

    fn address(text: &str) -> Address {
        text.parse().unwrap()
    }

    #[test]
    fn address_gives_a_listen_address_and_an_advertised_address() {
        for (text, listen, advertised) in [
            (":12000", "0.0.0.0:12000", "MACHINE:12000"),
            ("0.0.0.0:12000", "0.0.0.0:12000", "MACHINE:12000"),
            ("localhost:12000", "127.0.0.1:12000", "localhost:12000"),
            ("10.0.0.1:12000", "10.0.0.1:12000", "10.0.0.1:12000"),
            ("n1.example:12000", "n1.example:12000", "n1.example:12000"),
            ("[::1]:12000", "[::1]:12000", "[::1]:12000"),
        ] {
            assert_eq!(address(text).listen(), listen);
            assert_eq!(address(text).advertised(&FakeMachine::default()), advertised);
        }
        for text in ["", "12000", "localhost", "localhost:", "a:0", "a:65536", "a:x", "http://a:1"]
        {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }

    #[test]
    fn addresses_overlap_if_port_and_host_are_the_same() {
        for (one, other, overlap) in [
            (":1", "localhost:1", true),
            ("127.0.0.1:1", "localhost:1", true),
            ("10.0.0.1:1", "localhost:1", false),
            (":1", ":2", false),
        ] {
            assert_eq!(address(one).overlaps(&address(other)), overlap, "{one} {other}");
            assert_eq!(address(other).overlaps(&address(one)), overlap, "{other} {one}");
        }
    }
}
