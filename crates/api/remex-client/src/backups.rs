//! Backups in a directory or in S3: `/v1/backups`. All requests need the role root.

use std::time::Duration;

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{Call, Client, Error};

/// The backup schedule of a cluster, and its recent jobs. Times have the format of RFC 3339.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Backups {
    /// The id of the cluster.
    pub cluster_id: String,
    /// The schedule.
    pub schedule: Option<BackupSchedule>,
    /// The recent jobs, newest first.
    pub jobs: Vec<BackupJob>,
}

/// Where and how often a cluster backs up.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct BackupSchedule {
    /// A directory on the machine of the leader, or `s3://BUCKET/PREFIX`.
    pub to: String,
    /// The time between two backups.
    pub every_ms: u64,
    /// Number of backups that stay in the destination.
    pub keep: u64,
    /// The time of day from which the intervals count, such as `03:00Z`.
    pub at: Option<String>,
    /// Number of days whose last backup also stays.
    #[serde(default)]
    pub keep_daily: u64,
    /// Number of weeks whose last backup also stays.
    #[serde(default)]
    pub keep_weekly: u64,
    /// `pending`, `ok`, `unpruned`, `unreachable`, `late`, `failing`, or `paused` after a restore.
    pub state: String,
    /// When the next backup is due.
    pub next: Option<String>,
    /// The last job that has ended in this destination.
    pub last_ended: Option<BackupJob>,
    /// The last job that has succeeded in this destination.
    pub last_success: Option<BackupJob>,
}

/// The schedule for [`Client::set_backup_schedule`]. A time of day, days or weeks raise the cluster version to 7.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[must_use]
pub struct NewBackupSchedule {
    to: String,
    every: String,
    keep: u64,
    // Release 0.3 refuses a request with the following fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    keep_daily: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    keep_weekly: Option<u64>,
}

impl NewBackupSchedule {
    /// Creates a schedule for an absolute directory or for `s3://BUCKET/PREFIX`, which keeps `keep` backups.
    pub fn new(to: &str, every: Duration, keep: u64) -> Self {
        let (to, every) = (to.to_owned(), format!("{}ms", every.as_millis()));
        Self { to, every, keep, at: None, keep_daily: None, keep_weekly: None }
    }

    /// Counts the intervals from a time of day: `03:00` in UTC, or `03:00+02:00`.
    pub fn at(self, time: &str) -> Self {
        Self { at: Some(time.to_owned()), ..self }
    }

    /// Also keeps the last backup of this number of days.
    pub fn keep_daily(self, days: u64) -> Self {
        Self { keep_daily: (days > 0).then_some(days), ..self }
    }

    /// Also keeps the last backup of this number of weeks.
    pub fn keep_weekly(self, weeks: u64) -> Self {
        Self { keep_weekly: (weeks > 0).then_some(weeks), ..self }
    }
}

/// One run of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct BackupJob {
    /// The number of the job.
    pub id: u64,
    /// `waiting`, `running`, `succeeded` or `failed`.
    pub state: String,
    /// The destination.
    pub to: String,
    /// The name of the member that runs the job.
    pub member: Option<String>,
    /// The time of the start.
    pub started: Option<String>,
    /// The time of the end.
    pub ended: Option<String>,
    /// The backup, after a success.
    pub file: Option<BackupFile>,
    /// Why the job has failed, or why it has not deleted old backups.
    pub error: Option<String>,
}

/// A complete backup, which is a snapshot file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct BackupFile {
    /// The name of the file in its destination.
    pub name: String,
    /// The cluster whose state the file contains.
    pub cluster_id: String,
    /// The id of its job, which orders the backups of a cluster.
    pub job: u64,
    /// The start of the job.
    pub time: String,
    /// The revision of the store.
    pub revision: u64,
    /// The size of the file.
    pub bytes: u64,
}

#[derive(Deserialize)]
struct Files {
    files: Vec<BackupFile>,
}

impl Call {
    /// Creates the call of [`Client::backups`].
    pub fn backups() -> Self {
        Self::read("/v1/backups")
    }

    /// Creates the call of [`Client::schedule_backups`]. With `dry_run`, the node only tests the destination.
    pub fn schedule_backups(to: &str, every: Duration, keep: u64, dry_run: bool) -> Self {
        Self::set_backup_schedule(&NewBackupSchedule::new(to, every, keep), dry_run)
    }

    /// Creates the call of [`Client::set_backup_schedule`]. With `dry_run`, the node only tests the destination.
    pub fn set_backup_schedule(schedule: &NewBackupSchedule, dry_run: bool) -> Self {
        let mut body = json!(schedule);
        body["dry_run"] = dry_run.into();
        let call = Self::write(Method::PUT, "/v1/backups/schedule")
            .header("content-type", "application/json")
            .body(body.to_string());
        if dry_run { call.without_effect() } else { call.idempotent() }
    }

    /// Creates the call of [`Client::remove_backup_schedule`].
    pub fn remove_backup_schedule() -> Self {
        Self::write(Method::DELETE, "/v1/backups/schedule").idempotent()
    }

    /// Creates the call of [`Client::create_backup`].
    pub fn create_backup(to: Option<&str>) -> Self {
        Self::data_write(Method::POST, "/v1/backups", None)
            .header("content-type", "application/json")
            .body(json!({ "to": to }).to_string())
    }

    /// Creates the call of [`Client::backup_job`].
    pub fn backup_job(id: u64) -> Self {
        Self::read(format!("/v1/backups/jobs/{id}"))
    }
}

impl Client {
    /// Returns the backup schedule and the recent jobs.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn backups(&self) -> Result<Backups, Error> {
        self.send(&Call::backups()).await?.json()
    }

    /// Lets the leader back up regularly to an absolute directory or to `s3://BUCKET/PREFIX`, and keep `keep` backups.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `conflict` if the responding node cannot use the destination.
    pub async fn schedule_backups(
        &self,
        to: &str,
        every: Duration,
        keep: u64,
    ) -> Result<Backups, Error> {
        self.send(&Call::schedule_backups(to, every, keep, false)).await?.json()
    }

    /// Replaces the schedule like [`Client::schedule_backups`], also with a time of day and retention by days and weeks.
    ///
    /// # Errors
    /// See [`Client::schedule_backups`].
    pub async fn set_backup_schedule(
        &self,
        schedule: &NewBackupSchedule,
    ) -> Result<Backups, Error> {
        self.send(&Call::set_backup_schedule(schedule, false)).await?.json()
    }

    /// Ends the scheduled backups. The stored backups stay.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn remove_backup_schedule(&self) -> Result<(), Error> {
        self.send(&Call::remove_backup_schedule()).await.map(drop)
    }

    /// Requests a backup, by default to the destination of the schedule. [`Client::backup_job`] shows when it has ended.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `conflict` without a destination.
    pub async fn create_backup(&self, to: Option<&str>) -> Result<BackupJob, Error> {
        self.send(&Call::create_backup(to)).await?.json()
    }

    /// Returns one of the last 20 jobs.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `not_found` for other ids.
    pub async fn backup_job(&self, id: u64) -> Result<BackupJob, Error> {
        self.send(&Call::backup_job(id)).await?.json()
    }

    /// Returns the backups that the responding node finds in the destination of the schedule, oldest first.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `conflict` without a schedule.
    pub async fn backup_files(&self) -> Result<Vec<BackupFile>, Error> {
        Ok(self.send(&Call::read("/v1/backups/files")).await?.json::<Files>()?.files)
    }
}
