//! The server's side of an import that follows etcd.

use remex_model::auth::Need;
use remex_model::mirror::{Claim, MirrorChange, MirrorWrite, Mode, Report, StepKind};
use remex_model::{Consistency, ExtendedCommand, Key, Revision};

use super::import::{decode_step, list_keys, write_command};
use crate::context::Context;
use crate::convert::{self, signed};
use crate::proto::{MirrorKeysRequest, MirrorKeysResponse, MirrorRequest, MirrorResponse};
use crate::status::{Code, Status};

/// The store ends a page earlier if its values are large.
const PAGE_KEYS: usize = 1000;

/// Applies the change in a request, if it has one, and describes the mirror.
pub(crate) async fn update(
    context: &Context,
    request: MirrorRequest,
) -> Result<MirrorResponse, Status> {
    context.authorize(Need::Root).await?;
    if let Some(step) = request.step.as_ref().filter(|step| !step.changes.is_empty()) {
        context.check_space(step.changes.len(), Vec::new).await?;
    }
    let importer = request.importer;
    let number = request.number;
    let revision = match to_change(request)? {
        Some(change) => {
            let command = ExtendedCommand::mirror(MirrorWrite { importer, number, change });
            write_command(context, command).await?
        }
        None => {
            context.catch_up(Consistency::Linearizable).await?;
            context.admin().revision()
        }
    };
    Ok(describe(context, revision))
}

/// Returns the next page of all keys.
pub(crate) async fn keys(
    context: &Context,
    request: MirrorKeysRequest,
) -> Result<MirrorKeysResponse, Status> {
    context.authorize(Need::Root).await?;
    let after = (!request.after.is_empty()).then(|| Key::new(request.after));
    let limit = PAGE_KEYS.min(context.call.service().limits().list_keys_max);
    let page = list_keys(context, after, limit).await?;
    let kvs = page.items.iter().map(|item| convert::key_value(&item.key, &item.record));
    Ok(MirrorKeysResponse { kvs: kvs.collect(), more: page.more })
}

fn to_change(request: MirrorRequest) -> Result<Option<MirrorChange>, Status> {
    if let Some(claim) = request.claim {
        return Ok(Some(MirrorChange::Claim(Claim {
            source: claim.source,
            is_read_only: claim.is_read_only,
            start: (claim.start > 0).then_some(Revision(claim.start)),
        })));
    }
    if let Some(report) = request.report {
        return Ok(Some(MirrorChange::Report(Report {
            cluster_id: report.cluster_id,
            source_revision: Revision(report.source_revision.max(0).cast_unsigned()),
            synced_age_ms: report.is_synced.then_some(report.synced_age_ms),
            problem: report.problem,
            has_diverged: report.has_diverged,
        })));
    }
    if let Some(step) = request.step {
        let unknown = Status::fixed(Code::InvalidArgument, "the kind of the step is unknown");
        let kind = StepKind::from_number(step.kind).ok_or(unknown)?;
        let import = decode_step(step.revision, kind.is_copy(), step.leases, step.changes)?;
        return Ok(Some(MirrorChange::Step(kind, import)));
    }
    Ok(request.end.map(|_| MirrorChange::End))
}

fn describe(context: &Context, revision: Revision) -> MirrorResponse {
    let service = context.call.service();
    let request_bytes_max = service.limits().request_bytes_max as u64;
    let Some(mirror) = context.admin().maintenance().mirror else {
        let revision = signed(revision.get());
        return MirrorResponse { revision, request_bytes_max, ..MirrorResponse::default() };
    };
    MirrorResponse {
        revision: signed(mirror.revision.get()),
        request_bytes_max,
        is_active: true,
        is_read_only: mirror.mode == Mode::ReadOnly,
        source: mirror.source.clone(),
        cluster_id: mirror.cluster_id,
        importer: mirror.importer,
        has_importer: mirror.has_importer(service.log_time()),
        position: signed(mirror.position.get()),
        lag_ms: mirror.lag_ms(service.log_time()),
        problem: mirror.problem.clone(),
        has_diverged: mirror.has_diverged,
    }
}
