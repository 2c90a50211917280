//! `/v1/cluster/events` and `/v1/doctor`: the members, their load, and what needs an operator.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use http::request::Parts;
use http::{StatusCode, Uri};
use remex_model::monitor::{
    CheckResult, ClusterEvent, LiveCluster, Load, Observer, PrefixLoad, Sample,
};
use remex_model::{Error, ErrorCode, Revision};
use remex_ops::Call;
use serde::Serialize;
use serde_json::json;

use super::certificates::with_extras;
use super::finding::FindingBody;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::state::{NativeState, Shared};
use crate::native::value::BytesBody;
use crate::native::watch::{BodyWriter, Format, draining, written_body};
use crate::native::wire::ClusterBody;

/// Time limit of a diagnosis. The node responds earlier, with the members that have reported.
const DIAGNOSIS_MAX: Duration = Duration::from_secs(10);

pub(crate) async fn events(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
) -> HandlerResult {
    Query::parse(parts.uri.query(), &[])?;
    let format = Format::accepted(&parts.headers).unwrap_or(Format::ServerSentEvents);
    let stream = shared.server.open_stream(&parts.extensions)?;
    let observer = shared.admin().observe(&call.context())?;
    let shared = Arc::clone(&shared);
    let events = written_body(|out| async move {
        let Err(mut error) = write_events(&shared, observer, format, &out).await;
        if error.code == ErrorCode::Draining {
            error = draining().hint("continue on another node");
        }
        out.write(format.end(&error, None)).await;
    });
    let mut response = Response::new(stream.body(events));
    format.add_headers(response.headers_mut());
    Ok(response)
}

pub(crate) async fn doctor(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    uri: Uri,
) -> HandlerResult {
    let is_pretty = Query::parse(uri.query(), &["pretty"])?.flag("pretty")?;
    let context = call.context_until(call.deadline_in(DIAGNOSIS_MAX));
    let diagnosis = shared.admin().diagnose(&context).await?;
    let body = DoctorBody {
        findings: diagnosis.findings.into_iter().map(Into::into).collect(),
        checks: diagnosis.checks.into_iter().map(Into::into).collect(),
    };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

/// Writes events until the stream ends, and returns the reason.
async fn write_events(
    shared: &NativeState,
    mut observer: Box<dyn Observer>,
    format: Format,
    out: &BodyWriter,
) -> Result<Infallible, Error> {
    loop {
        let event = tokio::select! {
            biased;
            () = shared.server.drained() => return Err(draining()),
            event = observer.next() => event?,
        };
        let part = match event {
            ClusterEvent::Cluster(cluster) => encode(format, "cluster", live(shared, &cluster)),
            ClusterEvent::Samples(samples) => {
                let items = samples.iter().map(PastSampleBody::from).collect();
                encode(format, "samples", SamplesBody { interval_ms: 1000, items })
            }
            ClusterEvent::Sample(sample) => encode(format, "sample", SampleBody::from(&sample)),
            ClusterEvent::Findings(findings) => {
                let items = findings.into_iter().map(Into::into).collect();
                encode(format, "findings", FindingsBody { items })
            }
            _ => continue,
        };
        out.write(part).await;
    }
}

fn encode(format: Format, kind: &'static str, body: impl Serialize) -> Vec<u8> {
    #[derive(Serialize)]
    struct Event<T> {
        #[serde(rename = "type")]
        kind: &'static str,
        #[serde(flatten)]
        body: T,
    }
    let mut out = Vec::new();
    format.event(&mut out, kind, None, &Event { kind, body });
    out
}

/// Returns the response to `GET /v1/cluster`, with the further fields of the event.
fn live(shared: &NativeState, cluster: &LiveCluster) -> serde_json::Value {
    let body = ClusterBody::new(cluster.view.clone(), cluster.problems.clone(), shared.admin());
    let mut body = json!(with_extras(shared, body));
    (body["node"], body["summary"]) = (json!(shared.admin().node().name), json!(cluster.summary));
    body["description"] = json!(cluster.description);
    let members = body["members"].as_array_mut().into_iter().flatten();
    for (member, live) in members.zip(&cluster.members) {
        member["state"] = json!(live.state.as_str());
        member["revision"] = json!(live.revision.map(Revision::get));
        member["uptime_ms"] = json!(live.uptime_ms);
    }
    body
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct SamplesBody {
    interval_ms: u64,
    items: Vec<PastSampleBody>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct PastSampleBody {
    time_ms: u64,
    #[serde(flatten)]
    total: LoadBody,
}

impl From<&Sample> for PastSampleBody {
    fn from(sample: &Sample) -> Self {
        Self { time_ms: sample.time_ms, total: sample.total.into() }
    }
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct SampleBody<'a> {
    #[serde(flatten)]
    total: PastSampleBody,
    members: Vec<MemberLoadBody<'a>>,
    prefixes: Vec<PrefixBody<'a>>,
}

impl<'a> From<&'a Sample> for SampleBody<'a> {
    fn from(sample: &'a Sample) -> Self {
        let members = sample.members.iter();
        let members = members.map(|(name, load)| MemberLoadBody { name, load: (*load).into() });
        let prefixes =
            sample.prefixes.iter().map(|PrefixLoad { prefix, reads, writes, .. }| PrefixBody {
                prefix: BytesBody(prefix),
                reads: *reads,
                writes: *writes,
            });
        Self { total: sample.into(), members: members.collect(), prefixes: prefixes.collect() }
    }
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct MemberLoadBody<'a> {
    name: &'a str,
    #[serde(flatten)]
    load: LoadBody,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = PrefixLoad))]
struct PrefixBody<'a> {
    #[cfg_attr(test, schema(value_type = crate::native::wire::KeyBody<'a>))]
    prefix: BytesBody<'a>,
    reads: f64,
    writes: f64,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct LoadBody {
    reads: u32,
    writes: u32,
    errors: u32,
    read_p50_ms: Option<f64>,
    read_p99_ms: Option<f64>,
    write_p50_ms: Option<f64>,
    write_p99_ms: Option<f64>,
    sync_p99_ms: Option<f64>,
}

impl From<Load> for LoadBody {
    fn from(load: Load) -> Self {
        let ms = |us: Option<u32>| us.map(|us| f64::from(us) / 1000.0);
        Self {
            reads: load.reads,
            writes: load.writes,
            errors: load.errors,
            read_p50_ms: ms(load.read_p50_us),
            read_p99_ms: ms(load.read_p99_us),
            write_p50_ms: ms(load.write_p50_us),
            write_p99_ms: ms(load.write_p99_us),
            sync_p99_ms: ms(load.sync_p99_us),
        }
    }
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct FindingsBody {
    items: Vec<FindingBody>,
}

/// Response to `GET /v1/doctor`.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Diagnosis))]
pub(super) struct DoctorBody {
    /// The problems, critical ones first.
    findings: Vec<FindingBody>,
    checks: Vec<CheckResultBody>,
}

/// The result of one check.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct CheckResultBody {
    name: &'static str,
    /// Whether the check has no finding, or `null` if nothing could be checked.
    ok: Option<bool>,
    expects: &'static str,
    /// Why members, or the whole check, were left out.
    skipped: Vec<String>,
}

impl From<CheckResult> for CheckResultBody {
    fn from(CheckResult { name, ok, expects, skipped, .. }: CheckResult) -> Self {
        Self { name, ok, expects, skipped }
    }
}
