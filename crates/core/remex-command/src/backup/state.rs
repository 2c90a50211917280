//! [`Backups`]: the replicated schedule and jobs, and when the next backup is due.

use super::time_of_day::DAY_MS;
use super::{BackupFile, Destination, TimeOfDay};
use crate::{ClusterId, Error, ErrorCode, LogTime, Term, Unit};

const EVERY_MS: std::ops::RangeInclusive<u64> = 1_000..=366 * DAY_MS;
const KEEP: std::ops::RangeInclusive<u64> = 1..=10_000;

/// The time of the store can be this far ahead of a correct clock. A later time comes from a clock that was wrong.
const AHEAD_MAX_MS: u64 = 60_000;

/// Where and how often a cluster backs up.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Schedule {
    /// The destination.
    pub to: Destination,
    /// The time between two backups.
    pub every_ms: u64,
    /// Number of backups of this cluster that stay in the destination.
    pub keep: u64,
    /// The time of day from which the intervals count. Its offset also defines days and weeks, which are otherwise in UTC.
    pub at: Option<TimeOfDay>,
    /// Number of days whose last backup also stays. Days without a backup do not count.
    pub keep_daily: u64,
    /// Number of weeks whose last backup also stays. Weeks without a backup do not count.
    pub keep_weekly: u64,
}

impl Schedule {
    /// The interval if a request has none.
    pub const EVERY_MS_DEFAULT: u64 = 3_600_000;
    /// The number of backups to keep if a request has none.
    pub const KEEP_DEFAULT: u64 = 24;

    /// Returns the interval if a request has none: a day with a time of day, and otherwise [`Self::EVERY_MS_DEFAULT`].
    pub fn default_every_ms(at: Option<TimeOfDay>) -> u64 {
        at.map_or(Self::EVERY_MS_DEFAULT, |_| DAY_MS)
    }

    /// Creates a schedule.
    ///
    /// # Errors
    /// [`ErrorCode::BadRequest`] if a number is out of range.
    pub fn new(to: Destination, every_ms: u64, keep: u64) -> Result<Self, Error> {
        if !EVERY_MS.contains(&every_ms) {
            let every = Unit::Milliseconds.describe(every_ms);
            let detail = format!("`every` is {every}, but must be from 1s to 366d");
            return Err(invalid(detail, "use a time such as 1h"));
        }
        if !KEEP.contains(&keep) {
            let detail = format!("`keep` is {keep}, but must be from 1 to {}", KEEP.end());
            return Err(invalid(detail, "use the number of backups to keep, such as 24"));
        }
        Ok(Self { to, every_ms, keep, at: None, keep_daily: 0, keep_weekly: 0 })
    }

    /// Sets the time of day, and the retention by days and weeks. Each of them needs cluster version 7.
    ///
    /// # Errors
    /// [`ErrorCode::BadRequest`] if a number is out of range, or if the interval would not keep the time of day.
    pub fn with_calendar(
        self,
        at: Option<TimeOfDay>,
        keep_daily: u64,
        keep_weekly: u64,
    ) -> Result<Self, Error> {
        let fits_days =
            DAY_MS.is_multiple_of(self.every_ms) || self.every_ms.is_multiple_of(DAY_MS);
        if at.is_some() && !fits_days {
            let every = Unit::Milliseconds.describe(self.every_ms);
            let detail =
                format!("`every` is {every}, but with `at` it must divide a day or be whole days");
            return Err(invalid(detail, "use a time such as 6h, 1d or 7d"));
        }
        for (unit, count) in [("days", keep_daily), ("weeks", keep_weekly)] {
            if count > *KEEP.end() {
                let detail =
                    format!("cannot keep backups of {count} {unit}: the limit is {}", KEEP.end());
                return Err(invalid(detail, "use a number such as 7, or 0 for none"));
            }
        }
        Ok(Self { at, keep_daily, keep_weekly, ..self })
    }

    pub(super) fn has_calendar(&self) -> bool {
        self.at.is_some() || self.keep_daily > 0 || self.keep_weekly > 0
    }

    /// Returns the detail for the audit log, which must be the same in all releases.
    pub(super) fn describe(&self) -> String {
        let every = Unit::Milliseconds.format(self.every_ms);
        let at = self.at.map(|at| format!(" at {at}")).unwrap_or_default();
        let more = match (self.keep_daily, self.keep_weekly) {
            (0, 0) => String::new(),
            (days, weeks) => format!(", plus {days} daily and {weeks} weekly"),
        };
        format!("back up to {} every {every}{at}, and keep {}{more}", self.to, self.keep)
    }
}

fn invalid(detail: String, hint: &str) -> Error {
    Error::new(ErrorCode::BadRequest, detail).hint(hint)
}

/// One run of a backup. Times are milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Job {
    /// The number of the job, from 1.
    pub id: u64,
    /// Identifies the request of a client and its retries. 0 if the schedule has started the job.
    pub request: u64,
    /// The destination.
    pub to: Destination,
    /// The name of the member that runs the job. Empty while the job waits.
    pub member: String,
    /// The term in which that member was the leader. Only this leader can end the job.
    pub term: Term,
    /// The time at which the member has started the job, or else the time of the request.
    pub started_ms: u64,
    /// The time and the result of a job that has ended.
    pub end: Option<(u64, JobEnd)>,
}

/// The result of a [`Job`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobEnd {
    /// The backup, which the member has read back and checked. `None` if the job has failed.
    pub file: Option<BackupFile>,
    /// Why the job has failed, or why old backups were not deleted after it.
    pub error: Option<String>,
}

impl Job {
    /// Returns the backup of a job that has succeeded.
    pub fn file(&self) -> Option<&BackupFile> {
        self.end.as_ref()?.1.file.as_ref()
    }

    /// Returns [`JobEnd::error`].
    pub fn error(&self) -> Option<&str> {
        self.end.as_ref()?.1.error.as_deref()
    }

    /// Returns the time of the end, or of the start while the job runs.
    pub fn last_ms(&self) -> u64 {
        self.end.as_ref().map_or(self.started_ms, |(time_ms, _)| *time_ms)
    }
}

/// The most important fact about a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Health {
    /// The first backup has not ended yet.
    Pending,
    /// The last backup has succeeded, and the next one is not late.
    Ok,
    /// The last backup has succeeded, but old backups could not be deleted.
    Unpruned,
    /// No backup has succeeded in time.
    Late,
    /// The last backup has failed.
    Failing,
    /// See [`Backups::is_paused`].
    Paused,
    /// The last backup is in a directory of a member that is down or removed, so it may be lost.
    Unreachable,
}

impl Health {
    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Ok => "ok",
            Self::Unpruned => "unpruned",
            Self::Late => "late",
            Self::Failing => "failing",
            Self::Paused => "paused",
            Self::Unreachable => "unreachable",
        }
    }
}

/// The schedule and the recent jobs of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backups {
    /// The cluster of the last write. A restore copies this state to another cluster.
    pub cluster: ClusterId,
    /// The schedule.
    pub schedule: Option<Schedule>,
    /// Whether the schedule is that of the cluster from which this one was restored. It makes no backups until it is set
    /// again, so that a copy for tests does not write to the destination of the original.
    pub is_paused: bool,
    /// The time at which the schedule was set. Without a time of day, the intervals count from it.
    pub since_ms: u64,
    /// The id of the newest job, or 0.
    pub last_id: u64,
    /// The recent jobs, oldest first.
    pub jobs: Vec<Job>,
    /// The last job that has ended in the destination of the schedule.
    pub last_ended: Option<Job>,
    /// The last job that has succeeded in the destination of the schedule.
    pub last_success: Option<Job>,
}

impl Backups {
    /// Returns the state for a cluster. A restored cluster inherits only a paused schedule.
    #[must_use]
    pub fn for_cluster(&self, cluster: ClusterId) -> Self {
        if self.cluster == cluster {
            return self.clone();
        }
        let schedule = self.schedule.clone();
        Self { cluster, is_paused: schedule.is_some(), schedule, ..Self::default() }
    }

    /// Returns the schedule unless it is paused.
    pub fn active_schedule(&self) -> Option<&Schedule> {
        self.schedule.as_ref().filter(|_| !self.is_paused)
    }

    /// Returns a recent job.
    pub fn job(&self, id: u64) -> Option<&Job> {
        self.jobs.iter().find(|job| job.id == id)
    }

    /// Returns the job that runs, or that runs next.
    pub fn unfinished(&self) -> Option<&Job> {
        self.jobs.iter().find(|job| job.end.is_none())
    }

    /// Returns a time at which an interval of the schedule begins.
    pub(super) fn origin_ms(&self) -> u64 {
        let at = self.schedule.as_ref().and_then(|schedule| schedule.at);
        at.map_or(self.since_ms, |at| at.next_ms(self.since_ms))
    }

    /// Returns the time from which on the schedule needs the next backup. After a failure, that is a retry.
    pub fn due_at(&self, now: LogTime) -> Option<LogTime> {
        self.due_ms(now.to_stored_ms()).map(LogTime::from_stored_ms)
    }

    /// Returns whether the schedule is paused, or has had no success for an interval and a margin.
    pub fn is_late_at(&self, now: LogTime) -> bool {
        self.is_late(now.to_stored_ms())
    }

    /// Returns the health of the schedule, if there is one.
    pub fn health_at(&self, now: LogTime) -> Option<Health> {
        self.health(now.to_stored_ms())
    }

    /// Like [`Self::due_at`], with the times as numbers.
    pub fn due_ms(&self, now_ms: u64) -> Option<u64> {
        let every_ms = self.active_schedule()?.every_ms.max(1);
        // The clock may have gone back while the job ran.
        let is_past =
            |job: &&Job| job.last_ms().max(job.started_ms) <= now_ms.saturating_add(AHEAD_MAX_MS);
        let Some(last) = self.last_ended.as_ref().filter(is_past) else { return Some(now_ms) };
        if last.file().is_none() {
            let pause_ms = (every_ms / 12).clamp(5_000, 900_000).min(every_ms);
            return Some(last.last_ms().saturating_add(pause_ms));
        }
        let phase_ms =
            (last.started_ms % every_ms + every_ms - self.origin_ms() % every_ms) % every_ms;
        Some(last.started_ms.saturating_add(every_ms - phase_ms))
    }

    /// Returns whether the last backup of the schedule has failed.
    pub fn is_failing(&self) -> bool {
        self.last_ended.as_ref().is_some_and(|job| job.file().is_none())
    }

    /// Like [`Self::is_late_at`], with the time as a number.
    pub fn is_late(&self, now_ms: u64) -> bool {
        let Some(Schedule { every_ms, .. }) = self.schedule else { return false };
        let success_ms = self.last_success.as_ref().map_or(self.since_ms, Job::last_ms);
        let margin_ms = (every_ms / 2).clamp(10_000, 3_600_000);
        self.is_paused || now_ms.saturating_sub(success_ms) > every_ms.saturating_add(margin_ms)
    }

    /// Like [`Self::health_at`], with the time as a number.
    pub fn health(&self, now_ms: u64) -> Option<Health> {
        self.schedule.as_ref().map(|_| match &self.last_ended {
            _ if self.is_paused => Health::Paused,
            _ if self.is_failing() => Health::Failing,
            _ if self.is_late(now_ms) => Health::Late,
            Some(job) if job.error().is_some() => Health::Unpruned,
            Some(_) => Health::Ok,
            None => Health::Pending,
        })
    }
}
