//! The file `first-peer`: the member through which a node has joined its cluster.
//!
//! A new node knows no other member until it has its first snapshot. If it is removed before that, only the refusal of this
//! member tells it so.
//!
//! Format: `RMXPEER1`, cluster id, member, CRC-32C.

use std::io;

use bytes::Bytes;
use remex_model::{ClusterId, Decoder, Encoder, Member};

use crate::OpenError;
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{add_checksum, read_file, remove_file, replace, verify_checksum};

pub(crate) const FIRST_PEER: &str = "first-peer";

const MAGIC: &[u8; 8] = b"RMXPEER1";

pub(crate) fn write(
    directory: &Directory,
    cluster: ClusterId,
    peer: &Member,
) -> Result<(), OpenError> {
    let mut out = MAGIC.to_vec();
    Encoder::new(&mut out).u64(cluster.get());
    peer.encode(&mut Encoder::new(&mut out));
    add_checksum(&mut out);
    let written = directory.check().and_then(|()| replace(directory.path(), FIRST_PEER, &out));
    written.map_err(|source| OpenError::DataDir { path: directory.path().join(FIRST_PEER), source })
}

/// Returns `None` if the file is missing, damaged, or belongs to another cluster.
pub(crate) fn read(directory: &Directory, cluster: ClusterId) -> Option<Member> {
    let bytes = read_file(&directory.path().join(FIRST_PEER)).ok()?;
    let body = verify_checksum(&bytes).ok()?.strip_prefix(MAGIC)?;
    let mut decoder = Decoder::new(Bytes::copy_from_slice(body));
    decoder.u64("cluster").ok().filter(|id| *id == cluster.get())?;
    Member::decode(&mut decoder).ok()
}

pub(crate) fn remove(directory: &Directory) -> io::Result<()> {
    remove_file(&directory.path().join(FIRST_PEER))
}
