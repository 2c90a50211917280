//! Functions for the tests of `remex as`: they run commands, and start, query and stop nodes.

use std::net::SocketAddr;
use std::process::{Command, Stdio};

use remex_testkit::cluster::{CommandOutput, Logs, TEST_TIMEOUT, new_command, ports};
use remex_testkit::http::{HttpClient, Reply};

use crate::dialects::Sandbox;

/// Returns unused addresses on loopback.
pub(crate) fn addresses<const N: usize>() -> [SocketAddr; N] {
    std::array::from_fn(|_| ports::free_address().unwrap())
}

impl Sandbox {
    /// Runs remex in the directory until it exits.
    pub(crate) fn run(&self, arguments: &[&str]) -> CommandOutput {
        self.command(arguments).output().unwrap().into()
    }

    /// Repeats a request until the response is good.
    ///
    /// # Panics
    /// Panics if the process exits or the deadline passes. The message has the last response and the log.
    pub(crate) fn until(
        &mut self,
        node: usize,
        address: SocketAddr,
        (method, target, body): (&str, &str, &str),
        is_good: impl Fn(&Reply) -> bool,
    ) -> Reply {
        let send = |_: &Logs| {
            let mut client = HttpClient::new(address, TEST_TIMEOUT);
            client.request(method, target, &[], body.as_bytes())?.require(&is_good)
        };
        self.process(node).wait_until(&format!("{method} {target} at {address}"), send).unwrap()
    }

    /// Stops a node with SIGTERM, and checks that its exit code is 0.
    pub(crate) fn stop(&mut self, node: usize) {
        self.process(node).stop().unwrap();
    }

    /// Returns the command of `remex serve` that a node printed.
    pub(crate) fn native(&mut self, node: usize) -> Command {
        let stderr = self.stderr(node);
        let mut lines = stderr.lines().filter_map(|line| line.strip_prefix("native: "));
        let line = lines.next().unwrap_or_else(|| panic!("no native line in:\n{stderr}"));
        let mut command = new_command("sh");
        command.args(["-c", &format!("exec {line}")]);
        command.current_dir(self.path()).stdin(Stdio::null());
        command
    }

    /// Returns the standard error of a node since its first start.
    pub(crate) fn stderr(&mut self, node: usize) -> String {
        self.process(node).logs().stderr().unwrap()
    }
}

/// Checks how often a line with this beginning was printed.
#[track_caller]
pub(crate) fn assert_printed(stderr: &str, line: &str, times: usize) {
    let count = stderr.lines().filter(|printed| printed.starts_with(line)).count();
    assert_eq!(count, times, "{line} in:\n{stderr}");
}
