//! The export for `etcdctl snapshot save`, which shares the disk with a running node.

use std::io::{self, ErrorKind, Seek};

use remex_etcd::database::{Database, DatabaseRequest};
use remex_model::padding::HASH_BYTES;

use super::{Export, Exported, NOT_IN_ETCD};

const LOG_TARGET: &str = "remex_etcd::services::snapshot";

/// An export ends when the node can spare less disk space than this. It writes less between two checks.
const SPARE_BYTES: u64 = 16 << 20;

/// Writes the database to a file without a name.
pub fn write_on_node(request: DatabaseRequest<'_>) -> io::Result<Database> {
    let DatabaseRequest { node, source, quota_bytes, is_canceled, .. } = request;
    let node = node.unpacker().ok_or(ErrorKind::Unsupported)?;
    let scratch_dir = &node.scratch_dir(source.bytes)?;
    let spare_bytes = SPARE_BYTES.min(source.bytes);
    let check = &|| {
        if is_canceled() {
            return Err(ErrorKind::ConnectionAborted.into());
        }
        node.scratch_dir(spare_bytes).map(drop)
    };
    let mut file = tempfile::tempfile_in(scratch_dir)?;
    let export = Export { scratch_dir, has_rest: true, quota_bytes, check };
    let pace = &|file| node.pace_writing(file);
    let Exported { revision, keys, bytes, warnings } =
        export.write_without_hash(&file, pace, |container| node.unpack(source, container))?;
    file.rewind()?;
    tracing::info!(target: LOG_TARGET, %revision, keys, bytes, "sending a snapshot that etcd and Remex can restore; {NOT_IN_ETCD}");
    for warning in warnings {
        tracing::warn!(target: LOG_TARGET, %revision, "this snapshot would work differently in etcd: {warning}");
    }
    Ok(Database { file: node.pace_sending(file), bytes: bytes - HASH_BYTES, revision })
}
