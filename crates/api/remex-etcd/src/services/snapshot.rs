//! `Maintenance.Snapshot`: the store as a [database of etcd](crate::database).

use std::io::{self, ErrorKind, Read};
use std::sync::Arc;

use bytes::Bytes;
use remex_model::{Consistency, SnapshotSource};
use sha2::{Digest, Sha256};
use tokio::sync::oneshot;

use crate::api::{Api, CLUSTER_VERSION};
use crate::context::Context;
use crate::database::{Database, DatabaseRequest};
use crate::proto::{Empty, SnapshotResponse};
use crate::status::{Code, Status};
use crate::stream::{Requests, Responses};

/// Size of one read from the disk.
const READ_BYTES: u64 = 256 * 1024;

/// Size of a message, as in etcd.
const BLOB_BYTES: usize = 32 * 1024;

pub(crate) async fn snapshot(
    context: &Context,
    requests: Requests,
    responses: &Responses,
) -> Result<(), Status> {
    requests.first::<Empty>().await?;
    let (_permit, deadline) = context.api.server.begin_snapshot(&context.call)?;
    // As in etcd, a member without a leader still sends its data, which a recovery needs.
    let consistency = match context.admin().leader() {
        Some(_) => Consistency::Linearizable,
        None => Consistency::Stale,
    };
    let request = context.call.context_until(deadline).with(consistency);
    let creation = context.admin().snapshot(&request);
    let source = context.api.server.wait_for_snapshot(&context.call, creation).await?;
    let (api, (client, _connected)) = (Arc::clone(&context.api), oneshot::channel());
    let database = in_thread(move || export(&api, source, &client)).await?;
    let Database { mut file, bytes, revision } = database;
    let message = |blob, remaining_bytes| SnapshotResponse {
        header: context.header(revision),
        remaining_bytes,
        blob,
        version: CLUSTER_VERSION.to_owned(),
    };
    // The hash has its own message, and does not count as remaining.
    let mut remaining = bytes;
    let mut hash = Sha256::new();
    while remaining > 0 {
        let reading = in_thread(move || {
            let chunk = read(&mut file, remaining.min(READ_BYTES))?;
            hash.update(&chunk);
            Ok((file, hash, chunk))
        });
        let chunk;
        (file, hash, chunk) = reading.await?;
        for blob in chunk.chunks(BLOB_BYTES) {
            remaining -= blob.len() as u64;
            responses.send(&message(chunk.slice_ref(blob), remaining)).await;
        }
    }
    responses.send(&message(Bytes::copy_from_slice(&hash.finalize()), 0)).await;
    Ok(())
}

/// Writes the database to a file without a name. Stops when `client` is closed.
fn export(api: &Api, source: SnapshotSource, client: &oneshot::Sender<()>) -> io::Result<Database> {
    let write = api.write_database.ok_or(ErrorKind::Unsupported)?;
    write(DatabaseRequest {
        node: api.admin(),
        source,
        quota_bytes: api.options.quota_bytes,
        is_canceled: &|| client.is_closed(),
    })
}

/// Reads as many messages as the pacing allows at once, and at least one.
fn read(file: &mut dyn Read, bytes_max: u64) -> io::Result<Bytes> {
    let mut chunk = vec![0; usize::try_from(bytes_max).map_err(io::Error::other)?];
    let read = file.read(&mut chunk)?;
    chunk.truncate(read.max(1).next_multiple_of(BLOB_BYTES));
    file.read_exact(&mut chunk[read..])?;
    Ok(chunk.into())
}

async fn in_thread<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Status> {
    let result = tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(error.into()));
    result.map_err(|error| match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Status::fixed(
            Code::ResourceExhausted,
            "the disk of this member has no space to convert the snapshot; free disk space, or run \
             `remex snapshot save` and `remex snapshot convert` on another machine",
        ),
        _ => Status::new(Code::Internal, format!("cannot create the snapshot: {error}")),
    })
}
