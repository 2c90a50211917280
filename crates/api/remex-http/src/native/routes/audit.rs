//! `/v1/audit`: the audit log as JSON lines.

use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use http::HeaderName;
use http::request::Parts;
use remex_model::audit::AuditRecord;
use remex_model::{Admin, ClusterId, Error, Key};
use remex_ops::Call;
use remex_server::PartMemory;
use serde::Serialize;

use crate::native::query::Query;
use crate::native::response::HandlerResult;
use crate::native::state::Shared;
use crate::native::value::ValueFields;
use crate::native::watch::{BodyWriter, Format, written_body};
use crate::native::wire::KeyBody;

/// Header with the sequence number of the newest record.
const NEWEST: HeaderName = HeaderName::from_static("remex-audit-sequence");
/// Interval at which a stream looks for new records. Each read also checks the quorum and the permission.
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = AuditRecord))]
pub(super) struct Line<'a> {
    sequence: u64,
    time: Option<String>,
    action: &'a str,
    user: Option<&'a str>,
    credential: &'a str,
    address: Option<&'a str>,
    request_id: Option<&'a str>,
    cluster: Option<String>,
    revision: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<KeyBody<'a>>,
    #[serde(flatten)]
    value: Option<ValueFields<'a>>,
}

/// The last line of a stream that has lost its permission, its quorum or its node.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = AuditError))]
pub(super) struct ErrorLine {
    detail: String,
    error: &'static str,
}

/// Returns audit records as JSON lines, in the format of `/v1/audit`.
pub fn audit_lines(cluster: Option<ClusterId>, records: &[(u64, AuditRecord)]) -> Vec<u8> {
    records.iter().flat_map(|(sequence, record)| encode_line(cluster, *sequence, record)).collect()
}

fn encode_line(cluster: Option<ClusterId>, sequence: u64, record: &AuditRecord) -> Vec<u8> {
    let time =
        record.time_ms.try_into().ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    let key = record.key.clone().map(Key::new);
    let line = Line {
        sequence,
        time: time.map(|time| format!("{time:.3}")),
        action: &record.action,
        user: record.user.as_ref().map(|user| user.as_str()),
        credential: &record.credential,
        address: record.address.as_deref(),
        request_id: record.request_id.as_deref(),
        cluster: cluster.map(|id| id.to_string()),
        revision: record.revision.get(),
        detail: record.detail.as_deref(),
        key: key.as_ref().map(KeyBody),
        value: record.value.as_ref().map(ValueFields::from),
    };
    let mut line = serde_json::to_vec(&line).expect("all names of fields are text");
    // Line breaks in a JSON value would let its writer forge a record.
    line.retain(|byte| !matches!(byte, b'\n' | b'\r'));
    line.push(b'\n');
    line
}

pub(crate) async fn stream(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &["from", "follow", "page"])?;
    let (from, follows, is_page) =
        (query.number("from")?.unwrap_or(1), query.flag("follow")?, query.flag("page")?);
    let page = shared.admin().read_audit(&call.context(), from).await?;
    let newest = page.newest;
    let body = if is_page {
        audit_lines(shared.admin().node().cluster_id, &page.records).into()
    } else {
        let (stream, call) = (shared.server.open_stream(&parts.extensions)?, call.restarted());
        let (connection, last) = (stream.connection(), (!follows).then_some(newest));
        stream.body(written_body(move |out| async move {
            let memory = PartMemory::new(&shared.server, connection.as_ref());
            if let Err(error) = write_pages(shared.admin(), &call, &out, memory, from, last).await {
                let line = ErrorLine { error: error.code.as_str(), detail: error.detail };
                out.write(format!("{}\n", serde_json::json!(line))).await;
            }
        }))
    };
    let mut response = Response::new(body);
    Format::Ndjson.add_headers(response.headers_mut());
    response.headers_mut().insert(NEWEST, newest.into());
    Ok(response)
}

/// Writes the records from one sequence number on, until a page contains `last`.
async fn write_pages(
    admin: &dyn Admin,
    call: &Call,
    out: &BodyWriter,
    mut memory: PartMemory<'_>,
    mut from: u64,
    last: Option<u64>,
) -> Result<(), Error> {
    let cluster = admin.node().cluster_id;
    loop {
        let page = admin.read_audit(&call.context(), from).await?;
        let (lines, newest) = (audit_lines(cluster, &page.records), page.newest);
        let through = page.records.last().map_or(newest, |record| record.0);
        drop(page);
        let Some(lines) = memory.hold(lines.into()).await else { continue };
        out.write(lines).await;
        from = from.max(through.saturating_add(1));
        if last.is_some_and(|last| from > last) {
            return Ok(());
        }
        if from > newest {
            tokio::time::sleep(PAUSE).await;
        }
    }
}
