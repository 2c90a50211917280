//! Check: a request for a backup creates one job, jobs run in order, and only the last leader that has started a job can end
//! it. Every node has the schedule and the jobs that the log gives for its last applied entry.

use remex_command::backup::{BackupChange, Schedule};
use remex_command::{NodeId, Op, Term};
use remex_engine::Engine;
use remex_state::State;

use super::command::LoggedCommand;
use super::timeline::Timeline;
use crate::coverage::Coverage;
use crate::violation::CheckResult;

const NAME: &str = "backups";

/// The limits of the log format for all jobs, and for those that run or wait.
const JOBS_MAX: usize = 20;
const UNFINISHED_MAX: usize = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExpectedJob {
    pub(crate) id: u64,
    /// 0 for a job of the schedule.
    pub(crate) request: u64,
    pub(crate) term: Term,
    has_ended: bool,
}

/// All simulated backups have the same destination.
#[derive(Clone, Debug, Default)]
struct ExpectedBackups {
    schedule: Option<Schedule>,
    last_id: u64,
    jobs: Vec<ExpectedJob>,
}

#[derive(Debug, Default)]
pub(crate) struct Backups(Timeline<ExpectedBackups>);

impl Backups {
    /// Returns the oldest unfinished job, or else the job that the schedule would start.
    pub(crate) fn next_job(&self) -> ExpectedJob {
        let ExpectedBackups { jobs, last_id, .. } = self.0.latest();
        let unfinished = jobs.iter().find(|job| !job.has_ended).copied();
        unfinished.unwrap_or(ExpectedJob { id: last_id + 1, ..ExpectedJob::default() })
    }

    pub(super) fn applied(
        &mut self,
        command: &LoggedCommand<'_>,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let Op::Backup(write) = &command.proposal.op else { return Ok(()) };
        let backups = self.0.change(command.index);
        let is_accepted = backups.apply(&write.change, coverage);
        ensure!(is_accepted == command.executed().is_some(), NAME, "{command:?} with {backups:?}");
        Ok(())
    }

    pub(super) fn check<E: Engine>(&self, node: NodeId, state: &State<E>) -> CheckResult {
        let (found, expected) = (state.backups().get(), self.0.at(state.applied()));
        let jobs = found.jobs.iter().map(|job| (job.id, job.request, job.term, job.end.is_some()));
        let is_equal = (&found.schedule, found.last_id) == (&expected.schedule, expected.last_id)
            && jobs
                .eq(expected.jobs.iter().map(|job| (job.id, job.request, job.term, job.has_ended)));
        ensure!(is_equal, NAME, "node {node} has {found:?} instead of {expected:?}");
        Ok(())
    }
}

impl ExpectedBackups {
    /// Returns false if the change must be rejected.
    fn apply(&mut self, change: &BackupChange, coverage: &mut Coverage) -> bool {
        let unfinished = self.unfinished().count();
        match *change {
            BackupChange::Schedule(None) if self.schedule.is_some() => {
                self.schedule = None;
                self.jobs.retain(|job| job.has_ended || job.request != 0);
                self.unfinished().for_each(|job| job.has_ended = true);
            }
            BackupChange::Schedule(ref schedule) => self.schedule.clone_from(schedule),
            BackupChange::Request(request, _)
                if self.jobs.iter().any(|it| it.request == request) => {}
            BackupChange::Request(..) if unfinished >= UNFINISHED_MAX => return false,
            BackupChange::Request(request, _) => self.add(request),
            BackupChange::Start(id, term, _) => {
                if self.schedule.is_some() && unfinished == 0 && id > self.last_id {
                    self.add(0);
                }
                if let Some(job) = self.unfinished().next().filter(|job| job.id == id) {
                    job.term = job.term.max(term);
                }
            }
            BackupChange::End(id, term, _) => {
                if let Some(job) = self.unfinished().find(|job| job.id == id) {
                    job.has_ended = job.term == term;
                    coverage.backups_ended += u64::from(job.has_ended);
                    coverage.backups_of_former_leaders += u64::from(term < job.term);
                }
            }
            _ => unreachable!("no simulated client sends {change:?}"),
        }
        true
    }

    fn unfinished(&mut self) -> impl Iterator<Item = &mut ExpectedJob> {
        self.jobs.iter_mut().filter(|job| !job.has_ended)
    }

    fn add(&mut self, request: u64) {
        self.last_id += 1;
        self.jobs.push(ExpectedJob { id: self.last_id, request, ..ExpectedJob::default() });
        if self.jobs.len() > JOBS_MAX {
            self.jobs.remove(0);
        }
    }
}
