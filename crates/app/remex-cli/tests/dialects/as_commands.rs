//! Functions for the tests of `remex as`: they run commands, and start, query and stop nodes.

use std::net::SocketAddr;
use std::process::{Command, Stdio};

use remex_testkit::cluster::{Deadline, Signal, TEST_TIMEOUT, new_command, ports};
use remex_testkit::http::{HttpClient, Reply};

use crate::dialects::Sandbox;

/// The result of a command.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// Returns unused addresses on loopback.
pub(crate) fn addresses<const N: usize>() -> [SocketAddr; N] {
    std::array::from_fn(|_| ports::free_address().unwrap())
}

impl Sandbox {
    /// Runs remex in the directory until it exits.
    pub(crate) fn run(&self, arguments: &[&str]) -> Ended {
        let mut command = self.command(arguments);
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("REMEX_")) {
            command.env_remove(name);
        }
        let output = command.output().unwrap();
        Ended {
            code: output.status.code(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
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
        let mut deadline = Deadline::default();
        loop {
            let reply = HttpClient::new(address, TEST_TIMEOUT).request(
                method,
                target,
                &[],
                body.as_bytes(),
            );
            let last = match reply {
                Ok(reply) if is_good(&reply) => return reply,
                Ok(reply) => format!("{} {}", reply.status, reply.text()),
                Err(failure) => failure.to_string(),
            };
            let ended = self.process(node).exit_status().unwrap();
            if ended.is_some() || !deadline.pause() {
                let tail = self.process(node).logs().tail();
                panic!("{method} {target} at {address} ({ended:?}): {last}\n{tail}");
            }
        }
    }

    /// Stops a node with SIGTERM, and checks that its exit code is 0.
    pub(crate) fn stop(&mut self, node: usize) {
        let process = self.process(node);
        process.signal(Signal::TERM).unwrap();
        let status = process.wait_exit(TEST_TIMEOUT).unwrap();
        assert_eq!(status.code(), Some(0), "{}", process.logs().tail());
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
