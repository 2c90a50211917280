//! Finds what would stop the start of a node, without starting it, and without changing a file.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;

use remex::{Config, Node};
use rustix::fs::{Access, access};
use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};
use tokio::net::TcpSocket;

use super::settings::{Layers, Server, with_placeholders};
use super::writable::check_writable;
use super::{bind, foreign_files, not_opened, secure};
use crate::terminal::exit::Failure;

/// Returns the problems, and logs the warnings that the node would log.
pub(crate) fn problems(layers: &Layers) -> Vec<Failure> {
    layers.warnings().iter().for_each(|warning| tracing::warn!("{warning}"));
    let invalid: Vec<Failure> = layers.invalid().collect();
    if !invalid.is_empty() {
        return invalid;
    }
    let server = match Server::from_layers(layers) {
        Ok(server) => server,
        Err(failure) => return vec![failure],
    };
    let node = &server.node;
    let folders = [&node.log_dir, &node.engine_dir, &node.snapshot_dir].into_iter().flatten();
    let mut results: Vec<_> =
        folders.chain([&node.data_dir]).map(|it| check_writable(it)).collect();
    let has_folders = results.iter().all(Result::is_ok);
    results.push(foreign_files::check(node, &layers.files()));
    results.extend(server.audit_file.iter().map(|file| check_audit_file(file, &node.data_dir)));
    results.extend(check_ports(&server));
    results.push(secure::inspect(&server).and_then(|security| {
        let Some(security) = security.filter(|_| has_folders) else { return Ok(()) };
        let config = Config { security, ..node.clone() };
        let mut options = server.security.options.clone();
        secure::list_addresses(&server, &config, &mut options);
        secure::warn_if_open(&server, &config, &options);
        Node::check(&with_placeholders(config, &server.join_urls), &options).map_err(not_opened)
    }));
    results.into_iter().filter_map(Result::err).collect()
}

fn check_audit_file(file: &Path, data_dir: &Path) -> Result<(), Failure> {
    let folder = file.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let absolute = |path| std::path::absolute(path).unwrap_or_default();
    let cause = match access(file, Access::WRITE_OK) {
        _ if file.is_dir() => "it is a directory".to_owned(),
        Ok(()) => return Ok(()),
        // The node creates its data directory before it opens the file.
        Err(Errno::NOENT)
            if folder.is_dir() || absolute(data_dir).starts_with(absolute(folder)) =>
        {
            return check_writable(folder);
        }
        Err(error) => error.to_string(),
    };
    Err(Failure::usage(format!("cannot open the audit file {}: {cause}", file.display()))
        .remedy("create its directory, or change --audit-file"))
}

/// Binds each address without listening on it. The ports of a running node are in use until its restart.
fn check_ports(server: &Server) -> Vec<Result<(), Failure>> {
    let mut ports = vec![(server.listen, "clients".to_owned(), "--listen".to_owned())];
    if !server.node.single_port {
        ports.push((server.node.peer_listen, "other nodes".to_owned(), "--peer-listen".to_owned()));
    }
    ports.extend(server.dialects.iter().map(|(dialect, address)| {
        (*address, format!("clients of {dialect}"), format!("--dialect {dialect}=ADDR"))
    }));
    let is_running = is_running(&server.node.data_dir);
    let check = |(address, clients, option): (SocketAddr, String, String)| {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
        match socket.and_then(|it| it.set_reuseaddr(true).and_then(|()| it.bind(address))) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && is_running => Ok(()),
            result => result.map_err(|error| bind::failure(&error, address, &clients, &option)),
        }
    };
    ports.into_iter().map(check).collect()
}

/// Returns whether the process in the file `lock` exists. Taking the lock could prevent a start at the same time.
fn is_running(data_dir: &Path) -> bool {
    let text = remex_input::text::read_first_line(&data_dir.join("lock")).unwrap_or_default();
    let number = text.strip_prefix("process ").and_then(|number| number.parse::<i32>().ok());
    let process = number.filter(|number| *number > 0).and_then(Pid::from_raw);
    process.is_some_and(|process| test_kill_process(process) != Err(Errno::SRCH))
}
