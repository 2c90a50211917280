//! Messages that `remex serve` sends to a service manager such as systemd over the socket in `NOTIFY_SOCKET`.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::os::unix::net::UnixDatagram;
use std::path::Path;

use remex_testkit::cluster::{Process, TEST_TIMEOUT};
use tempfile::TempDir;

use crate::cli::launch_node;

/// A service manager with one service. Dropping the value kills the service.
struct ServiceManager {
    socket: UnixDatagram,
    service: Process,
    _logs: TempDir,
}

impl ServiceManager {
    fn start(directory: &Path, arguments: &[&str]) -> Self {
        let path = directory.join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        let variables = [("NOTIFY_SOCKET", path.to_str().unwrap())];
        let (service, _logs) = launch_node(directory, arguments, &variables);
        Self { socket, service, _logs }
    }

    /// Receives the next status message of `remex serve`, and returns its lines.
    fn receive(&self) -> BTreeSet<String> {
        let mut buffer = [0; 4096];
        let length = loop {
            match self.socket.recv(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                received => break received.unwrap(),
            }
        };
        let text = std::str::from_utf8(&buffer[..length]).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    /// Receives messages until one has a line with this prefix. Earlier messages may only have `STATUS=` lines.
    fn receive_until(&self, prefix: &str) -> BTreeSet<String> {
        loop {
            let message = self.receive();
            if message.iter().any(|line| line.starts_with(prefix)) {
                return message;
            }
            assert!(message.iter().all(|line| line.starts_with("STATUS=")), "{message:?}");
        }
    }

    /// Stops the service, which must exit with code 0. Returns its last message.
    fn stop(mut self) -> BTreeSet<String> {
        self.service.stop().unwrap();
        let last = self.receive_until("STOPPING=1");
        self.socket.set_nonblocking(true).unwrap();
        assert!(
            self.socket.recv(&mut [0; 1]).is_err(),
            "the service sent a message after STOPPING=1"
        );
        last
    }
}

#[test]
fn service_manager_is_notified_of_start_role_and_stop() {
    let directory = tempfile::tempdir().unwrap();
    let manager = ServiceManager::start(directory.path(), &[]);
    let first = manager.receive();
    assert!(first.contains("READY=1"), "{first:?}");
    if !first.iter().any(|line| line.starts_with("STATUS=leader in term ")) {
        manager.receive_until("STATUS=leader in term ");
    }
    let last = manager.stop();
    assert!(last.contains("STATUS=stopping"), "{last:?}");
}

#[test]
fn waiting_node_notifies_service_manager_that_it_is_ready() {
    let directory = tempfile::tempdir().unwrap();
    let manager = ServiceManager::start(directory.path(), &["--wait"]);
    let first = manager.receive();
    assert!(first.contains("READY=1"), "{first:?}");
    let waits = "STATUS=waiting for other nodes or for an invitation";
    assert!(first.contains(waits), "{first:?}");
    manager.stop();
}

#[test]
#[cfg(target_os = "linux")]
fn socket_in_the_abstract_namespace_gets_the_messages() {
    use std::os::linux::net::SocketAddrExt;

    let directory = tempfile::tempdir().unwrap();
    let name = directory.path().to_str().unwrap();
    let address = std::os::unix::net::SocketAddr::from_abstract_name(name).unwrap();
    let socket = UnixDatagram::bind_addr(&address).unwrap();
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let variables = [("NOTIFY_SOCKET", &*format!("@{name}"))];
    let (service, _logs) = launch_node(directory.path(), &[], &variables);
    let manager = ServiceManager { socket, service, _logs };
    manager.receive_until("READY=1");
    manager.stop();
}
