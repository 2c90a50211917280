//! [`BackupWrite`]: the changes of [`Backups`]. The limits in this file are part of the log format.

use super::{Backups, Destination, Job, JobEnd, Schedule};
use crate::{ClusterId, ClusterVersion, Error, ErrorCode, Term};

/// Number of jobs that the state keeps.
const JOBS_MAX: usize = 20;
/// Maximum number of jobs that run or wait.
const UNFINISHED_MAX: usize = 4;

/// A command that changes [`Backups`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupWrite {
    /// The cluster of the node that proposes the write. The state does not know its cluster.
    pub cluster: ClusterId,
    /// The change.
    pub change: BackupChange,
}

/// The content of a [`BackupWrite`]. Applying it again has no further effect.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BackupChange {
    /// Replaces or removes the schedule.
    Schedule(Option<Schedule>),
    /// Adds a job with this [`Job::request`]. The default destination is that of the schedule.
    Request(u64, Option<Destination>),
    /// The leader of this term, with this name, starts the job with this id. The next unused id creates a job of the schedule.
    Start(u64, Term, String),
    /// The leader of this term ends the job with this id.
    End(u64, Term, JobEnd),
}

impl BackupWrite {
    /// Creates a write.
    pub fn new(cluster: ClusterId, change: BackupChange) -> Self {
        Self { cluster, change }
    }

    pub(crate) fn cluster_version(&self) -> ClusterVersion {
        match matches!(&self.change, BackupChange::Schedule(Some(it)) if it.has_calendar()) {
            true => ClusterVersion::BACKUP_CALENDAR,
            false => ClusterVersion::BACKUPS,
        }
    }
}

/// The action and the detail of an audit record.
type Audited = Option<(&'static str, String)>;

impl Backups {
    /// Applies a write at this time of the store. Returns the action and the detail for the audit log.
    ///
    /// # Errors
    /// [`ErrorCode::Conflict`] if a job has no destination, or if too many jobs wait.
    pub fn apply(&mut self, write: &BackupWrite, time_ms: u64) -> Result<Audited, Error> {
        *self = self.for_cluster(write.cluster);
        Ok(match &write.change {
            BackupChange::Schedule(schedule) => self.set_schedule(schedule.as_ref(), time_ms),
            BackupChange::Request(request, to) => self.request(*request, to.as_ref(), time_ms)?,
            BackupChange::Start(id, term, member) => {
                self.start(*id, *term, member, time_ms);
                None
            }
            BackupChange::End(id, term, end) => self.end(*id, *term, end, time_ms),
        })
    }

    fn set_schedule(&mut self, schedule: Option<&Schedule>, time_ms: u64) -> Audited {
        if self.schedule.as_ref() == schedule && !self.is_paused {
            return None;
        }
        if self.schedule.as_ref().map(|it| &it.to) != schedule.map(|it| &it.to) {
            (self.last_ended, self.last_success) = (None, None);
            if self.active_schedule().is_some() {
                self.cancel_jobs(time_ms);
            }
        }
        (self.schedule, self.is_paused, self.since_ms) = (schedule.cloned(), false, time_ms);
        let detail = schedule.map_or("end the backups".to_owned(), Schedule::describe);
        Some(("backup.schedule", detail))
    }

    /// Ends all jobs that run or wait. Their destination may hang, which would block all later backups.
    fn cancel_jobs(&mut self, time_ms: u64) {
        self.jobs.retain(|job| job.end.is_some() || job.request != 0);
        // A client may wait for the result of a requested job.
        let error = Some("a change of the schedule has cancelled the backup".to_owned());
        for job in &mut self.jobs {
            job.end.get_or_insert_with(|| (time_ms, JobEnd { file: None, error: error.clone() }));
        }
    }

    fn request(
        &mut self,
        request: u64,
        to: Option<&Destination>,
        time_ms: u64,
    ) -> Result<Audited, Error> {
        if self.jobs.iter().any(|job| job.request == request) {
            return Ok(None);
        }
        let Some(to) = to.or(self.active_schedule().map(|it| &it.to)).cloned() else {
            let detail = "the backup has no destination, because no backup schedule is active";
            return Err(Error::new(ErrorCode::Conflict, detail)
                .hint("name a destination: remex backup create --to DIR"));
        };
        if self.jobs.iter().filter(|job| job.end.is_none()).count() >= UNFINISHED_MAX {
            let detail = format!("{UNFINISHED_MAX} backups run or wait, which is the limit");
            return Err(Error::new(ErrorCode::Conflict, detail)
                .hint("to see the running backup: remex backup schedule"));
        }
        let detail = format!("request a backup to {to}");
        self.add_job(request, to, time_ms);
        Ok(Some(("backup.create", detail)))
    }

    fn add_job(&mut self, request: u64, to: Destination, started_ms: u64) {
        self.last_id = self.last_id.saturating_add(1);
        let (id, member, term) = (self.last_id, String::new(), Term(0));
        self.jobs.push(Job { id, request, to, member, term, started_ms, end: None });
        // Jobs end in order, so the oldest ones have ended.
        self.jobs.drain(..self.jobs.len().saturating_sub(JOBS_MAX));
    }

    fn start(&mut self, id: u64, term: Term, member: &str, time_ms: u64) {
        if let Some(schedule) = self.active_schedule()
            && id > self.last_id
            && self.unfinished().is_none()
        {
            self.add_job(0, schedule.to.clone(), time_ms);
        }
        let next = self.jobs.iter_mut().find(|job| job.end.is_none());
        if let Some(job) = next.filter(|job| job.id == id && job.term <= term) {
            (job.member, job.term, job.started_ms) = (member.to_owned(), term, time_ms);
        }
    }

    fn end(&mut self, id: u64, term: Term, end: &JobEnd, time_ms: u64) -> Audited {
        let is_owned = |job: &&mut Job| job.id == id && job.term == term && job.end.is_none();
        let job = self.jobs.iter_mut().find(is_owned)?;
        job.end = Some((time_ms, end.clone()));
        let job = job.clone();
        if self.active_schedule().is_some_and(|schedule| schedule.to == job.to) {
            self.last_success = job.file().map(|_| job.clone()).or(self.last_success.take());
            self.last_ended = Some(job.clone());
        }
        let (member, to) = (&job.member, &job.to);
        Some(match job.file() {
            Some(file) => ("backup.succeed", format!("{member} has stored {} in {to}", file.name)),
            None => {
                let error = job.error().unwrap_or_default();
                ("backup.fail", format!("{member} has stored no backup in {to}: {error}"))
            }
        })
    }
}
