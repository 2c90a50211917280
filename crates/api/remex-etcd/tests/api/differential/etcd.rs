//! [`Etcd`]: a process of the real etcd.

#![expect(clippy::disallowed_methods, reason = "tests can access all files that they examine")]

use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::{RangeRequest, method};
use remex_testkit::cluster::{Logs, Process, ports};
use remex_testkit::wait;

use crate::cluster::bytes;

const INSTALL: &str = "etcd is not in PATH; .ci/install-tools installs it";

/// An etcd with one member. It ends when it is dropped.
pub(super) struct Etcd {
    pub(super) client: Client,
    _process: Process,
    logs: Logs,
    directory: tempfile::TempDir,
}

impl Etcd {
    /// `name` is that of the program in `PATH`.
    pub(super) async fn start(name: &str) -> Self {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let mut programs = std::env::split_paths(&path).map(|folder| folder.join(name));
        let program = programs.find(|program| program.is_file()).expect(INSTALL);
        let directory = tempfile::tempdir().unwrap();
        let (address, peer) = (ports::free_address().unwrap(), ports::free_address().unwrap());
        let arguments = [
            format!("--data-dir={}", directory.path().join("data").display()),
            format!("--listen-client-urls=http://{address}"),
            format!("--advertise-client-urls=http://{address}"),
            format!("--listen-peer-urls=http://{peer}"),
            format!("--initial-advertise-peer-urls=http://{peer}"),
            format!("--initial-cluster=default=http://{peer}"),
            "--heartbeat-interval=10".to_owned(),
            "--election-timeout=100".to_owned(),
            "--unsafe-no-fsync".to_owned(),
            "--bcrypt-cost=4".to_owned(),
            "--log-level=error".to_owned(),
        ];
        let logs = Logs::new(directory.path(), "etcd");
        let process = Process::start(&program, &arguments, &logs).unwrap();
        let ready = async || {
            connect(&address.to_string()).await.map_err(|error| format!("{error}\n{}", logs.tail()))
        };
        let client = wait::until_async("etcd", ready).await;
        Self { client, _process: process, logs, directory }
    }

    /// Returns the parent of the data directory `data`.
    pub(super) fn path(&self) -> &std::path::Path {
        self.directory.path()
    }
}

impl Drop for Etcd {
    #[expect(clippy::print_stdout, reason = "a request can also crash etcd")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.logs.tail());
        }
    }
}

/// Returns a client if etcd serves reads.
async fn connect(address: &str) -> Result<Client, Status> {
    let client = Client::connect(address, None).await?;
    client.call(method::RANGE, &RangeRequest { key: bytes("a"), ..Default::default() }).await?;
    Ok(client)
}
