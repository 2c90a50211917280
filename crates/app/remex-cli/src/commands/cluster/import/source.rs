//! Opens the snapshot for an import.

use std::fs::File;
use std::path::Path;

use remex_input::lookup::{self, Need};
use remex_migrate::import::{EtcdSnapshot, read_with_log};

use crate::commands::cluster::snapshot::verify::read_start;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::{output, shell};

const SAVE: &str = "save a snapshot of etcd: etcdctl snapshot save FILE";

/// Reads a snapshot of etcd, or the database in a data directory of etcd.
pub(super) async fn read_file(arguments: &[String]) -> Result<EtcdSnapshot, Failure> {
    let [argument] = arguments else {
        return Err(Failure::usage("--from etcd-snapshot takes one file"));
    };
    let database = Path::new(argument).join("member/snap/db");
    lookup::check_access(&database, Need::Read)?;
    let path = if lookup::exists(&database)? { database } else { argument.into() };
    let name = path.display().to_string();
    if remex::offline::is_snapshot(&read_start(&path, SAVE)?) {
        let message = format!("{name} is a snapshot of Remex, not of etcd");
        return Err(Failure::new(Exit::CheckFailed, message).hint(format!(
            "to restore it: remex snapshot restore {} --data-dir DIR",
            shell::quoted(&name)
        )));
    }
    tokio::task::spawn_blocking(move || read_etcd(&path)).await.expect("reading does not panic")
}

fn read_etcd(path: &Path) -> Result<EtcdSnapshot, Failure> {
    let complete = read_with_log(path).map_err(|error| {
        Failure::new(Exit::CheckFailed, error).hint(
            "import a file of `etcdctl snapshot save`; to accept the loss of later writes, import a \
             copy of this file",
        )
    })?;
    if let Some(complete) = complete {
        return Ok(complete);
    }
    let name = path.display();
    let snapshot = File::open(path).and_then(EtcdSnapshot::read).map_err(|error| {
        Failure::new(Exit::CheckFailed, format!("{name} is not a valid snapshot of etcd: {error}"))
            .hint(SAVE)
    })?;
    if !snapshot.has_checksum() {
        output::note_line(&format!(
            "warning: {name} is a database without its log, so it lacks the last writes unless etcd \
             has stopped cleanly, and more if this member was behind, removed or adopted"
        ));
    }
    Ok(snapshot)
}
