//! `/v1/kube/undo`: gives objects of Kubernetes their earlier state.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Extension;
use axum::extract::{Request, State};
use base64::engine::general_purpose::STANDARD;
use base64::{DecodeError, Engine};
use bytes::Bytes;
use http::StatusCode;
use remex_kube::undo::{Action, Extract, Plan, Undo, Writer};
use remex_kube::{ObjectDifference, Part, Registry, Selection, Selector};
use remex_model::auth::{Need, Verb};
use remex_model::{Consistency, Error, ErrorCode, KeyRange, Limits, Revision};
use remex_ops::{Call, compute};
use serde::{Deserialize, Deserializer, Serialize};

use crate::native::history::wire::MomentField;
use crate::native::objects::{ObjectDifferenceBody, ObjectIdBody};
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::routes::body;
use crate::native::state::{NativeState, Shared};
use crate::native::{media, precondition};
use crate::parse::text_body;

const BODY_HINT: &str = r#"the body is {"namespace":"shop","to":"10m","dry_run":true}"#;
/// Time limit for a body, which can have the objects of a backup.
const UPLOAD_MAX: Duration = Duration::from_secs(60);
/// A response lists at most this number of objects.
const OBJECTS_MAX: usize = 10_000;
/// Each object of a backup is an item with three fields, and the request has fewer than 16 other fields.
const JSON_ITEMS_MAX: usize = 4 * Extract::OBJECTS_MAX + 16;

/// The objects to undo. `kind` or `namespace` must be set.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndo))]
#[cfg_attr(test, schema(examples(json!({"namespace": "shop", "to": "10m", "dry_run": true}))))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `kind` or `namespace`, and `to`")]
pub(crate) struct UndoRequestBody {
    kind: Option<String>,
    name: Option<String>,
    /// With a kind, the default is `default`.
    namespace: Option<String>,
    /// Undo the kind in all namespaces.
    #[serde(default)]
    all_namespaces: bool,
    etcd_prefix: Option<String>,
    to: MomentField,
    /// Only return the changes.
    #[serde(default)]
    dry_run: bool,
    /// The `revision` of a dry run. Together with its `to`, the request writes only the changes of that dry run.
    if_revision: Option<u64>,
    /// Restore a `deletionTimestamp`, instead of the state before it.
    #[serde(default)]
    keep_deleting: bool,
    /// The earlier objects and those that they need, in place of the history. `to` is their revision.
    backup: Option<Vec<BackupObjectBody>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeBackupObject))]
#[serde(deny_unknown_fields)]
struct BackupObjectBody {
    key: String,
    /// The stored value.
    #[serde(deserialize_with = "decode_base64")]
    #[cfg_attr(test, schema(value_type = String))]
    base64: Decoded,
    create_revision: u64,
}

type Decoded = Result<Vec<u8>, DecodeError>;

/// Decodes each value at once, so that the texts of all values are not in memory a second time.
fn decode_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Decoded, D::Error> {
    Ok(STANDARD.decode(String::deserialize(deserializer)?))
}

/// The result of an undo.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndone))]
pub(crate) struct UndoBody<'a> {
    /// The revision whose state the objects get.
    to: u64,
    /// A revision with all writes. Without a write, the revision that was read.
    revision: u64,
    applied: bool,
    count: usize,
    counts: Vec<CountBody<'a>>,
    objects: Vec<UndoneObjectBody<'a>>,
    /// Whether `objects` has fewer than `count` objects.
    truncated: bool,
    warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    undo: Option<ReversalBody>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndoneCount))]
struct CountBody<'a> {
    action: &'static str,
    kind: &'a str,
    count: usize,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndoneObject))]
struct UndoneObjectBody<'a> {
    /// `restore`, `change` or `delete`.
    action: &'static str,
    key: &'a str,
    kind: &'a str,
    #[serde(flatten)]
    id: ObjectIdBody<'a>,
    /// A name such as `deployment/web`.
    object: String,
    /// Why the undo includes an object that the request does not select.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'a str>,
    /// From the current to the earlier state. Only the first objects have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    diff: Option<ObjectDifferenceBody<'a>>,
}

/// With these fields, a request for the same objects takes the undo back.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndoReversal))]
struct ReversalBody {
    to: u64,
    keep_deleting: bool,
}

impl UndoRequestBody {
    /// Frees the body as early as possible.
    fn parse(body: Bytes) -> Result<Self, Error> {
        let text = text_body(&body)?;
        drop(body);
        // UTF-16 can become longer in UTF-8.
        if text.len() > Extract::ENCODED_BYTES_MAX {
            return Err(Extract::too_large(text.len()));
        }
        body::parse_items(&text, JSON_ITEMS_MAX, BODY_HINT)
    }

    fn into_undo(self) -> Result<Undo, Error> {
        let Self { kind, name, mut namespace, .. } = self;
        // These are copied into the key of each object.
        for text in [&kind, &name, &namespace, &self.etcd_prefix].into_iter().flatten() {
            if text.chars().count() > Limits::KEY_CHARS_CEILING {
                return Err(invalid(
                    "the kind, the name, the namespace or the prefix is longer than a key",
                ));
            }
        }
        if self.if_revision == Some(0) {
            return Err(invalid("`if_revision` must be at least 1, which is the first revision"));
        }
        if self.all_namespaces && (name.is_some() || namespace.is_some()) {
            return Err(invalid("an undo in all namespaces takes only a kind"));
        }
        if kind.is_some() && !self.all_namespaces {
            namespace.get_or_insert_with(|| "default".to_owned());
        }
        let registry = self.etcd_prefix.as_deref().map(Registry::new).unwrap_or_default();
        Ok(Undo {
            selector: Selector { registry, kind, name, namespace, ..Selector::default() },
            to: self.to.into_moment("to")?,
            backup: self.backup.map(into_extract).transpose()?,
            if_revision: self.if_revision.map(Revision),
            keeps_deleting: self.keep_deleting,
        })
    }
}

fn into_extract(objects: Vec<BackupObjectBody>) -> Result<Extract, Error> {
    if objects.is_empty() {
        return Err(invalid("`backup` is empty, so the undo would delete all selected objects"));
    }
    let mut extract = Extract::default();
    for BackupObjectBody { key, base64, create_revision } in objects {
        let value = base64
            .map_err(|error| invalid(&format!("a value in `backup` is not base64: {error}")))?;
        extract.insert(key.into(), value.into(), Revision(create_revision));
    }
    Ok(extract)
}

fn invalid(detail: &str) -> Error {
    Error::new(ErrorCode::BadRequest, detail).hint(BODY_HINT)
}

impl<'a> UndoBody<'a> {
    fn preview(plan: &'a Plan, differences: &'a [ObjectDifference]) -> Self {
        let (mut counts, mut differences) = (BTreeMap::new(), differences.iter());
        for change in &plan.changes {
            *counts.entry((change.action().as_str(), change.kind())).or_default() += 1;
        }
        let counts =
            counts.into_iter().map(|((action, kind), count)| CountBody { action, kind, count });
        let objects = plan.changes.iter().take(OBJECTS_MAX).map(|change| UndoneObjectBody {
            action: change.action().as_str(),
            key: change.key.as_text().unwrap_or_default(),
            kind: change.kind(),
            id: (&change.id).into(),
            object: change.id.to_string(),
            reason: change.reason.as_deref(),
            diff: differences.next().map(Into::into),
        });
        Self {
            to: plan.to.get(),
            revision: plan.revision.get(),
            applied: false,
            count: plan.changes.len(),
            counts: counts.collect(),
            objects: objects.collect(),
            truncated: plan.changes.len() > OBJECTS_MAX,
            warnings: plan.warnings.clone(),
            undo: None,
        }
    }
}

pub(crate) async fn execute(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    // The task completes the undo even if the client disconnects.
    let task = tokio::spawn(async move { Box::pin(respond(&shared, &call, request)).await });
    task.await.map_err(|error| {
        let code = if error.is_panic() { ErrorCode::Internal } else { ErrorCode::Draining };
        Error::new(code, format!("the undo was stopped: {error}")).effect_unknown()
    })?
}

async fn respond(shared: &NativeState, call: &Call, request: Request) -> HandlerResult {
    // The head keeps the shares and the memory of this job until the function returns.
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    media::of(&parts.headers)?;
    let is_pretty = Query::parse(parts.uri.query(), &["pretty"])?.flag("pretty")?;
    let deadline = call.deadline_in(UPLOAD_MAX);
    let body =
        remex_server::read(body, body::bytes_max(call, &parts), deadline, Extract::too_large)
            .await?;
    let parse = move || {
        let request = UndoRequestBody::parse(body)?;
        Ok::<_, Error>((request.dry_run, request.namespace.is_some(), request.into_undo()?))
    };
    let ((is_dry_run, has_namespace, undo), call) = (compute(parse).await??, &call.restarted());
    // Planning decodes the objects of the backup, so a user whose permissions are for other keys must not get that far.
    let registry = KeyRange::prefix(Bytes::from(undo.selector.registry.prefix().to_owned()));
    call.permitted(Verb::Write, registry, Consistency::Linearizable).await?;
    let plan = Box::pin(undo.plan(call)).await?;
    if has_namespace {
        refuse_whole_cluster(&plan.selection)?;
    }
    let keys = Vec::from_iter(plan.keys().iter().map(KeyRange::single));
    shared.server.authorize(call, Need::Ranges(Verb::Write, &keys)).await?;
    let differences = plan.differences().await?;
    let mut body = UndoBody::preview(&plan, &differences);
    if !is_dry_run && body.count > 0 {
        call.check_writable()?;
        let writer = Box::pin(Writer::prepare(call, &plan)).await?;
        // The record comes first, so that an interrupted undo has one too.
        shared.admin().record_action(&call.context(), "kube.undo", &describe(&undo, &plan)).await;
        let (to, keep_deleting) = (writer.before().get(), plan.cancels_deletions());
        let (revision, warnings) = Box::pin(writer.write()).await?;
        body.revision = revision.get();
        body.warnings.extend(warnings);
        (body.applied, body.undo) = (true, Some(ReversalBody { to, keep_deleting }));
    }
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

/// A kind without namespaces ignores the namespace of a request. So `undo namespace -n shop` would delete all newer namespaces.
fn refuse_whole_cluster(selection: &Selection) -> Result<(), Error> {
    let Some(Part { resource: kind, is_namespaced: false, name, .. }) = selection.parts.first()
    else {
        return Ok(());
    };
    let (detail, hint) = match name {
        None => (
            format!("{kind} are not in a namespace, so the undo would include all of them"),
            "name one object, or omit the kind to undo the namespace",
        ),
        Some(name) if kind.is("apiextensions.k8s.io", "customresourcedefinitions") => (
            format!("the undo of {name} would include its resources in all namespaces"),
            "omit the namespace, or name the kind of the resources",
        ),
        Some(_) => return Ok(()),
    };
    Err(Error::new(ErrorCode::BadRequest, detail).hint(hint))
}

/// Returns the detail of the audit record.
fn describe(undo: &Undo, plan: &Plan) -> String {
    let Selection { registry, parts, namespace, .. } = &plan.selection;
    let kind = parts.first().map_or("all objects".to_owned(), |part| part.resource.to_string());
    let name = parts
        .first()
        .and_then(|part| part.name.as_ref())
        .map(|name| format!("/{name}"))
        .unwrap_or_default();
    let place = namespace.as_ref().map(|it| format!(" in the namespace {it}")).unwrap_or_default();
    let source = if undo.backup.is_some() { " of a backup" } else { "" };
    let counts = [Action::Restore, Action::Change, Action::Delete].map(|action| {
        let count = plan.changes.iter().filter(|change| change.action() == action).count();
        format!("{} {count}", action.as_str())
    });
    let (prefix, to, counts) = (registry.prefix(), plan.to, counts.join(", "));
    format!("undo {kind}{name}{place} under {prefix} to revision {to}{source}: {counts}")
}
