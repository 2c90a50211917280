//! The service `Lease`.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use remex_model::{
    Command, Consistency, Error, ErrorCode, Failure, Outcome, ReadLeases, Write, WriteResult,
    Written, new_lease_id,
};
use remex_ops::Call;
use tokio::task::JoinError;

use crate::context::Context;
use crate::convert;
use crate::proto::{
    Empty, HeaderResponse, LeaseGrantRequest, LeaseId, LeaseLeasesResponse, LeaseResponse,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use crate::status::{Code, Status};
use crate::stream::{Requests, Responses};

/// Maximum number of renewals of one stream that run at the same time. A client renews all its leases on one stream, and
/// concurrent renewals share a log entry.
const RENEWALS_MAX: usize = 128;

/// Memory for one lease or key of a response, without the bytes of the key.
const ITEM_BYTES: usize = 48;

pub(crate) async fn grant(
    context: &Context,
    request: LeaseGrantRequest,
) -> Result<LeaseResponse, Status> {
    let lease = match request.id {
        0 => new_lease_id(None),
        1.. => convert::lease(request.id),
        _ => {
            let message = "the id of a lease must not be negative; use a positive id, or 0 to get a random one";
            return Err(Status::fixed(Code::InvalidArgument, message));
        }
    };
    // A lease must outlast an election.
    let seconds_min = (context.api.options.election_timeout * 3 / 2).as_millis().div_ceil(1000);
    let seconds = u128::try_from(request.ttl).unwrap_or_default().max(seconds_min);
    let ttl = Duration::from_secs(seconds.try_into().unwrap_or(u64::MAX));
    let grant = Write::grant_lease(lease, ttl).or(Err(Status::LEASE_TTL_TOO_LARGE))?;
    context.check_space(0, Vec::new).await?;
    match context.call.write(Command { writes: vec![grant], ..Command::default() }).await? {
        Outcome::Written(written) => started(context, &written),
        Outcome::Failed { failure: Failure::LeaseExists(_), .. } => Err(Status::LEASE_EXISTS),
        Outcome::Failed { failure, .. } => Err(Error::from(failure).into()),
        Outcome::Refused(_) | Outcome::KeyReused { .. } => Err(Status::unexpected_result()),
    }
}

pub(crate) async fn revoke(context: &Context, request: LeaseId) -> Result<HeaderResponse, Status> {
    let revoke = Write::RevokeLease { lease: convert::lease(request.id) };
    let written = context.call.write_all(vec![revoke]).await?;
    Ok(HeaderResponse { header: context.header(written.revision) })
}

/// Responds to each request in order.
pub(crate) async fn keep_alive(
    context: &Context,
    mut requests: Requests,
    responses: &Responses,
) -> Result<(), Status> {
    let mut renewals = FuturesOrdered::new();
    let mut has_requests = true;
    loop {
        tokio::select! {
            biased;
            Some(renewed) = renewals.next() => responses.send(&renewal_response(context, renewed)?).await,
            request = requests.next(), if has_requests && renewals.len() < RENEWALS_MAX => match request? {
                // A task, because a client that does not read must not keep places in the queue of the node.
                Some(request) => renewals.push_back(tokio::spawn(renew(context.call.restarted(), request))),
                None => has_requests = false,
            },
            else => return Ok(()),
        }
    }
}

type Renewed = (i64, Result<Written, Error>);

async fn renew(call: Call, LeaseId { id }: LeaseId) -> Renewed {
    (id, call.write_all(vec![Write::RenewLease { lease: convert::lease(id) }]).await)
}

/// The response for a lease that has ended has no time to live.
fn renewal_response(
    context: &Context,
    renewed: Result<Renewed, JoinError>,
) -> Result<LeaseResponse, Status> {
    let (id, result) = renewed.or(Err(Status::STOPPED))?;
    match result {
        Ok(written) => started(context, &written),
        Err(Error { code: ErrorCode::LeaseNotFound, .. }) => {
            Ok(LeaseResponse { header: context.current_header(), id, ttl: 0 })
        }
        Err(error) => Err(error.into()),
    }
}

fn started(context: &Context, written: &Written) -> Result<LeaseResponse, Status> {
    let [WriteResult::Lease { lease, ttl_ms }] = written.results[..] else {
        return Err(Status::unexpected_result());
    };
    let header = context.header(written.revision);
    Ok(LeaseResponse { header, id: convert::lease_id(lease), ttl: seconds(ttl_ms) })
}

pub(crate) async fn time_to_live(
    context: &Context,
    request: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, Status> {
    let (id, lease) = (request.id, convert::lease(request.id));
    let limit = if request.keys { context.call.service().limits().list_keys_max } else { 0 };
    let (mut call, mut consistency) = (context.call.clone(), Consistency::Linearizable);
    let (mut keys, mut bytes, mut after) = (Vec::new(), 0, None);
    loop {
        let page = call.leases(ReadLeases::One { lease, after, limit }, consistency).await?;
        let missing = LeaseTimeToLiveResponse {
            header: context.header(page.revision),
            id,
            ttl: -1,
            ..Default::default()
        };
        let Some(found) = page.leases.first() else { return Ok(missing) };
        if request.keys {
            bytes += found.keys.iter().map(|key| ITEM_BYTES + key.as_bytes().len()).sum::<usize>();
            context.claim(bytes)?;
            keys.extend(found.keys.iter().map(|key| key.bytes().clone()));
        }
        after = found.keys.last().filter(|_| request.keys && page.more).cloned();
        if after.is_none() {
            let (ttl, granted_ttl) = (seconds(found.remaining_ms), seconds(found.ttl_ms));
            return Ok(LeaseTimeToLiveResponse { ttl, granted_ttl, keys, ..missing });
        }
        (call, consistency) = (call.restarted().with_follow_up(true), Consistency::Stale);
    }
}

/// Lists the leases in the order in which they end.
pub(crate) async fn leases(
    context: &Context,
    _request: Empty,
) -> Result<LeaseLeasesResponse, Status> {
    let limit = context.call.service().limits().list_keys_max;
    let (mut call, mut consistency) = (context.call.clone(), Consistency::Linearizable);
    let (mut leases, mut after) = (Vec::new(), 0);
    loop {
        let page = call.leases(ReadLeases::All { after, limit }, consistency).await?;
        context.claim((leases.len() + page.leases.len()) * ITEM_BYTES)?;
        leases.extend(page.leases.iter().map(|lease| (lease.remaining_ms, lease.id)));
        let Some(last) = page.leases.last().filter(|_| page.more) else {
            leases.sort_unstable();
            let leases =
                leases.into_iter().map(|(_, lease)| LeaseId { id: convert::lease_id(lease) });
            return Ok(LeaseLeasesResponse {
                header: context.header(page.revision),
                leases: leases.collect(),
            });
        };
        (after, call, consistency) =
            (last.id, call.restarted().with_follow_up(true), Consistency::Stale);
    }
}

fn seconds(ms: u64) -> i64 {
    convert::signed(ms / 1000)
}
