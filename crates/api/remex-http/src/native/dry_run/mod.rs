//! The parameter `dry_run`: the node checks a request, and the response says what the request would do.
//!
//! A handler parses a dry run like the real request, and the node makes all decisions. This module only describes an
//! accepted request. It reads the data for that as the caller, so a description omits what the caller may not read.

mod keys;
pub(super) mod members;
pub(super) mod rules;
mod settings;
pub(super) mod words;

use axum::response::Response;
use http::StatusCode;
use remex_model::{Error, ExtendedCommand, Forecast, Write};
use remex_ops::Call;

use super::convert;
use super::query::Query;
use super::response::{self, HandlerResult};
use super::wire::DryRunBody;
use crate::conventions::Problem;

/// Parses a query that has only the switches `dry_run` and `pretty`, and returns them in this order.
pub(super) fn switches(query: Option<&str>) -> Result<(bool, bool), Error> {
    let query = Query::parse(query, &["dry_run", "pretty"])?;
    Ok((query.flag("dry_run")?, query.flag("pretty")?))
}

/// The status differs from that of the real request, because the body does.
pub(super) fn respond(body: impl Into<DryRunBody>, is_pretty: bool) -> Response {
    response::json(StatusCode::ACCEPTED, &body.into(), is_pretty)
}

/// Responds to the dry run of a command for keys, leases, settings or quotas.
pub(super) async fn write(
    call: &Call,
    command: ExtendedCommand,
    wants_previous: bool,
    is_pretty: bool,
) -> HandlerResult {
    Ok(respond(describe(call, command, wants_previous).await?, is_pretty))
}

/// Returns the body for [`write()`].
pub(super) async fn describe(
    call: &Call,
    command: ExtendedCommand,
    wants_previous: bool,
) -> Result<DryRunBody, Problem> {
    let Forecast { outcome, branches, .. } =
        call.check_write(command.clone(), wants_previous).await?;
    let (command, changes) = command.into_parts();
    // A dry run whose condition does not hold ends here, with an error.
    let revision = convert::written(outcome, &command.conditions)?.revision;
    let call = &call.clone().with_follow_up(true);
    let body: DryRunBody = match &command.writes[..] {
        // With the parameter `ttl`, the grant of a lease precedes a `Put` or a `SetLease`.
        [.., Write::Put { key, value, .. }] => keys::put(call, key, value).await?.into(),
        [Write::Delete { key }] => keys::delete(call, key).await?,
        [grant @ .., Write::SetLease { key, lease }] => keys::set_lease(key, *lease, grant).into(),
        [Write::RevokeLease { lease }] => keys::revoke(call, *lease).await?,
        [Write::Transaction(transaction)] => {
            keys::transaction(call, transaction, &branches).await?
        }
        [Write::Admin(write)] => settings::quota(&call.settings().await?.quotas, write).into(),
        // The only other command that a handler passes is a change of settings.
        _ => {
            let stored = call.settings().await?;
            changes.iter().flat_map(|it| settings::change(&stored, it)).collect::<Vec<_>>().into()
        }
    };
    Ok(DryRunBody { revision: Some(revision.get()), ..body })
}
