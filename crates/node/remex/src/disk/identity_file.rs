//! The file `identity`. If it is damaged, its checksum or other files may still tell its content.

use std::path::Path;

use bytes::Bytes;
use remex_log::correct_flipped_bit;
use remex_model::Decoder;

use crate::OpenError;
use crate::disk::applied_file::AppliedFile;
use crate::disk::file_ops::{add_checksum, if_exists, read_file, verify_checksum};
use crate::disk::identity::Identity;
use crate::disk::peer_marks::PeerMarks;
use crate::disk::quarantine::{rewrite_file, salvage_hint};

/// Start of an identity file of version 1.
const MAGIC: &[u8; 8] = b"remexid\x01";

/// Start of an identity file of version 2. Only this version can contain nodes that have joined under ids
/// that the cluster had reserved for them. Without such nodes, the file has version 1.
const MAGIC_WITH_CLAIMS: &[u8; 8] = b"remexid\x02";

pub(super) fn encode(identity: &Identity) -> Vec<u8> {
    let mut body = Vec::new();
    identity.encode(&mut body);
    add_checksum(&mut body);
    let magic = if identity.claims.is_empty() { MAGIC } else { MAGIC_WITH_CLAIMS };
    [magic.as_slice(), &body].concat()
}

fn decode(bytes: &[u8]) -> Result<Identity, String> {
    let (magic, rest) = bytes.split_first_chunk::<8>().ok_or("the file is too short")?;
    if magic != MAGIC && magic != MAGIC_WITH_CLAIMS {
        return Err("the file does not begin with the magic bytes of version 1 or 2".to_owned());
    }
    let mut decoder = Decoder::new(Bytes::copy_from_slice(verify_checksum(rest)?));
    let identity = Identity::decode(&mut decoder).map_err(|error| error.to_string())?;
    decoder.finish().map_err(|error| error.to_string())?;
    Ok(identity)
}

/// Reads an identity file. Returns `None` if it does not exist.
pub(crate) fn read_identity(path: &Path) -> Result<Option<Identity>, OpenError> {
    let at = |source| OpenError::DataDir { path: path.to_owned(), source };
    let Some(bytes) = if_exists(read_file(path)).map_err(at)? else { return Ok(None) };
    let data_dir = path.parent().unwrap_or(path);
    let read = decode(&bytes).or_else(|damage| rebuild(data_dir, &bytes).ok_or(damage));
    read.map(Some).map_err(|damage| {
        OpenError::Identity(format!(
            "the identity file {} is damaged ({damage}); {}",
            path.display(),
            describe_remedy(data_dir)
        ))
    })
}

/// Returns what to do about a lost identity. Without it, the node does not know whether its cluster has other copies of the data.
pub(super) fn describe_remedy(data_dir: &Path) -> String {
    format!(
        "if the cluster works without this node, move the directory away and let the node join \
         again; otherwise {}",
        salvage_hint(data_dir)
    )
}

/// Replaces a damaged file in a locked directory, if its content is known.
pub(super) fn mend(data_dir: &Path) {
    let Ok(bytes) = read_file(&data_dir.join("identity")) else { return };
    if decode(&bytes).is_err()
        && let Some(identity) = rebuild(data_dir, &bytes)
    {
        rewrite_file(data_dir, "identity", &encode(&identity));
    }
}

fn rebuild(data_dir: &Path, damaged: &[u8]) -> Option<Identity> {
    let mut body = damaged.get(MAGIC.len()..).unwrap_or_default().to_vec();
    correct_flipped_bit(&mut body);
    if body.iter().any(|byte| *byte != 0) && verify_checksum(&body).is_ok() {
        // The checksum does not cover the magic bytes. The body of a later version has other fields, and fails here.
        return decode(&[MAGIC.as_slice(), &body].concat()).ok();
    }
    // The only member of a cluster is this node. The log repeats both ids, so a start refuses a wrong conclusion.
    let membership = PeerMarks::read_unlocked(data_dir).membership;
    let (member, _) = membership.members().next().filter(|_| membership.len() == 1)?;
    let (cluster, _) = AppliedFile::read_unlocked(data_dir)?;
    Some(Identity::of_member(member, cluster))
}
