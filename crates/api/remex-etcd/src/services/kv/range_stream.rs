//! The RPC `RangeStream`: the keys of one revision in several messages. Only the last one has the header, `more` and `count`.

use remex_model::{Item, Order};
use remex_ops::range::{self, LongRange, Query, Selection};

use super::range::{Read, response};
use super::range_response::item_bytes;
use crate::context::Context;
use crate::convert::signed;
use crate::proto::{RangeResponse, RangeStreamResponse};
use crate::status::{Code, Status};
use crate::stream::{Requests, Responses};

/// A range up to this size is one message, so it is read only once and needs no history.
const SINGLE_MESSAGE_BYTES: usize = 1024 * 1024;

pub(crate) async fn range_stream(
    context: &Context,
    requests: Requests,
    responses: &Responses,
) -> Result<(), Status> {
    let read = Read::new(context, &requests.first().await?).await?;
    check_options(&read.query)?;
    match send_whole(context, &read, responses).await {
        Err(status) if status.needed_bytes().is_some() => {
            send_parts(context, &read, responses).await
        }
        result => result,
    }
}

fn check_options(query: &Query) -> Result<(), Status> {
    let all = Query::default();
    let unsupported = if !query.is_in_key_order() || query.order != Order::Ascending {
        "custom sort orders"
    } else if query.mod_revisions != all.mod_revisions
        || query.create_revisions != all.create_revisions
    {
        "revision filters"
    } else {
        return Ok(());
    };
    Err(Status::new(Code::Unimplemented, format!("RangeStream does not support {unsupported}")))
}

async fn send_whole(
    context: &Context,
    read: &Read<'_>,
    responses: &Responses,
) -> Result<(), Status> {
    let memory = responses.prepare(SINGLE_MESSAGE_BYTES).await;
    let claim = |bytes| match bytes > SINGLE_MESSAGE_BYTES {
        true => Err(Status::needs_memory(bytes)),
        false => Ok(()),
    };
    let (call, keys) = (context.call.restarted(), (read.keys.clone(), read.at));
    let (newest, selection) =
        range::read(&call, keys, &read.query, read.consistency, claim).await?;
    read.check_compaction()?;
    let whole = RangeResponse { header: context.header(newest), ..response(selection) };
    responses.push(&message(whole), memory);
    Ok(())
}

async fn send_parts(
    context: &Context,
    read: &Read<'_>,
    responses: &Responses,
) -> Result<(), Status> {
    let call = context.call.restarted().with_follow_up(true);
    let (keys, sizes) =
        ((read.keys.clone(), read.at), (item_bytes as fn(&Item) -> usize, usize::MAX));
    let measured = LongRange::measure(&call, keys, &read.query, read.consistency, sizes).await?;
    let (mut range, extent) = measured.expect("the size has no limit");
    read.check_compaction()?;
    loop {
        // The keys are read only once they can be sent, so a slow client holds none of them.
        let (memory, mut part) =
            (responses.prepare(extent.part_bytes_max()).await, Selection::default());
        part.items = range.next().await?;
        if part.items.is_empty() {
            let (header, more, count) =
                (context.header(extent.newest), extent.more, signed(extent.count));
            responses
                .push(&message(RangeResponse { header, kvs: Vec::new(), more, count }), memory);
            return Ok(());
        }
        responses.push(&message(response(part)), memory);
    }
}

fn message(part: RangeResponse) -> RangeStreamResponse {
    RangeStreamResponse { range_response: Some(part) }
}
