//! Hashes that compare the data of members. They cover the keys at one revision and no older values, because the history
//! of each member begins elsewhere.

use crc32c::crc32c_append;
use remex_model::auth::Need;
use remex_model::{Consistency, Item, KeyRange, List, ReadOptions, Record, Revision};

use crate::context::Context;
use crate::convert;
use crate::proto::{Empty, HashKvRequest, HashKvResponse, HashResponse};
use crate::status::Status;

/// Memory for one page of keys and values.
const PAGE_BYTES: usize = 4 << 20;
const PAGE_KEYS: usize = 1000;

pub(crate) async fn hash(context: &Context, _request: Empty) -> Result<HashResponse, Status> {
    let HashKvResponse { header, hash, .. } = hash_kv(context, HashKvRequest::default()).await?;
    Ok(HashResponse { header, hash })
}

pub(crate) async fn hash_kv(
    context: &Context,
    request: HashKvRequest,
) -> Result<HashKvResponse, Status> {
    context.authorize(Need::Root).await?;
    context.claim(PAGE_BYTES)?;
    // The mark is read first, so that it is not after the revision.
    let (mark, current) =
        (context.admin().maintenance().compaction_mark, context.admin().revision());
    let requested =
        u64::try_from(request.revision).ok().filter(|revision| *revision > 0).map(Revision);
    if requested.is_some() && requested < mark {
        return Err(Status::COMPACTED);
    }
    let revision = requested.unwrap_or(current);
    let hash = hash_keys(context, revision).await?;
    Ok(HashKvResponse {
        header: context.header(current.max(revision)),
        hash,
        compact_revision: mark.map_or(-1, |mark| convert::signed(mark.get())),
        hash_revision: convert::signed(revision.get()),
    })
}

/// Reads all keys of this node in pages. Each page has the full timeout, so the size of the store is not limited.
async fn hash_keys(context: &Context, revision: Revision) -> Result<u32, Status> {
    let options = ReadOptions { at: Some(revision), ..ReadOptions::default() };
    let mut list = List { range: KeyRange::all(), limit: PAGE_KEYS, options, ..List::default() };
    let (call, mut hash) = (context.call.restarted().with_follow_up(true), 0);
    loop {
        let page = call.list(list.clone(), Consistency::Stale).await?;
        hash = page.items.iter().fold(hash, add);
        match page.items.last() {
            Some(last) if page.more => list.after = Some(last.key.clone()),
            _ => return Ok(hash),
        }
    }
}

fn add(hash: u32, Item { key, record }: &Item) -> u32 {
    let Record { create_revision, mod_revision, version, lease, value, .. } = record;
    let (key, value) = (key.as_bytes(), &value.bytes[..]);
    let numbers = [
        key.len() as u64,
        value.len() as u64,
        create_revision.get(),
        mod_revision.get(),
        *version,
        *lease,
    ];
    let numbers = numbers.map(u64::to_le_bytes);
    [numbers.as_flattened(), key, value].into_iter().fold(hash, crc32c_append)
}
