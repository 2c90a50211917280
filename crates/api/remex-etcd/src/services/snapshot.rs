//! `Maintenance.Snapshot`: a snapshot in the format of Remex, with the [`padding`] and the hash that `etcdctl` expects.

use std::io::{self, Read};

use bytes::Bytes;
use remex_model::{Consistency, Error, ErrorCode, padding};
use sha2::{Digest, Sha256};

use crate::api::CLUSTER_VERSION;
use crate::context::Context;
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
    let late = || Error::new(ErrorCode::Timeout, "the node did not create the snapshot in time");
    let source = remex_ops::within(deadline, context.admin().snapshot(&request), late).await?;
    let message = |remaining_bytes, blob| SnapshotResponse {
        header: context.header(source.revision),
        remaining_bytes,
        blob,
        version: CLUSTER_VERSION.to_owned(),
    };
    let padding = padding::after(source.bytes);
    let mut remaining_bytes = source.bytes + padding.len() as u64;
    let input = source.read.take(source.bytes).chain(io::Cursor::new(padding));
    let mut state = (input, Sha256::new());
    while remaining_bytes > 0 {
        let reading = tokio::task::spawn_blocking(move || {
            read_chunk(&mut state.0, &mut state.1).map(|chunk| (chunk, state))
        });
        let chunk;
        (chunk, state) =
            reading.await.unwrap_or_else(|error| Err(error.into())).map_err(|error| {
                Status::new(Code::Internal, format!("cannot read the snapshot: {error}"))
            })?;
        for blob in chunk.chunks(BLOB_BYTES) {
            remaining_bytes -= blob.len() as u64;
            responses.send(&message(remaining_bytes, chunk.slice_ref(blob))).await;
        }
    }
    responses.send(&message(0, Bytes::copy_from_slice(&state.1.finalize()))).await;
    Ok(())
}

fn read_chunk(input: &mut impl Read, hash: &mut Sha256) -> io::Result<Bytes> {
    let mut chunk = Vec::new();
    if input.take(READ_BYTES).read_to_end(&mut chunk)? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    hash.update(&chunk);
    Ok(chunk.into())
}
