//! `remex serve --audit-file`: copies the audit log of the cluster to a file.
//!
//! The last line of the file shows where to continue after a restart or an error. Requests never wait for the file.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_input::lookup;
use remex_model::{Admin, Consistency, Context};
use serde::Deserialize;
use tokio::task::{JoinSet, spawn_blocking};

use crate::failure::Failure;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::commands::audit_file";

/// Size at which the file is renamed to `FILE.1`.
const FILE_BYTES_MAX: u64 = 64 << 20;
const PAUSE: Duration = Duration::from_millis(200);
const RETRY_PAUSE: Duration = Duration::from_secs(5);

#[derive(Debug, Deserialize)]
struct Position {
    cluster: String,
    sequence: u64,
}

/// Appends new records to the file until the result is dropped.
pub(super) fn start(path: Option<&Path>, admin: Arc<dyn Admin>) -> Result<JoinSet<()>, Failure> {
    let Some(path) = path else { return Ok(JoinSet::new()) };
    open(path).map_err(|error| {
        Failure::usage(format!("cannot open the audit file {}: {error}", path.display()))
            .remedy("create its directory, or change --audit-file")
    })?;
    Ok(JoinSet::from_iter([write_forever(path.into(), admin)]))
}

async fn write_forever(path: Arc<Path>, admin: Arc<dyn Admin>) {
    loop {
        if let Err(error) = write_cluster(&path, &*admin).await {
            tracing::warn!(
                target: LOG_TARGET,
                file = %path.display(), %error, "cannot write the audit file, still retrying"
            );
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Appends records while the node belongs to the same cluster.
async fn write_cluster(path: &Arc<Path>, admin: &dyn Admin) -> io::Result<()> {
    let Some(cluster) = admin.node().cluster_id else { return Ok(()) };
    let file = Arc::clone(path);
    let position = spawn_blocking(move || find_position(&file)).await??;
    let mut written =
        position.filter(|it| it.cluster == cluster.to_string()).map_or(0, |it| it.sequence);
    loop {
        let context = Context::of_node(Instant::now() + RETRY_PAUSE).with(Consistency::Stale);
        // A read fails only while the node has no state, for example during a repair.
        let page = admin.read_audit(&context, written.saturating_add(1)).await.unwrap_or_default();
        if admin.node().cluster_id != Some(cluster) {
            return Ok(());
        }
        if let Some((last, _)) = page.records.last() {
            let (file, lines) =
                (Arc::clone(path), remex_http::audit_lines(Some(cluster), &page.records));
            spawn_blocking(move || append(&file, &lines, FILE_BYTES_MAX)).await??;
            written = *last;
        }
        if page.records.is_empty() || written >= page.newest {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

fn open(path: &Path) -> io::Result<File> {
    if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other("it is not a regular file"));
    }
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

/// Opens the file for each write, so that another program can rotate it.
fn append(path: &Path, lines: &[u8], bytes_max: u64) -> io::Result<()> {
    let mut file = open(path)?;
    if file.metadata()?.len() >= bytes_max {
        file.sync_data()?;
        fs::rename(path, path.with_added_extension("1"))?;
        file = open(path)?;
    }
    file.write_all(lines)
}

/// Returns the last complete record in the file, or in the file before it. Removes an incomplete record at the end.
fn find_position(path: &Path) -> io::Result<Option<Position>> {
    for path in [path, &path.with_added_extension("1")] {
        if !lookup::is_file(path)? {
            continue;
        }
        let mut reader = BufReader::new(File::open(path)?);
        let (mut line, mut position, mut length) = (Vec::new(), None, 0);
        while reader.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
            position = serde_json::from_slice(&line).ok().or(position);
            length += line.len() as u64;
            line.clear();
        }
        if !line.is_empty() {
            // Text of another program is never removed.
            let is_record = line.iter().zip(br#"{"sequence":"#).all(|(a, b)| a == b);
            if is_record { open(path)?.set_len(length)? } else { open(path)?.write_all(b"\n")? }
        }
        if position.is_some() {
            return Ok(position);
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_survives_rotation_and_incomplete_line() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("audit.jsonl");
        append(&path, b"{\"sequence\":7,\"cluster\":\"c\"}\n", 10).unwrap();
        append(&path, b"{\"sequence\":8,\"clu", 10).unwrap();
        assert_eq!(find_position(&path).unwrap().unwrap().sequence, 7);
        assert_eq!(fs::read(&path).unwrap(), b"");
    }
}
