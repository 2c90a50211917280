//! The server's side of `remex import`.

use bytes::Bytes;
use remex_model::auth::Need;
use remex_model::mirror::Mode;
use remex_model::{
    ClusterVersion, Consistency, Error, ExtendedCommand, Import, ImportedLease, Key, KeyRange,
    Limits, List, ListResponse, Order, Outcome, ReadOptions, RequestKey, Revision, SettingId,
    Write,
};

use crate::context::Context;
use crate::convert;
use crate::proto::{
    HeaderResponse, ImportRequest, LeaseTimeToLiveResponse, Message, PrepareImportRequest,
    PrepareImportResponse,
};
use crate::status::{Code, Status};

/// Checks that the cluster accepts keys and values of these sizes, and that it is empty. With `replace`, deletes all keys.
pub(crate) async fn prepare(
    context: &Context,
    request: PrepareImportRequest,
) -> Result<PrepareImportResponse, Status> {
    context.authorize(Need::Root).await?;
    context.check_space(0, Vec::new).await?;
    let page = list_keys(context, None, 1).await?;
    if let Some(mirror) = context.admin().maintenance().mirror
        && mirror.mode == Mode::ReadOnly
    {
        return Err(mirror.refusal().into());
    }
    check_limits(context, &request)?;
    if request.dry_run {
        return Ok(PrepareImportResponse::default());
    }
    let mut revision = context.admin().revision();
    if !page.items.is_empty() {
        if !request.replace {
            return Err(Status::fixed(Code::AlreadyExists, "the cluster already has keys"));
        }
        // A cluster whose members cannot apply an import must keep its keys.
        check_huge_values(context, &request)?;
        write_command(context, ExtendedCommand::import(Import::default(), None)).await?;
        let delete = vec![Write::DeleteRange { range: KeyRange::all() }];
        revision = context.call.restarted().write_all(delete).await?.revision;
    }
    let call = context.call.restarted();
    context.admin().record_action(&call.context(), "import", "begin an import from etcd").await;
    Ok(PrepareImportResponse {
        revision: convert::signed(revision.get()),
        request_bytes_max: call.service().limits().request_bytes_max as u64,
    })
}

pub(super) async fn list_keys(
    context: &Context,
    after: Option<Key>,
    limit: usize,
) -> Result<ListResponse, Error> {
    let list = List {
        range: KeyRange::all(),
        after,
        limit,
        order: Order::Ascending,
        keys_only: false,
        count_max: 0,
        options: ReadOptions::default(),
    };
    context.call.list(list, Consistency::Linearizable).await
}

/// The option of one member can allow huge values although other members are too old for them.
fn check_huge_values(context: &Context, request: &PrepareImportRequest) -> Result<(), Status> {
    let version = ClusterVersion::HUGE_VALUES;
    let is_ordinary = request.value_bytes_max <= Limits::VALUE_BYTES_CEILING as u64;
    if is_ordinary || context.admin().cluster().version >= version {
        return Ok(());
    }
    let limits = context.call.service().limits();
    let text = format!(
        "the largest values need cluster version {version}; to raise it: remex settings \
         max-request-bytes {} && remex settings max-value-bytes {}",
        limits.request_bytes_max, limits.value_bytes_max
    );
    Err(Status::new(Code::FailedPrecondition, text))
}

fn check_limits(context: &Context, request: &PrepareImportRequest) -> Result<(), Status> {
    let limits = context.call.service().limits();
    // The limit for requests must rise before that for values.
    let needs = [
        (SettingId::REQUEST_BYTES, limits.request_bytes_max, request.entry_bytes_max),
        (SettingId::VALUE_BYTES, limits.value_bytes_max, request.value_bytes_max),
        (SettingId::KEY_CHARS, limits.key_chars_max, request.key_chars_max),
    ];
    let mut commands = Vec::new();
    for (setting, _, needed) in needs.into_iter().filter(|(_, max, needed)| *needed > *max as u64) {
        let (name, ceiling) = (setting.name(), *setting.range().end());
        if needed > ceiling {
            let text = format!(
                "the data needs {name} of {needed}, but Remex allows at most {ceiling}; delete the \
                 largest keys in etcd"
            );
            return Err(Status::new(Code::FailedPrecondition, text));
        }
        commands.push(format!("remex settings {name} {needed}"));
    }
    if commands.is_empty() {
        return Ok(());
    }
    let commands = commands.join(" && ");
    let text = format!("the data exceeds the limits of the cluster; to raise them: {commands}");
    Err(Status::new(Code::FailedPrecondition, text))
}

pub(crate) async fn step(
    context: &Context,
    request: ImportRequest,
) -> Result<HeaderResponse, Status> {
    context.authorize(Need::Root).await?;
    context.check_space(request.changes.len(), Vec::new).await?;
    let import = decode_step(request.revision, request.is_copy, request.leases, request.changes)?;
    let request_key = (!request.id.is_empty()).then_some(RequestKey::Text(request.id));
    let revision = write_command(context, ExtendedCommand::import(import, request_key)).await?;
    Ok(HeaderResponse { header: context.header(revision) })
}

pub(super) fn decode_step(
    last_revision: i64,
    is_copy: bool,
    leases: Bytes,
    changes: Bytes,
) -> Result<Import, Status> {
    let mut import = Import::default();
    (import.revision, import.is_copy) = (revision(last_revision), is_copy);
    import.leases = sequence(leases, |lease: LeaseTimeToLiveResponse| {
        let ms = |seconds: i64| seconds.max(0).cast_unsigned().saturating_mul(1000);
        ImportedLease::new(convert::lease(lease.id), ms(lease.granted_ttl), ms(lease.ttl))
    })?;
    import.changes = sequence(changes, convert::imported_change)?;
    Ok(import)
}

pub(super) async fn write_command(
    context: &Context,
    command: ExtendedCommand,
) -> Result<Revision, Error> {
    match context.call.write_extended(command).await? {
        Outcome::Written(written) => Ok(written.revision),
        Outcome::Failed { failure, .. } => Err(failure.into()),
        Outcome::Refused(_) | Outcome::KeyReused { .. } => {
            Err(Error::new(remex_model::ErrorCode::Internal, "the store has refused an import"))
        }
    }
}

/// A negative number becomes too high, so the store refuses it.
fn revision(number: i64) -> Revision {
    Revision(number.cast_unsigned())
}

fn sequence<M: Message, T>(mut bytes: Bytes, convert: impl Fn(M) -> T) -> Result<Vec<T>, Status> {
    let mut items = Vec::new();
    while !bytes.is_empty() {
        if items.len() == Import::ITEMS_MAX {
            return Err(Status::TOO_MANY_OPERATIONS);
        }
        let message = M::decode_length_delimited(&mut bytes);
        items.push(convert(
            message.map_err(|error| Status::new(Code::InvalidArgument, error.to_string()))?,
        ));
    }
    Ok(items)
}
