//! Names and ports of the nodes.

use std::io;
use std::net::{Ipv4Addr, TcpListener};

use remex_dialects::Dialect;

use super::ports::{Ports, Purpose, Range, check_overlap};
use crate::terminal::exit::{Exit, Failure};

/// Distance between the ports of two nodes, if `--port-base` sets them.
const BASE_STEP: u16 = 10;

/// A node of the cluster. It listens on the loopback interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) name: String,
    pub(super) client_port: u16,
    pub(super) peer_port: u16,
    pub(super) dialects: Vec<(Dialect, u16)>,
}

impl Member {
    pub(super) fn peer_address(&self) -> String {
        local(self.peer_port)
    }
}

/// Returns the loopback address with this port.
pub(super) fn local(port: u16) -> String {
    format!("{}:{port}", Ipv4Addr::LOCALHOST)
}

/// Returns the ports for clients and for peers. `--client-port` and `--peer-port` replace the ports that
/// follow from `--port-base`, which is at most 65534.
pub(super) fn ports(
    nodes: u16,
    port_base: u16,
    client_port: Option<Range>,
    peer_port: Option<Range>,
) -> Result<[Ports; 2], Failure> {
    let ports = |purpose, option: Option<Range>, start| match option {
        Some(range) => Ports::from_option(purpose, range, nodes),
        None => {
            let origin = format!("--port-base {port_base}");
            Ports::counted(purpose, Range { start, step: BASE_STEP }, nodes, origin)
        }
    };
    Ok([
        ports(Purpose::Clients, client_port, port_base)?,
        ports(Purpose::Peers, peer_port, port_base + 1)?,
    ])
}

/// The nodes of a cluster. There is at least one, and no port is used twice.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    pub(super) members: Vec<Member>,
    ports: Vec<Ports>,
}

impl Layout {
    /// Combines the names of the nodes with their ports.
    ///
    /// # Errors
    /// Returns an error if a port is used twice.
    pub(super) fn new(names: Vec<String>, ports: Vec<Ports>) -> Result<Self, Failure> {
        check_overlap(&ports)?;
        let member = |(at, name): (usize, String)| {
            let mut member = Member { name, client_port: 0, peer_port: 0, dialects: Vec::new() };
            for Ports { purpose, list, .. } in &ports {
                match purpose {
                    Purpose::Clients => member.client_port = list[at],
                    Purpose::Peers => member.peer_port = list[at],
                    Purpose::Dialect(dialect) => member.dialects.push((*dialect, list[at])),
                }
            }
            member
        };
        Ok(Self { members: names.into_iter().enumerate().map(member).collect(), ports })
    }

    /// Checks that no other program uses the ports.
    pub(super) fn check_free(&self) -> Result<(), Failure> {
        for (at, member) in self.members.iter().enumerate() {
            for Ports { purpose, list, origin, .. } in &self.ports {
                let port = list[at];
                let Err(error) = TcpListener::bind((Ipv4Addr::LOCALHOST, port)) else { continue };
                let why = match error.kind() {
                    io::ErrorKind::AddrInUse => "the port is in use".to_owned(),
                    _ => error.to_string(),
                };
                let message =
                    format!("cannot open port {port} for {purpose} of {}: {why}", member.name);
                return Err(Failure::new(Exit::Failure, message).remedy(format!(
                    "stop the program that uses the port, or change the ports in {origin}"
                )));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lists(client_port: Option<Range>, peer_port: Option<Range>) -> [Vec<u16>; 2] {
        ports(3, 7480, client_port, peer_port).unwrap().map(|ports| ports.list)
    }

    #[test]
    fn port_base_applies_without_more_specific_options() {
        assert_eq!(lists(None, None), [vec![7480, 7490, 7500], vec![7481, 7491, 7501]]);
        let [client, peer] = [7777, 6666].map(|start| Some(Range { start, step: 1 }));
        assert_eq!(lists(client, peer), [vec![7777, 7778, 7779], vec![6666, 6667, 6668]]);
        assert_eq!(lists(client, None), [vec![7777, 7778, 7779], vec![7481, 7491, 7501]]);
        let failure = ports(3, 65_530, None, None).unwrap_err();
        assert!(failure.message.contains("(--port-base 65530)"), "{failure:?}");
    }

    #[test]
    fn every_node_has_one_port_per_purpose() {
        let dialect: Dialect = "raftexample".parse().unwrap();
        let [clients, peers] = ports(3, 7480, None, None).unwrap();
        let range = Range { start: 12_380, step: 10_000 };
        let raftexample = Ports::from_option(Purpose::Dialect(dialect), range, 3).unwrap();
        let names = ["a", "b", "c"].map(str::to_owned).to_vec();
        let layout = Layout::new(names, vec![clients, peers, raftexample]).unwrap();
        let last = layout.members.last().unwrap();
        assert_eq!(local(last.client_port), "127.0.0.1:7500");
        assert_eq!(last.peer_address(), "127.0.0.1:7501");
        assert_eq!(last.dialects, [(dialect, 32_380)]);
    }
}
