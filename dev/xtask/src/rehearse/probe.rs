//! Probes a running pod, as the kubelet does.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};

use super::cluster::CLIENT_PORT;
use super::container::Probe;
use super::network::output_of;
use super::pod::{Image, PROGRAM, Sandbox};

const TIMEOUT_S: u64 = 2;

/// A pod that runs and is not being stopped.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    pub(super) address: Ipv4Addr,
    pub(super) sandbox: Sandbox,
    pub(super) readiness: Probe,
}

impl Endpoint {
    pub(super) fn is_ready(&self, image: &Image) -> bool {
        self.probe(image, &self.readiness).is_ok()
    }

    pub(super) fn probe(&self, image: &Image, probe: &Probe) -> anyhow::Result<()> {
        let address = SocketAddr::from((self.address, CLIENT_PORT));
        match probe {
            Probe::Tcp => {
                TcpStream::connect_timeout(&address, Duration::from_secs(TIMEOUT_S))?;
            }
            Probe::Http { scheme, path } => {
                let mut curl = Command::new("curl");
                // The kubelet does not verify certificates.
                curl.args(["--fail", "--silent", "--show-error", "--insecure", "--noproxy", "*"]);
                curl.args(["--max-time", &TIMEOUT_S.to_string()]);
                output_of(curl.arg(format!("{scheme}://{address}{path}")))?;
            }
            Probe::Exec(command) => {
                let (program, arguments) = command.split_first().context("an empty command")?;
                ensure!(program == PROGRAM, "the image has no program {program}");
                output_of(&mut image.command(&self.sandbox, arguments)?)?;
            }
        }
        Ok(())
    }
}
