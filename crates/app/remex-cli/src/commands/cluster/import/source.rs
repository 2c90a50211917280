//! Opens the snapshot for an import.

use std::fs::File;
use std::path::Path;

use remex_input::lookup::{self, Need};
use remex_migrate::import::EtcdSnapshot;

use crate::commands::cluster::snapshot::verify::read_start;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::shell;

/// Reads a snapshot of etcd, or the database in a data directory of etcd.
pub(super) async fn read_file(arguments: &[String]) -> Result<EtcdSnapshot, Failure> {
    let [argument] = arguments else {
        return Err(Failure::usage("--from etcd-snapshot takes one file"));
    };
    let database = Path::new(argument).join("member/snap/db");
    lookup::check_access(&database, Need::Read)?;
    let path = if lookup::exists(&database)? { database } else { argument.into() };
    let name = path.display().to_string();
    let hint = "save a snapshot of etcd: etcdctl snapshot save FILE";
    if remex::offline::is_snapshot(&read_start(&path, hint)?) {
        let message = format!("{name} is a snapshot of Remex, not of etcd");
        return Err(Failure::new(Exit::CheckFailed, message).hint(format!(
            "to restore it: remex snapshot restore {} --data-dir DIR",
            shell::quoted(&name)
        )));
    }
    let reading = tokio::task::spawn_blocking(move || EtcdSnapshot::read(File::open(path)?));
    reading.await.expect("reading does not panic").map_err(|error| {
        Failure::new(Exit::CheckFailed, format!("{name} is not a valid snapshot of etcd: {error}"))
            .hint(hint)
    })
}
