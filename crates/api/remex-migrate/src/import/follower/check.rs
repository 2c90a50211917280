//! Checks after each new connection that etcd was not restored or replaced.
//!
//! A restored etcd keeps its cluster id, and soon has the same revisions again, so only the keys show it. The check compares the
//! revisions and the version of every key. It compares values only for the newest keys, because a restore loses the
//! newest writes, and a client may then write the same keys in the same order.

use std::cmp::Reverse;

use bytes::Bytes;
use remex_etcd::proto::method::RANGE;
use remex_etcd::proto::{KeyValue, RangeRequest};

use super::{Destination, Follower};
use crate::import::source::{self, ALL_KEYS, key_after, size_of_change};
use crate::import::{Error, Progress};

/// etcd loads the values of a page although it does not send them. Remex knows their sizes.
const PAGE_BYTES: usize = 2 << 20;

/// The check compares values until it reaches one of these limits.
const VALUES_MAX: usize = 32;
const VALUE_BYTES_MAX: usize = 64 << 10;

/// Fails unless etcd had the keys of the destination at its position.
pub(in crate::import) async fn check_keys(
    follower: &mut Follower<'_, impl Destination>,
) -> Result<(), Error> {
    let total = source::count_keys(follower.destination.link()).await.map_err(Error::Target)?;
    let mut keys = 0;
    let mut newest = Vec::new();
    let mut last = Bytes::new();
    let mut has_more = true;
    while has_more {
        let key = key_after(&last);
        let mut page = Vec::new();
        while has_more && page.iter().map(size_of_change).sum::<usize>() < PAGE_BYTES {
            let part =
                follower.destination.link().read_keys_after(last).await.map_err(Error::Target)?;
            last = part.kvs.last().map(|kv| kv.key.clone()).unwrap_or_default();
            has_more = part.more && !part.kvs.is_empty();
            page.extend(part.kvs);
        }
        let range_end = if has_more { key_after(&last) } else { ALL_KEYS };
        let request = RangeRequest { key, range_end, keys_only: true, ..RangeRequest::default() };
        compare(follower, request, &page).await?;
        keys += page.len() as u64;
        follower.show(Progress::Reading { keys, total });
        newest.extend(page);
        newest.sort_by_key(|kv| Reverse(kv.mod_revision));
        newest.truncate(VALUES_MAX);
    }
    let mut bytes = 0;
    for kv in newest {
        bytes += kv.value.len();
        let request = RangeRequest { key: kv.key.clone(), ..RangeRequest::default() };
        compare(follower, request, &[kv]).await?;
        if bytes >= VALUE_BYTES_MAX {
            break;
        }
    }
    Ok(())
}

/// Fails unless a request returns exactly these keys at the position of the destination.
async fn compare(
    follower: &mut Follower<'_, impl Destination>,
    mut request: RangeRequest,
    expected: &[KeyValue],
) -> Result<(), Error> {
    request.revision = follower.destination.position();
    // The attempt has begun with a linearizable read of this member.
    request.serializable = true;
    // Another etcd could have any number of keys in the range.
    request.limit = i64::try_from(expected.len() + 1).unwrap_or(i64::MAX);
    let page = follower.request(async |source| source.call_once(RANGE, &request).await).await?;
    let comparable = |kv: &KeyValue| match request.keys_only {
        // etcd 3.7 omits the lease together with the value.
        true => KeyValue { value: Bytes::new(), lease: 0, ..kv.clone() },
        false => kv.clone(),
    };
    let is_equal = page.kvs.iter().map(comparable).eq(expected.iter().map(comparable));
    if is_equal { Ok(()) } else { Err(diverged(request.revision)) }
}

/// Every user of Remex can read the reason, so it names no key.
pub(in crate::import) fn diverged(revision: i64) -> Error {
    Error::Diverged(format!(
        "etcd was restored or replaced: its keys do not match those that Remex has copied up to \
         revision {revision}"
    ))
}
