//! Connects the pods of the test cluster: a bridge, and a virtual interface for each pod.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use anyhow::{Context, ensure};

/// Address of the bridge and of the name server.
const BRIDGE: Ipv4Addr = Ipv4Addr::new(10, 123, 0, 1);

const BRIDGE_MAC: &str = "02:00:00:00:00:01";

/// Creates network namespaces. Each gets a new address.
#[derive(Debug)]
pub(super) struct Network {
    used: u16,
}

impl Network {
    /// Creates the bridge in the network namespace of this process.
    pub(super) fn build() -> anyhow::Result<Self> {
        // Network namespaces are files in this directory. The mount hides the directory of the
        // machine.
        std::fs::create_dir_all("/run/netns").context("making /run/netns")?;
        run("mount", &["-t", "tmpfs", "netns", "/run/netns"])?;
        run("ip", &["link", "set", "lo", "up"])?;
        // Without its own MAC address, the bridge uses the address of one of its ports. Then the
        // address changes when a pod stops, and other pods cannot reach the name server for some
        // seconds.
        run("ip", &["link", "add", "pods", "address", BRIDGE_MAC, "type", "bridge"])?;
        run("ip", &["address", "add", &format!("{BRIDGE}/16"), "dev", "pods"])?;
        run("ip", &["link", "set", "pods", "up"])?;
        Ok(Self { used: 1 })
    }

    pub(super) fn name_server() -> SocketAddr {
        SocketAddr::from((BRIDGE, 53))
    }

    /// Creates a network namespace that is connected to the bridge. Returns its address.
    pub(super) fn connect(&mut self, namespace: &str) -> anyhow::Result<Ipv4Addr> {
        self.used += 1;
        let [high, low] = self.used.to_be_bytes();
        let address = Ipv4Addr::new(10, 123, high, low);
        let (here, there) = (format!("v{}", self.used), format!("w{}", self.used));
        run("ip", &["netns", "add", namespace])?;
        run("ip", &["link", "add", &here, "type", "veth", "peer", "name", &there])?;
        run("ip", &["link", "set", &here, "master", "pods", "up"])?;
        run("ip", &["link", "set", &there, "netns", namespace, "name", "eth0"])?;
        let inside = |arguments: &[&str]| run("ip", &[&["-n", namespace], arguments].concat());
        inside(&["address", "add", &format!("{address}/16"), "dev", "eth0"])?;
        inside(&["link", "set", "lo", "up"])?;
        inside(&["link", "set", "eth0", "up"])?;
        Ok(address)
    }

    /// Deletes a network namespace and its interface.
    pub(super) fn disconnect(namespace: &str) -> anyhow::Result<()> {
        run("ip", &["netns", "delete", namespace])
    }
}

pub(super) fn run(program: &str, arguments: &[&str]) -> anyhow::Result<()> {
    output_of(Command::new(program).args(arguments)).map(drop)
}

/// Returns the standard output of a command that must succeed.
pub(super) fn output_of(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("starting {command:?}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {}", said.trim());
    Ok(String::from_utf8(output.stdout)?)
}
