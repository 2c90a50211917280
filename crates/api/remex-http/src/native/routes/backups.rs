//! `/v1/backups`: the schedule, the jobs and the stored files of backups.

use std::time::Duration;

use axum::Extension;
use axum::extract::{Path, Request, State};
use http::header::LOCATION;
use http::request::Parts;
use http::{HeaderValue, StatusCode, Uri};
use remex_input::hint::for_http;
use remex_model::backup::{
    BackupAdmin, BackupFile, Backups, Destination, Job, Schedule, TimeOfDay,
};
use remex_model::{Caller, Error, ErrorCode, LogTime, Unit};
use remex_ops::Call;
use serde::{Deserialize, Serialize};

use super::body;
use crate::native::response::{self, HandlerResult};
use crate::native::state::{NativeState, Shared};
use crate::native::wire::time_text;
use crate::native::{idempotency, precondition};

/// Time limit for the requests to a destination. A test makes several, and may have to fetch credentials first.
const DESTINATION_TIMEOUT: Duration = Duration::from_secs(20);

const SCHEDULE_HINT: &str = r#"the body is {"to":"/var/backups/remex","every":"1h","keep":24}"#;
const JOB_HINT: &str = r#"the body is {"to":"/var/backups/remex"}, or empty to use the schedule"#;

/// Request body of `PUT /v1/backups/schedule`.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = NewBackupSchedule))]
#[cfg_attr(test, schema(examples(json!({"to": "/var/backups/remex", "every": "1h", "keep": 24}))))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `to`")]
pub(super) struct ScheduleRequest {
    /// An absolute directory, or `s3://BUCKET/PREFIX`.
    to: String,
    /// The time between two backups. The default is `1h`, or `1d` with `at`.
    every: Option<String>,
    /// Number of backups to keep. The default is 24.
    keep: Option<u64>,
    /// The time of day from which the intervals count: `03:00` in UTC, or `03:00+02:00`.
    #[cfg_attr(test, schema(examples("03:00")))]
    at: Option<String>,
    /// Number of days whose last backup also stays. The default is 0.
    keep_daily: Option<u64>,
    /// Number of weeks whose last backup also stays. The default is 0.
    keep_weekly: Option<u64>,
    /// Only test the destination on this node.
    #[serde(default)]
    dry_run: bool,
}

/// Request body of `POST /v1/backups`.
#[derive(Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = NewBackup))]
#[serde(deny_unknown_fields, expecting = "a JSON object")]
pub(super) struct JobRequest {
    /// The default is the destination of the schedule.
    #[cfg_attr(test, schema(examples("/var/backups/remex")))]
    to: Option<String>,
}

/// The schedule and the recent jobs.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct BackupsBody {
    cluster_id: String,
    schedule: Option<BackupScheduleBody>,
    /// The newest job is the first.
    jobs: Vec<BackupJobBody>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct BackupScheduleBody {
    to: String,
    every_ms: u64,
    keep: u64,
    /// The time of day with its offset, such as `03:00Z`.
    at: Option<String>,
    keep_daily: u64,
    keep_weekly: u64,
    /// `pending`, `ok`, `unpruned`, `unreachable`, `late`, `failing` or `paused`.
    state: &'static str,
    /// When the next backup is due.
    next: Option<String>,
    last_ended: Option<BackupJobBody>,
    last_success: Option<BackupJobBody>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct BackupJobBody {
    id: u64,
    /// `waiting`, `running`, `succeeded` or `failed`.
    state: &'static str,
    to: String,
    /// The member that runs the job. A directory is on its machine.
    member: Option<String>,
    started: Option<String>,
    ended: Option<String>,
    file: Option<BackupFileBody>,
    /// Why the job has failed, or why it has not deleted old backups.
    error: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct BackupFileBody {
    name: String,
    cluster_id: String,
    job: u64,
    time: String,
    revision: u64,
    bytes: u64,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct BackupFilesBody {
    files: Vec<BackupFileBody>,
}

/// The part of the backup schedule that every user may see.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct BackupSummaryBody {
    /// `pending`, `ok`, `unpruned`, `unreachable`, `late`, `failing` or `paused`.
    state: &'static str,
    every_ms: u64,
    /// Whether the destination is a directory, which each member has on its own machine.
    local: bool,
    last_success: Option<String>,
    /// The member that has made the last successful backup.
    member: Option<String>,
}

impl BackupsBody {
    fn new(admin: &dyn BackupAdmin, backups: &Backups, now: LogTime) -> Self {
        let schedule = backups.schedule.as_ref().zip(admin.health(backups, now));
        let schedule = schedule.map(|(schedule, health)| BackupScheduleBody {
            to: schedule.to.to_string(),
            every_ms: schedule.every_ms,
            keep: schedule.keep,
            at: schedule.at.map(|at| at.to_string()),
            keep_daily: schedule.keep_daily,
            keep_weekly: schedule.keep_weekly,
            state: health.as_str(),
            next: backups.due_at(now).and_then(|due| time_text(due.to_stored_ms())),
            last_ended: backups.last_ended.as_ref().map(Into::into),
            last_success: backups.last_success.as_ref().map(Into::into),
        });
        let jobs = backups.jobs.iter().rev().map(Into::into).collect();
        Self { cluster_id: backups.cluster.to_string(), schedule, jobs }
    }
}

impl From<&Job> for BackupJobBody {
    fn from(job: &Job) -> Self {
        let member = Some(job.member.clone()).filter(|name| !name.is_empty());
        Self {
            id: job.id,
            state: match (&job.end, job.file()) {
                (None, _) if member.is_none() => "waiting",
                (None, _) => "running",
                (Some(_), Some(_)) => "succeeded",
                (Some(_), None) => "failed",
            },
            to: job.to.to_string(),
            started: member.as_ref().and(time_text(job.started_ms)),
            member,
            ended: job.end.as_ref().and(time_text(job.last_ms())),
            file: job.file().map(Into::into),
            error: job.error().map(str::to_owned),
        }
    }
}

impl From<&BackupFile> for BackupFileBody {
    fn from(file: &BackupFile) -> Self {
        Self {
            name: file.name.clone(),
            cluster_id: file.cluster.to_string(),
            job: file.job,
            time: time_text(file.time_ms).unwrap_or_default(),
            revision: file.revision.get(),
            bytes: file.bytes,
        }
    }
}

/// Returns the summary of the schedule, if the cluster has one.
pub(super) fn summary(shared: &NativeState) -> Option<BackupSummaryBody> {
    let admin = shared.admin().backups()?;
    let backups = admin.known();
    let (schedule, success) = (backups.schedule.as_ref()?, backups.last_success.as_ref());
    let now = shared.server.call(Caller::Anonymous).service().log_time();
    Some(BackupSummaryBody {
        state: admin.health(&backups, now)?.as_str(),
        every_ms: schedule.every_ms,
        local: schedule.to.as_s3().is_none(),
        last_success: success.and_then(|job| time_text(job.last_ms())),
        member: success.map(|job| job.member.clone()),
    })
}

fn admin(shared: &NativeState) -> Result<&dyn BackupAdmin, Error> {
    let missing = || Error::new(ErrorCode::NotFound, "this node makes no backups");
    shared.admin().backups().ok_or_else(missing)
}

/// Makes the checks of every request that changes something. Returns whether to indent the response.
fn check_write(call: &Call, parts: &Parts) -> Result<bool, Error> {
    let is_pretty = response::is_pretty(&parts.uri)?;
    precondition::none(&parts.headers)?;
    call.check_writable().map(|()| is_pretty)
}

pub(crate) async fn show(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    uri: Uri,
) -> HandlerResult {
    let backups = admin(&shared)?.read(&call.context()).await?;
    response::info(&uri, &BackupsBody::new(admin(&shared)?, &backups, call.service().log_time()))
}

pub(crate) async fn job(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    Path(id): Path<String>,
    uri: Uri,
) -> HandlerResult {
    let is_pretty = response::is_pretty(&uri)?;
    let backups = admin(&shared)?.read(&call.context()).await?;
    let job = id.parse().ok().and_then(|id| backups.job(id)).ok_or_else(|| {
        Error::new(ErrorCode::NotFound, format!("`{id}` is not one of the recent backup jobs"))
            .hint(for_http("list the jobs: GET /v1/backups"))
    })?;
    Ok(response::json(StatusCode::OK, &BackupJobBody::from(job), is_pretty))
}

pub(crate) async fn files(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    uri: Uri,
) -> HandlerResult {
    let is_pretty = response::is_pretty(&uri)?;
    let context = call.context_until(call.deadline_in(DESTINATION_TIMEOUT));
    let files = admin(&shared)?.files(&context).await?;
    let body = BackupFilesBody { files: files.iter().map(Into::into).collect() };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

pub(crate) async fn create(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    let (parts, body) = request.into_parts();
    let is_pretty = check_write(&call, &parts)?;
    let JobRequest { to } = body::json(&call, &parts, body, JOB_HINT).await?.unwrap_or_default();
    let to = to.as_deref().map(Destination::parse).transpose()?;
    let request_key = idempotency::request_key(&parts.headers)?;
    let job = admin(&shared)?.create(&call.context(), to, request_key).await?;
    let mut response = response::json(StatusCode::ACCEPTED, &BackupJobBody::from(&job), is_pretty);
    let path = HeaderValue::try_from(format!("/v1/backups/jobs/{}", job.id));
    response.headers_mut().insert(LOCATION, path.expect("the path is ASCII"));
    Ok(response)
}

pub(crate) async fn set_schedule(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    let (parts, body) = request.into_parts();
    let is_pretty = check_write(&call, &parts)?;
    let request = body::json(&call, &parts, body, SCHEDULE_HINT).await?;
    let ScheduleRequest { to, every, keep, at, keep_daily, keep_weekly, dry_run } =
        request.ok_or_else(|| body::missing(SCHEDULE_HINT))?;
    let every_ms =
        every.map(|text| Unit::Milliseconds.parse(&text)).transpose().map_err(|why| {
            Error::new(ErrorCode::BadRequest, format!("`every` is invalid: {why}"))
                .hint(for_http(SCHEDULE_HINT))
        })?;
    let at = at.map(|text| TimeOfDay::parse(&text, 0)).transpose()?;
    let schedule = Schedule::new(
        Destination::parse(&to)?,
        every_ms.unwrap_or(Schedule::default_every_ms(at)),
        keep.unwrap_or(Schedule::KEEP_DEFAULT),
    )?
    .with_calendar(at, keep_daily.unwrap_or(0), keep_weekly.unwrap_or(0))?;
    let (admin, context) =
        (admin(&shared)?, call.context_until(call.deadline_in(DESTINATION_TIMEOUT)));
    admin.check(&context, schedule.to.clone()).await?;
    if !dry_run {
        admin.set_schedule(&context, Some(schedule)).await?;
    }
    let body = BackupsBody::new(admin, &admin.known(), call.service().log_time());
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

pub(crate) async fn remove_schedule(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
) -> HandlerResult {
    check_write(&call, &parts)?;
    admin(&shared)?.set_schedule(&call.context(), None).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}
