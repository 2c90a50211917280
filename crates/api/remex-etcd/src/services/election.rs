//! The service `Election`. An election is a lock whose keys have values.

use std::future::pending;

use remex_model::{
    Comparison, Consistency, Error, ErrorCode, Field, Item, Key, KeyRange, Operation, Relation,
    Revision, Transaction, Watch, Write, WriteResult,
};
use remex_ops::Call;
use remex_ops::lock::{holder, wait_for_holder};

use super::lock::{FOREVER, acquire, lock_name};
use crate::context::Context;
use crate::convert;
use crate::proto::{
    CampaignRequest, CampaignResponse, HeaderResponse, LeaderKey, LeaderRequest, LeaderResponse,
    ProclaimRequest, ResignRequest,
};
use crate::status::{Code, Status};
use crate::stream::{Requests, Responses};

const NO_LEADER: Status = Status::fixed(Code::Unknown, "election: no leader");
const NOT_LEADER: Status = Status::fixed(Code::Unknown, "election: not leader");
const LEADER_MISSING: Status = Status::fixed(Code::Unknown, r#""leader" field must be provided"#);

pub(crate) async fn campaign(
    context: &Context,
    request: CampaignRequest,
) -> Result<CampaignResponse, Status> {
    let CampaignRequest { name, lease, value } = request;
    let (key, revision) = acquire(context, &name, lease, convert::value(value)).await?;
    let (rev, lease) = (convert::signed(key.revision.get()), convert::lease_id(key.lease));
    let leader = LeaderKey { name, key: key.key.bytes().clone(), rev, lease };
    Ok(CampaignResponse { header: context.header(revision), leader: Some(leader) })
}

pub(crate) async fn proclaim(
    context: &Context,
    request: ProclaimRequest,
) -> Result<HeaderResponse, Status> {
    let leader = request.leader.ok_or(LEADER_MISSING)?;
    context.check_space(request.value.len(), || vec![Key::new(leader.key.clone())]).await?;
    let (value, lease) = (convert::value(request.value), convert::lease(leader.lease));
    match write_as(context, &leader, |key| Write::Put { key, value, lease }).await? {
        (true, response) => Ok(response),
        (false, _) => Err(NOT_LEADER),
    }
}

/// Also succeeds if the client no longer leads.
pub(crate) async fn resign(
    context: &Context,
    request: ResignRequest,
) -> Result<HeaderResponse, Status> {
    let leader = request.leader.ok_or(LEADER_MISSING)?;
    Ok(write_as(context, &leader, |key| Write::Delete { key }).await?.1)
}

/// Changes the key of a leader, unless it was deleted since the campaign. Returns whether the key was changed.
async fn write_as(
    context: &Context,
    leader: &LeaderKey,
    write: impl FnOnce(Key) -> Write,
) -> Result<(bool, HeaderResponse), Status> {
    if leader.key.is_empty() {
        return Err(Status::EMPTY_KEY);
    }
    let key = Key::new(leader.key.clone());
    let field = Field::CreateRevision(leader.rev.cast_unsigned());
    let transaction = Transaction {
        comparisons: vec![Comparison {
            range: KeyRange::single(&key),
            relation: Relation::Equal,
            field,
        }],
        then: vec![Operation::Write(write(key))],
        otherwise: Vec::new(),
    };
    let written = context.call.write_all(vec![Write::Transaction(Box::new(transaction))]).await?;
    let is_changed = matches!(&written.results[..], [WriteResult::Transaction(it)] if it.succeeded);
    Ok((is_changed, HeaderResponse { header: context.header(written.revision) }))
}

pub(crate) async fn leader(
    context: &Context,
    request: LeaderRequest,
) -> Result<LeaderResponse, Status> {
    let (reader, name) = (&context.api.lock_queues, lock_name(&request.name)?);
    let Item { key, record } =
        holder(&context.call, reader, &name, Consistency::Linearizable).await?.ok_or(NO_LEADER)?;
    Ok(LeaderResponse {
        header: context.current_header(),
        kv: Some(convert::key_value(&key, &record)),
    })
}

/// Sends the current leader, each of its new values, and then the next leader.
pub(crate) async fn observe(
    context: &Context,
    requests: Requests,
    responses: &Responses,
) -> Result<(), Status> {
    let name = lock_name(&requests.first::<LeaderRequest>().await?.name)?;
    let (reader, mut call) = (&context.api.lock_queues, context.call.restarted());
    loop {
        let before = context.admin().revision();
        match holder(&call, reader, &name, Consistency::Linearizable).await? {
            Some(leader) => match follow(context, &call, leader, before, responses).await {
                // If the changes are no longer stored, the next read finds the current value.
                Ok(()) | Err(Error { code: ErrorCode::Compacted, .. }) => {}
                Err(error) => return Err(error.into()),
            },
            None => {
                drop(wait_for_holder(&call, reader, &name, Revision(0), FOREVER, pending()).await?)
            }
        }
        call = call.with_follow_up(true);
    }
}

/// Sends the values of a leader until it no longer leads. The leader was read at the revision `read_after` or later.
async fn follow(
    context: &Context,
    call: &Call,
    Item { key, mut record }: Item,
    read_after: Revision,
    responses: &Responses,
) -> Result<(), Error> {
    let from = Some(read_after.max(record.mod_revision).next());
    let watch = Watch { ranges: vec![KeyRange::single(&key)], from };
    let mut watcher = call.watch(watch).await?;
    let mut header = context.current_header();
    loop {
        responses
            .send(&LeaderResponse { header, kv: Some(convert::key_value(&key, &record)) })
            .await;
        let next = watcher.next().await?;
        let changed = next.changes.first().and_then(|change| change.record.clone());
        let Some(changed) = changed.filter(|it| it.lease == record.lease) else { return Ok(()) };
        (header, record) = (context.header(next.revision), changed);
    }
}
