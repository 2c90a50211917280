//! Backups: the schedule and the recent jobs, which the cluster replicates, and the trait [`BackupAdmin`].

use std::sync::Arc;

pub use remex_command::backup::{
    BackupChange, BackupFile, BackupWrite, Backups, Destination, Health, Job, JobEnd, Schedule,
    TimeOfDay,
};

use crate::{Context, LogTime, RequestKey, ResultFuture};

/// The backups of a cluster. All methods that have a context need the role root.
pub trait BackupAdmin: Send + Sync {
    /// Returns what this node has applied, without a quorum.
    fn known(&self) -> Arc<Backups>;

    /// Like [`Backups::health_at`], but also considers whether the member with the last backup is reachable.
    fn health(&self, backups: &Backups, now: LogTime) -> Option<Health> {
        backups.health_at(now)
    }

    /// Returns the schedule and the recent jobs.
    ///
    /// # Errors
    /// Every error of a read.
    fn read<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Arc<Backups>>;

    /// Checks that this node can write, list, read and delete files in a destination.
    ///
    /// # Errors
    /// [`crate::ErrorCode::Conflict`] with the cause.
    fn check<'a>(&'a self, context: &'a Context<'a>, to: Destination) -> ResultFuture<'a, ()>;

    /// Replaces or removes the schedule.
    ///
    /// # Errors
    /// Every error of a write.
    fn set_schedule<'a>(
        &'a self,
        context: &'a Context<'a>,
        schedule: Option<Schedule>,
    ) -> ResultFuture<'a, ()>;

    /// Adds a job, which the leader runs next. Without `to`, the job uses the destination of the schedule.
    ///
    /// # Errors
    /// Every error of a write, and [`crate::ErrorCode::Conflict`] without a destination or if too many jobs wait.
    fn create<'a>(
        &'a self,
        context: &'a Context<'a>,
        to: Option<Destination>,
        request_key: Option<RequestKey>,
    ) -> ResultFuture<'a, Job>;

    /// Returns the backups that this node finds in the destination of the schedule, oldest first.
    ///
    /// # Errors
    /// [`crate::ErrorCode::Conflict`] without a schedule, or if the destination cannot be read.
    fn files<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Vec<BackupFile>>;
}
