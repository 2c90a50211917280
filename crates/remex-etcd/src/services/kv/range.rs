//! The RPC `Range`, and its rules for the reads in a transaction.

use std::ops::RangeInclusive;

use remex_model::{Consistency, Item, Order, Revision};
use remex_ops::range::{self, Query, Selection, SortField};

use crate::context::Context;
use crate::convert;
use crate::proto::{RangeRequest, RangeResponse, sort_order, sort_target};
use crate::status::Status;

pub(crate) async fn range(
    context: &Context,
    request: RangeRequest,
) -> Result<RangeResponse, Status> {
    let consistency = match request.serializable {
        true => Consistency::Stale,
        false => context.check_voter().map(|()| Consistency::Linearizable)?,
    };
    let (query, at) = (validate(&request)?, revision(&request));
    let keys = convert::range(&request.key, &request.range_end);
    let claim = |bytes| claim(context, bytes);
    let (newest, selection) =
        range::read(&context.call, (keys, at), &query, consistency, claim).await?;
    // After a linearizable read, this node knows every `Compact` that was acknowledged before the request.
    if at.is_some_and(|at| at < context.compaction_mark()) {
        return Err(Status::COMPACTED);
    }
    Ok(RangeResponse { header: context.header(newest), ..response(selection) })
}

/// Reserves memory for the keys of a response, like [`Context::claim`].
pub(super) fn claim(context: &Context, bytes: usize) -> Result<(), Status> {
    // A reservation of all memory covers any size, so a larger range must end here.
    match bytes > context.api.server.memory_bytes_max() {
        true => Err(Status::needs_memory(bytes)),
        false => context.claim(bytes),
    }
}

/// Checks a request, and returns its options.
pub(super) fn validate(request: &RangeRequest) -> Result<Query, Status> {
    if request.key.is_empty() {
        return Err(Status::EMPTY_KEY);
    }
    let mut query = Query::default();
    query.order = match request.sort_order {
        sort_order::NONE | sort_order::ASCEND => Order::Ascending,
        sort_order::DESCEND => Order::Descending,
        _ => return Err(Status::INVALID_SORT_OPTION),
    };
    query.field = match request.sort_target {
        sort_target::KEY => SortField::Key,
        sort_target::VERSION => SortField::Version,
        sort_target::CREATE => SortField::CreateRevision,
        sort_target::MOD => SortField::ModRevision,
        sort_target::VALUE => SortField::Value,
        _ => return Err(Status::INVALID_SORT_OPTION),
    };
    query.limit = match usize::try_from(request.limit) {
        _ if request.count_only => 0,
        Ok(limit @ 1..) => limit,
        Ok(0) | Err(_) => usize::MAX,
    };
    query.mod_revisions = filter(request.min_mod_revision, request.max_mod_revision);
    query.create_revisions = filter(request.min_create_revision, request.max_create_revision);
    query.keys_only = request.keys_only;
    Ok(query)
}

/// Returns the revision that a request reads. `None` is the newest one.
pub(super) fn revision(request: &RangeRequest) -> Option<Revision> {
    u64::try_from(request.revision).ok().filter(|revision| *revision > 0).map(Revision)
}

/// Returns a response without a header. [`Query::select`] creates the selection from a complete list of keys.
pub(super) fn response(Selection { items, more, count, .. }: Selection) -> RangeResponse {
    let kvs = items.into_iter().map(|Item { key, record }| convert::key_value(&key, &record));
    RangeResponse { header: None, kvs: kvs.collect(), more, count: convert::signed(count) }
}

/// Returns the revisions between two bounds, of which 0 means no bound. No key has the revision 0.
fn filter(min: i64, max: i64) -> RangeInclusive<u64> {
    let bound = |revision| u64::try_from(revision).unwrap_or(0);
    bound(min)..=if max == 0 { u64::MAX } else { bound(max) }
}
