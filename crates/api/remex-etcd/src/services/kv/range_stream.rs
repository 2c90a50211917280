//! The RPC `RangeStream`: the keys of one revision in several messages. Only the last one has the header, `more` and `count`.
//!
//! The last message must also have the last keys. Kubernetes stops reading once it has a full page, and would miss the header.

use remex_model::Item;
use remex_ops::range::{self, LongRange, Selection};

use super::range::{Read, response};
use super::range_response::item_bytes;
use crate::context::Context;
use crate::convert::signed;
use crate::proto::{RangeRequest, RangeResponse, RangeStreamResponse, sort_order, sort_target};
use crate::status::{Code, Status};
use crate::stream::{Requests, Responses};

/// A range up to this size is one message, so it is read only once and needs no history.
const SINGLE_MESSAGE_BYTES: usize = 1024 * 1024;

pub(crate) async fn range_stream(
    context: &Context,
    requests: Requests,
    responses: &Responses,
) -> Result<(), Status> {
    let request = requests.first().await?;
    let read = Read::new(context, &request).await?;
    check_options(&request)?;
    match send_whole(context, &read, responses).await {
        Err(status) if status.needed_bytes().is_some() => {
            send_parts(context, &read, responses).await
        }
        result => result,
    }
}

fn check_options(request: &RangeRequest) -> Result<(), Status> {
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    let is_in_key_order =
        request.sort_target == sort_target::KEY && request.sort_order != sort_order::DESCEND;
    let unsupported = if !is_in_key_order {
        "custom sort orders"
    } else if filters.iter().any(|bound| *bound != 0) {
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
        let memory = responses.prepare(extent.part_bytes_max()).await;
        let mut selection = Selection::default();
        selection.items = range.next().await?;
        let mut part = response(selection);
        if range.is_finished() {
            part.header = context.header(extent.newest);
            part.more = extent.more;
            part.count = signed(extent.count);
            responses.push(&message(part), memory);
            return Ok(());
        }
        responses.push(&message(part), memory);
    }
}

fn message(part: RangeResponse) -> RangeStreamResponse {
    RangeStreamResponse { range_response: Some(part) }
}
