//! The RPC `Range`, and its rules for the reads in a transaction.

use std::ops::RangeInclusive;

use remex_model::{Consistency, Item, KeyRange, Order, Revision};
use remex_ops::Call;
use remex_ops::range::{self, LongRange, Query, Selection, SortField};

use super::range_response::{self, item_bytes};
use crate::context::Context;
use crate::convert;
use crate::frame::{Encoded, Encoding, Reply};
use crate::proto::{RangeRequest, RangeResponse, sort_order, sort_target};
use crate::status::Status;

/// The server's memory divided by this number is the size above which a range is read while it is sent.
const MEMORY_DIVISOR: usize = 16;

/// Maximum size of the keys in a response. A message of protobuf is shorter than 2 GiB.
const RESPONSE_BYTES_MAX: usize = (2 << 30) - 1024;

/// A valid request.
pub(super) struct Read<'a> {
    context: &'a Context,
    pub(super) keys: KeyRange,
    pub(super) at: Option<Revision>,
    pub(super) query: Query,
    pub(super) consistency: Consistency,
}

pub(crate) async fn range(context: &Context, request: Encoded) -> Result<Reply, Status> {
    let read = Read::new(context, &request.decode()?).await?;
    // Only a range in the order of its keys can be read in parts.
    let bytes_max = match read.query.is_in_key_order() {
        true => context.api.server.memory_bytes_max() / MEMORY_DIVISOR,
        false => usize::MAX,
    };
    match read.in_memory(&context.call, bytes_max).await {
        Err(status) if status.needed_bytes().is_some_and(|bytes| bytes > bytes_max) => {
            // The box keeps the future of other reads small.
            Box::pin(read.in_parts()).await
        }
        result => result,
    }
}

impl<'a> Read<'a> {
    pub(super) async fn new(context: &'a Context, request: &RangeRequest) -> Result<Self, Status> {
        let consistency = match request.serializable {
            true => Consistency::Stale,
            false => {
                context.confirm_voter().await?;
                Consistency::Linearizable
            }
        };
        let (query, at) = (validate(request)?, revision(request));
        let keys = convert::range(&request.key, &request.range_end);
        Ok(Self { context, keys, at, query, consistency })
    }

    /// Reads all keys into memory, unless they need more than `bytes_max`. A page may exceed that while memory is spare.
    async fn in_memory(&self, call: &Call, bytes_max: usize) -> Result<Reply, Status> {
        let Self { context, keys, at, query, .. } = self;
        // An API server of Kubernetes starts with pages of 10,000 objects. Each would be read three times: here, for its
        // length, and in parts. A range without a limit is often too long for any memory, so it gives up early.
        let is_grpc_page = query.limit < usize::MAX && context.encoding == Encoding::Protobuf;
        let may_exceed = || is_grpc_page && context.api.server.has_spare_memory();
        let claim = |bytes| match bytes > bytes_max && !may_exceed() {
            true => Err(Status::needs_memory(bytes)),
            false => claim(context, bytes),
        };
        let (newest, selection) =
            range::read(call, (keys.clone(), *at), query, self.consistency, claim).await?;
        self.check_compaction()?;
        let header = context.header(newest);
        Ok(range_response::of_selection(header, selection))
    }

    /// Measures the keys, and returns a response that reads them again while the client receives them.
    async fn in_parts(&self) -> Result<Reply, Status> {
        let Self { context, keys, at, query, .. } = self;
        // Other requests must not wait for this memory while the range is measured.
        context.memory().take();
        // This second attempt gets the full timeout, and does not count for a quota again.
        let call = context.call.restarted().with_follow_up(true);
        let sizes = (item_bytes as fn(&Item) -> usize, RESPONSE_BYTES_MAX);
        let measured =
            LongRange::measure(&call, (keys.clone(), *at), query, self.consistency, sizes);
        let (range, extent) =
            measured.await?.ok_or_else(|| Status::too_large(RESPONSE_BYTES_MAX))?;
        let fits_in_memory = extent.memory_bytes <= context.api.server.memory_bytes_max();
        if fits_in_memory && !range.has_history().await {
            // The next writes could remove the revision before its last part is sent, so all keys are read at once.
            context.reserve(context.encoding.bytes(extent.memory_bytes), call.deadline()).await?;
            return self.in_memory(&call, usize::MAX).await;
        }
        self.check_compaction()?;
        let header = context.header(extent.newest);
        Ok(range_response::of_long_range(header, (range, extent), context.encoding))
    }

    /// After a linearizable read, this node knows every `Compact` that was acknowledged before the request.
    pub(super) fn check_compaction(&self) -> Result<(), Status> {
        match self.at.is_some_and(|at| at < self.context.compaction_mark()) {
            true => Err(Status::COMPACTED),
            false => Ok(()),
        }
    }
}

/// Reserves memory for the keys of a response, like [`Context::claim`]. It also covers their encoding, because the transport
/// would wait for more memory while it holds the keys.
pub(super) fn claim(context: &Context, bytes: usize) -> Result<(), Status> {
    let bytes_max = context.api.server.memory_bytes_max();
    // A reservation of all memory covers any size, so a larger range must end here.
    match bytes > bytes_max {
        true => Err(Status::needs_memory(bytes)),
        false => context.claim(context.encoding.bytes(bytes).min(bytes_max)),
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

/// Returns the revisions between two bounds, of which 0 means no bound.
fn filter(min: i64, max: i64) -> RangeInclusive<u64> {
    // No key has the revision 0, so a negative minimum selects all keys, and a negative maximum selects none.
    let bound = |revision| u64::try_from(revision).unwrap_or(0);
    let last = if max == 0 { u64::MAX } else { bound(max) };
    bound(min)..=last
}
