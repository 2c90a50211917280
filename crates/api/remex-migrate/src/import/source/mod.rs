//! The requests to a running etcd. Except for [`has_accounts`], they need only the permission to read all keys.

mod changes;
mod page_size;
mod scan;

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use remex_etcd::proto::method::{
    AUTH_STATUS, LEASE_LEASES, LEASE_TIME_TO_LIVE, RANGE, ROLE_LIST, STATUS, USER_LIST,
};
use remex_etcd::proto::{Empty, KeyValue, LeaseTimeToLiveRequest, RangeRequest, ResponseHeader};
use remex_etcd::{Code, Status};

pub(super) use self::changes::ChangeStream;
pub(super) use self::scan::Scan;
use super::accounts::Accounts;
use super::link::{Link, in_time};

/// Number of leases that are requested at the same time.
pub(super) const CONCURRENT_REQUESTS: usize = 64;

/// The key and the end of the range with all keys.
pub(super) const ALL_KEYS: Bytes = Bytes::from_static(&[0]);

/// Returns the first key after another one.
pub(super) fn key_after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// Returns the memory that a key needs.
pub(super) fn size_of_change(change: &KeyValue) -> usize {
    size_of::<KeyValue>() + change.key.len() + change.value.len()
}

/// Returns the number of all keys. Fails unless the user may read them.
pub(super) async fn count_keys(link: &mut Link) -> Result<u64, Status> {
    let request = RangeRequest {
        key: ALL_KEYS,
        range_end: ALL_KEYS,
        count_only: true,
        ..RangeRequest::default()
    };
    Ok(link.call(RANGE, &request).await?.count.cast_unsigned())
}

/// Returns the id and the newest revision of the cluster.
pub(super) async fn read_header(source: &mut Link) -> Result<ResponseHeader, Status> {
    let request = RangeRequest { key: ALL_KEYS, count_only: true, ..RangeRequest::default() };
    Ok(source.call_once(RANGE, &request).await?.header.unwrap_or_default())
}

/// Returns the used size of the database. Newer releases of etcd show it only to root, and older ones not at all.
pub(super) async fn read_database_bytes(source: &mut Link) -> Result<Option<u64>, Status> {
    match source.call_once(STATUS, &Empty {}).await {
        Ok(status) if status.db_size_in_use > 0 => Ok(Some(status.db_size_in_use.cast_unsigned())),
        Err(status) if source.is_temporary(&status) => Err(status),
        _ => Ok(None),
    }
}

/// Returns the ids of all leases. The list is local to the member, so a linearizable read must come first.
pub(super) async fn list_leases(link: &mut Link) -> Result<BTreeSet<i64>, Status> {
    let listed = link.call_once(LEASE_LEASES, &Empty {}).await?;
    Ok(listed.leases.iter().map(|lease| lease.id).collect())
}

/// Returns the granted time to live of each lease, in seconds. It is 0 if the lease has ended.
pub(super) async fn read_ttls(
    source: &mut Link,
    ids: BTreeSet<i64>,
) -> Result<Vec<(i64, i64)>, Status> {
    let client = &source.client().await?;
    let traffic = &source.traffic;
    let requests = stream::iter(ids).map(|id| async move {
        let request = LeaseTimeToLiveRequest { id, keys: false };
        Ok((id, in_time(traffic, client.call(LEASE_TIME_TO_LIVE, &request)).await?.granted_ttl))
    });
    requests.buffer_unordered(CONCURRENT_REQUESTS).try_collect().await
}

/// Returns whether it is certain that etcd still has these accounts.
pub(super) async fn has_accounts(accounts: &Accounts, source: &mut Link) -> Result<bool, Status> {
    match source.call_once(AUTH_STATUS, &Empty {}).await {
        Ok(now) => {
            Ok(now.enabled == accounts.is_enabled && Some(now.auth_revision) == accounts.revision)
        }
        // etcd 3.4 does not report the revision.
        Err(status) if status.code() == Code::Unimplemented => Ok(accounts.users.is_empty()
            && accounts.roles.is_empty()
            && source.call_once(USER_LIST, &Empty {}).await?.users.is_empty()
            && source.call_once(ROLE_LIST, &Empty {}).await?.roles.is_empty()),
        Err(status) => Err(status),
    }
}
